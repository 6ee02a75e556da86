# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The scripted agent in Pydantic AI."""

from __future__ import annotations

import json
from typing import Any

from pydantic_ai import (
    Agent,
    ApprovalRequired,
    FunctionToolset,
    ModelResponse,
    RunContext,
    TextPart,
    Tool,
    ToolCallPart,
)
from pydantic_ai.capabilities import HandleDeferredToolCalls
from pydantic_ai.models.function import DeltaToolCall, FunctionModel

from hawserdb.pydantic_ai import HawserDurability
from model.agents import scripted


def _respond(messages: list[Any]) -> list[scripted.Call] | str:
    parts = [part for message in messages for part in message.parts]
    results = {
        part.tool_call_id: str(part.content) for part in parts if part.part_kind == "tool-return"
    }
    return scripted.respond(parts[0].content, results)


async def _answer(messages: list[Any], info: Any) -> ModelResponse:
    if isinstance(response := _respond(messages), str):
        return ModelResponse([TextPart(response)])
    return ModelResponse([ToolCallPart(call.tool, call.arguments, call.id) for call in response])


async def _stream(messages: list[Any], info: Any) -> Any:
    if isinstance(response := _respond(messages), str):
        yield response
    else:
        yield {
            n: DeltaToolCall(call.tool, json.dumps(call.arguments), tool_call_id=call.id)
            for n, call in enumerate(response)
        }


def _toolset(name: str, rule: str | None) -> Any:
    def check(ctx: RunContext[Any], amount: int) -> None:
        if not ctx.tool_call_approved and scripted.exceeds_budget(amount):
            raise ApprovalRequired

    def pay(ctx: RunContext[Any], amount: int) -> str:
        if rule == "tool":
            check(ctx, amount)
        return scripted.pay(amount)

    validator = check if rule == "validator" else None
    toolset = FunctionToolset(
        [Tool(pay, name=name, requires_approval=rule == "always", args_validator=validator)]
    )
    return (
        toolset.approval_required(lambda ctx, tool, args: scripted.exceeds_budget(args["amount"]))
        if rule == "toolset"
        else toolset
    )


async def _converse(
    run: Any, rules: dict[str, Any], prompt: str, key: str, *, stream: bool = False
) -> str:
    async def delegate(input: str) -> str:  # noqa: A002
        return await _converse(run, rules, input, "assistant")

    toolsets = [_toolset(name, rules.get(name)) for name in ("refund", "transfer")]
    toolsets.append(FunctionToolset([Tool(delegate, requires_approval="delegate" in rules)]))
    if run is None:
        toolsets = [
            toolset.approval_required(lambda ctx, *_: scripted.was_asked(ctx.tool_call_id))
            for toolset in toolsets
        ]
        capabilities: list[Any] = [HandleDeferredToolCalls(_answer_as_the_person)]
    else:
        capabilities = [HawserDurability(run, key=key, stream=stream)]
    if rules.get("auto"):
        capabilities.insert(
            0,
            HandleDeferredToolCalls(lambda ctx, requests: requests.build_results(approve_all=True)),
        )
    agent = Agent(FunctionModel(_answer, stream_function=_stream), name="clerk", toolsets=toolsets)
    return (await agent.run(prompt, capabilities=capabilities)).output


def _answer_as_the_person(ctx: RunContext[Any], requests: Any) -> Any:
    ids = [call.tool_call_id for call in requests.approvals]
    return requests.build_results(
        approvals={call_id: scripted.answer_to(call_id) == "yes" for call_id in ids}
    )


async def converse(run: Any, rules: dict[str, Any], script: dict[str, Any]) -> list[str]:
    scripted.begin()
    stream = bool(script.get("stream"))
    return [
        await _converse(run, rules, prompt, name, stream=stream)
        for name, prompt in scripted.prompts(script).items()
    ]


async def converse_plainly(script: dict[str, Any], prompt: str) -> str:
    return await _converse(None, {}, prompt, "")
