# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The next checkpoint carries the writes of a step's only task.

All other writes have their own save.
"""

import asyncio
import operator
import os
import signal
import subprocess
import sys
import uuid
from typing import Annotated, TypedDict

import aged
import previous
import pytest
from forking import new_process
from graphs import at
from langgraph.channels.delta import DeltaChannel
from langgraph.checkpoint.memory import InMemorySaver
from langgraph.func import entrypoint, task
from langgraph.graph import START, StateGraph
from langgraph.types import Command, Send, interrupt
from wait import until

from hawserdb import Fenced, Hawser
from hawserdb.langgraph import HawserSaver
from hawserdb.langgraph._checkpoints import thread as _thread
from hawserdb.langgraph._runs import run as _run
from hawserdb.langgraph._runs import scope as _scope

THREAD, INPUT = at("t"), {"log": []}
RESULTS = [[], [{"log": ["b"]}], [{"log": ["a"]}], [INPUT]]  # of the tasks in the history of a line


class State(TypedDict):
    log: Annotated[list, operator.add]


@pytest.fixture
def saver(hawser, monkeypatch):
    """A saver in which a change waits for its counterpart for longer than a test takes.

    Its lease never expires, and its streams never count as abandoned. On a busy machine, either
    would add a version.
    """
    for name in ("BATCH_WAIT", "INPUT_WAIT", "CARRY_WAIT"):
        monkeypatch.setattr(_thread, name, 600)
    monkeypatch.setattr(_scope, "WRITES_WAIT", 600)
    monkeypatch.setattr(_run, "IDLE_POLLS", 1200)
    return HawserSaver(hawser, prefix=uuid.uuid4().hex, ttl=600)


def other(saver):
    return HawserSaver(saver.hawser, prefix=saver._prefix)


def line(saver, b=lambda _: {"log": ["b"]}, state=State):
    builder = StateGraph(state).add_sequence([("a", lambda _: {"log": ["a"]}), ("b", b)])
    return builder.add_edge(START, "a").compile(checkpointer=saver)


def results(saver, thread=THREAD):
    """Return the results in a thread's history, and check that all reads of a checkpoint agree."""
    for listed in saver.list(thread):
        older = {
            "filter": {"step": listed.metadata["step"]},
            "before": at("t", checkpoint_id=listed.checkpoint["id"] + "0"),
        }
        for read in (
            saver.get_tuple(listed.config),
            next(saver.list(listed.config)),
            next(saver.list(thread, **older, limit=1)),
        ):
            assert read.pending_writes == listed.pending_writes
    return [
        [each.result for each in state.tasks] for state in line(saver).get_state_history(thread)
    ]


def carriers(saver):
    """Return the steps after the input whose checkpoints carry writes."""
    return {
        int(version.labels["step"])
        for version in saver.agent("t").versions()
        if "carries" in version.labels
    } - {0}


@pytest.mark.parametrize("way", ["invoke", "ainvoke", "stream"])
def test_a_step_needs_one_save_and_keeps_its_result(saver, way):
    graph = line(saver)
    if way == "ainvoke":
        asyncio.run(graph.ainvoke(INPUT, THREAD, durability="sync"))
    else:
        list(
            getattr(graph, way)(
                INPUT,
                THREAD,
                durability="sync",
                stream_mode="messages" if way == "stream" else "values",
            )
        )
    assert saver.agent("t").show().head == aged.version(len(RESULTS))
    saver.copy_thread("t", "copy")
    assert results(saver) == results(other(saver)) == results(saver, at("copy")) == RESULTS


def test_a_checkpoint_waits_for_the_writes_that_it_has_overtaken(saver):
    parents = set()

    class Swapping(HawserSaver):
        def put(self, config, *args):
            parents.add(config["configurable"].get("checkpoint_id"))
            return super().put(config, *args)

        def put_writes(self, config, writes, task_id, task_path=""):
            until(lambda: START in task_path or config["configurable"]["checkpoint_id"] in parents)
            super().put_writes(config, writes, task_id, task_path)

    line(Swapping(saver.hawser, prefix=saver._prefix, ttl=600)).invoke(
        INPUT, THREAD, durability="sync"
    )
    assert saver.agent("t").show().head == aged.version(len(RESULTS))


