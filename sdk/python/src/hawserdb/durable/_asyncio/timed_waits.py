# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Keeps a timeout from overtaking a recorded answer.

The subject of a wait for an event, a queue or an asyncio timer is unknown, so it may be any answer
of another branch. Such a timeout is postponed until the replay has reached those answers. If that
takes too long, it expires, and the branch asks a person before its next new operation.

A timeout also misses a reached answer whose branch has neither ended nor called an operation since.
That branch may work for any time, so the timeout is not postponed, and a loop may poll for it.
The timer may be unrelated, like that of a rate limiter, so it only causes a warning.
"""

from __future__ import annotations

import contextlib
import functools
import queue
import sys
from collections.abc import Callable, Iterator
from typing import Any

from ..._engine.labels import Undelivered
from .._concurrency.tasks import branch_of_caller
from .._concurrency.timers import RECHECK
from .._driver.branch_labels import WaitSite
from .._driver.execution import Attempt, Execution
from .._journal.sources import application_module, call_stack

HANDOVER = 1.0  # seconds in which the result of a branch may travel to the code that waits for it

Owner = Callable[[], Attempt | Execution | None]
"""Returns the attempt or the execution in which the caller runs, or None outside of runs."""


class TimedWait:
    """A wait of the current branch that has a timeout (the protocol ``timers.Expiry``)."""

    def __init__(self, owner: Attempt | Execution) -> None:
        self._owner = owner
        self._execution = owner.execution if isinstance(owner, Attempt) else owner
        self._label = owner.labels.of_caller(is_side=branch_of_caller() != owner.branch)
        self._answers: list[Undelivered] = []  # at the last call of is_early
        self._leads: list[int] = []  # of those answers for which the timeout is postponed
        self._until = 0.0
        self._site = WaitSite()
        if self._execution.replay.shared.recorded_questions:
            self._site = WaitSite(call_stack(), owner.labels.call_site(self._label).where)
        owner.labels.miss(self._label, self._site, ())  # a loop that polls has missed nothing yet

    def is_early(self) -> bool:
        """Report whether the timeout, which is due, must be postponed.

        The time allowed begins at the first call, and again whenever an answer has been reached.
        """
        execution = self._execution
        given_up = self._owner.labels.branch(self._label).abandoned
        self._answers = self._undelivered()
        unreached = (each for each in self._answers if not each.is_reached)
        leads = [each.lead for each in unreached if each.name not in given_up]
        if leads != self._leads:
            self._leads = leads
            grace = execution.replay.shared.settings.grace
            self._until = execution.now() + (grace + max(leads) if leads else HANDOVER)
        return execution.now() < self._until and not execution.closed.done()

    def expire(self) -> bool:
        """Record that the timeout expires, and report whether later replays may repeat that."""
        self._owner.labels.miss(self._label, self._site, self._answers)
        are_reached = all(each.is_reached for each in self._answers)
        # An open question has stopped the other branches, so they could not end in time.
        return are_reached and not self._execution.ending.is_waiting

    def _undelivered(self) -> list[Undelivered]:
        owner, execution = self._owner, self._execution
        key = owner.key if isinstance(owner, Attempt) else ""
        askers = execution.replay.shared.recorded_questions
        if not any(asker.startswith(key) for asker in askers):
            return []
        scope = execution.scope_of(owner) if isinstance(owner, Attempt) else execution.replay.root
        with execution.journal.changing:
            return scope.undelivered(owner.labels.branch(self._label))


def _extensions(wait: TimedWait | None) -> Iterator[float]:
    """Yield further timeouts for a thread whose wait has timed out, until the wait may expire."""
    if wait:
        while wait.is_early():
            yield RECHECK
        wait.expire()


def _begin(owner: Attempt | Execution | None) -> TimedWait | None:
    """Return the wait of a wrapper's caller, unless that is Hawser or the standard library."""
    caller = sys._getframe(1).f_back if owner else None
    if not (owner and caller):
        return None
    is_submitted = caller.f_code.co_name == "call_in_run"  # as by to_thread(event.wait, 1)
    if is_submitted or application_module(caller.f_globals.get("__name__")):
        return TimedWait(owner)
    return None


def wrap_blocking(
    wait: Callable[..., Any], has_ended: Callable[[Any, Any], bool], owner: Owner
) -> Any:
    """Return a wrapper for ``Event.wait`` or ``Thread.join``.

    ``has_ended`` gets the object and the method's result, and reports whether the wait is over.
    """

    @functools.wraps(wait)
    def wait_in_run(self: Any, timeout: float | None = None) -> Any:
        timed = None if timeout is None else _begin(owner())
        result = wait(self, timeout)
        if not timed or has_ended(self, result):
            return result
        for seconds in _extensions(timed):
            result = wait(self, seconds)
            if has_ended(self, result):
                break
        return result

    return wait_in_run


def wrap_get(get: Callable[..., Any], owner: Owner) -> Any:
    """Return a wrapper for ``Queue.get``."""

    @functools.wraps(get)
    def get_in_run(self: Any, block: bool = True, timeout: float | None = None) -> Any:
        timed = _begin(owner()) if block and timeout is not None else None
        try:
            return get(self, block, timeout)
        except queue.Empty:
            for seconds in _extensions(timed):
                with contextlib.suppress(queue.Empty):
                    return get(self, block, seconds)
            raise

    return get_in_run
