# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

from __future__ import annotations

import ast
import asyncio
import inspect
import pathlib
import re
import runpy
from typing import Any

import agents
import pytest
from google.adk.agents import LlmAgent

from hawserdb import testing

ROOT = pathlib.Path(__file__).parents[4]


def test_the_guide_runs(hawser: testing.Server, monkeypatch: pytest.MonkeyPatch) -> None:
    """Run the programs of the guide with the model of the example, which needs no key."""
    monkeypatch.setenv("HAWSER_URL", hawser.url)
    monkeypatch.setenv("HAWSER_NAMESPACE", "guide")
    agents.set_tracing_disabled(True)
    openai, adk = (
        runpy.run_path(str(ROOT / f"sdk/python/examples/{name}_session.py"))
        for name in ("openai", "adk")
    )
    names: dict[str, Any] = {"agent": agents.Agent(name="counter", model=openai["Counter"]())}
    pages = [
        (ROOT / f"docs/frameworks/{name}.md").read_text()
        for name in ("openai", "claude", "adk", "pydantic-ai", "a2a")
    ]
    blocks = re.findall(r"```python\n(.*?)```", "".join(pages), re.DOTALL)
    assert len(blocks) == 5
    for block in blocks:
        if "google.adk" in block:
            names["agent"] = LlmAgent(name="counter", model=adk["Counter"]())
        result = eval(compile(block, "guide", "exec", ast.PyCF_ALLOW_TOP_LEVEL_AWAIT), names)
        if inspect.iscoroutine(result):
            asyncio.run(result)
    assert names["result"].final_output == "You have asked 1 times."
    assert names["options"].session_store
    assert names["runner"].session_service
    assert [(record.conversation_id, record.title) for record in names["records"]] == [
        ("chat-8", "Another answer"),
        ("chat-7", None),
    ]
