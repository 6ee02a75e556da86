# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""What the commands of durable runs give to a terminal."""

from __future__ import annotations

import sys

import pytest

from hawserdb.durable.__main__ import write


@pytest.mark.parametrize(("is_terminal", "want"), [(True, "Jörg\t\\x1b[2J\\u202e\n"), (False, "Jörg\t\x1b[2J\u202e\n")])
def test_a_terminal_gets_escapes(
    is_terminal: bool, want: str, capsys: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    """A terminal gets control characters as escapes, and a pipe gets the exact text."""
    monkeypatch.setattr(sys.stdout, "isatty", lambda: is_terminal)
    write("Jörg\t\x1b[2J\u202e\n")
    assert capsys.readouterr().out == want
