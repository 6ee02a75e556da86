# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The parts that generated graphs import: a scripted chat model, and calls to the world."""

from __future__ import annotations

import asyncio
import contextlib
import contextvars
import json
from collections.abc import AsyncIterator, Iterator, Sequence
from typing import Any, TypedDict

from langchain_core.language_models import BaseChatModel
from langchain_core.language_models.chat_models import agenerate_from_stream, generate_from_stream
from langchain_core.messages import AIMessageChunk, BaseMessage
from langchain_core.outputs import ChatGenerationChunk, ChatResult
from langgraph.config import get_config
from langgraph.graph import MessagesState
from langgraph.runtime import get_runtime

from model import clients

SECRET = "ada@example.com"  # only models whose text must stay out of the stream write this address
# The keys of configurable and metadata that requests use.
KEYS = ("model", "attempts", "tools", "budget", "trace", "user")

IN_REQUEST = contextvars.ContextVar("in request", default=False)  # false in a takeover
# On the LangGraph server, the fence of the claim under which a process executes the run.
FENCE = contextvars.ContextVar("fence", default="")


class State(MessagesState):
    laps: int


class Context(TypedDict):
    user: str


class Outage(Exception):
    """A failure that no policy retries."""


class Halt(BaseException):
    """Ends a run of the reference at a call, even inside a node that catches every Exception."""


FAILURES = {"outage": Outage, "flaky": ConnectionError, "halt": Halt, "exit": SystemExit}


def texts(messages: Sequence[BaseMessage]) -> list[str]:
    """Describe messages without their random ids."""
    return [f"{message.type}: {message.text}" for message in messages]


def topic(messages: Sequence[BaseMessage]) -> str:
    """Return the topic of the user's newest message."""
    return next(
        (
            message.text.split()[1]
            for message in reversed(messages)
            if message.text.startswith("about ")
        ),
        "",
    )


def last_answer(messages: Sequence[BaseMessage]) -> list[BaseMessage]:
    """Return a list with the newest AI message that has text, or an empty list."""
    return [message for message in messages if message.type == "ai" and message.text][-1:]


def _call(name: str, messages: Sequence[BaseMessage], flags: dict[str, bool]) -> dict[str, Any]:
    config = get_config()
    given = config["configurable"]
    context = get_runtime().context
    seen = {
        "thread_id": str(given["thread_id"]),
        "context": getattr(context, "__dict__", context),
        "context_type": type(context).__name__,
        "caller": given.get("langgraph_auth_user_id"),
        "factory": [tag for tag in config.get("tags", []) if tag.startswith("built ")],
        "configurable": {key: given[key] for key in KEYS if key in given},
        "metadata": {key: config["metadata"][key] for key in KEYS if key in config["metadata"]},
        "recursion_limit": config.get("recursion_limit"),
        "durability": given.get("__pregel_durability"),
    }
    root = {
        "checkpoint": given["checkpoint_map"][""],
        "task": given["checkpoint_ns"].partition(":")[0],
    }
    namespace = given["checkpoint_ns"].rpartition("|")[0]
    innermost = {"graph": namespace, "step": given["checkpoint_map"].get(namespace)}
    call = {
        "type": "call",
        "name": name,
        "input": texts(messages),
        "config": seen,
        "is_takeover": not IN_REQUEST.get(),
        "fence": FENCE.get(),
    }
    return call | root | innermost | flags


def _number(response: dict[str, Any]) -> int:
    if response["failure"]:
        raise FAILURES[response["failure"]]("the world has failed this call")
    return response["number"]


def report(name: str, messages: Sequence[BaseMessage], **flags: bool) -> int:
    """Report a call with its input and config, and return the number of the current event.

    The world may hold or fail the call.
    """
    return _number(clients.send(_call(name, messages, flags)))


async def areport(name: str, messages: Sequence[BaseMessage], **flags: bool) -> int:
    """Async version of ``report``."""
    reader, writer = await asyncio.open_connection(*clients.address())
    with contextlib.closing(writer):
        writer.write(clients.encode(_call(name, messages, flags)))
        return _number(json.loads(await reader.readline()))


class Model(BaseChatModel):
    """A model that calls the world in the middle of its answer.

    Each answer is enclosed in angle brackets.
    """

    tool: str = ""  # the model calls this tool before it answers
    is_private: bool = False  # the answer contains SECRET
    # The answer and its id depend only on the topic, and the model does not call the world.
    is_cached: bool = False

    @property
    def _llm_type(self) -> str:
        return "scripted"

    def bind_tools(self, *_: Any, **__: Any) -> Model:
        return self

    def _first(self, messages: list[BaseMessage]) -> ChatGenerationChunk:
        if self.tool and messages[-1].type != "tool":
            call = {
                "name": self.tool,
                "args": "{}",
                "id": f"{self.tool}-{len(messages)}",
                "index": 0,
            }
            return ChatGenerationChunk(message=AIMessageChunk("", tool_call_chunks=[call]))
        if self.is_cached:
            return ChatGenerationChunk(
                message=AIMessageChunk(
                    text := f"<cached {self.name} on {topic(messages)}>", id=text
                )
            )
        return ChatGenerationChunk(message=AIMessageChunk(f"<{self.name} answers "))

    def _rest(self, messages: list[BaseMessage], number: int) -> ChatGenerationChunk:
        address = f" for {SECRET} only" if self.is_private else ""
        return ChatGenerationChunk(
            message=AIMessageChunk(f"{len(messages)} messages in event {number}{address}>")
        )

    def _stream(
        self, messages: list[BaseMessage], *_: Any, **__: Any
    ) -> Iterator[ChatGenerationChunk]:
        yield (first := self._first(messages))
        if first.text and not self.is_cached:
            yield self._rest(messages, report(str(self.name), messages, is_model=True))

    async def _astream(
        self, messages: list[BaseMessage], *_: Any, **__: Any
    ) -> AsyncIterator[ChatGenerationChunk]:
        yield (first := self._first(messages))
        if first.text and not self.is_cached:
            yield self._rest(messages, await areport(str(self.name), messages, is_model=True))

    def _generate(self, messages: list[BaseMessage], *_: Any, **__: Any) -> ChatResult:
        return generate_from_stream(self._stream(messages))

    async def agenerate(self, *arguments: Any, **options: Any) -> Any:
        try:
            return await super().agenerate(*arguments, **options)
        except AttributeError as error:  # LangChain takes a BaseException for a result
            raise error.obj if isinstance(error.obj, Halt) else error from None

    async def _agenerate(self, messages: list[BaseMessage], *_: Any, **__: Any) -> ChatResult:
        return await agenerate_from_stream(self._astream(messages))
