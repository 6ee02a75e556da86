# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Graphs that hand work to a parent graph, or to a subgraph in a tool."""

from __future__ import annotations

from langchain_core.messages import AIMessage
from langchain_core.tools import tool
from langgraph.prebuilt import ToolNode
from langgraph.types import Command, Send
from server_project import State, chat, sequence


def hand_off(_: State):
    return Command(
        graph=Command.PARENT, goto="billing", update={"messages": [AIMessage("one moment")]}
    )


@tool
async def delegate(text: str) -> str:
    """Ask a subgraph."""
    return (await chat.compile().ainvoke({"messages": [("user", text)]}))["messages"][-1].text


def call_tool(state: State):
    call = {
        "type": "tool_call",
        "id": "call-1",
        "name": "delegate",
        "args": {"text": state["messages"][-1].text},
    }
    return Command(goto=Send("tools", [call]))


handoff = sequence(hand_off)
delegating = sequence(call_tool).add_node("tools", ToolNode([delegate]))
