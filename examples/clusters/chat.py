# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""A chat whose stand-in for a model streams the name of its cluster."""

import os

from langchain_core.language_models import FakeListChatModel
from langgraph.graph import START, MessagesState, StateGraph

model = FakeListChatModel(responses=[f"Hello from {os.environ['CLUSTER_NAME']}."], sleep=0.05)


async def answer(state: MessagesState) -> MessagesState:
    return {"messages": [await model.ainvoke(state["messages"])]}


graph = StateGraph(MessagesState).add_node(answer).add_edge(START, "answer").compile()
