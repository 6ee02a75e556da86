# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The graphs of test_server_safety.py."""

from __future__ import annotations

from langgraph.graph import MessagesState, StateGraph
from langgraph.types import interrupt


def sequence(state, *nodes):
    builder = StateGraph(state).add_sequence(nodes)
    return builder.set_entry_point(next(iter(builder.nodes)))


def confirm(_):
    return {"messages": [("ai", f"you said {interrupt('send it?')}")]}


mail = sequence(MessagesState, confirm)
