# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

from __future__ import annotations

import operator
import pathlib
import re
from typing import Annotated, Any, TypedDict

import pytest
from langgraph.graph import START, StateGraph

from hawserdb import testing

GUIDE = pathlib.Path(__file__).parents[4] / "docs/langgraph.md"


class State(TypedDict):
    messages: Annotated[list[str], operator.add]


def test_the_guide_runs(hawser: testing.Server, monkeypatch: pytest.MonkeyPatch) -> None:
    """Run all programs of the guide with a graph that answers, one after the other."""
    monkeypatch.setenv("HAWSER_URL", hawser.url)
    monkeypatch.setenv("LANGGRAPH_AES_KEY", "0123456789abcdef")
    builder = StateGraph(State)
    builder.add_node("answer", lambda state: {"messages": [f"answer {len(state['messages'])}"]})
    builder.add_edge(START, "answer")
    names: dict[str, Any] = {"builder": builder}
    blocks = re.findall(r"```python\n(.*?)```", GUIDE.read_text(), re.DOTALL)
    assert len(blocks) > 4
    for block in blocks:
        if "saver.answered()" not in block:  # that block waits for a person's answer
            exec(compile(block, GUIDE.name, "exec"), names)
    assert names["store"].stop_ttl_sweeper()
    state = names["graph"].get_state({"configurable": {"thread_id": "thread-1"}})
    assert state.values["messages"][:3] == ["hello", "answer 1", "hello"]
