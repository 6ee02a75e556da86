# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Graphs and processes for the tests of takeovers.

The graphs append the names of their nodes to a file.
"""

from __future__ import annotations

import asyncio
import os
import pathlib
import signal
import time
from typing import Any

from graphs import State, at
from langgraph.config import get_config
from langgraph.graph import START, StateGraph
from langgraph.types import interrupt
from wait import until

from hawserdb import Hawser
from hawserdb.langgraph import ConcurrentRun, HawserSaver


def supervisor(
    saver: HawserSaver,
    folder: pathlib.Path,
    dies: str = "",
    name: str = "supervisor",
    **options: Any,
) -> Any:
    """Return a graph with a subagent.

    The subagent's second node kills the process if the thread's id starts with ``dies``.
    """

    def node(name: str) -> Any:
        def work(state: State) -> State:
            config = get_config()
            thread = config["configurable"]["thread_id"]
            with (folder / thread).open("a") as file:
                print(name, config["configurable"].get("user", ""), file=file)
            if name == "read" and dies and thread.startswith(dies):
                os.kill(os.getpid(), signal.SIGSTOP if thread == "paused" else signal.SIGKILL)
            if name == "send" and thread == "asks":
                interrupt("Send it?")
            if name == "send" and thread == "fails":
                raise ValueError(thread)
            return {"rounds": state.get("rounds", 0) + 1}

        return work

    subagent = (
        StateGraph(State)
        .add_sequence([(name, node(name)) for name in ("search", "read")])
        .add_edge(START, "search")
    )
    nodes = [("plan", node("plan")), ("research", subagent.compile()), ("send", node("send"))]
    return (
        StateGraph(State)
        .add_sequence(nodes)
        .add_edge(START, "plan")
        .compile(checkpointer=saver, name=name, **options)
    )


def calls(folder: pathlib.Path, thread: str) -> list[str]:
    """Return the nodes that have run for a thread."""
    return [line.split()[0] for line in (folder / thread).read_text().splitlines()]


def crash(
    url: str,
    prefix: str,
    folder: pathlib.Path,
    thread: str,
    how: str = "sync",
    name: str = "supervisor",
) -> None:
    """Run a thread until the process dies."""
    saver = HawserSaver(Hawser(url), prefix=prefix, writers="one" if how == "one" else "any")
    graph, config = supervisor(saver, folder, thread, name=name), at(thread, user="anna")
    if how == "async":
        asyncio.run(graph.ainvoke({"rounds": 0}, config, durability="sync"))
    elif how == "own":
        with saver.own(thread):
            graph.invoke({"rounds": 0}, config, durability="sync")
    elif how == "again":
        graph.invoke(None, config, durability="sync")
    else:
        try:
            graph.invoke({"rounds": 0}, config, durability="sync")
        except ConcurrentRun:
            (folder / "rejected").touch()


def stop_in_every_way(url: str, prefix: str, folder: pathlib.Path) -> None:
    """Leave threads that must not be resumed, and die during one that must."""
    saver = HawserSaver(Hawser(url), prefix=prefix)
    graph = supervisor(saver, folder, "dies")
    graph.invoke({"rounds": 0}, at("done"))
    graph.invoke({"rounds": 0}, at("asks"))
    supervisor(saver, folder, interrupt_before=["send"]).invoke({"rounds": 0}, at("breakpoint"))
    for thread, limit in (("fails", 25), ("limit", 1)):
        try:
            graph.invoke({"rounds": 0}, {**at(thread), "recursion_limit": limit})
        except ValueError, RecursionError:
            continue
    closed, unread = (
        graph.stream({"rounds": 0}, at(thread), durability="sync")
        for thread in ("closed", "unread")
    )
    next(closed), next(unread)
    closed.close()
    until(lambda: saver.hawser.agent(f"{prefix}/unread").show().version.labels.get("status"))
    graph.invoke({"rounds": 0}, at("dies"), durability="sync")


def resume_forever(url: str, prefix: str, folder: pathlib.Path, dies: str) -> None:
    """Resume threads until the process dies."""
    # A claim that expires on a busy machine would use up an attempt.
    saver = HawserSaver(Hawser(url), prefix=prefix, ttl=8)
    saver.resume(supervisor(saver, folder, dies))
    time.sleep(600)
