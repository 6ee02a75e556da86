# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""A resumed run behaves as the interrupted run would have.

In these tests, SystemExit stands for a crash.
"""

from __future__ import annotations

import asyncio
import contextlib
import dataclasses
import json
import threading
import uuid

import pytest
from graphs import State, at
from langgraph.config import get_config
from langgraph.errors import GraphDrained, GraphRecursionError
from langgraph.func import task
from langgraph.graph import START, StateGraph
from langgraph.runtime import RunControl, get_runtime
from langgraph.types import Command, interrupt

from hawserdb.langgraph import CannotResume, ConcurrentRun, HawserSaver
from hawserdb.langgraph.record import CONTENT_TYPE, pack, unpack


@dataclasses.dataclass
class Context:
    dry_run: bool


@pytest.fixture
def saver(hawser):
    return HawserSaver(hawser, prefix=f"resumed-{uuid.uuid4()}", ttl=60)


def chain(nodes, checkpointer=None, **options):
    builder = StateGraph(State).add_sequence(list(nodes.items())).add_edge(START, next(iter(nodes)))
    return builder.compile(checkpointer=checkpointer, name="chain", **options)


def node(calls, name, *, dies=False):
    def work(_):
        calls.append(name)
        if dies and calls.count(name) == 1:
            raise SystemExit

    return work


def crash(graph, *arguments, **options):
    with pytest.raises(SystemExit):
        graph.invoke(*arguments, durability="sync", **options)


def labels(saver):
    return saver.agent("t").show().version.labels


def make_due(saver, *, is_old=False):
    """Leave the thread as if its process had died directly before the end of its run."""
    agent = saver.agent("t")
    stored = agent._load(unpack)
    record = dataclasses.replace(stored.record, request=None) if is_old else stored.record
    due = {"hawser.queue": saver._prefix, "hawser.lease": "0" * 32} | (
        {} if is_old else {"hawser.topic": "v2:chain"}
    )
    agent._save_encoded(
        pack(stored.place, record, stored.newest, stored.last),
        CONTENT_TYPE,
        labels={"checkpoint": record.id, **due},
    )


def take_over(saver, graph, **options):
    with contextlib.closing(saver.unfinished(graph)) as configs:
        return [graph.invoke(None, config, **options) for config in configs]


@pytest.mark.parametrize("is_async", [False, True])
@pytest.mark.parametrize("is_inner", [False, True])
@pytest.mark.parametrize("stop", [{"interrupt_before": ["pay"]}, {"interrupt_after": ["draft"]}])
def test_keeps_waiting_at_a_reached_breakpoint(saver, stop, is_inner, is_async):
    calls = []
    nodes = {"draft": node(calls, "draft"), "pay": node(calls, "pay", dies=True)}
    graph = (
        chain({"inner": chain(nodes, **stop)}, saver) if is_inner else chain(nodes, saver, **stop)
    )
    graph.invoke({"messages": []}, at())
    make_due(saver)

    async def main():
        return [await graph.ainvoke(None, config) async for config in saver.aunfinished(graph)]

    assert len(asyncio.run(main()) if is_async else take_over(saver, graph)) == 1
    assert (calls, labels(saver)["status"]) == (["draft"], "waiting")
    crash(graph, None, at())  # the approval survives a crash
    take_over(saver, graph)
    assert calls == ["draft", "pay", "pay"]


def test_a_config_keeps_its_breakpoints_outside_the_loop(saver):
    calls = []
    graph = chain({"draft": node(calls, "draft", dies=True), "pay": node(calls, "pay")}, saver)
    crash(graph, {"messages": []}, at(), interrupt_before=["pay"])
    (config,) = json.loads(json.dumps(list(saver.unfinished(graph))))
    for _ in range(2):
        graph.invoke(None, config)
    assert calls == ["draft", "draft"]


def test_restores_a_stored_context_and_the_remaining_steps(saver):
    saver, seen = HawserSaver(saver.hawser, prefix=saver._prefix, ttl=60, store_context=True), []

    def work(_):
        seen.append((get_runtime().context, get_config()["configurable"]["user"]))
        if len(seen) == 3:
            raise SystemExit

    graph = (
        StateGraph(State)
        .add_node(work)
        .add_edge(START, "work")
        .add_edge("work", "work")
        .compile(checkpointer=saver, name="chain")
    )
    user = uuid.uuid4()
    crash(
        graph,
        {"messages": []},
        {**at(user=user), "recursion_limit": 4},
        context=Context(dry_run=True),
    )
    with pytest.raises(GraphRecursionError):
        take_over(saver, graph)
    assert seen == [(Context(dry_run=True), user)] * 5


@pytest.mark.parametrize(
    "given",
    [
        {"__key": "hunter2"},
        {"headers": {"Authorization": "hunter2"}},
        {"lock": threading.Lock()},
        {},
    ],
)
def test_declines_unless_the_program_passes_what_is_not_stored(saver, given):
    calls, options = [], {} if given else {"context": {"password": "hunter2"}}
    graph = chain({"work": node(calls, "work", dies=True)}, saver)
    crash(graph, {"messages": []}, at(**given), **options)
    assert b"hunter2" not in saver.agent("t")._load(lambda state, _: state)
    with pytest.raises(CannotResume):
        take_over(saver, graph)
    assert calls == ["work"]
    assert next(iter(given), "context") in labels(saver)["hawser.declined"]
    assert [
        item["kind"]
        for item in saver.hawser.call("GET", "waiting", query={"prefix": saver._prefix}).json()[
            "waiting"
        ]
    ] == ["crash"]
    make_due(saver)
    for config in saver.unfinished(graph):
        graph.invoke(None, {**config, "configurable": config["configurable"] | given}, **options)
    assert calls == ["work", "work"]


@pytest.mark.parametrize(
    ("key", "default", "given"), [("tools", ("read", "pay"), ("read",)), ("__key", "shared", "own")]
)
def test_a_default_of_the_graph_does_not_replace_a_value_of_the_call(saver, key, default, given):
    seen, pool = [], object()

    def work(_):
        seen.append([get_config()["configurable"][name] for name in (key, "dry_run", "pool")])
        if len(seen) == 1:
            raise SystemExit

    graph = chain({"work": work}, saver).with_config(
        configurable={key: default, "dry_run": False, "pool": pool}
    )
    crash(graph, {"messages": []}, at(dry_run=True, **{key: given}))
    with pytest.raises(CannotResume, match=key):
        take_over(saver, graph)
    make_due(saver)
    for _ in saver.unfinished(graph):
        graph.invoke(None, at(**{key: given}))
    assert seen == [[given, True, pool]] * 2


def test_declines_a_thread_of_an_earlier_release_and_a_lost_breakpoint(saver):
    calls = []
    graph = chain({"draft": node(calls, "draft", dies=True), "pay": node(calls, "pay")}, saver)
    crash(graph, {"messages": []}, at(), interrupt_before=["pay"])
    with pytest.raises(CannotResume, match="no longer has"):
        take_over(
            saver, chain({"draft": node(calls, "draft"), "charge": node(calls, "pay")}, saver)
        )
    make_due(saver, is_old=True)
    assert take_over(saver, graph) == []
    assert "does not store them" in labels(saver)["hawser.declined"]
    assert calls == ["draft"]


def test_a_subgraph_with_memory_gets_its_input(saver):
    calls, inner = [], chain({"x": lambda _: None}, checkpointer=True)

    def work(state):
        if state["answer"] == "second":
            node(calls, "work", dies=True)(state)
        return {"log": inner.invoke({"messages": [state["answer"]]})["messages"]}

    graph = chain({"work": work}, saver)
    graph.invoke({"answer": "first"}, at())
    crash(graph, {"answer": "second"}, at())
    assert take_over(saver, graph)[0]["log"] == ["first", "first", "second"]


@pytest.mark.parametrize("is_other", [False, True])
def test_yields_to_a_correction(saver, is_other):
    calls, other = (
        [],
        chain(
            {"work": lambda _: None},
            HawserSaver(saver.hawser, prefix=saver._prefix) if is_other else saver,
        ),
    )

    def work(state):
        node(calls, "work", dies=True)(state)
        other.update_state(at(), {"messages": ["correction"]}, as_node="work")
        return {"messages": ["old"]}

    graph = chain({"work": work}, saver)
    crash(graph, {"messages": []}, at())
    with pytest.raises(ConcurrentRun):
        take_over(saver, graph)
    assert graph.get_state(at()).values["messages"] == ["correction"]
    assert not {"status", "hawser.lease"} & set(labels(saver))


def test_drains_do_not_count_as_crashes(saver):
    calls, control = [], RunControl()
    graph = chain({"work": node(calls, "work")}, saver)
    control.request_drain("sigterm")
    with pytest.raises(GraphDrained):
        graph.invoke({"messages": []}, at(), control=control)
    for _ in range(5):
        with pytest.raises(GraphDrained):
            take_over(saver, graph, control=control)
    take_over(saver, graph)
    assert calls == ["work"]


@pytest.mark.parametrize("keeps_config", [False, True])
def test_an_answered_thread_keeps_its_config_and_breakpoints(saver, keeps_config):
    calls = []
    nodes = {
        "ask": lambda _: {"messages": [interrupt("sure?"), *get_config()["configurable"]["tools"]]},
        "pay": node(calls, "pay"),
    }
    graph = chain(nodes, saver)
    graph.invoke({"messages": []}, at(tools=["search"]), interrupt_before=["pay"])
    body = json.dumps({"version": saver.agent("t").show().head, "answer": "yes"}).encode()
    saver.hawser.call("POST", f"answers/{saver._prefix}/t", body=body)
    with contextlib.closing(saver.answered(graph)) as configs:
        config = next(configs)
    assert graph.invoke(None, config if keeps_config else at())["messages"] == ["yes", "search"]
    assert calls == []


@pytest.mark.parametrize("place", ["node", "task", "subgraph"])
@pytest.mark.parametrize("edits", [False, True])
@pytest.mark.parametrize("answers", [1, 2])
def test_each_answer_of_a_failed_task_reaches_one_question(saver, place, edits, answers):
    failures = []

    def ask(_):
        first = interrupt(1)
        if edits:
            first["comment"] = ""
        if failures:
            raise failures.pop()
        interrupt(2)
        interrupt(3)

    work = {
        "node": ask,
        "task": lambda state: task(ask)(state).result(),
        "subgraph": chain({"ask": ask}),
    }
    graph = chain({"work": work[place]}, saver)
    graph.invoke({"messages": []}, at())
    for _ in range(answers - 1):
        graph.invoke(Command(resume={"approved": True}), at())
    failures.append(ConnectionError())
    with pytest.raises(ConnectionError):
        graph.invoke(Command(resume={"approved": True}), at())
    make_due(saver)
    [result] = take_over(saver, graph)
    assert [each.value for each in result["__interrupt__"]] == [answers + 1]
