# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The graphs of test_server_safety.py."""

from __future__ import annotations

import asyncio
import functools
import operator
import os
import pathlib
from typing import Annotated, TypedDict

import server_graphs
from langgraph import channels
from langgraph.channels import UntrackedValue
from langgraph.channels.delta import DeltaChannel
from langgraph.graph import MessagesState, StateGraph, add_messages
from langgraph.types import Send, interrupt
from pydantic import create_model
from server_graphs import Order, pay, sequence, write

from hawserdb import Unavailable


def confirm(_):
    return {"messages": [("ai", f"you said {interrupt('send it?')}")]}


mail = sequence(MessagesState, confirm)
transfer = sequence(Order, write, pay)
draft, nested, trip, nested_trip = (
    server_graphs.draft,
    server_graphs.nested,
    server_graphs.trip,
    server_graphs.nested_trip,
)


def trip_with(channel):
    """Return the graph ``trip`` with another channel for its messages."""
    state = create_model("Trip", messages=(Annotated[list, channel], []), budget=(int, 0))
    return sequence(
        state,
        ("plan", lambda trip: server_graphs.plan(trip)),
        ("book", lambda trip: server_graphs.book(trip)),
    )


delta_trip = trip_with(
    DeltaChannel(lambda messages, writes: functools.reduce(add_messages, writes, messages))
)
# LangGraph 1.2 has no transcripts.
transcript_trip = trip_with(getattr(channels, "TranscriptChannel", add_messages))


class Session(TypedDict, total=False):
    name: str
    given: object
    value: Annotated[object, UntrackedValue]
    seen: Annotated[list, operator.add]


def open_session(state: Session):
    return {"value": state["given"], "seen": []}


async def fail_once(state: Session, config):
    """End the first attempt of a run, as the loss of the cluster does.

    The other tasks of the step have saved by then.
    """
    if (path := pathlib.Path(f"failed-{state['name']}")).exists():
        return
    saver, thread = (
        config["configurable"]["__pregel_checkpointer"],
        {"configurable": {"thread_id": state["name"]}},
    )
    while (
        config["metadata"]["langgraph_node"] == "sibling"
        and not (await saver.aget_tuple(thread)).pending_writes
    ):
        await asyncio.sleep(0.02)
    path.touch()
    raise Unavailable("the cluster is down")


def use_session(state: Session):
    return {"seen": [state.get("value")]}


async def catch_errors(state: Session):
    try:
        return await subgraph.ainvoke(state)
    except Unavailable:
        raise
    except Exception:
        return {"seen": ["caught"]}


session = sequence(Session, open_session, fail_once, use_session)
parallel_session = (
    sequence(Session, open_session, use_session)
    .add_node("sibling", fail_once)
    .set_entry_point("sibling")
)
subgraph = session.compile()
nested_session = sequence(Session, catch_errors)
sent_session = sequence(Session, open_session).add_node(fail_once)
sent_session.add_conditional_edges("open_session", lambda state: Send("fail_once", state))


def extend_session(state: Session):
    state["value"].append("changed")
    return {"seen": []}


class Visible(TypedDict, total=False):
    name: str
    given: object
    seen: Annotated[list, operator.add]


private_session = StateGraph(Session, output_schema=Visible).add_sequence(
    [open_session, use_session]
)
subagent = private_session.set_entry_point("open_session").compile()


async def delegate(state: Visible, config):
    result = await subagent.ainvoke(state)
    await fail_once(state, config)
    return {"seen": result["seen"]}


async def ask_and_fail(state: Session, config):
    interrupt("key?")
    await fail_once(state, config)


given_session = sequence(Session, fail_once, use_session)
changed_session = sequence(Session, extend_session, fail_once, use_session)
asking_session = sequence(Session, ask_and_fail, use_session)
finished_session = sequence(Visible, delegate)


async def hold(state: Order):
    """Wait while a file exists, and record any exception."""
    try:
        pathlib.Path(f"{state['name']}.{os.getpid()}").touch()
        while pathlib.Path(state["name"]).exists():
            await asyncio.sleep(0.1)
    except BaseException as error:
        return {"draft": repr(error)}
    return {"draft": "finished"}


def report(state: Session):
    return {"seen": [state.get("value"), os.getpid()]}


async def wait(state: Session):
    await hold(state)


slow = sequence(Order, hold)
held_session = sequence(Session, open_session, wait, report)
held_send = (
    sequence(Session, wait)
    .add_node(report)
    .add_conditional_edges("wait", lambda _: Send("report", {"value": "walrus"}))
)
