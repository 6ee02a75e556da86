# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Graphs with approvals, Pydantic states and faults.

Tests run them on the server and in plain LangGraph.
"""

from __future__ import annotations

import asyncio
import ipaddress
import operator
import pathlib
import sys
from typing import Annotated, TypedDict

from langgraph.channels import UntrackedValue
from langgraph.graph import END, StateGraph, add_messages
from langgraph.types import Command, interrupt
from pydantic import BaseModel, HttpUrl


def sequence(state, *nodes):
    builder = StateGraph(state).add_sequence(nodes)
    return builder.set_entry_point(next(iter(builder.nodes)))


class Order(TypedDict, total=False):
    name: str
    draft: str
    answers: Annotated[list, operator.add]


class Amount(BaseModel):
    amount: int


def write(_: Order):
    return {"draft": "first"}


def approve(state: Order):
    if state["draft"] == "harmless":
        return {}
    return {"answers": [[state["draft"], interrupt("send?")]]}


def pay(state: Order):
    with pathlib.Path(f"paid-{state['name']}").open("a") as file:
        file.write(f"{state.get('answers')}\n")


def ask_amount(_: Order):
    return {"answers": [interrupt("how much?", response_schema=Amount).amount]}


def ask_three_times(_: Order):
    return {"answers": [interrupt(number) for number in range(3)]}


def hand_over(_: Order):
    return Command(graph=Command.PARENT, update={"answers": [interrupt("hand over?")]}, goto=END)


payment = sequence(Order, write, approve, pay)
two_approvals = sequence(Order, write, approve, ("again", approve))
draft = sequence(Order, write, approve)
nested = sequence(Order, ("inner", draft.compile()))
remembering = sequence(Order, ("inner", draft.compile(checkpointer=True)))
deep = sequence(Order, ("middle", nested.compile()))
parallel = sequence(
    Order,
    (
        "inner",
        sequence(Order, write, approve)
        .add_node("other", approve)
        .add_edge("write", "other")
        .compile(),
    ),
)
subagent = draft.compile()
delegating = sequence(
    Order,
    ("delegate", lambda state: {} if state.get("draft") == "harmless" else subagent.invoke({})),
)
amount = sequence(Order, ask_amount)
nested_amount = sequence(Order, ("inner", amount.compile()))
three = (
    sequence(Order, ask_three_times)
    .add_node("other", lambda _: {"name": interrupt("name?")})
    .set_entry_point("other")
)
interview = sequence(Order, write, ask_three_times)
nested_interview = sequence(Order, ("inner", interview.compile()))
handoff = sequence(Order, ("inner", sequence(Order, hand_over).compile()))
helper = sequence(Order, write).compile(checkpointer=False)
without_checkpoints = sequence(
    Order, ("sync", lambda state: helper.invoke(state)), ("async", helper)
)


class Trip(BaseModel):
    messages: Annotated[list, add_messages] = []
    budget: int = 0


def plan(state: Trip):
    text = state.messages[-1].text
    if text.startswith("ask"):
        interrupt("sure?")
    return {
        "messages": [("ai", "planned")],
        **({"budget": "plenty"} if text.endswith("bad result") else {}),
    }


def book(state: Trip):
    return {
        "messages": [("ai", "booked")],
        **({"budget": "plenty"} if state.messages[-2].text == "bad end" else {}),
    }


class Untyped(TypedDict):
    messages: Annotated[list, add_messages]
    budget: int


trip = sequence(Trip, plan, book)
routed = (
    StateGraph(Trip).add_node(plan).add_node(book).set_conditional_entry_point(lambda _: "plan")
)
routed.add_conditional_edges("plan", lambda _: "book")
nested_trip = sequence(Untyped, ("inner", trip.compile()))
remembered_trip = sequence(Untyped, ("inner", trip.compile(checkpointer=True)))


class Fault(BaseException):
    pass


def fail(state: Order):
    errors = {"KeyboardInterrupt": KeyboardInterrupt, "Fault": Fault}
    if state["name"] in errors:
        raise errors[state["name"]]
    if state["name"] == "SystemExit":
        sys.exit(2)
    return {"draft": "done"}


async def fail_in_a_task(state: Order):
    async def call():
        return fail(state)

    try:
        return (await asyncio.gather(call()))[0]
    except Exception:
        return {"draft": "caught"}


sync_exit = sequence(Order, fail)
async_exit = (
    sequence(Order, fail_in_a_task).add_node("other", lambda _: {}).set_entry_point("other")
)
edge_exit = sequence(Order, write).add_conditional_edges("write", lambda state: fail(state) and END)


class Source(BaseModel):
    url: HttpUrl
    host: ipaddress.IPv4Address


class Report(TypedDict, total=False):
    text: Annotated[str, UntrackedValue]
    host: ipaddress.IPv4Address


def find(_: Report, runtime):
    runtime.stream_writer(Source(url="https://example.com/a", host="192.0.2.1"))
    runtime.stream_writer(HttpUrl("https://example.com/b"))
    return {"text": "all is well", "host": ipaddress.IPv4Address("192.0.2.2")}


report = sequence(Report, find, ("end", lambda _: {}))


def by_context(runtime):
    """A factory, which echoes a value of the run's context."""
    context = runtime.execution_runtime and runtime.execution_runtime.context
    return sequence(Order, ("echo", lambda _: {"draft": repr(context)}))
