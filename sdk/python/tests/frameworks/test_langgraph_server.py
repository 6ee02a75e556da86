# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Threads that move between programs and LangGraph's Agent Server."""

from __future__ import annotations

import asyncio
import pathlib
import uuid
from typing import Annotated, Any, TypedDict

import pytest
from graphs import at, echo, extend
from langgraph.channels.delta import DeltaChannel
from langgraph.checkpoint.base import BaseCheckpointSaver
from langgraph.graph import START, MessagesState, StateGraph

from hawserdb import testing
from hawserdb.langgraph import HawserSaver
from hawserdb.langgraph._checkpoints import channel_versions


class InServer(HawserSaver):
    """Behaves as langgraph-api 0.16 makes a checkpointer behave.

    It has its own versions, and its own walk over parents.
    """

    get_delta_channel_history = BaseCheckpointSaver.get_delta_channel_history
    aget_delta_channel_history = BaseCheckpointSaver.aget_delta_channel_history

    def get_next_version(self, current: Any, channel: None) -> str:
        return f"{int(str(current or 0).partition('.')[0]) + 1:032}.0.5"


def test_continues_threads_of_programs(
    hawser: testing.Server, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The thread starts with the short versions of an earlier release.

    That release later continues the thread once more.
    """
    prefix, expected = f"server-{uuid.uuid4()}", []
    for who in ("released", "server", "program", "released", "program", "server"):
        with monkeypatch.context() as patch:
            if who == "released":
                patch.setattr(channel_versions, "DIGITS", 10)
            saver = (InServer if who == "server" else HawserSaver)(hawser, prefix=prefix)
            expected += [who, "answer"]
            assert echo(saver).invoke({"messages": [who]}, at())["messages"] == expected


def test_continues_a_thread_of_typescript(hawser: testing.Server) -> None:
    state = pathlib.Path(__file__).with_name("thread_of_typescript.state").read_bytes().rstrip()
    hawser.agent("server/rec").save(
        state, labels={"checkpoint": "1f1fc991-10e4-6620-8001-885d692919ba"}
    )
    builder = (
        StateGraph(MessagesState)
        .add_node("answer", lambda _: {"messages": ["answer"]})
        .add_edge(START, "answer")
    )
    found = builder.compile(checkpointer=InServer(hawser, prefix="server")).invoke(
        {"messages": ["more"]}, at("rec")
    )
    assert [message.content for message in found["messages"]][2:] == ["more", "answer"]


class Logs(TypedDict):
    seeded: Annotated[list[str], DeltaChannel(extend, snapshot_frequency=4)]
    log: Annotated[list[str], DeltaChannel(extend)]


def test_reads_delta_channels_whose_checkpoints_are_gone(hawser: testing.Server) -> None:
    saver = InServer(hawser, prefix=f"server-{uuid.uuid4()}")
    builder = (
        StateGraph(Logs)
        .add_node("node", lambda _: {"seeded": ["a"], "log": ["b"]})
        .add_edge(START, "node")
    )
    graph, expected = builder.compile(checkpointer=saver), {"seeded": [], "log": []}  # type: ignore[var-annotated]
    for turn in map(str, range(6)):
        expected = {
            "seeded": [*expected["seeded"], turn, "a"],
            "log": [*expected["log"], turn, "b"],
        }
        state = graph.invoke(
            {"seeded": [turn], "log": [turn]}, {**at(), "metadata": {"run_id": turn}}
        )
        assert state == expected
        if turn in "14":
            saver.prune(["t"])
        if turn == "3":
            saver.delete_for_runs(["2"])
        assert asyncio.run(graph.aget_state(at())).values == expected
    oldest = list(graph.get_state_history(at()))[-1]
    assert graph.get_state(graph.get_state(oldest.config).parent_config).values == {}  # type: ignore[arg-type]
    saver.prune(["t"], strategy="delete_all")
    assert saver.get_tuple(at()) is None
