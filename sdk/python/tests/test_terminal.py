# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The terminal output of the commands for durable runs."""

from __future__ import annotations

import sys

import pytest

from hawserdb._base.errors import Invalid
from hawserdb.durable.__main__ import main, write


@pytest.mark.parametrize(
    ("is_terminal", "want"), [(True, "Jörg\t\\x1b[2J\\u202e\n"), (False, "Jörg\t\x1b[2J\u202e\n")]
)
def test_a_terminal_gets_escapes(
    is_terminal: bool,
    want: str,
    capsys: pytest.CaptureFixture[str],
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    """A terminal gets control characters as escapes, and a pipe gets the exact text."""
    monkeypatch.setattr(sys.stdout, "isatty", lambda: is_terminal)
    write("Jörg\t\x1b[2J\u202e\n")
    assert capsys.readouterr().out == want


def test_errors_are_escaped(monkeypatch: pytest.MonkeyPatch) -> None:
    """The refusal of an answer quotes the questions and choices of the run."""

    def refuse(*_: object, **__: object) -> None:
        raise Invalid("name one of: \x1b[2J")

    monkeypatch.setattr("hawserdb.durable.control.answer", refuse)
    monkeypatch.setattr(sys, "argv", ["durable", "answer", "run", "yes"])
    monkeypatch.setattr(sys.stderr, "isatty", lambda: True)
    with pytest.raises(SystemExit, match=r"name one of: \\x1b\[2J"):
        main()


def test_ctrl_c_ends_a_wait_without_a_traceback(monkeypatch: pytest.MonkeyPatch) -> None:
    def interrupt(*_: object, **__: object) -> None:
        raise KeyboardInterrupt

    monkeypatch.setattr("hawserdb.durable.inspection.result", interrupt)
    monkeypatch.setattr(sys, "argv", ["durable", "result", "run"])
    with pytest.raises((SystemExit, KeyboardInterrupt), match="130"):
        main()


def test_a_bad_answer_names_the_flag(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(sys, "argv", ["durable", "answer", "run", "yes", "--json"])
    with pytest.raises(SystemExit, match=r"not valid JSON .* omit --json"):
        main()
