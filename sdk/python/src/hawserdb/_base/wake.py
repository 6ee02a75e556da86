# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Wake times, and the labels that store them."""

from __future__ import annotations

import datetime
import math
from collections.abc import Callable, Mapping

from .errors import Invalid
from .spelling import normalize
from .version import FINISHED

QUEUE, WAKE = "hawser.queue", "hawser.wake"
# These labels determine when an agent is due, in which queue, and under which limit.
_SCHEDULE = (
    WAKE,
    "hawser.unfinished",
    "hawser.unfinished-message",
    QUEUE,
    "hawser.topic",
    "hawser.listen",
    "hawser.limit",
    "hawser.concurrency",
    "hawser.rate",
    "hawser.limit-definition",
)


def finite_seconds(value: object, expected: str) -> float:
    """Return a number of seconds, or raise Invalid, which describes the ``expected`` values."""
    if isinstance(value, bool) or not isinstance(value, (int, float)) or not math.isfinite(value):
        raise Invalid(f"expected {expected}, but got {value!r}")
    return value


def millis(seconds: float) -> int:
    """Convert a time in seconds since 1970 to the unit of the wake label."""
    return max(math.ceil(1000 * seconds), 0)


def wake_of(labels: Mapping[str, str]) -> dict[str, str]:
    """Return the labels with which a save keeps the wake time of a version, if it has one."""
    if not labels.get(WAKE) or labels.get(FINISHED) or labels.get("hawser.lease"):
        return {}
    return {key: labels[key] for key in _SCHEDULE if key in labels}


def checked_prefix(prefix: str) -> str:
    """Return the prefix of a queue as the cluster stores it."""
    if not isinstance(prefix, str) or not prefix.rstrip("/"):
        raise Invalid(
            "the prefix must be the first segments of the agents' names, such as 'chat', "
            f"not {prefix!r}"
        )
    return normalize(prefix.rstrip("/"))


def wake_labels(
    agent: str, wake: tuple[str, datetime.datetime | datetime.timedelta], clock: Callable[[], float]
) -> dict[str, str]:
    """Return the labels for the option ``wake`` of a save."""
    is_pair = isinstance(wake, tuple) and len(wake) == 2
    if not (is_pair and isinstance(wake[1], (datetime.datetime, datetime.timedelta))):
        raise Invalid(f"wake must be a pair of a prefix and a datetime or timedelta, not {wake!r}")
    prefix, when = checked_prefix(wake[0]), wake[1]
    if not normalize(agent + "/").startswith(prefix + "/"):
        raise Invalid(
            f"cannot wake agent {agent!r} in the queue {prefix!r}: "
            "the queue must be a prefix of the agent's name"
        )
    if isinstance(when, datetime.datetime):
        return {QUEUE: prefix, WAKE: str(millis(when.timestamp()))}
    seconds = when.total_seconds()
    return {QUEUE: prefix, WAKE: str(millis(clock() + seconds) if seconds > 0 else 0)}
