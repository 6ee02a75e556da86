# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Labels the threads that wait for a person's answer."""

from __future__ import annotations

import json
from collections.abc import Mapping, Sequence
from typing import Any

from langgraph.checkpoint.serde.types import INTERRUPT, RESUME

from .labels import is_refused

ASKS = "hawser.asks"  # the label that marks an agent as waiting for a person; its value is the question
ANSWERED = "answered"  # the label of a version in which the cluster has stored an answer
MAX_QUESTION = 100  # characters of a question in a label


def with_question(labels: Mapping[str, str], writes: Sequence[tuple[str, Any]], *, is_secret: bool) -> Mapping[str, str]:
    """Return a checkpoint's labels after more writes. An interrupt adds the question, and a resume removes it."""
    written = dict(writes)
    if INTERRUPT in written:
        return {**labels, ASKS: "" if is_secret else _summary(written[INTERRUPT])}
    return without_question(labels) if RESUME in written else labels


def without_question(labels: Mapping[str, str]) -> Mapping[str, str]:
    """Return the labels without the question."""
    return {key: value for key, value in labels.items() if key != ASKS}


def _summary(interrupts: Any) -> str:
    """Return a one-line summary of the first interrupt's value."""
    value = getattr(next(iter(interrupts), None), "value", "") if isinstance(interrupts, Sequence) else ""
    try:
        text = value if isinstance(value, str) else json.dumps(value, ensure_ascii=False, default=str)
    except (TypeError, ValueError):  # such as keys that are not strings
        text = repr(value)
    first = text.strip().partition("\n")[0].rstrip()
    line = "".join(" " if is_refused(character) else character for character in first[: MAX_QUESTION + 1])
    return line if len(line) <= MAX_QUESTION else line[: MAX_QUESTION - 1] + "…"
