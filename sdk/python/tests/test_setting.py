# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Tokens and addresses in the forms of the table that Go and TypeScript also test against."""

from __future__ import annotations

import json
import os
import traceback
from pathlib import Path

import pytest

from hawserdb import Hawser, Invalid

CASES = json.loads(
    (Path(__file__).parents[3] / "internal/config/settingtest/cases.json").read_text()
)
ENCODINGS = [("", "utf-8"), ("\ufeff", "utf-8"), ("\ufeff", "utf-16-le"), ("\ufeff", "utf-16-be")]
TOKEN = CASES["tokens"][0]["want"]


@pytest.fixture(autouse=True)
def context(tmp_path, monkeypatch):
    """Clear the environment, and return a function that writes the context "c"."""
    for name in ("URL", "ENDPOINTS", "TOKEN", "TOKEN_FILE", "CONTEXT"):
        monkeypatch.delenv("HAWSER_" + name, raising=False)
    monkeypatch.setenv("XDG_CONFIG_HOME", str(tmp_path))
    (tmp_path / "hawser").mkdir()
    file = tmp_path / "hawser/contexts.json"

    def write(encoding="utf-8", **settings):
        file.write_text(
            json.dumps({"contexts": {"c": {"url": "a.test", **settings}}}, ensure_ascii=False),
            encoding,
        )
        file.chmod(0o600)

    return write


def assert_refused(**options):
    with pytest.raises(Invalid) as raised:
        Hawser(**options)
    error = raised.value
    assert "SECRET" not in "".join(traceback.format_exception(error))
    while error:
        assert "SECRET" not in repr(error)
        error = error.__cause__ or error.__context__
    return str(raised.value)


def check_token(case, **options):
    if case.get("error"):
        assert case.get("cause", "") in assert_refused(**options)
    else:
        assert Hawser(**options)._transport._credentials.headers() == {
            "Authorization": "Bearer " + case["want"]
        }


@pytest.mark.parametrize("case", CASES["tokens"], ids=lambda case: case["name"])
def test_token(case, tmp_path, monkeypatch, context):
    check_token(case, token=case["text"])
    file = tmp_path / "token"
    context(token_file=str(file))
    monkeypatch.setenv("HAWSER_TOKEN_FILE", f'"{file}"\r\n')
    for mark, encoding in ENCODINGS:
        file.write_bytes((mark + case["text"]).encode(encoding))
        check_token(case, token=file.read_bytes())
        check_token(case, token_file=str(file))
        check_token(case, context="c")
        check_token(case)
    file.unlink()
    if "\0" not in case["text"]:
        monkeypatch.setenv("HAWSER_TOKEN", case["text"])
        check_token(case)


def test_variables_that_a_shell_has_read_from_utf_16_files(monkeypatch):
    mark = os.fsdecode(b"\xff\xfe")
    monkeypatch.setenv("HAWSER_TOKEN", mark + TOKEN)
    assert "UTF-16" in assert_refused(url="a.test")
    monkeypatch.delenv("HAWSER_TOKEN")
    monkeypatch.setenv("HAWSER_URL", mark + "http://a.test")
    assert "UTF-16" in assert_refused()


@pytest.mark.parametrize("case", CASES["addresses"], ids=lambda case: case["name"])
def test_addresses(case, monkeypatch, context):
    def check(**options):
        if case.get("error"):
            assert_refused(**options)
        else:
            assert Hawser(**options)._transport.settings()["urls"] == ",".join(
                "http://" + address for address in case["want"]
            )

    context(url=case["text"])
    check(url=case["text"])
    check(context="c")
    monkeypatch.setenv("HAWSER_URL", case["text"])
    check()


@pytest.mark.parametrize("prefix", ["Bearer ", "bearer\t", "Authorization: Bearer "])
def test_the_error_names_a_bearer_prefix(prefix):
    assert_refused(token=prefix + "SECRET")
    with pytest.raises(Invalid, match='remove "Bearer"'):
        Hawser(token=prefix + "SECRET")


def test_other_errors_quote_no_secret(tmp_path, context):
    assert_refused(token_file=TOKEN)
    for data in (
        b"",
        b"# only a comment\n",
        TOKEN.encode() + b"\xe9",
        TOKEN.encode("utf-16")[:-1],
        TOKEN.encode() * 1000,
    ):
        (tmp_path / "token").write_bytes(data)
        assert_refused(token_file=str(tmp_path / "token"))
    context("cp1252", url="http://zo\xeb:SECRET@a.test")
    assert_refused(context="c")
