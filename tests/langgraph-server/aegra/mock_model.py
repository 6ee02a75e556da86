# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Runs ``python -m hawserdb.langgraph`` with a scripted model in place of OpenAI's models."""

from __future__ import annotations

import asyncio
import json
import re
import runpy
import uuid
from collections.abc import AsyncIterator
from typing import Any

import langchain.chat_models
from langchain_core.language_models.chat_models import BaseChatModel, agenerate_from_stream
from langchain_core.messages import AIMessageChunk, BaseMessage
from langchain_core.outputs import ChatGenerationChunk, ChatResult
from langchain_core.utils.function_calling import convert_to_openai_function

NEEDS_TOOL = re.compile("search|weather|look up|process steps", re.IGNORECASE)
NEEDS_TIME = re.compile("long|slowly|story|another", re.IGNORECASE)


class MockModel(BaseChatModel):
    """Calls its first tool if the question needs one, and otherwise repeats the last message."""

    model_name: str
    tool: dict[str, Any] | None = None

    @property
    def _llm_type(self) -> str:
        return "mock"

    def bind_tools(self, tools: Any, **_: Any) -> MockModel:
        return MockModel(model_name=self.model_name, tool=convert_to_openai_function(tools[0]))

    def _generate(self, *_: Any, **__: Any) -> ChatResult:
        raise NotImplementedError("Aegra's graphs are async")

    async def _agenerate(self, messages: list[BaseMessage], *_: Any, **__: Any) -> ChatResult:
        return await agenerate_from_stream(self._astream(messages))

    async def _astream(
        self, messages: list[BaseMessage], *_: Any, **__: Any
    ) -> AsyncIterator[ChatGenerationChunk]:
        last = messages[-1]
        if self.tool and last.type == "human" and NEEDS_TOOL.search(last.text):
            fields = self.tool["parameters"]["properties"]
            arguments = {
                name: last.text if field.get("type") == "string" else 1
                for name, field in fields.items()
            }
            call = {
                "name": self.tool["name"],
                "args": json.dumps(arguments),
                "id": uuid.uuid4().hex,
                "index": 0,
            }
            yield ChatGenerationChunk(message=AIMessageChunk("", tool_call_chunks=[call]))
            return
        greeting = "Bonjour" if "French" in messages[0].text else "Hello"
        for word in (
            ["word"] * 200 if NEEDS_TIME.search(last.text) else [greeting, *last.text.split()[:20]]
        ):
            await asyncio.sleep(0.02)
            yield ChatGenerationChunk(message=AIMessageChunk(word + " "))
        yield ChatGenerationChunk(
            message=AIMessageChunk("", response_metadata={"model_name": self.model_name})
        )


if __name__ == "__main__":
    langchain.chat_models.init_chat_model = lambda name, **_: MockModel(model_name=name)
    runpy.run_module("hawserdb.langgraph", run_name="__main__")
