# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""A chat that streams its replies, and asks for approval if a message mentions a refund."""

from langchain_core.language_models import FakeListChatModel
from langchain_core.messages import AIMessage
from langgraph.graph import END, START, MessagesState, StateGraph
from langgraph.types import interrupt


async def reply(state: MessagesState) -> MessagesState:
    text = f"You wrote: {state['messages'][-1].text}"
    model = FakeListChatModel(responses=[text], sleep=0.1)  # use your model here
    return {"messages": [await model.ainvoke(state["messages"])]}


def refund(state: MessagesState) -> MessagesState:
    is_approved = interrupt("Approve the refund? Answer yes or no.") == "yes"
    return {"messages": [AIMessage("Refund approved." if is_approved else "Refund rejected.")]}


def route(state: MessagesState) -> str:
    return "refund" if "refund" in state["messages"][-1].text.lower() else "reply"


builder = StateGraph(MessagesState).add_node(reply).add_node(refund)
builder.add_conditional_edges(START, route, ["reply", "refund"])
graph = builder.add_edge("reply", END).add_edge("refund", END).compile()