def test_the_reader_of_a_stream_finds_held_writes_in_the_state(saver):
    graph = line(saver)
    for (node,) in graph.stream(INPUT, THREAD, durability="sync"):
        until(lambda node=node: node in graph.get_state(THREAD).values["log"])
    assert results(other(saver)) == RESULTS


def test_an_update_of_an_old_checkpoint_keeps_its_result(saver):
    memory = InMemorySaver()
    for writer, editor in ((saver, other(saver)), (memory, memory)):
        line(writer).invoke(INPUT, THREAD, durability="sync")
        line(editor).update_state([*editor.list(THREAD)][1].config, {"log": ["edit"]}, as_node="b")
    assert results(other(saver)) == results(memory)


def test_a_rollback_undoes_carried_writes(saver):
    line(saver).invoke(INPUT, THREAD, durability="sync")
    agent = saver.agent("t")
    agent.load(as_=bytes)
    agent.rollback(agent.head - 1)
    line(saver).invoke(INPUT, THREAD, durability="sync")
    assert results(other(saver)) == [*RESULTS, [None], *RESULTS[2:]]


def test_large_writes_are_saved_before_the_next_checkpoint(saver):
    line(saver, lambda _: {"log": ["b" * _thread.MAX_CARRIED]}).invoke(
        INPUT, THREAD, durability="sync"
    )
    assert [version.labels["step"] for version in saver.agent("t").versions()] == [
        "2",
        "1",
        "1",
        "0",
        "-1",
    ]
    assert carriers(saver) == {1}


def test_writes_that_langgraph_waits_for_are_not_held(saver):
    class Deltas(TypedDict):
        log: Annotated[
            list,
            DeltaChannel(lambda old, writes: [*old, *(item for write in writes for item in write)]),
        ]

    assert line(saver, state=Deltas).invoke(INPUT, THREAD, durability="sync") == {"log": ["a", "b"]}
    for threads in (1, 2):
        list(line(saver).stream(INPUT, {**THREAD, "max_concurrency": threads}, durability="sync"))
    assert not carriers(saver)


def test_interrupts_answers_and_errors_are_not_held(saver):
    graph = line(saver, lambda _: {"log": [1 / interrupt("Divisor?")]})
    graph.invoke(INPUT, THREAD, durability="sync")
    assert line(other(saver)).get_state(THREAD).interrupts
    assert graph.invoke(Command(resume=1), THREAD, durability="sync") == {"log": ["a", 1]}
    assert carriers(saver) == {1}
    with pytest.raises(ZeroDivisionError):
        line(saver, lambda _: 1 / 0).invoke(INPUT, THREAD, durability="sync")
    assert line(other(saver)).get_state(THREAD).tasks[0].error


@pytest.mark.parametrize(
    ("reduce", "error"), [(lambda: 1 / 0, ZeroDivisionError), (object, TypeError)]
)
def test_writes_are_saved_if_the_next_checkpoint_fails(saver, monkeypatch, reduce, error):
    class Failing(TypedDict):
        log: Annotated[list, lambda old, new: reduce() if new == ["b"] else old + new]

    if error is ZeroDivisionError:  # no checkpoint ends the wait
        monkeypatch.setattr(_thread, "CARRY_WAIT", 0.01)
    with pytest.raises(error):
        line(saver, state=Failing).invoke(INPUT, THREAD, durability="sync")
    assert results(other(saver)) == RESULTS[1:]


