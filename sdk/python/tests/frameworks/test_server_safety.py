# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Approvals and repairs give the results of plain LangGraph, with every durability and in the forms that frontends send."""

from __future__ import annotations

import httpx
import pytest
import server_safety
from langgraph.graph import StateGraph
from server_processes import Deployment, say, texts
from test_server_results import Chat

NAMES = [name for name, value in vars(server_safety).items() if isinstance(value, StateGraph)]


@pytest.fixture(scope="module")
def server(hawser, tmp_path_factory):
    graphs = {name: f"server_safety:{name}" for name in NAMES}
    with Deployment(tmp_path_factory.mktemp("safety"), hawser, graphs=graphs) as deployment:
        yield deployment.start("--ttl", "30")


@pytest.mark.parametrize("repeats_messages", [False, True])
def test_an_answer_may_repeat_the_state_and_its_question(server, repeats_messages):
    chat = Chat(server, "mail")
    messages = chat.run(say("write"))["messages"]
    with pytest.raises(httpx.HTTPStatusError, match="new message"):
        chat.run({"messages": [*messages, *say("and sign")["messages"]]}, command={"resume": "yes"})
    state = {"messages": messages if repeats_messages else [], "tools": [], "copilotkit": {"actions": []}}
    assert texts(chat.run(state, command={"resume": "yes", "interruptEvent": "send it?"})) == ["write", "you said yes"]
