# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""A LangGraph agent that survives kill -9.

Start it twice: one works, the other waits and takes over.
"""

import sys
import time

from langchain_core.messages import AIMessage, HumanMessage
from langgraph.graph import END, START, MessagesState, StateGraph

from hawserdb.langgraph import HawserSaver

QUESTIONS = ["What is a rope?", "What is a knot?", "What is an anchor?"]


def ask(state):
    """Ask the next question."""
    return {"messages": [HumanMessage(QUESTIONS[len(state["messages"]) // 2])]}


def answer(state):
    """Simulate a chat model and its latency."""
    question = state["messages"][-1].content
    print("answering", question, flush=True)
    time.sleep(float(sys.argv[1]) if len(sys.argv) > 1 else 3)
    return {"messages": [AIMessage(f"You asked: {question}")]}


def is_done(state):
    """Continue until all questions are answered."""
    return END if len(state["messages"]) == 2 * len(QUESTIONS) else "ask"


builder = StateGraph(MessagesState)
builder.add_node("ask", ask)
builder.add_node("answer", answer)
builder.add_edge(START, "ask")
builder.add_edge("ask", "answer")
builder.add_conditional_edges("answer", is_done)

saver = HawserSaver()  # $HAWSER_URL, or the node on this machine
graph = builder.compile(checkpointer=saver)
config = {"configurable": {"thread_id": "interview"}}

with saver.own("interview", ttl=1):  # the next worker waits here
    is_unfinished = graph.get_state(config).tasks
    state = graph.invoke(None if is_unfinished else {"messages": []}, config, durability="sync")
print(len(state["messages"]), "messages, the last one:", state["messages"][-1].content)
