# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Tools and hooks of Pydantic AI can do the same with Hawser as without it.

A resumed run sees the same effects.
"""

from __future__ import annotations

import asyncio
import dataclasses
from collections.abc import AsyncIterator, Callable
from typing import Any

import pytest
from continuing import finish
from pydantic_ai import (
    Agent,
    ApprovalRequired,
    CompactionPart,
    ModelHTTPError,
    ModelMessage,
    ModelRequest,
    ModelResponse,
    ModelRetry,
    RunCancelled,
    RunContext,
    SkipModelRequest,
    TextPart,
    ToolCallPart,
    UserPromptPart,
)
from pydantic_ai.capabilities import AbstractCapability, CompactionResult, Hooks, ProcessHistory
from pydantic_ai.models.function import AgentInfo, FunctionModel

from hawserdb import durable, testing
from hawserdb.durable._driver.policy import Policy
from hawserdb.pydantic_ai import HawserDurability

EARLIER = [ModelRequest([UserPromptPart("Hello")]), ModelResponse([TextPart("Hi")])]
made: list[str] = []  # the calls of models, tools and hooks


def said(messages: list[ModelMessage]) -> list[str]:
    return [
        str(getattr(part, "content", part.part_kind))
        for message in messages
        for part in message.parts
    ]


def answer(messages: list[ModelMessage], info: AgentInfo) -> ModelResponse:
    """Call one tool after the other, and then repeat the conversation."""
    made.append("answer")
    tools = [
        tool.name
        for tool in info.function_tools
        if tool.name not in made and tool.name != "load_capability"
    ]
    return ModelResponse(
        [ToolCallPart(tools[0], {}, tools[0]) if tools else TextPart(" ".join(said(messages)))]
    )


def counted(function: Callable[..., Any]) -> Callable[..., Any]:
    """Return a hook that records its calls."""

    async def hook(ctx: RunContext[None], *args: Any, **more: Any) -> Any:
        made.append(function.__name__)
        return function(ctx, *args, **more)

    return hook


async def look(ctx: RunContext[None]) -> str:
    made.append("look")
    return ctx.enqueue("a note", priority="when_idle") and "a rope"


async def withdraw(ctx: RunContext[None]) -> bool:
    made.append("withdraw")
    return ctx.dequeue(ctx.pending_messages[0].enqueue_id)


async def hurry(ctx: RunContext[None]) -> bool:
    made.append("hurry")
    return ctx.set_enqueue_priority(ctx.pending_messages[0].enqueue_id, "asap")


async def shorten(ctx: RunContext[None]) -> None:
    made.append("shorten")
    ctx.request_compaction(focus="ropes")


async def load(ctx: RunContext[None]) -> bool:
    made.append("load")
    return ctx.load_capability("knots")


async def pay(ctx: RunContext[None]) -> str:
    made.append("pay")
    if not ctx.tool_call_approved:
        ctx.enqueue("somebody was asked")
        raise ApprovalRequired
    return "paid"


async def stop(ctx: RunContext[None]) -> None:
    made.append("stop")
    ctx.cancel()
    await asyncio.Event().wait()


def stop_on_a_thread(ctx: RunContext[None]) -> str:
    made.append("stop_on_a_thread")
    ctx.cancel()
    return "discarded"


def remind(ctx: RunContext[None], request: Any) -> Any:
    ctx.enqueue(f"reminder {len(made)}")
    return request


def prepare(ctx: RunContext[None], request: Any) -> Any:
    return request


def skip(ctx: RunContext[None], request: Any) -> Any:
    raise SkipModelRequest(ModelResponse([TextPart(f"from a cache {len(made)}")]))


def sign(ctx: RunContext[None], *, request_context: Any, response: ModelResponse) -> ModelResponse:
    return dataclasses.replace(response, parts=[*response.parts, TextPart(f"signed {len(made)}")])


def reject(
    ctx: RunContext[None], *, request_context: Any, response: ModelResponse
) -> ModelResponse:
    if made.count("reject") == 1:
        raise ModelRetry("once more")
    return response


def summarize(ctx: RunContext[None], messages: list[ModelMessage]) -> list[ModelMessage]:
    return (
        [ModelRequest([UserPromptPart(f"summary {len(made)}")]), *messages[2:]]
        if messages[0].parts[0].content == "Hello"
        else messages
    )


@dataclasses.dataclass
class Compacts(AbstractCapability[None]):
    async def compact_history(self, ctx: RunContext[None], request: Any) -> Any:
        made.append("compact")
        part = CompactionPart(f"{request.focus} {len(made)}")
        return CompactionResult(
            messages=[ModelRequest([part]), *request.messages[-2:]], part=part, handler="test"
        )


@dataclasses.dataclass
class Wraps(AbstractCapability[None]):
    async def wrap_model_request(
        self, ctx: RunContext[None], *, request_context: Any, handler: Any
    ) -> Any:
        made.append("wrap")
        return sign(ctx, request_context=request_context, response=await handler(request_context))


CASES: dict[str, tuple[list[Any], list[Any]]] = {  # tools and capabilities
    "dequeue": ([look, withdraw], []),
    "priority": ([look, hurry], []),
    "compaction": ([shorten, look], [Compacts()]),
    "load": ([load], [Hooks(id="knots", description="Knots.", defer_loading=True)]),
    "queue and ask": ([pay], []),
    "cancel": ([look, stop], []),
    "cancel on a thread": ([stop_on_a_thread], []),
    "before": ([look], [Hooks(before_model_request=counted(remind))]),
    "prepare": ([look], [Hooks(prepare_model_request=counted(prepare))]),
    "skip": ([], [Hooks(before_model_request=counted(skip))]),
    "after": ([look], [Hooks(after_model_request=counted(sign))]),
    "reject": ([], [Hooks(after_model_request=counted(reject))]),
    "summary": ([look], [Hooks(process_history=counted(summarize))]),
    "wrap": ([look], [Wraps()]),
}


@pytest.mark.parametrize("case", CASES)
def test_a_continued_run_calls_nothing_again_and_ends_the_same(
    hawser: testing.Server, case: str
) -> None:
    tools, capabilities = CASES[case]
    agent: Agent[None, str] = Agent(FunctionModel(answer), instructions="Be brief.", tools=tools)
    ends: list[Any] = []

    async def converse(first: Any) -> None:
        try:
            result: Any = await agent.run(
                "Go!", message_history=EARLIER, capabilities=[first, *capabilities]
            )
        except RunCancelled as cancelled:
            ends.append(["cancelled", said(cancelled.all_messages())])
        else:
            ends.append(
                [
                    result.output,
                    said(result.all_messages()),
                    said(result.new_messages()),
                    result.usage,
                ]
            )

    @durable.workflow
    async def work(run: durable.AsyncRun) -> Any:
        await converse(HawserDurability(run))
        return await run.step("last", lambda: "done"), await run.ask("Good?")

    made.clear()
    asyncio.run(
        converse(
            Hooks(deferred_tool_calls=lambda _, requests: requests.build_results(approve_all=True))
        )
    )
    expected = made.copy()
    made.clear()
    allow = [("The agent wants", "yes")] if pay in tools else []
    assert finish(hawser, work, *allow, ("Good?", "yes")) == ["done", "yes"]
    assert made == expected
    assert ends == [ends[0]] * 3
    assert (ends[0][0] == "cancelled") == case.startswith("cancel")


def test_a_stream_is_live_and_is_recorded(hawser: testing.Server) -> None:
    """The model writes its second word only when the program has the first.

    The first stream breaks, and is not recorded.
    """
    streams: list[asyncio.Event] = []

    async def write(messages: list[ModelMessage], info: AgentInfo) -> AsyncIterator[str]:
        streams.append(asyncio.Event())
        yield "a "
        await asyncio.wait_for(streams[-1].wait(), 60)
        if len(streams) == 1:
            raise ModelHTTPError(503, "small")
        yield "poem"

    agent = Agent(
        FunctionModel(stream_function=write),
        capabilities=[Hooks(before_model_request=counted(prepare))],
    )

    @durable.workflow
    async def work(run: durable.AsyncRun) -> Any:
        words = []
        async with agent.run_stream("Write!", capabilities=[HawserDurability(run)]) as stream:
            async for word in stream.stream_text(delta=True, debounce_by=None):
                words.append(word)
                streams[-1].set()
        return "".join(words), await run.ask("Good?")

    made.clear()
    assert finish(hawser, work, ("Good?", "yes")) == ["a poem", "yes"]
    assert (len(streams), made) == (2, ["prepare"] * 2)


def test_a_request_that_is_repeated_keeps_its_summary(
    hawser: testing.Server, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(Policy, "pause_after", lambda *_: 0)

    def away_once(messages: list[ModelMessage], info: AgentInfo) -> ModelResponse:
        found = answer(messages, info)
        if made.count("answer") == 1:
            raise ModelHTTPError(503, "small")
        return found

    async def process(ctx: RunContext[None], messages: list[ModelMessage]) -> Any:
        return await counted(summarize)(ctx, messages)

    agent = Agent(FunctionModel(away_once), capabilities=[ProcessHistory(process)])

    @durable.workflow
    async def work(run: durable.AsyncRun) -> Any:
        result = await agent.run(
            "Go!", message_history=EARLIER, capabilities=[HawserDurability(run)]
        )
        return result.output, await run.ask("Good?")

    made.clear()
    assert finish(hawser, work, ("Good?", "yes")) == ["summary 1 Go!", "yes"]
    assert made == ["summarize", "answer", "answer"]
