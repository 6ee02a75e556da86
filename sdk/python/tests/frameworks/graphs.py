# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""LangGraph graphs that need no model, and helpers that describe a thread."""

from __future__ import annotations

import operator
from typing import Annotated, Any, TypedDict

from langgraph.channels.delta import DeltaChannel
from langgraph.checkpoint.base import BaseCheckpointSaver
from langgraph.graph import END, START, StateGraph
from langgraph.types import Command, Send, interrupt


def extend(items: list[str], updates: list[list[str]]) -> list[str]:
    """Act as the reducer of a delta channel."""
    return [*items, *(item for update in updates for item in update)]


class State(TypedDict, total=False):
    messages: Annotated[list[str], operator.add]
    log: Annotated[list[str], DeltaChannel(extend)]
    rounds: int
    answer: str


def crew(saver: BaseCheckpointSaver[Any]) -> Any:
    """Return a graph with two nodes at once, a subgraph and a question to a person."""

    def plan(state: State) -> State:
        return {"messages": ["plan"], "log": ["planned"], "rounds": state.get("rounds", 0) + 1}

    def search(topic: str) -> State:
        return {"messages": [f"found {topic}"], "log": [f"searched {topic}"]}

    def write(state: State) -> State:
        return {"messages": [f"written after {len(state['messages'])}"], "log": ["wrote"]}

    def ask(state: State) -> State:
        return {"answer": interrupt(f"is round {state['rounds']} good?"), "log": ["asked"]}

    inner = StateGraph(State)
    inner.add_node("write", write)
    inner.add_node("ask", ask)
    inner.add_edge(START, "write")
    inner.add_edge("write", "ask")
    outer = StateGraph(State)
    outer.add_node("plan", plan)
    outer.add_node("search", search)
    outer.add_node("writer", inner.compile())
    outer.add_edge(START, "plan")
    outer.add_conditional_edges(
        "plan", lambda _: [Send("search", "ropes"), Send("search", "knots")], ["search"]
    )
    outer.add_edge("search", "writer")
    outer.add_edge("writer", END)
    return outer.compile(checkpointer=saver)


def echo(
    saver: BaseCheckpointSaver[Any], node: Any = None, channel: str = "messages", **more: Any
) -> Any:
    """Return a graph of one node, which by default appends "answer" to a channel."""
    builder = (
        StateGraph(State)
        .add_node("node", node or (lambda _: {channel: ["answer"]}))
        .add_edge(START, "node")
    )
    return builder.compile(checkpointer=saver, **more)


def remembering(saver: BaseCheckpointSaver[Any]) -> Any:
    """Return a graph whose subgraph has a memory of its own."""
    return echo(
        saver,
        StateGraph(State)
        .add_node("x", lambda _: {"messages": ["x"]})
        .add_edge(START, "x")
        .compile(checkpointer=True),
    )


def at(thread: Any = "t", **more: Any) -> Any:
    """Return the config of a thread."""
    return {"configurable": {"thread_id": thread, **more}}


def told(graph: Any, thread: str, **more: Any) -> list[Any]:
    """Return the observable contents of a thread, without the parts that differ between runs."""
    return [
        (
            s.values,
            s.next,
            s.metadata["step"],
            s.metadata.get("source"),
            [(t.name, t.error, t.result, len(t.interrupts)) for t in s.tasks],
        )
        for s in graph.get_state_history({"configurable": {"thread_id": thread}}, **more)
    ]


def story(saver: BaseCheckpointSaver[Any], durability: str) -> list[Any]:
    """Run the crew through an interrupt, a resume, a fork, an update and a manual copy.

    Return the observable results.
    """
    graph, where, found = crew(saver), {"configurable": {"thread_id": "story"}}, []

    def run(message: Any, at: Any = where) -> None:
        result = graph.invoke(message, at, durability=durability)
        found.append({key: value for key, value in result.items() if key != "__interrupt__"})

    for turn in range(3):
        run({"messages": [f"turn {turn}"]})
        run(Command(resume="yes"))
    found.extend(told(graph, "story"))
    past = [s for s in graph.get_state_history(where) if s.next == ("writer",)][-1]
    run(None, past.config)
    run(Command(resume="no"))
    changed = graph.update_state(
        where, {"messages": ["by hand"], "log": ["by hand"]}, as_node="search"
    )
    run(None, changed)
    run(Command(resume="perhaps"))
    graph.update_state(past.config, None, as_node="__copy__")
    found.extend(told(graph, "story"))
    found.extend(told(graph, "story", limit=2, filter={"source": "loop"}))
    found.append([s.values for s in [graph.get_state(where, subgraphs=True)]])
    return found
