# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""A durable agent of the OpenAI Agents SDK for tests.

A server counts what its model and its tools do.
"""

from __future__ import annotations

import asyncio
import contextvars
from typing import Any
from urllib.parse import quote

from agents import Agent, Model, ModelResponse, RunConfig, Usage, function_tool
from agents.testing import assistant_message, function_call
from agents.tool_context import ToolContext
from orders import call

from hawserdb import durable
from hawserdb.openai import run_agent

run_id: contextvars.ContextVar[str] = contextvars.ContextVar("run_id")


class Scripted(Model):
    """Runs two searches in parallel, publishes, and reports the results."""

    async def get_response(
        self,
        system_instructions: Any,
        input: Any,  # noqa: A002
        *_: Any,
        **__: Any,
    ) -> ModelResponse:
        found = [item["output"] for item in input if item.get("type") == "function_call_output"]
        number = {0: 1, 2: 2, 3: 3}[len(found)]
        await asyncio.to_thread(call, quote(f"{run_id.get()}/researcher: answer {number}"))
        output = {
            1: [
                function_call("search", {"topic": topic}, call_id=topic)
                for topic in ("ropes", "knots")
            ],
            2: [function_call("publish", {}, call_id="p1")],
            3: [assistant_message(f"found {', '.join(found)}")],
        }[number]
        return ModelResponse(output=output, usage=Usage(requests=1), response_id=None)

    async def stream_response(self, *_: Any, **__: Any) -> Any:
        raise NotImplementedError
        yield


@function_tool
async def search(context: ToolContext[Any], topic: str) -> int:
    """Search for a topic."""
    return await asyncio.to_thread(call, quote(f"{run_id.get()}/search {context.tool_call_id}"))


@function_tool(needs_approval=True)
async def publish(context: ToolContext[Any]) -> str:
    """Publish what was found."""
    return (
        "published "
        f"{await asyncio.to_thread(call, quote(f'{run_id.get()}/publish {context.tool_call_id}'))}"
    )


@durable.workflow
async def research(run: durable.AsyncRun) -> Any:
    """Run the agent."""
    run_id.set(run.id)
    agent = Agent(name="researcher", model=Scripted(), tools=[search, publish])
    result = await run_agent(
        run, agent, "What is a hawser?", run_config=RunConfig(tracing_disabled=True)
    )
    return result.final_output
