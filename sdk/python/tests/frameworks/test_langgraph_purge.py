# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""A running graph does not bring back a purged thread."""

import itertools
import operator
from typing import Annotated

import pytest
from langgraph.graph import START, StateGraph
from typing_extensions import TypedDict

from hawserdb.langgraph import CheckpointGone, HawserSaver

NODES = ["before", "inner", "after"]


class State(TypedDict):
    log: Annotated[list[str], operator.add]


def graph_of(db, hooks):
    """Return a graph whose nodes each call their hook once. The node "inner" is in a subgraph."""

    def node(name):
        def run(_):
            hooks.pop(name, lambda: None)()
            return {}

        return run

    def sub(state):
        inner.invoke(state)
        return {}

    inner = StateGraph(State).add_node("inner", node("inner")).add_edge(START, "inner").compile()
    graph = StateGraph(State).add_sequence(
        [("before", node("before")), ("sub", sub), ("after", node("after"))]
    )
    return graph.add_edge(START, "before").compile(checkpointer=HawserSaver(db))


def holders(db, marker):
    agents = [db.agent(info.name) for info in db.agents("langgraph") if info.version]
    return [
        agent.name
        for agent in agents
        if any(marker in agent.load(version=v.number, as_=bytes) for v in agent.versions())
    ]


@pytest.mark.parametrize(
    ("durability", "node", "is_reused"),
    list(itertools.product(["sync", "async", "exit"], NODES, [False, True])),
)
def test_a_run_fails_after_a_purge(db, durability, node, is_reused):
    hooks, config = {}, {"configurable": {"thread_id": "7"}}
    graph = graph_of(db, hooks)

    def purge():
        # Whichever version is the newest.
        db.call("DELETE", "state/langgraph/7", query={"purge": "true"}, write=True)
        if is_reused:
            graph_of(db, {}).invoke({"log": ["new"]}, config)

    graph.invoke({"log": ["secret"]}, config, durability=durability)
    assert holders(db, b"secret")
    hooks[node] = purge
    with pytest.raises(CheckpointGone, match="purged"):
        graph.invoke({"log": ["more"]}, config, durability=durability)
    assert holders(db, b"secret") == []
    assert graph.invoke({"log": ["next"]}, config, durability=durability)["log"] == [
        "new"
    ] * is_reused + ["next"]


@pytest.mark.parametrize("node", NODES)
def test_a_run_continues_after_a_plain_delete(db, node):
    """Other checkpointers do the same. An earlier purge of the name makes no difference."""
    hooks, config = {}, {"configurable": {"thread_id": "7"}}
    graph = graph_of(db, hooks)
    graph.invoke({"log": ["purged"]}, config)
    db.agent("langgraph/7").delete(purge=True)
    graph.invoke({"log": ["first"]}, config)
    hooks[node] = lambda: HawserSaver(db).delete_thread("7")
    graph.invoke({"log": ["second"]}, config, durability="sync")
    assert graph.get_state(config).values["log"] == ["first", "second"]


def test_another_process_cannot_save_a_child_of_a_purged_checkpoint(db):
    graph, config = graph_of(db, {}), {"configurable": {"thread_id": "7"}}
    graph.invoke({"log": ["secret"]}, config)
    saved = graph.checkpointer.get_tuple(config)
    db.agent("langgraph/7").delete(purge=True)
    with pytest.raises(CheckpointGone, match="purged"):
        HawserSaver(db).put(
            saved.config,
            {**saved.checkpoint, "id": saved.checkpoint["id"] + "0"},
            saved.metadata,
            {},
        )
    assert holders(db, b"secret") == []
