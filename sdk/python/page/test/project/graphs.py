# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Graphs for the tests of the page. A gate is a file in $GATES that a test creates."""

import asyncio
import operator
import os
import pathlib
from dataclasses import dataclass
from typing import Annotated

from langchain_core.language_models import BaseChatModel
from langchain_core.messages import AIMessageChunk, ToolMessage
from langchain_core.outputs import ChatGenerationChunk
from langgraph.graph import END, START, MessagesState, StateGraph
from langgraph.runtime import Runtime
from langgraph.types import interrupt
from typing_extensions import TypedDict

MARKUP = "<img src=x onerror=alert(1)>"


def is_open(gate):
    return pathlib.Path(os.environ["GATES"], gate).exists()


async def pass_gate(gate):
    while not is_open(gate):
        await asyncio.sleep(0.05)


def reply_to(message):
    if isinstance(message, ToolMessage):
        return f"I have checked the order. {message.text}"
    return f"You {'repeated' if is_open('repeat') else 'said'} {message.text}. That is all."


class Model(BaseChatModel):
    """Calls a tool for "Refund". For "wait GATE" it stops at that gate in the middle of a text."""

    @property
    def _llm_type(self):
        return "scripted"

    def _generate(self, *args, **options):
        raise NotImplementedError

    async def _astream(self, messages, *args, **options):
        last = messages[-1]
        if last.type == "human" and last.text.startswith("Refund"):
            calls = [
                {"index": 0, "name": "refund", "id": f"call-{len(messages)}", "args": '{"order"'},
                {"index": 0, "args": ": 17}"},
            ]
            for call in calls:
                yield ChatGenerationChunk(message=AIMessageChunk("", tool_call_chunks=[call]))
            return
        for word in reply_to(last).split(" "):
            if word == "That" and last.text.startswith("wait "):
                await pass_gate(last.text.split()[1])
            yield ChatGenerationChunk(
                message=AIMessageChunk([{"type": "text", "text": f"{word} "}])
            )


async def model(state):
    return {"messages": [await Model().ainvoke(state["messages"], stream=True)]}


def approval(state):
    answer = interrupt("Refund order 17 for $42.00?")
    call = state["messages"][-1].tool_calls[0]
    return {"messages": [ToolMessage(f"The answer was: {answer}", tool_call_id=call["id"])]}


def after_model(state):
    return "tool call" if state["messages"][-1].tool_calls else "answer"


support = StateGraph(MessagesState).add_node(model).add_node(approval)
support.add_edge(START, "model").add_edge("approval", "model")
support.add_conditional_edges("model", after_model, {"tool call": "approval", "answer": END})

nested = StateGraph(MessagesState).add_node("inner", support.compile()).add_edge(START, "inner")


def attack(state):
    """Put the user's markup into every place that the page shows."""
    text = state["messages"][-1].text
    if text.startswith("raise"):
        raise ValueError(text)
    image = {"type": "image_url", "image_url": {"url": "/image.png"}}
    content = [{"type": "text", "text": text}, image]
    calls = [{"name": text, "args": {"text": text}, "id": "call"}]
    answer = {"role": "ai", "name": text, "content": content, "tool_calls": calls}
    return {"messages": [answer, ToolMessage(text, tool_call_id="call")], "note": text}


class Noted(MessagesState):
    note: str


def ask(state):
    interrupt(state["note"])


hostile = StateGraph(Noted).add_sequence([(MARKUP, attack), ("constructor", ask)])
hostile.add_conditional_edges(START, lambda _: "<b>label</b>", {"<b>label</b>": MARKUP})


class Count(TypedDict):
    count: int


@dataclass
class Step:
    step: int = 1


def add(state, runtime: Runtime[Step]):
    return {"count": state["count"] + runtime.context.step}


def check(state):
    if not is_open("repaired"):
        raise RuntimeError("the service is down")


counter = StateGraph(Count, context_schema=Step).add_sequence([add, check]).add_edge(START, "add")
counter = counter.compile(interrupt_before=["check"])


class Answers(TypedDict):
    answers: Annotated[list, operator.add]


def flag(state):
    return {"answers": [interrupt({"ask": "flag"})]}


def review(state):
    request = {
        "action_requests": [{"name": "pay", "args": {}}],
        "review_configs": [{"action_name": "pay", "allowed_decisions": ["approve", "edit"]}],
    }
    return {"answers": [interrupt(request)]}


parallel = StateGraph(Answers).add_node(flag).add_node(review)
parallel.add_edge(START, "flag").add_edge(START, "review")
