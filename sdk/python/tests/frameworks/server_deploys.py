# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Graphs in two versions. The file "new" selects the version that each factory returns."""

from __future__ import annotations

import asyncio
import operator
import pathlib
from typing import Annotated, TypedDict

from langgraph.func import entrypoint, task
from langgraph.graph import START, StateGraph
from langgraph.types import Command, Send, interrupt
from langgraph_sdk import Auth, get_client

auth = Auth()


@auth.authenticate
async def authenticate(authorization):
    return authorization or "ann"


@auth.on.crons
async def name_the_user(ctx, value):
    if "payload" in value:
        value["payload"].setdefault("context", {})["user"] = ctx.user.identity


class State(TypedDict):
    name: str
    answers: Annotated[list, operator.add]


class OldState(State):
    draft: str


def is_new():
    return pathlib.Path("new").exists()


def note(state, text):
    with pathlib.Path(state["name"]).open("a") as file:
        file.write(f"{text}\n")


def ask(_):
    return {"answers": [interrupt("pay?")]}


def pay(state):
    note(state, "paid")


def prepare(_):
    pass


def renamed(node):
    return "renamed" if is_new() else node.__name__, node


def sequence(*nodes, state=State):
    builder = StateGraph(state).add_sequence(nodes)
    return builder.add_edge(START, next(iter(builder.nodes)))


def successor():
    """A finished task has selected the renamed node."""
    return sequence(prepare, renamed(pay)).add_node(ask).add_edge(START, "ask")


def deferred():
    name, _ = renamed(pay)
    return sequence(prepare, ask).add_node(name, pay, defer=True).add_edge("prepare", name)


def postponed():
    builder = sequence(prepare).add_node(ask, defer=is_new()).add_node(pay)
    return builder.add_edge("prepare", "ask").add_edge("ask", "pay")


def advanced():
    return sequence(prepare, ask).add_node(pay, defer=not is_new()).add_edge("prepare", "pay")


def postponed_join():
    return sequence(prepare, ask).add_node(pay, defer=is_new()).add_edge(["prepare", "ask"], "pay")


def advanced_join():
    builder = sequence(prepare, ask).add_node(pay, defer=not is_new())
    return builder.add_edge(["prepare", "ask"], "pay")


def joined():
    """A new join changes the id of the asking task."""
    builder = sequence(prepare, ask, pay)
    return builder.add_edge(["prepare"], "ask") if is_new() else builder


def caught():
    subgraphs = [sequence(renamed(ask)).compile()]

    async def call(state):
        await asyncio.gather(subgraphs[0].ainvoke(state), return_exceptions=is_new())

    return sequence(call, pay)


def remembering():
    subgraph = sequence(renamed(ask)).compile(checkpointer=True)
    return sequence(("call", lambda state: subgraph.invoke(state)), pay)


def functional():
    def flow(state):
        ask(state)
        pay(state)
        return {}

    flow.__name__, _ = renamed(flow)
    return entrypoint()(flow)


def waived():
    return sequence(("ask", prepare if is_new() else ask), pay)


def waived_inside():
    subgraph = waived().compile()
    return sequence(("call", lambda state: subgraph.invoke(state)), pay)


def waived_task():
    return sequence(("ask", prepare if is_new() else lambda state: task(ask)(state).result()), pay)


def waived_beside():
    return waived().add_node("other", ask).add_edge(START, "other")


def routed():
    """The node selects its successor by the old name, as if that name came from the state."""

    def approve(state):
        return Command(update=ask(state), goto="pay")

    return sequence(prepare, approve).add_node(*renamed(pay))


def routed_inside():
    builder = sequence(ask, prepare).add_node(*renamed(pay))
    subgraph = builder.add_conditional_edges("prepare", lambda _: "pay").compile()
    return sequence(("call", lambda state: subgraph.invoke(state)))


def smaller_state():
    builder = sequence(prepare, pay, state=State if is_new() else OldState)
    return builder.compile(interrupt_before=["pay"])


def stopped():
    return sequence(prepare, renamed(pay)).compile(interrupt_after=["prepare"])


def nested():
    return sequence(("call", sequence(prepare, renamed(ask)).compile()), pay)


def partial(runtime):
    return sequence(prepare, ask, pay) if runtime.execution_runtime else sequence(prepare)


async def gate(state):
    note(state, "held")
    while not pathlib.Path(f"{state['name']}.open").exists():
        await asyncio.sleep(0.02)


async def delegate(state):
    for _ in range(2):
        await get_client().runs.wait(None, "billing", input=state)


misdirected = sequence(prepare).add_conditional_edges("prepare", lambda state: Send("pay", state))
misspelled = sequence(ask, pay).add_node(prepare).add_edge(START, "prepare")
misspelled.add_conditional_edges("prepare", lambda _: "END")
billing = sequence(gate, pay)
delegating = sequence(delegate, ("later", lambda state: note(state, "later")))
