# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Runs that must be refused, and runs that must not."""

from __future__ import annotations

import asyncio
import contextlib
import uuid
from typing import Any

import pytest
from graphs import State, at, echo, remembering
from langgraph.checkpoint.base import empty_checkpoint
from langgraph.checkpoint.memory import InMemorySaver
from langgraph.errors import EmptyInputError
from langgraph.types import interrupt

from hawserdb import Fenced, testing
from hawserdb.langgraph import CheckpointGone, ConcurrentRun, HawserSaver

HELLO = {"messages": ["hello"]}


@pytest.fixture
def saver(hawser: testing.Server, monkeypatch: pytest.MonkeyPatch) -> HawserSaver:
    """A saver whose runs never wait for a lock, and never lose one."""
    monkeypatch.setattr("hawserdb.langgraph.saver.WAIT", 0)
    monkeypatch.setattr("hawserdb.langgraph.saver.TTL", 600)
    return HawserSaver(hawser, prefix=f"runs-{uuid.uuid4()}")


def beside(saver: HawserSaver, **more: Any) -> HawserSaver:
    """Return a second saver, as another process would create it."""
    return HawserSaver(saver.hawser, prefix=saver._prefix, **more)


@pytest.mark.parametrize("channel", ["messages", "log"])
def test_nothing_continues_from_a_removed_checkpoint(saver: HawserSaver, channel: str) -> None:
    graph = echo(saver, channel=channel)
    for _ in range(2):
        graph.invoke({channel: ["hello"]}, at())
    old = list(graph.get_state_history(at()))[1].config
    beside(saver).prune(["t"])
    before = list(saver.list(at()))
    assert graph.get_state(old).values == {}
    idle = echo(saver, lambda _: pytest.fail("a node ran"))
    for durability in ("sync", "async", "exit"):
        with pytest.raises(CheckpointGone, match="get_state_history"):
            idle.invoke({channel: ["edited"]}, old, durability=durability)
    with pytest.raises(CheckpointGone):
        asyncio.run(idle.ainvoke({channel: ["edited"]}, old))
    with pytest.raises(CheckpointGone):
        graph.update_state(old, {channel: ["edited"]}, as_node="node")
    assert list(saver.list(at())) == before
    assert len(graph.invoke({channel: ["hello"]}, before[0].config)[channel]) == 6


def test_a_subgraph_does_not_forget_what_was_removed(saver: HawserSaver) -> None:
    graph = remembering(saver)
    for _ in range(3):
        graph.invoke(HELLO, at())
    old = [state.config for state in graph.get_state_history(at()) if state.next == ("node",)][1]
    saver._logs[f"{saver._prefix}/t/node"].keep_newest()
    with pytest.raises(CheckpointGone, match="subgraph 'node'"):
        graph.invoke(None, old)


@pytest.mark.parametrize("other", ["0", "z"], ids=["late", "early"])
def test_retention_keeps_the_newest_checkpoint(saver: HawserSaver, other: str) -> None:
    """A write to another checkpoint comes last.

    Then all versions except the newest one are removed.
    """
    values = echo(saver, channel="log").invoke({"log": ["hello"]}, at())
    saver.put_writes(at(checkpoint_id=other), [("log", ["stray"])], "task")
    agent = saver.hawser.agent(f"{saver._prefix}/t")
    agent.remove(*[version.number for version in agent.versions()][1:])
    assert echo(beside(saver)).get_state(at()).values == values


def test_one_writer_travels_in_time_with_a_subgraph(saver: HawserSaver) -> None:
    def travel(graph: Any) -> list[Any]:
        for _ in range(2):
            graph.invoke(HELLO, at())
        past = [state.config for state in graph.get_state_history(at()) if state.next == ("node",)]
        return [*(graph.invoke(None, config) for config in past), graph.invoke(HELLO, at())]

    assert travel(remembering(beside(saver, writers="one"))) == travel(remembering(InMemorySaver()))


