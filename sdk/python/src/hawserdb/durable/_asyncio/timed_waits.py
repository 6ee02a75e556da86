# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Keeps a timeout from overtaking a recorded answer.

The subject of a wait for an event, a queue or an asyncio timer is unknown, so it may be any answer
that another branch holds. Such a timeout is postponed until those answers are delivered. If that
takes too long, it expires, and the branch asks a person before its next new operation.
"""

from __future__ import annotations

import asyncio
import contextlib
import functools
import queue
import sys
from collections.abc import Callable, Iterator
from typing import Any

from .._concurrency.tasks import Awaits, awaits, branch_of_caller
from .._concurrency.timers import RECHECK
from .._driver.execution import Attempt, Execution
from .._journal.sources import application_module

HANDOVER = 1.0  # seconds in which the result of a branch may travel to the code that waits for it

Owner = Callable[[], Attempt | Execution | None]
"""Returns the attempt or the execution in which the caller runs, or None outside of runs."""


class TimedWait:
    """A wait of the current branch that has a timeout (the protocol ``timers.Expiry``)."""

    def __init__(self, owner: Attempt | Execution) -> None:
        self._owner = owner
        self._execution = owner.execution if isinstance(owner, Attempt) else owner
        self._caller = branch_of_caller()
        self._label = owner.labels.of_caller(is_side=self._caller != owner.branch)
        self._answers: dict[str, int] = {}  # the last result of _undelivered
        self._until = 0.0

    def is_early(self) -> bool:
        """Report whether the timeout, which is due, must be postponed."""
        execution = self._execution
        answers = self._undelivered()
        has_changed = answers != self._answers
        self._answers = answers
        if has_changed and not self._has_given_up():
            grace = execution.replay.shared.settings.grace
            self._until = execution.now() + (grace + max(answers.values()) if answers else HANDOVER)
        return execution.now() < self._until and not execution.is_ending()

    def expire(self) -> bool:
        """Record that the timeout expires, and report whether later replays may repeat that."""
        if self._is_sleep():
            return True
        self._owner.labels.abandon(self._label, self._answers)
        # An open question has stopped the other branches, so they could not end in time.
        return not (self._answers or self._execution.ending.is_waiting)

    def _has_given_up(self) -> bool:
        """Report whether an earlier timeout of this branch has expired without these answers."""
        abandoned = self._owner.labels.branch(self._label).abandoned
        return bool(self._answers) and abandoned.issuperset(self._answers)

    def _is_sleep(self) -> bool:
        return isinstance(self._caller, asyncio.Task) and awaits(self._caller) is Awaits.SLEEP

    def _undelivered(self) -> dict[str, int]:
        owner, execution = self._owner, self._execution
        key = owner.key if isinstance(owner, Attempt) else ""
        askers = execution.replay.shared.recorded_questions
        if not any(asker.startswith(key) for asker in askers) or self._is_sleep():
            return {}
        scope = execution.scope_of(owner) if isinstance(owner, Attempt) else execution.replay.root
        with execution.journal.changing:
            return scope.undelivered(owner.labels.branch(self._label))


def _extensions(owner: Attempt | Execution | None) -> Iterator[float]:
    """Yield further timeouts for a thread whose wait has timed out, until the wait may expire."""
    if owner:
        wait = TimedWait(owner)
        while wait.is_early():
            yield RECHECK
        wait.expire()


def _is_called_by_application() -> bool:
    """Report whether a wrapper was called by code other than Hawser and the standard library."""
    caller = sys._getframe(1).f_back
    return bool(caller and application_module(caller.f_globals.get("__name__")))


def wrap_blocking(
    wait: Callable[..., Any], has_ended: Callable[[Any, Any], bool], owner: Owner
) -> Any:
    """Return a wrapper for ``Event.wait`` or ``Thread.join``.

    ``has_ended`` gets the object and the method's result, and reports whether the wait is over.
    """

    @functools.wraps(wait)
    def wait_in_run(self: Any, timeout: float | None = None) -> Any:
        result = wait(self, timeout)
        if timeout is None or has_ended(self, result) or not _is_called_by_application():
            return result
        for seconds in _extensions(owner()):
            result = wait(self, seconds)
            if has_ended(self, result):
                break
        return result

    return wait_in_run


def wrap_get(get: Callable[..., Any], owner: Owner) -> Any:
    """Return a wrapper for ``Queue.get``."""

    @functools.wraps(get)
    def get_in_run(self: Any, block: bool = True, timeout: float | None = None) -> Any:
        try:
            return get(self, block, timeout)
        except queue.Empty:
            if block and _is_called_by_application():
                for seconds in _extensions(owner()):
                    with contextlib.suppress(queue.Empty):
                        return get(self, block, seconds)
            raise

    return get_in_run
