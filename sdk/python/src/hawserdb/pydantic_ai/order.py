# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Keeps the order of tool results the same in each replay.

Pydantic AI orders the results of one response by the approval rules of their tools. A replay with
other rules would therefore give the model's step other arguments.
"""

from __future__ import annotations

from collections.abc import Container, Sequence

from pydantic_ai import ModelMessage, ModelResponse


def result_ids(messages: Sequence[ModelMessage]) -> list[str]:
    """Return the call ids of the tool results at the end of a history."""
    parts = messages[-1].parts if messages else ()
    return [part.tool_call_id for part in parts if part.part_kind == "tool-return"]


def asked_last(messages: Sequence[ModelMessage], asked: Container[str]) -> list[str]:
    """Return the ids of the last tool calls in the order of their results.

    This applies only if all approvals have the same kind of rule.
    """
    response = next(
        (message for message in reversed(messages) if isinstance(message, ModelResponse)), None
    )
    calls = [call.tool_call_id for call in response.tool_calls] if response else []
    return sorted(calls, key=lambda call_id: call_id in asked)


def sort_results(messages: Sequence[ModelMessage], order: Sequence[str]) -> None:
    """Sort the tool results at the end of a history in place. Other parts keep their positions."""
    if not messages or isinstance(request := messages[-1], ModelResponse):
        return
    ranks = {call_id: rank for rank, call_id in enumerate(order)}
    parts = list(request.parts)
    found = [
        (ranks[part.tool_call_id], i)
        for i, part in enumerate(parts)
        if part.part_kind == "tool-return" and part.tool_call_id in ranks
    ]
    for (_, place), (_, source) in zip(found, sorted(found), strict=True):
        parts[place] = request.parts[source]
    request.parts = parts
