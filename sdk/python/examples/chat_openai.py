# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""A ``reply`` for chat/agent.py with the OpenAI Agents SDK.

The next message can interrupt the model, but never a tool.
"""

import contextlib
from collections.abc import AsyncIterator, Callable
from typing import Any

from agents import Agent, AgentsException, Model

from hawserdb import durable
from hawserdb.openai import run_agent


class Interrupted(AgentsException):
    """Ends the model's step.

    The SDK attaches the finished items of the turn, without the partial text.
    """


async def reply(
    run: durable.AsyncRun,
    history: list[Any],
    text: str,
    is_interrupted: Callable[[], bool],
    *,
    agent: Agent,
) -> list[Any]:
    """Answer one message. The agent's model must be a ``Model``, and not a name."""

    class Interruptible(Model):
        get_response = agent.model.get_response

        async def stream_response(self, *args: Any, **kwargs: Any) -> AsyncIterator[Any]:
            async with contextlib.aclosing(agent.model.stream_response(*args, **kwargs)) as events:
                async for event in events:
                    if is_interrupted():
                        raise Interrupted("the user has sent another message")
                    yield event

    message = {"role": "user", "content": text}
    try:
        result = await run_agent(
            run, agent.clone(model=Interruptible()), [*history, message], stream=True
        )
    except Interrupted as error:
        return [
            message,
            *(
                item.to_input_item()
                for item in error.run_data.new_items
                if item.type != "tool_approval_item"
            ),
        ]
    return result.to_input_list()[len(history) :]
