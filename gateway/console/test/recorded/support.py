# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The project of the LangGraph server that activity.py records."""

from typing import Any

from langchain_core.messages import AIMessage
from langgraph.graph import START, MessagesState, StateGraph
from langgraph.types import interrupt
from langgraph_sdk import Auth

auth = Auth()


@auth.authenticate
async def authenticate(authorization: str) -> str:
    """Accept the header as the user's name."""
    return authorization


@auth.on
async def own(ctx: Auth.types.AuthContext, value: dict[str, Any]) -> dict[str, str]:
    """Give each user their own threads."""
    owner = {"owner": ctx.user.identity}
    value.setdefault("metadata", {}).update(owner)
    return owner


def look_up(state: MessagesState) -> dict[str, Any]:
    """Ask about a refund, and fail for an invoice."""
    text = state["messages"][-1].text
    if "refund" in text:
        interrupt("Refund 388 EUR?")
    if "invoice" in text:
        raise TimeoutError("the archive does not respond")
    return {}


def answer(state: MessagesState) -> dict[str, Any]:
    """Answer the newest message."""
    is_first = len(state["messages"]) == 1
    text = "It left the warehouse today." if is_first else "Yes, it arrives on Friday morning."
    return {"messages": [AIMessage(text)]}


orders = StateGraph(MessagesState).add_node(look_up).add_edge(START, "look_up").compile()
steps = [("orders", orders), ("answer", answer)]
graph = StateGraph(MessagesState).add_sequence(steps).add_edge(START, "orders").compile()
