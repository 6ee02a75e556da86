# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The graphs of test_server_safety.py."""

from __future__ import annotations

import asyncio
import operator
import os
import pathlib
from typing import Annotated, TypedDict

import server_graphs
from langgraph.channels import UntrackedValue
from langgraph.graph import MessagesState
from langgraph.types import Send, interrupt
from server_graphs import Order, pay, sequence, write

from hawserdb import Unavailable


def confirm(_):
    return {"messages": [("ai", f"you said {interrupt('send it?')}")]}


mail = sequence(MessagesState, confirm)
transfer = sequence(Order, write, pay)
draft, nested, trip, nested_trip = server_graphs.draft, server_graphs.nested, server_graphs.trip, server_graphs.nested_trip


class Session(TypedDict, total=False):
    name: str
    given: object
    value: Annotated[object, UntrackedValue]
    seen: Annotated[list, operator.add]


def open_session(state: Session):
    return {"value": state["given"], "seen": []}


async def fail_once(state: Session, config):
    """End the first attempt of a run, as the loss of the cluster does, after the other tasks of the step have saved."""
    if (path := pathlib.Path(f"failed-{state['name']}")).exists():
        return
    saver, thread = config["configurable"]["__pregel_checkpointer"], {"configurable": {"thread_id": state["name"]}}
    while config["metadata"]["langgraph_node"] == "sibling" and not (await saver.aget_tuple(thread)).pending_writes:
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
parallel_session = sequence(Session, open_session, use_session).add_node("sibling", fail_once).set_entry_point("sibling")
subgraph = session.compile()
nested_session = sequence(Session, catch_errors)
sent_session = sequence(Session, open_session).add_node(fail_once)
sent_session.add_conditional_edges("open_session", lambda state: Send("fail_once", state))


async def hold(state: Order):
    """Wait while a file exists, and record any exception."""
    try:
        pathlib.Path(f"{state['name']}.{os.getpid()}").touch()
        while pathlib.Path(state["name"]).exists():
            await asyncio.sleep(0.1)
    except BaseException as error:
        return {"draft": repr(error)}
    return {"draft": "finished"}


slow = sequence(Order, hold)
