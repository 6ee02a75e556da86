# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Agents of Pydantic AI within durable runs."""

from __future__ import annotations

from typing import Any

from ._extra import extra
from .durable import AsyncRun
from .durable.step import Policy

with extra("pydantic-ai"):
    from pydantic import TypeAdapter
    from pydantic_ai import (
        DeferredToolRequests,
        DeferredToolResults,
        ModelMessage,
        ModelResponse,
        ModelRetry,
        RunContext,
        ToolCallPart,
        ToolDefinition,
        ToolFailed,
        ToolReturn,
    )
    from pydantic_ai.capabilities import AbstractCapability
    from pydantic_ai.exceptions import ToolFailedError, ToolRetryError

MESSAGES, ANSWER = TypeAdapter(list[ModelMessage]), TypeAdapter(ModelResponse)
RETURNED: TypeAdapter[ToolReturn[Any]] = TypeAdapter(ToolReturn)  # without a parameter it knows images and files
HANDLER = Policy(replays=True)  # Pydantic AI refuses a second call of a handler
ERRORS = {"retry": ModelRetry, "failed": ToolFailed}  # what a tool may tell the model instead of a result


class HawserDurability(AbstractCapability[Any]):
    """Makes each answer of the model and each result of a tool a step of a durable run.

    Tools that require an approval ask a person. ``key`` tells two calls for the same agent
    apart; the default is the agent's name.
    """

    def __init__(self, run: AsyncRun, *, key: str = "") -> None:
        self._run, self._key = run, key
        self._answers = 0

    async def wrap_model_request(self, ctx: RunContext[Any], *, request_context: Any, handler: Any) -> ModelResponse:
        """Return the recorded answer, or ask the model."""

        async def ask(_: Any) -> Any:
            return ANSWER.dump_python(await handler(request_context), mode="json")

        name = self._key or (ctx.agent and ctx.agent.name) or "agent"
        found = await self._run._step(f"{name}: answer {self._answers + 1}", ask, [_steady(request_context.messages)], HANDLER)
        self._answers += 1
        return ANSWER.validate_python(found)

    async def wrap_tool_execute(
        self, ctx: RunContext[Any], *, call: ToolCallPart, tool_def: ToolDefinition, args: dict[str, Any], handler: Any
    ) -> Any:
        """Return the recorded result, or call the tool. What it tells the model instead is recorded too."""

        async def run(_: Any) -> Any:
            try:
                result = await handler(args)
            except ToolRetryError as error:
                content = error.tool_retry.content
                return {"retry": content if isinstance(content, str) else str(error)}
            except ToolFailedError as error:
                return {"failed": str(error)}
            returned = result if isinstance(result, ToolReturn) else ToolReturn(result)
            return RETURNED.dump_python(returned, mode="json")

        found = await self._run._step(f"{call.tool_name} {call.tool_call_id}", run, [call.args_as_dict()], HANDLER)
        for kind, error in ERRORS.items():
            if kind in found:
                raise error(found[kind])
        return RETURNED.validate_python(found)

    async def handle_deferred_tool_calls(
        self, ctx: RunContext[Any], *, requests: DeferredToolRequests
    ) -> DeferredToolResults | None:
        """Have people allow the tools that need it."""
        results = DeferredToolResults()
        for call in requests.approvals:
            question = f"The agent wants to call {call.tool_name} with {call.args_as_json_str()} ({call.tool_call_id}). Allow it?"
            results.approvals[call.tool_call_id] = self._run.sync._allows(question)
        return results


def _steady(messages: list[ModelMessage]) -> list[Any]:
    """Return what the model sees of messages, without times, which are new in each process."""
    found = MESSAGES.dump_python(messages, mode="json")
    return [[message.get("instructions"), *({**part, "timestamp": None} for part in message["parts"])] for message in found]
