# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""A scripted chat model that streams, and a graph that uses it."""

import os
import signal

from langchain_core.language_models import BaseChatModel
from langchain_core.messages import AIMessage, AIMessageChunk
from langchain_core.outputs import ChatGeneration, ChatGenerationChunk, ChatResult
from langgraph.graph import START, MessagesState, StateGraph
from langgraph.types import RetryPolicy

from hawserdb import Hawser
from hawserdb.langgraph import HawserSaver


class Scripted(BaseChatModel):
    """Streams the pieces of the next answer.

    An error among them is raised, and a function is called.
    """

    answers: list
    _llm_type = "scripted"

    def _stream(self, messages, stop=None, run_manager=None, **_):
        for piece in self.answers.pop(0):
            if isinstance(piece, Exception):
                raise piece
            if callable(piece):
                piece()
            else:
                yield ChatGenerationChunk(message=AIMessageChunk(piece))

    def _generate(self, messages, stop=None, run_manager=None, **_):
        return ChatResult(
            generations=[ChatGeneration(message=AIMessage("".join(self.answers.pop(0))))]
        )


def chat(saver, model, is_async=False):
    """Return a graph with two nodes that call the model. The second node is in a subgraph."""

    def ask(state):
        return {"messages": [model.invoke(state["messages"])]}

    async def aask(state):
        return {"messages": [await model.ainvoke(state["messages"])]}

    node, retry = aask if is_async else ask, RetryPolicy(initial_interval=0, jitter=False)
    inner = (
        StateGraph(MessagesState)
        .add_node("write", node, retry_policy=retry)
        .add_edge(START, "write")
        .compile()
    )
    outer = (
        StateGraph(MessagesState)
        .add_sequence([("plan", node), ("answer", inner)])
        .add_edge(START, "plan")
    )
    return outer.compile(checkpointer=saver, name="chat")


def crash(url, prefix):
    """Die in the second answer, when a reader has got its first piece."""
    saver = HawserSaver(Hawser(url), prefix=prefix, stream=True)

    def die():
        next(
            event
            for event in saver.hawser.agent(prefix + "/t").follow_stream()
            if event.value == "a po"
        )
        os.kill(os.getpid(), signal.SIGKILL)

    model = Scripted(answers=[["Plan. "], ["a po", die]])
    chat(saver, model).invoke(
        {"messages": ["Write!"]}, {"configurable": {"thread_id": "t"}}, durability="sync"
    )
