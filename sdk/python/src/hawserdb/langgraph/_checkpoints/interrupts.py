# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Labels the threads that wait for a person's answer."""

from __future__ import annotations

import json
from collections.abc import Mapping, Sequence
from typing import Any

from langgraph.checkpoint.serde.types import INTERRUPT, RESUME

from ..labels import is_refused

# The label that marks an agent as waiting for a person; its value is the question.
ASKS = "hawser.asks"
ANSWERED = "answered"  # the label of a version in which the cluster has stored an answer
# A label beside ASKS. It makes the cluster refuse answers, which would start no run of the server.
SERVED = "served"
MAX_QUESTION = 100  # characters of a question in a label
# Fields that may contain the question.
QUESTION_FIELDS = ("question", "message", "prompt", "title", "description")


def with_question(
    labels: Mapping[str, str], writes: Sequence[tuple[str, Any]], *, is_secret: bool
) -> Mapping[str, str]:
    """Return a checkpoint's labels after more writes.

    An interrupt adds the question, and a resume removes it.
    """
    written = dict(writes)
    if INTERRUPT in written:
        return {**labels, ASKS: "" if is_secret else _summary(written[INTERRUPT])}
    return without_question(labels) if RESUME in written else labels


def without_question(labels: Mapping[str, str]) -> Mapping[str, str]:
    """Return the labels without the question."""
    return {key: value for key, value in labels.items() if key != ASKS}


def _summary(interrupts: Any) -> str:
    """Return a one-line summary of the first interrupt's value."""
    value = (
        getattr(next(iter(interrupts), None), "value", "")
        if isinstance(interrupts, Sequence)
        else ""
    )
    first, _, rest = _headline(value).strip().partition("\n")
    first = first.rstrip() + ("…" if rest else "")
    line = "".join(
        " " if is_refused(character) else character for character in first[: MAX_QUESTION + 1]
    )
    return line if len(line) <= MAX_QUESTION else line[: MAX_QUESTION - 1] + "…"


def _headline(value: Any) -> str:
    """Describe an interrupt's value for a person. The TypeScript package uses the same rules."""
    calls = _tool_calls(value)
    if calls:
        name, args = calls[0]
        if len(calls) > 1:
            return f"Approve {len(calls)} tool calls: {', '.join(name for name, _ in calls)}?"
        return (
            f"Approve {name}? {_fields(args)}" if isinstance(args, Mapping) else f"Approve {name}?"
        )
    if not isinstance(value, Mapping):
        return _text(value)
    for key in QUESTION_FIELDS:
        question = value.get(key)
        if isinstance(question, str) and question.strip():
            return question
    whole = _text(value)
    return whole if len(whole) <= MAX_QUESTION else _fields(value)


def _tool_calls(value: Any) -> list[tuple[str, Any]]:
    """Return the names and arguments of the tool calls that an interrupt asks about.

    They come from LangChain's approval middleware, or from HumanInterrupt values.
    """
    if isinstance(value, Mapping) and isinstance(requests := value.get("action_requests"), list):
        key = "name"
    else:
        items = value if isinstance(value, list) else [value]
        key, requests = (
            "action",
            [item.get("action_request") if isinstance(item, Mapping) else None for item in items],
        )
    are_named = all(
        isinstance(request, Mapping) and isinstance(request.get(key), str) for request in requests
    )
    if are_named:
        return [(request[key], request.get("args")) for request in requests]
    return []


def _fields(fields: Mapping[Any, Any]) -> str:
    return ", ".join(f"{name}: {_text(value)}" for name, value in fields.items())


def _text(value: Any) -> str:
    try:
        return (
            value if isinstance(value, str) else json.dumps(value, ensure_ascii=False, default=str)
        )
    except TypeError, ValueError:  # such as keys that are not strings
        return repr(value)
