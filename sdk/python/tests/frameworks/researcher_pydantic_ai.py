# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The agent of researcher.py, made with Pydantic AI."""

from __future__ import annotations

import asyncio
from typing import Any
from urllib.parse import quote

from orders import call
from pydantic_ai import Agent, ModelMessage, ModelResponse, RunContext, TextPart, ToolCallPart
from pydantic_ai.models.function import AgentInfo, FunctionModel

from hawserdb import durable
from hawserdb.pydantic_ai import HawserDurability


async def answer(messages: list[ModelMessage], info: AgentInfo) -> ModelResponse:
    """Run two searches in parallel, publish, and report the results."""
    found = [
        str(part.content)
        for message in messages
        for part in message.parts
        if part.part_kind == "tool-return"
    ]
    number = {0: 1, 2: 2, 3: 3}[len(found)]
    await asyncio.to_thread(
        call, quote(f"{(info.instructions or '').strip()}/researcher: answer {number}")
    )
    return ModelResponse(
        {
            1: [ToolCallPart("search", {"topic": topic}, topic) for topic in ("ropes", "knots")],
            2: [ToolCallPart("publish", {}, "p1")],
            3: [TextPart(f"found {', '.join(found)}")],
        }[number]
    )


agent = Agent(FunctionModel(answer), name="researcher", deps_type=str)


@agent.instructions
def about(context: RunContext[str]) -> str:
    """Tell the model which run it is."""
    return context.deps


@agent.tool
async def search(context: RunContext[str], topic: str) -> int:
    """Search for a topic."""
    return await asyncio.to_thread(call, quote(f"{context.deps}/search {context.tool_call_id}"))


@agent.tool(requires_approval=True)
async def publish(context: RunContext[str]) -> str:
    """Publish what was found."""
    return (
        "published "
        f"{await asyncio.to_thread(call, quote(f'{context.deps}/publish {context.tool_call_id}'))}"
    )


@durable.workflow
async def research(run: durable.AsyncRun) -> Any:
    """Run the agent."""
    result = await agent.run("What is a hawser?", deps=run.id, capabilities=[HawserDurability(run)])
    return result.output
