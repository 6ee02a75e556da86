# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Every use of the private parts of LangChain, and of LangGraph, which runs LangChain's agents."""

from __future__ import annotations

import functools
from collections.abc import Awaitable, Callable
from typing import Any

from .._adapters.compat import LANGCHAIN_CORE
from .._adapters.release import Release

RELEASE = Release("LangChain", "langchain", "1.7.2")
LANGGRAPH = Release("LangGraph", "langgraph", "1.3.7")
PARTS = {
    f"langchain_core.language_models.BaseChatModel.{name}": "self messages"
    for name in ("generate", "agenerate")
}

with LANGCHAIN_CORE.checked(PARTS):
    from langchain_core.language_models import BaseChatModel
    from langchain_core.messages import BaseMessage
    from langchain_core.outputs import LLMResult
    from langchain_core.runnables import RunnableConfig

with LANGGRAPH.checked({"langgraph.pregel._algo.local_read": "scratchpad channels"}):
    from langgraph._internal._constants import CONFIG_KEY_READ

Batches = list[list[BaseMessage]]


def channel_of(config: RunnableConfig, field: str) -> Any:
    """Return the channel for a field of the calling graph's state, or raise KeyError.

    A model's call receives only the config, and an empty channel appears in no state.
    """
    _, channels, *_ = config["configurable"][CONFIG_KEY_READ].args
    return channels[field]


def wrap_chat_models(
    around: Callable[[Callable[[], LLMResult], Batches], LLMResult],
    around_async: Callable[[Callable[[], Awaitable[LLMResult]], Batches], Awaitable[LLMResult]],
) -> None:
    """Pass each call of a chat model to a function.

    No hook of LangChain surrounds the hooks of other middleware.
    """
    generate, agenerate = BaseChatModel.generate, BaseChatModel.agenerate

    @functools.wraps(generate)
    def wrapped(self: BaseChatModel, messages: Batches, *args: Any, **kwargs: Any) -> LLMResult:
        return around(functools.partial(generate, self, messages, *args, **kwargs), messages)

    @functools.wraps(agenerate)
    async def awrapped(
        self: BaseChatModel, messages: Batches, *args: Any, **kwargs: Any
    ) -> LLMResult:
        return await around_async(
            functools.partial(agenerate, self, messages, *args, **kwargs), messages
        )

    BaseChatModel.generate, BaseChatModel.agenerate = wrapped, awrapped  # type: ignore[method-assign]
