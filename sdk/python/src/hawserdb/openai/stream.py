# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Streams the text of a model's response to the output stream of its run."""

from __future__ import annotations

from collections.abc import AsyncIterator
from typing import Any

from agents import ModelBehaviorError, ModelResponse, ModelSettings

from .._adapters.text_stream import StepText
from . import compat


async def write_text(events: AsyncIterator[Any]) -> AsyncIterator[Any]:
    """Yield the events of a response, and stream their text.

    Call it inside the step that records the response.
    """
    text = StepText()
    async for event in events:
        if event.type == "response.output_text.delta":
            text.write(event.delta)
        elif event.type == "response.completed" and event.response.output:
            messages = [item for item in event.response.output if item.type == "message"]
            text.replace(
                "".join(
                    part.text or ""
                    for item in messages
                    for part in item.content or ()
                    if part.type == "output_text"
                )
            )
        yield event


async def collect(events: AsyncIterator[Any], settings: ModelSettings | None) -> ModelResponse:
    """Return the response that ``get_response`` would return.

    A run therefore records the same step with and without streaming.
    """
    items: list[Any] = []
    response: Any = None
    error: Exception | None = None
    async for event in events:
        if event.type == "response.output_item.done":
            items.append(event.item)
        elif event.type == "response.completed":
            response = event.response
        elif event.type in ("response.incomplete", "response.failed"):
            error = compat.response_error(event)
        elif event.type in ("error", "response.error"):
            error = compat.event_error(event)
    if error or response is None:
        raise error or ModelBehaviorError(
            "the model's stream ended before its response was complete"
        )
    return compat.model_response(response, items, settings)
