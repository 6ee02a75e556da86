# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Graphs that ask for approvals, for the tests of the page."""

from langchain.agents import create_agent
from langchain.agents.middleware import HumanInTheLoopMiddleware
from langchain_core.language_models import BaseChatModel
from langchain_core.messages import AIMessage
from langchain_core.outputs import ChatGeneration, ChatResult
from langgraph.graph import START, MessagesState, StateGraph
from langgraph.types import interrupt
from typing_extensions import TypedDict

ORDERS = """You have **two open orders**:

| order | item | amount |
|---|---|--:|
| 17 | Mooring line, 20 m | $42.00 |
| 18 | Two fenders | $42.00 |
"""


failures = {"Refunded 42 for order 429.": RuntimeError("rate limit")}  # each is raised once


def reply_to(message):
    if failure := failures.pop(message.text, None):
        raise failure
    if message.type == "tool":
        return AIMessage(ORDERS if message.name == "list_orders" else "Done.")
    orders = [int(word) for word in message.text.split() if word.isdigit()]
    refunds = [
        {"name": "refund", "args": {"order": order, "amount": 42}, "id": f"{message.id}-{order}"}
        for order in orders
    ]
    listing = {"name": "list_orders", "args": {}, "id": message.id}
    return AIMessage("", tool_calls=refunds or [listing])


class Model(BaseChatModel):
    """Refunds the orders whose numbers are in a message, or else lists the orders."""

    @property
    def _llm_type(self):
        return "scripted"

    def bind_tools(self, tools, **options):
        return self

    def _generate(self, messages, *args, **options):
        return ChatResult(generations=[ChatGeneration(message=reply_to(messages[-1]))])


def list_orders() -> dict:
    """List all orders."""
    return {"orders": [{"order": order, "is_open": order > 16} for order in range(1, 19)]}


def refund(order: int, amount: int) -> str:
    """Refund an order."""
    return f"Refunded {amount} for order {order}."


def agent(**options):
    approvals = HumanInTheLoopMiddleware({"refund": True}, **options)
    return create_agent(Model(), [list_orders, refund], middleware=[approvals])


refunds = agent()
refunds_per_call = agent(interrupt_mode="per_call")


def pay(state):
    """Ask twice, so that both questions have one id and one checkpoint."""
    amount = int(interrupt("How much?"))
    return {"messages": [("ai", f"Paid {amount}." if interrupt("Pay?") else "Cancelled.")]}


payment = StateGraph(MessagesState).add_node(pay).add_edge(START, "pay")


class Draft(TypedDict, total=False):
    topic: str
    drafts: int
    is_sent: bool


topics = []


def write(state):
    topics.append(state["topic"])
    return {"drafts": topics.count(state["topic"])}


def send(state):
    return {"is_sent": interrupt("Send?", response_schema=bool)}


inner = StateGraph(Draft).add_sequence([write, send]).add_edge(START, "write")
pauses = StateGraph(Draft).add_node("inner", inner.compile(interrupt_before=["send"]))
pauses = pauses.add_edge(START, "inner").compile(interrupt_before=["inner"])
