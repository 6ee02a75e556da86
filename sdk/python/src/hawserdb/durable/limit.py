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
from typing import Any, Final

from .._base.errors import Invalid
from .._base.signatures import signature_of
from .._codec import state as _state
from .._codec.values import printable
from .._engine.state import RunState, awaits_sources, is_cancelled
from .._workers.queue import CONCURRENCY, DEFINITION, LIMIT, RATE

MAX_COUNT = 1_000_000
MAX_PERIOD = 366 * 86400
MAX_KEY = 200  # bytes; a longer key is shortened with its digest
# The field of a run's state that holds a digest of the Limit that was last applied to the run.
DEFINED: Final = "limit_definition"
# The field of a run's state that holds the time until which the rate limit delays a step's retry.
RATE_WAIT: Final = "rate_wait"
# The value of RATE_WAIT once the cluster's queue has applied the rate limit to that retry.
QUEUED = -1


class LimitError(Invalid):
    """A run does not start, because this process cannot apply its limit."""


@dataclass(frozen=True)
class Limit:
    """A limit that holds across all workers, for ``limit=`` of :func:`durable.workflow`.

    A run that waits because of the limit needs no thread, and does not delay runs with other keys.

    Args:
        concurrency: The max number of runs that workers execute at a time. A run that has left its
            worker to sleep or wait does not count.
        rate: The max number of runs that start in each period. The retry of a run or of a step
            counts as a start. The starts are spread evenly.
        per: The period of ``rate``, in seconds or as a ``timedelta``.
        key: Returns the key of a run, such as its tenant. Each key has the limit for itself. The
            function gets the workflow's arguments that have the names of its parameters, or else
            the first arguments.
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
                "per must be a number of seconds or a timedelta, from 1 ms to 366 days, "
                f"not {self.per!r}"
            )
        is_plain_function = callable(self.key) and not inspect.iscoroutinefunction(self.key)
        if self.key is not None and not is_plain_function:
            raise Invalid(
                f"key must be a plain function of the workflow's arguments, not {self.key!r}"
            )
        if self.name is not None and not (isinstance(self.name, str) and self.name):
            raise Invalid(f"the limit name must be a non-empty string, not {self.name!r}")

    @property
    def _seconds(self) -> float:
        return self.per.total_seconds() if isinstance(self.per, datetime.timedelta) else self.per

    def _labels(self, workflow: str, key: str) -> dict[str, str]:
        """Return the labels that put a run under this limit.

        A limit without a name is named after the workflow, so no other workflow shares it.
        """
        text = printable(f"{self.name or workflow} {key}".rstrip())
        data = text.encode()
        if len(data) > MAX_KEY or not text.isprintable():
            text = f"{ascii(text)[1 : MAX_KEY // 2]} {hashlib.sha256(data).hexdigest()[:32]}"
        labels = {LIMIT: text}
        if self.concurrency:
            labels[CONCURRENCY] = str(self.concurrency)
        if self.rate:
            labels[RATE] = f"{self.rate}/{math.ceil(1000 * self._seconds)}"
        return labels

    def _definition(self, workflow: str) -> str:
        """Return a digest of this limit, by which the cluster notices that a deploy has changed it.

        The digest misses some changes, such as those in a helper of the key function. A worker
        applies such a change when it claims the run.
        """
        keys: object = type(self.key).__name__
        if code := getattr(self.key, "__code__", None):
            constants = [one for one in code.co_consts if isinstance(one, str | int)]
            keys = [code.co_varnames, code.co_names, constants]
        return hashlib.sha256(ascii([self._labels(workflow, ""), keys]).encode()).hexdigest()[:16]

    def _key_of(
        self, function: Callable[..., Any], args: Sequence[Any], kwargs: Mapping[str, Any]
    ) -> str:
        """Return the limit key for a workflow's arguments, as JSON, so that all processes agree."""
        if self.key is None:
            return ""
        bound = signature_of(function).bind_partial(None, *args, **kwargs)
        bound.apply_defaults()
        named = dict([*bound.arguments.items()][1:]) | bound.kwargs
        key = _call_with(self.key, bound.args[1:], named)
        json_list = _state.encode([key], "the limit key")[0].decode()
        return json_list[1:-1]


def limit_labels(
    state: RunState, *, is_retried: bool = False, wake: float = math.inf
) -> dict[str, str]:
    """Return the labels from which the cluster enforces a run's concurrency and rate limits.

    They include the rate only if the run's next execution counts as a start. That holds in three
    cases:

    - The run is new.
    - The run has failed, and ``is_retried``.
    - The run sleeps until ``wake`` only because the retry of a step waits for the rate. The labels
      then make the run due at once, so that the cluster decides when it continues.
    """
    labels = dict(state.get("limit", {}))
    if not labels:
        return labels
    if DEFINED in state:
        labels[DEFINITION] = state[DEFINED]
    rate_wait = state.get(RATE_WAIT, QUEUED)
    sleeps_for_rate = not awaits_sources(state) and math.isclose(
        wake, rate_wait, rel_tol=0, abs_tol=0.1
    )
    if is_cancelled(state):
        labels.pop(RATE, None)
    elif RATE in labels and sleeps_for_rate:
        labels["wake"] = "0"
    elif "starts" in state and not is_retried and state.get(RATE_WAIT) != QUEUED:
        labels.pop(RATE, None)
    return labels


def _call_with(
    function: Callable[..., object], args: Sequence[Any], named: Mapping[str, Any]
) -> object:
    """Call a key function with those arguments of a workflow that its parameters name.

    If some parameter names no argument, pass as many positional arguments as the function takes.
    """
    try:
        wanted = signature_of(function).parameters.values()
    except TypeError, ValueError:  # some built-in functions have no signature
        return function(*args[:1])
    by_keyword = (inspect.Parameter.POSITIONAL_OR_KEYWORD, inspect.Parameter.KEYWORD_ONLY)
    if all(one.name in named and one.kind in by_keyword for one in wanted):
        return function(**{one.name: named[one.name] for one in wanted})
    if any(one.kind is one.VAR_POSITIONAL for one in wanted) and inspect.isfunction(function):
        return function(*args)
    positional = sum(one.kind <= one.POSITIONAL_OR_KEYWORD for one in wanted)
    return function(*args[: max(positional, 1)])