def test_the_next_run_starts_however_a_run_has_ended(saver: HawserSaver) -> None:
    mine, other = beside(saver, writers="one"), echo(beside(saver, writers="one"))

    def fail() -> None:
        with pytest.raises(ZeroDivisionError):
            echo(mine, lambda _: 1 / 0).invoke(HELLO, at())

    def leave() -> None:
        for _ in echo(mine).stream(HELLO, at(), stream_mode="values"):
            break

    with pytest.raises(EmptyInputError):
        echo(mine).invoke(None, at())
    other.invoke(HELLO, at())
    for end in (
        fail,
        leave,
        lambda: echo(mine, lambda _: interrupt("May I?")).invoke(HELLO, at()),
        lambda: echo(mine, interrupt_before=["node"]).invoke(HELLO, at()),
    ):
        end()
        assert other.invoke(HELLO, at())["messages"][-1] == "answer"


def test_an_async_run_keeps_others_out_until_it_is_cancelled(saver: HawserSaver) -> None:
    async def run() -> None:
        reached = asyncio.Event()

        async def hang(_: State) -> None:
            reached.set()
            await asyncio.Event().wait()

        one = beside(saver, writers="one")
        first = asyncio.create_task(echo(one, hang).ainvoke(HELLO, at(), durability="exit"))
        await reached.wait()
        with pytest.raises(ConcurrentRun, match="another run is in progress"):
            await echo(one).ainvoke(HELLO, at())
        await echo(one).aget_state(at())
        await echo(one).ainvoke(HELLO, at("another thread"))
        first.cancel()
        with contextlib.suppress(asyncio.CancelledError):
            await first
        assert (await echo(one).ainvoke(HELLO, at()))["messages"][-1] == "answer"

    asyncio.run(run())


def test_a_run_waits_for_one_that_ends_soon(
    saver: HawserSaver, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("hawserdb.langgraph.saver.WAIT", 600)

    async def run() -> None:
        graph = echo(beside(saver, writers="one"))
        await asyncio.gather(*(graph.ainvoke(HELLO, at()) for _ in range(3)))

    asyncio.run(run())
    assert echo(saver).get_state(at()).values["messages"] == ["hello", "answer"] * 3


def test_a_run_is_refused_if_its_thread_has_gone_on(saver: HawserSaver) -> None:
    """A saver with writers="any" takes no lock.

    Then the check of the newest checkpoint protects the thread.
    """

    def overtaken(_: State) -> None:
        newest = saver.get_tuple(at()).config
        saver.put(newest, empty_checkpoint(), {"source": "update", "step": 9}, {})

    graph = echo(beside(saver, writers="one"), overtaken)
    echo(saver, interrupt_before=["node"]).invoke(HELLO, at())
    with pytest.raises(ConcurrentRun, match="has advanced"):
        graph.invoke(None, at())


def test_the_owner_of_a_thread_owns_its_subgraphs(saver: HawserSaver) -> None:
    def put(writer: HawserSaver) -> None:
        config = writer.put(
            at(checkpoint_ns="new"), empty_checkpoint(), {"source": "loop", "step": 0}, {}
        )
        writer.put_writes(config, [("n", 1)], "task")

    with saver.own("t", ttl=600) as own:
        with pytest.raises(Fenced):
            put(beside(saver))
        assert remembering(saver).invoke(HELLO, at())["messages"][-1] == "x"
        put(saver)
        with pytest.raises(Fenced):
            beside(saver).put_writes(
                saver.get_tuple(at(checkpoint_ns="new")).config, [("n", 2)], "other task"
            )
        saver.hawser._transport.call("DELETE", f"leases/{own.hold.lease}")
        with pytest.raises(Exception, match=r"fenced|no longer owned"):
            put(saver)
    saver.hawser.call("POST", f"open/{saver._prefix}/t", body=b'{"reason": "a test"}')
    put(beside(saver))
