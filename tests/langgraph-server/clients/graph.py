# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""A chat that asks before each of two payments, and lists the payments in its state."""

import operator
from typing import Annotated, Any

from langchain_core.language_models import FakeListChatModel
from langgraph.graph import START, MessagesState, StateGraph
from langgraph.types import interrupt


class _State(MessagesState):
    paid: Annotated[list[str], operator.add]


def _payment(name: str) -> Any:
    def pay(state: _State) -> dict[str, Any]:
        return (
            {"paid": [f"{name}: {interrupt(f'Pay the {name}?')}"]}
            if state["messages"][-1].text == "pay"
            else {}
        )

    return pay


async def _answer(state: MessagesState) -> MessagesState:
    model = FakeListChatModel(responses=[f"You said {state['messages'][-1].text}"])
    return {"messages": [await model.ainvoke(state["messages"])]}


_reply = StateGraph(MessagesState).add_node("answer", _answer).add_edge(START, "answer").compile()
builder = StateGraph(_State).add_sequence(
    [("rent", _payment("rent")), ("tax", _payment("tax")), ("reply", _reply)]
)
builder.add_edge(START, "rent")
