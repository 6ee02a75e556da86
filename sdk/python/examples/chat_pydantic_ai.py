# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""A ``reply`` for chat/agent.py with Pydantic AI.

The next message can interrupt the model, but never a tool.
"""

import asyncio
from collections.abc import Callable
from typing import Any

from pydantic_ai import Agent, ModelMessage, RunCancelled, RunContext
from pydantic_ai.capabilities import AbstractCapability

from hawserdb import durable
from hawserdb.pydantic_ai import HawserDurability


async def reply(
    run: durable.AsyncRun,
    history: list[ModelMessage],
    text: str,
    is_interrupted: Callable[[], bool],
    *,
    agent: Agent,
) -> list[ModelMessage]:
    class Interruptible(AbstractCapability[Any]):
        async def wrap_model_request(
            self, ctx: RunContext[Any], *, request_context: Any, handler: Any
        ) -> Any:
            async def watch() -> None:
                while not is_interrupted():
                    await asyncio.sleep(0.1)
                ctx.cancel()

            watcher = asyncio.create_task(watch())
            try:
                return await handler(request_context)
            finally:
                watcher.cancel()

    # In this order, the hook runs inside the model's step.
    capabilities = [HawserDurability(run, stream=True), Interruptible()]
    try:
        return (
            await agent.run(text, message_history=history, capabilities=capabilities)
        ).new_messages()
    except RunCancelled as cancelled:
        return cancelled.new_messages()
