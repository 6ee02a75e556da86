# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""A graph whose answer waits for the test.

The last message is the path of a file. Each attempt appends the name of its cluster to that file,
sends the custom event "waiting", and answers once the file PATH.released exists.
"""

import asyncio
import os
from pathlib import Path

from langchain_core.messages import AIMessage
from langgraph.config import get_stream_writer
from langgraph.graph import START, MessagesState, StateGraph


async def answer(state: MessagesState) -> MessagesState:
    attempts = Path(state["messages"][-1].text)
    with attempts.open("a") as file:
        print(os.environ["CLUSTER_NAME"], file=file)
    get_stream_writer()("waiting")
    while not attempts.with_suffix(".released").exists():
        await asyncio.sleep(0.1)
    return {"messages": [AIMessage("released")]}


graph = StateGraph(MessagesState).add_node(answer).add_edge(START, "answer").compile()
