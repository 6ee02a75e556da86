# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

from __future__ import annotations

import pathlib
import re

ROOT = pathlib.Path(__file__).parents[4]
PAGE = "docs/reference/adapters.md"
MANIFESTS = (
    "sdk/python/pyproject.toml",
    "sdk/typescript-ai-sdk/package.json",
    "sdk/typescript-langgraph/package.json",
    "sdk/typescript-sessions/package.json",
    "sdk/typescript-workflow/package.json",
    "sdk/typescript-mastra/package.json",
    "sdk/eino/go.mod",
)
LINK = re.compile(r"\[(\d+)\]\(\.\./\.\./(.*?)\)")
TEST = re.compile(r"(?m)^(?:(?:async )?def test_|func Test|(?:it|test)\()")


def test_the_page_says_what_is_tested() -> None:
    """The numbers in the manual's table match those that the suites check, and our test count."""
    manifests = re.sub(r'[":]', "", "".join((ROOT / file).read_text() for file in MANIFESTS))
    table = (ROOT / PAGE).read_text().partition("## Releases and tests")[2].partition("\n## ")[0]
    rows = [line.split("|")[1:-1] for line in table.splitlines() if line.startswith("| ")]
    assert len(rows) > 10
    for _, _, release, suite, ours in rows[1:]:
        assert release.strip(" `") in manifests
        for number, file in LINK.findall(suite):
            assert re.search(
                rf"(== |toBe\(|equal\(cases, ){number}\b", (ROOT / file).read_text()
            ), f"{file} does not check for {number}"
        assert LINK.search(ours)
        for number, file in LINK.findall(ours):
            found = len(TEST.findall((ROOT / file).read_text()))
            assert found >= int(number), (
                f"{PAGE} says that {file} has {number} tests; it has {found}"
            )
