# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The graph of the server's threads. It pays a deposit, may ask a question, and pays the rest."""

from typing import Any, TypedDict

from langchain_core.runnables import RunnableConfig
from langgraph.graph import START, StateGraph
from langgraph.types import interrupt

from model.clients import send


class State(TypedDict):
    order: dict[str, Any]


def _pay(part: str, state: State, config: RunnableConfig) -> None:
    agent = f"langgraph/{config['configurable']['thread_id']}"
    send({"type": "payment", "agent": agent, "id": f"{state['order']['id']}-{part}"})


def deposit(state: State, config: RunnableConfig) -> None:
    _pay("deposit", state, config)


def approve(state: State) -> None:
    if "question" in state["order"]:
        interrupt("Continue?")


def rest(state: State, config: RunnableConfig) -> None:
    _pay("rest", state, config)


builder = StateGraph(State).add_sequence([deposit, approve, rest])
graph = builder.add_edge(START, "deposit").compile()
