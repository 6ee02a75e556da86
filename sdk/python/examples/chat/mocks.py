# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Stand-ins for a model and a payment service.

The messages have the form of OpenAI's Chat Completions API.
"""

import asyncio
import json
import re
import secrets
from collections.abc import AsyncIterator
from typing import Any

Message = dict[str, Any]

DELAY = 0.1  # seconds per word


def check(messages: list[Message]) -> None:
    """Raise ValueError unless the messages are valid.

    Each message must have content, and each tool call must be directly followed by its one result.
    """
    pending: set[str] = set()
    for index, message in enumerate(messages):
        if message.get("content") is None and not message.get("tool_calls"):
            raise ValueError(f"message {index} has no content")
        if message.get("tool_calls") == []:
            raise ValueError(f"message {index} has an empty list of tool calls")
        if message["role"] == "tool":
            if message["tool_call_id"] not in pending:
                raise ValueError(f"message {index} is the result of no preceding tool call")
            pending.remove(message["tool_call_id"])
        elif pending:
            raise ValueError(f"message {index} comes between a tool call and its result")
        else:
            pending = {call["id"] for call in message.get("tool_calls") or ()}
    if pending or not messages:
        raise ValueError("the conversation is empty, or ends with a tool call that has no result")


async def model(messages: list[Message]) -> AsyncIterator[str | Message]:
    """Yield the words of an answer, or a tool call."""
    check(messages)
    text = messages[-1]["content"]
    if messages[-1]["role"] == "tool":
        answer = f"Result: {text}"
    elif order := re.search(r"(?i)refund\D*(\d{1,9})", text):
        function = {"name": "refund", "arguments": json.dumps({"order": int(order[1])})}
        yield {"id": f"call_{secrets.token_hex(8)}", "type": "function", "function": function}
        return
    else:
        answer = (
            f'You asked "{text}". Reload the page or kill a process now: '
            "every word of this answer still appears exactly once."
        )
    for word in answer.split(" "):
        await asyncio.sleep(DELAY)
        yield word + " "


def refund(order: int, idempotency_key: str) -> str:
    """Request a refund.

    A crash can repeat the request, and a payment service pays once for each key.
    """
    print(f"Refund of order {order}, with the key {idempotency_key}", flush=True)
    return f"order {order} is refunded"
