# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The graph of ``langgraph_server``.

It is the agent of ``langgraph_turns``, with a chat model that streams one word per token.
"""

from __future__ import annotations

import asyncio
import json
import uuid
from collections.abc import AsyncIterator
from typing import Any

from langchain_core.language_models import BaseChatModel
from langchain_core.messages import AIMessageChunk, BaseMessage, HumanMessage
from langchain_core.messages.tool import tool_call_chunk
from langchain_core.outputs import ChatGenerationChunk, ChatResult
from langchain_core.runnables import RunnableConfig
from langgraph.graph import MessagesState
from langgraph_turns import builder, text

TOKENS = 80  # of an answer


class ScriptedModel(BaseChatModel):
    """Calls the tool after a question, and answers after the tool's result."""

    pause: float  # seconds after each token

    @property
    def _llm_type(self) -> str:
        return "scripted"

    def _generate(self, *_: Any, **__: Any) -> ChatResult:
        raise NotImplementedError("the benchmark only streams")

    async def _astream(
        self, messages: list[BaseMessage], *_: Any, **__: Any
    ) -> AsyncIterator[ChatGenerationChunk]:
        if isinstance(messages[-1], HumanMessage):
            call = tool_call_chunk(
                name="search", args=json.dumps({"query": text(5)}), id=uuid.uuid4().hex, index=0
            )
            chunks = [AIMessageChunk(content="", tool_call_chunks=[call])]
        else:
            chunks = [AIMessageChunk(content=text(1) + " ") for _ in range(TOKENS)]
        for chunk in chunks:
            yield ChatGenerationChunk(message=chunk)
            await asyncio.sleep(self.pause)


async def model(state: MessagesState, config: RunnableConfig) -> Any:
    """Call the model with the whole conversation."""
    return {
        "messages": [
            await ScriptedModel(pause=config["configurable"]["pause"]).ainvoke(
                state["messages"], config
            )
        ]
    }


graph = builder(model).compile()
