# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The graph of ``langgraph_server`` and ``langgraph_load``.

It is the agent of ``langgraph_turns``, with a chat model that streams one word per token. The
first token of an answer is the time at which the answer began, by ``time.monotonic``.
"""

from __future__ import annotations

import asyncio
import json
import time
import uuid
from collections.abc import AsyncIterator, Iterable
from typing import Any

from langchain_core.language_models import BaseChatModel
from langchain_core.messages import AIMessageChunk, BaseMessage, HumanMessage
from langchain_core.messages.tool import tool_call_chunk
from langchain_core.outputs import ChatGenerationChunk, ChatResult
from langchain_core.runnables import RunnableConfig
from langgraph.graph import MessagesState
from langgraph_turns import builder, text


class ScriptedModel(BaseChatModel):
    """Calls the tool after a question, and answers after the tool's result."""

    pause: float  # seconds between two tokens
    tokens: int  # of an answer

    @property
    def _llm_type(self) -> str:
        return "scripted"

    def _generate(self, *_: Any, **__: Any) -> ChatResult:
        raise NotImplementedError("the benchmark only streams")

    async def _astream(
        self, messages: list[BaseMessage], *_: Any, **__: Any
    ) -> AsyncIterator[ChatGenerationChunk]:
        began = time.monotonic()
        chunks: Iterable[AIMessageChunk]
        if isinstance(messages[-1], HumanMessage):
            call = tool_call_chunk(
                name="search", args=json.dumps({"query": text(5)}), id=uuid.uuid4().hex, index=0
            )
            chunks = [AIMessageChunk(content="", tool_call_chunks=[call])]
        else:
            words = [f"{began:.4f}", *text(self.tokens - 1).split()]
            chunks = (AIMessageChunk(content=word + " ") for word in words)
        for number, chunk in enumerate(chunks, 1):
            yield ChatGenerationChunk(message=chunk)
            # Like a real model, this one keeps its pace if the server falls behind.
            await asyncio.sleep(began + number * self.pause - time.monotonic())


async def model(state: MessagesState, config: RunnableConfig) -> Any:
    """Call the model with the whole conversation."""
    script = config["configurable"]
    scripted = ScriptedModel(pause=script["pause"], tokens=script["tokens"])
    return {"messages": [await scripted.ainvoke(state["messages"], config)]}


graph = builder(model).compile()
