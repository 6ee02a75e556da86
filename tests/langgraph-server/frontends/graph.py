# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""A chat whose model and payments call the test, which can hold each call."""

import os
from collections.abc import AsyncIterator
from typing import Any

import httpx
from langchain_core.language_models import FakeListChatModel
from langchain_core.messages import AIMessageChunk, BaseMessage
from langchain_core.outputs import ChatGenerationChunk
from langgraph.graph import START, MessagesState, StateGraph
from langgraph.types import interrupt

world = httpx.AsyncClient(
    base_url=os.environ["WORLD_URL"], timeout=600, trust_env=False, headers={"Connection": "close"}
)


async def _report(name: str) -> None:
    await world.get("/", params={"name": name, "pid": os.getpid()})


class _Echo(FakeListChatModel):
    async def _astream(
        self, messages: list[BaseMessage], *_: Any, **__: Any
    ) -> AsyncIterator[ChatGenerationChunk]:
        yield ChatGenerationChunk(message=AIMessageChunk("You said"))
        await _report("model")
        yield ChatGenerationChunk(message=AIMessageChunk(f" {messages[-1].text}"))


async def _pay(state: MessagesState) -> None:
    for name in ("rent", "tax") if state["messages"][-1].text == "pay" else ():
        action = {"name": "pay", "args": {"question": f"Pay the {name}?"}}
        interrupt(
            {
                "action_requests": [action],
                "review_configs": [{"action_name": "pay", "allowed_decisions": ["approve"]}],
            }
        )
        await _report(name)


async def _answer(state: MessagesState) -> MessagesState:
    # For a run that streams no tokens.
    model = _Echo(responses=[f"You said {state['messages'][-1].text}"])
    return {"messages": [await model.ainvoke(state["messages"])]}


builder = (
    StateGraph(MessagesState)
    .add_sequence([("pay", _pay), ("answer", _answer)])
    .add_edge(START, "pay")
)
