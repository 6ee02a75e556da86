# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

from __future__ import annotations

import subprocess
import sys

import pytest

MISSING = {
    "a2a": "a2a",
    "adk": "google.adk",
    "claude": "claude_agent_sdk",
    "langchain": "langchain",
    "langgraph": "langgraph",
    "openai": "agents",
    "pydantic_ai": "pydantic_ai",
}


@pytest.mark.parametrize("module", MISSING)
def test_says_how_to_install_a_framework(module: str) -> None:
    """Import an adapter without its framework.

    The name of the framework's module is often not that of its package.
    """
    program = f"import sys; sys.modules[{MISSING[module]!r}] = None; import hawserdb.{module}"
    ended = subprocess.run(
        [sys.executable, "-c", program], capture_output=True, text=True, check=False
    )
    assert ended.returncode == 1
    advice = f"pip install './sdk/python[{module.replace('_', '-')}]'"
    assert advice in ended.stderr.splitlines()[-1]
