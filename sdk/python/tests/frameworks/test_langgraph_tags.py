# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The config key thread_tags tags the agent of a thread."""

import asyncio

import pytest
from langgraph.graph import START, MessagesState, StateGraph

from hawserdb.langgraph import HawserSaver

HELLO = {"messages": ["hello"]}


def at(thread, **more):
    return {"configurable": {"thread_id": thread, **more}}


@pytest.fixture
def graph(db):
    inner = (
        StateGraph(MessagesState)
        .add_node("answer", lambda _: HELLO)
        .add_edge(START, "answer")
        .compile()
    )
    return (
        StateGraph(MessagesState)
        .add_node("inner", inner)
        .add_edge(START, "inner")
        .compile(checkpointer=HawserSaver(db))
    )


def test_a_thread_keeps_its_tags_until_a_config_replaces_them(db, graph):
    def found():
        return [agent.name for agent in db.agents(tags=["user=anna"])]

    graph.invoke(HELLO, at("a", thread_tags=["user=anna"]))
    asyncio.run(graph.ainvoke(HELLO, at("b", thread_tags=["user=anna"]), durability="exit"))
    graph.invoke(HELLO, at("a"))
    graph.invoke(HELLO, at("untagged"))
    graph.checkpointer.copy_thread("a", "copy")
    HawserSaver(db).copy_thread("a", "untagged")
    assert found() == ["langgraph/copy", "langgraph/b", "langgraph/a"]
    graph.update_state(at("a", thread_tags=[]), HELLO)
    assert found() == ["langgraph/copy", "langgraph/b"]


def test_a_string_is_refused(graph):
    with pytest.raises(TypeError, match="a list of strings"):
        graph.invoke(HELLO, at("a", thread_tags="user=anna"))