def test_a_failed_save_reaches_both_callers(saver, monkeypatch):
    errors, put_writes = [], HawserSaver.put_writes

    def record(self, config, writes, task_id, task_path=""):
        try:
            put_writes(self, config, writes, task_id, task_path)
        except Fenced:
            errors.append(writes[0])

    def fence(_):
        with saver.agent("t").claim():
            return {"log": ["b"]}

    monkeypatch.setattr(HawserSaver, "put_writes", record)
    with pytest.raises(Fenced):
        line(saver, fence).invoke(INPUT, THREAD, durability="sync")
    assert errors == [("log", ["b"])]


def finish_then(saver, shape, first, second):
    """Return a graph that calls ``first`` in one task, and ``second`` in another."""
    if shape == "functional":
        step = task(first)
        return entrypoint(checkpointer=saver)(
            lambda _: {"log": step(None).result()["log"] + second(None)["log"]}
        )
    builder = StateGraph(State).add_node("first", first).add_node("second", second)
    if shape == "send":
        builder.add_conditional_edges(
            START, lambda _: [Send("first", INPUT), Send("second", INPUT)]
        )
    else:
        builder.add_edge(START, "first").add_edge(
            "first" if shape in ("line", "unread") else START, "second"
        )
    if shape == "subgraph":
        builder = StateGraph(State).add_node("inner", builder.compile()).add_edge(START, "inner")
    return builder.compile(checkpointer=saver)


def crash(url, prefix, shape):
    """Die as soon as the first task's result is stored.

    Only an unread stream may need the end of the wait for that.
    """
    saver = HawserSaver(Hawser(url), prefix=prefix)

    def die(_):
        until(
            lambda: "finished" in str([each.pending_writes for each in other(saver).list(THREAD)])
        )
        os.kill(os.getpid(), signal.SIGKILL)

    graph = finish_then(saver, shape, lambda _: {"log": ["finished"]}, die)
    if shape == "unread":
        for update in graph.stream(
            INPUT, THREAD, durability="sync", stream_mode=["updates", "messages"]
        ):
            die(update)
    _thread.CARRY_WAIT = _scope.WRITES_WAIT = 600
    graph.invoke(INPUT, THREAD, durability="sync")


@pytest.mark.parametrize("shape", ["line", "parallel", "send", "subgraph", "functional", "unread"])
def test_a_finished_task_survives_a_kill(hawser, shape):
    saver = HawserSaver(hawser, prefix=uuid.uuid4().hex)
    process = new_process(crash, hawser.url, saver._prefix, shape)
    process.start()
    process.join(200)
    code = process.exitcode
    process.kill()
    assert code == -signal.SIGKILL
    graph = finish_then(
        saver, shape, lambda _: {"log": ["repeated"]}, lambda _: {"log": ["second"]}
    )
    assert graph.invoke(None, THREAD) == {"log": ["finished", "second"]}


RELEASED = """
import operator, sys, typing
from hawserdb import Hawser
from hawserdb.langgraph import HawserSaver
from langgraph.graph import START, StateGraph

saver = HawserSaver(Hawser(sys.argv[1]), prefix=sys.argv[2])
saver.copy_thread("t", "copy")
builder = StateGraph(typing.TypedDict("State", {"log": typing.Annotated[list, operator.add]}))
builder.add_sequence([("a", lambda _: {"log": ["a"]}), ("b", lambda _: {"log": ["b"]})]).add_edge(START, "a")
graph, config = builder.compile(checkpointer=saver), {"configurable": {"thread_id": "copy"}}
assert [state.values["log"] for state in graph.get_state_history(config)] == [["a", "b"], ["a"], [], []]
assert graph.invoke({"log": []}, config) == {"log": ["a", "b", "a", "b"]}
"""  # noqa: E501


def test_the_previous_release_reads_copies_and_continues_a_thread(saver, tmp_path):
    line(saver).invoke(INPUT, THREAD, durability="sync")
    command = [sys.executable, "-c", RELEASED, saver.hawser.url, saver._prefix]
    environment = {**os.environ, "PYTHONPATH": str(previous.package(tmp_path))}
    subprocess.run(command, env=environment, check=True)
    assert results(saver, at("copy")) == 2 * RESULTS
