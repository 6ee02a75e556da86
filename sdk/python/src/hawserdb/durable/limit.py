# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Limits on the runs of a workflow across all workers."""

from __future__ import annotations

import datetime
import hashlib
import inspect
import math
from collections.abc import Callable, Mapping, Sequence
from dataclasses import KW_ONLY, dataclass
from typing import Any

from .._base.errors import Invalid
from .._base.signatures import signature_of
from .._codec import state as _state
from .._codec.values import printable
from .._workers.queue import CONCURRENCY, DEFINITION, LIMIT, RATE

MAX_COUNT = 1_000_000
MAX_PERIOD = 366 * 86400
MAX_KEY = 200  # bytes; a longer key is shortened with its digest
DEFINED = "limit_definition"  # the field of a run that identifies the code from which its field "limit" comes
RATE_WAIT = "rate_wait"  # the field of a run with the time until which the retry of a step pauses for the rate
QUEUED = -1  # replaces that time once the run waits for the rate in its queue


@dataclass(frozen=True)
class Limit:
    """A limit that holds across all workers, for ``limit=`` of :func:`durable.workflow`.

    A run that the limit holds back needs no thread, and does not delay runs with other keys.

    Args:
        concurrency: The max number of runs that workers execute at a time. A run that has left its
            worker to sleep or wait does not count.
        rate: The max number of runs that start in each period. The retry of a run or of a step counts as a start.
            The starts are spread evenly.
        per: The period of ``rate``, in seconds or as a ``timedelta``.
        key: Returns the key of a run, such as its tenant. Each key has the limit for itself. The function
            gets the workflow's arguments that have the names of its parameters, or else the first arguments.
        name: Workflows whose limits have the same name share the limit. Give them the same numbers.

    Raises:
        Invalid: Neither ``concurrency`` nor ``rate`` is set, or an option is out of range.
    """

    concurrency: int | None = None
    _: KW_ONLY
    rate: int | None = None
    per: float | datetime.timedelta = 1.0
    key: Callable[..., object] | None = None
    name: str | None = None

    def __post_init__(self) -> None:
        if self.concurrency is None and self.rate is None:
            raise Invalid("a limit needs concurrency, rate or both")
        for option, count in (("concurrency", self.concurrency), ("rate", self.rate)):
            if count is not None and not (type(count) is int and 0 < count <= MAX_COUNT):
                raise Invalid(f"{option} must be an integer from 1 to {MAX_COUNT}, not {count!r}")
        if not (isinstance(self._seconds, (int, float)) and 0.001 <= self._seconds <= MAX_PERIOD):
            raise Invalid(
                f"per must be a number of seconds or a timedelta, from 1 ms to 366 days, not {self.per!r}"
            )
        if self.key is not None and (
            not callable(self.key) or inspect.iscoroutinefunction(self.key)
        ):
            raise Invalid(
                f"key must be a plain function of the workflow's arguments, not {self.key!r}"
            )
        if self.name is not None and not (isinstance(self.name, str) and self.name):
            raise Invalid(f"the limit name must be a non-empty string, not {self.name!r}")

    @property
    def _seconds(self) -> float:
        return self.per.total_seconds() if isinstance(self.per, datetime.timedelta) else self.per

    def _labels(self, workflow: str, key: str) -> dict[str, str]:
        """Return the labels that put a run under this limit. Without a name, the limit belongs to the workflow."""
        text = printable(f"{self.name or workflow} {key}".rstrip())
        if len(data := text.encode()) > MAX_KEY or not text.isprintable():
            text = f"{ascii(text)[1 : MAX_KEY // 2]} {hashlib.sha256(data).hexdigest()[:32]}"
        labels = {LIMIT: text}
        labels |= {CONCURRENCY: str(self.concurrency)} if self.concurrency else {}
        return labels | (
            {RATE: f"{self.rate}/{math.ceil(1000 * self._seconds)}"} if self.rate else {}
        )

    def _definition(self, workflow: str) -> str:
        """Return a digest that changes with this limit.

        A change that the digest misses, as in a function that the key function calls, applies when a run is granted.
        """
        keys: object = type(self.key).__name__
        if code := getattr(self.key, "__code__", None):
            keys = [
                code.co_varnames,
                code.co_names,
                [one for one in code.co_consts if isinstance(one, str | int)],
            ]
        return hashlib.sha256(ascii([self._labels(workflow, ""), keys]).encode()).hexdigest()[:16]

    def _key_of(
        self, function: Callable[..., Any], args: Sequence[Any], kwargs: Mapping[str, Any]
    ) -> str:
        """Return the key for the arguments of a workflow's function, as JSON, which is the same in every process."""
        if self.key is None:
            return ""
        bound = signature_of(function).bind_partial(None, *args, **kwargs)
        bound.apply_defaults()
        named = dict([*bound.arguments.items()][1:]) | bound.kwargs
        return _state.encode([_call_with(self.key, bound.args[1:], named)], "the limit key")[
            0
        ].decode()[1:-1]


def limit_labels(
    state: Mapping[str, Any], *, is_retried: bool = False, wake: float = math.inf
) -> dict[str, str]:
    """Return the labels of a run's limit. They include the rate only if the run's next grant counts as a start.

    That is so for a new run, for a failed run that ``is_retried``, and for a run that sleeps until ``wake`` only because
    the retry of a step waits for the rate. The labels make such a run due at once, so that the cluster decides when it continues.
    """
    if not (labels := dict(state.get("limit", {}))):
        return labels
    if DEFINED in state:
        labels[DEFINITION] = state[DEFINED]
    if "cancelled" in state:
        labels.pop(RATE, None)
    elif (
        RATE in labels
        and "waits" not in state
        and math.isclose(wake, state.get(RATE_WAIT, QUEUED), rel_tol=0, abs_tol=0.1)
    ):
        labels["wake"] = "0"
    elif "starts" in state and not is_retried and state.get(RATE_WAIT) != QUEUED:
        labels.pop(RATE, None)
    return labels


def _call_with(
    function: Callable[..., object], args: Sequence[Any], named: Mapping[str, Any]
) -> object:
    """Call a function with the arguments that its parameters name, or else with as many positional arguments as it takes."""
    try:
        wanted = signature_of(function).parameters.values()
    except (TypeError, ValueError):  # some built-in functions have no signature
        return function(*args[:1])
    if all(
        one.name in named and one.kind in (one.POSITIONAL_OR_KEYWORD, one.KEYWORD_ONLY)
        for one in wanted
    ):
        return function(**{one.name: named[one.name] for one in wanted})
    if any(one.kind is one.VAR_POSITIONAL for one in wanted) and inspect.isfunction(function):
        return function(*args)
    return function(*args[: max(sum(one.kind <= one.POSITIONAL_OR_KEYWORD for one in wanted), 1)])
