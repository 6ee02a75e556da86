# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Reads the rule for retries of each RPC and route from the reference."""

from __future__ import annotations

import re
from pathlib import Path

ROOT = Path(__file__).parents[2]
PAGE = "docs/reference/retries.md"


def listed() -> list[tuple[str, str]]:
    """Return each call on the page, such as "Save" or "PUT state", with the name of its rule."""
    _, _, table = (ROOT / PAGE).read_text().partition("## The rule of each call")
    rows = re.findall(r"(?m)^\| \[([a-z ]+)\]\(#[a-z-]+\) \|(.*)", table)
    return [(call, rule) for rule, cells in rows for call in re.findall(r"`([^`]+)`", cells)]


def rule_of(request: str) -> str:
    """Return the rule of a request from the table of interruptions."""
    rules = dict(listed())
    name = request.removesuffix(" at once").removesuffix("+ballot").replace("HEAD ", "GET ")
    return rules.get(name + "/*") or rules[name]
