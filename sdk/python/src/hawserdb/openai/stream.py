# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Streams the text of a model's response to the output stream of its run."""

from __future__ import annotations

from collections.abc import AsyncIterator
from typing import Any

from agents import ModelBehaviorError, ModelResponse, ModelSettings, Usage
from agents.run_internal import run_loop

from .._adapters.text_stream import StepText

_sdk: Any = run_loop  # the functions with which the SDK's own streaming loop builds a response
_USED = "response_terminal_failure_error response_error_event_failure_error normalize_response_id"
_USED += " _response_usage_to_usage _requests_for_response_without_usage _extract_raw_usage_snapshot"
PARTS = {f"agents.run_internal.run_loop.{name}": "" for name in _USED.split()}


async def write_text(events: AsyncIterator[Any]) -> AsyncIterator[Any]:
    """Yield the events of a response, and stream their text. Call it inside the step that records the response."""
    text = StepText()
    async for event in events:
        if event.type == "response.output_text.delta":
            text.write(event.delta)
        elif event.type == "response.completed" and event.response.output:
            messages = [item for item in event.response.output if item.type == "message"]
            text.replace("".join(part.text or "" for item in messages for part in item.content or () if part.type == "output_text"))
        yield event


async def collect(events: AsyncIterator[Any], settings: ModelSettings | None) -> ModelResponse:
    """Return the response that ``get_response`` would return, so that a run records the same step with and without streaming."""
    items: list[Any] = []
    response: Any = None
    error: Exception | None = None
    async for event in events:
        if event.type == "response.output_item.done":
            items.append(event.item)
        elif event.type == "response.completed":
            response = event.response
        elif event.type in ("response.incomplete", "response.failed"):
            error = _sdk.response_terminal_failure_error(event.type, event.response)
        elif event.type in ("error", "response.error"):
            error = _sdk.response_error_event_failure_error(event.type, event)
    if error or response is None:
        raise error or ModelBehaviorError("the model's stream ended before its response was complete")
    usage = _sdk._response_usage_to_usage(response.usage) if response.usage else None
    return ModelResponse(
        output=response.output or items,
        usage=usage or Usage(requests=_sdk._requests_for_response_without_usage(response)),
        response_id=_sdk.normalize_response_id(response.id),
        request_id=getattr(response, "_request_id", None),
        raw_usage=_sdk._extract_raw_usage_snapshot(response) if settings and settings.preserve_raw_usage else None,
    )
