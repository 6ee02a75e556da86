# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Notices that a wait for another branch times out, because a replay then ignores its records."""

from __future__ import annotations

import asyncio
import concurrent.futures
import functools
from collections.abc import Callable, Iterable
from concurrent.futures import Future
from typing import Any

from .._concurrency.tasks import Awaits, awaits, branch_of_caller
from .._driver.branch_labels import BranchLabels
from .._driver.execution import Attempt, Execution
from .._journal.sources import application_frames

Caller = Callable[[], tuple[BranchLabels, str] | None]
"""Returns the labels of the current scope and the caller's own label, or None outside of runs."""

_MARK = "_hawser_branch"  # the attribute of a future whose call is a branch


class TimedWait:
    """A wait with a timeout, whose subject is unknown. It may be a wait for any person's answer."""

    def __init__(self, owner: Attempt | Execution) -> None:
        """Begin a wait of the current branch. A loop that waits again has missed nothing yet."""
        self._owner = owner
        self._execution = owner.execution if isinstance(owner, Attempt) else owner
        self._caller = branch_of_caller()
        key = owner.key if isinstance(owner, Attempt) else ""
        askers = self._execution.replay.shared.recorded_questions
        self._has_questions = any(asker.startswith(key) for asker in askers)
        if self._has_questions:
            self._label = owner.labels.of_caller(is_side=self._caller != owner.branch)
            self._where = " ".join(
                f"{frame.f_code.co_filename}:{frame.f_lineno}" for frame in application_frames()
            )
            owner.labels.set_missed(self._label, self._where, ())

    def expire(self) -> bool:
        """Record that the timeout expires, and report whether later replays may repeat that."""
        owner, execution = self._owner, self._execution
        if isinstance(self._caller, asyncio.Task) and awaits(self._caller) is Awaits.SLEEP:
            return True
        if execution.ending.is_waiting:  # an open question has stopped the other branches
            return False
        if not self._has_questions:
            return True
        scope = execution.scope_of(owner) if isinstance(owner, Attempt) else execution.replay.root
        with execution.journal.changing:
            answers = scope.undelivered(owner.labels.branch(self._label))
        owner.labels.set_missed(self._label, self._where, answers)
        return not answers


def watch(future: Future[Any]) -> None:
    """Mark the future of a branch. The wrappers pass all other futures through."""
    setattr(future, _MARK, True)


def note_wait(caller: Caller, futures: Iterable[Future[Any]], *, has_timed_out: bool) -> None:
    """Record how the caller's wait for some futures has ended."""
    watched = [future for future in futures if hasattr(future, _MARK)]
    found = caller() if watched else None
    if not found:
        return
    labels, own = found
    calls = [labels.by_caller[future] for future in watched if future in labels.by_caller]
    if has_timed_out:
        labels.abandon(own, calls)
    else:
        labels.collect(calls)


def wrap_getter(get: Callable[..., Any], caller: Caller) -> Any:
    """Return a wrapper for ``Future.result`` or ``Future.exception``."""

    @functools.wraps(get)
    def get_in_run(self: Future[Any], timeout: float | None = None) -> Any:
        has_timed_out = False
        try:
            return get(self, timeout)
        except concurrent.futures.TimeoutError as error:
            has_timed_out = error is not getattr(self, "_exception", None)
            raise
        finally:
            if hasattr(self, _MARK):
                note_wait(caller, [self], has_timed_out=has_timed_out)
            del self  # like the original, leave no cycle through the exception's traceback

    return get_in_run


def wrap_wait(wait: Callable[..., Any], caller: Caller) -> Any:
    """Return a wrapper for ``concurrent.futures.wait``."""

    @functools.wraps(wait)
    def wait_in_run(
        fs: Any, timeout: float | None = None, return_when: str = concurrent.futures.ALL_COMPLETED
    ) -> Any:
        found = wait(fs, timeout, return_when)
        has_winner = return_when == concurrent.futures.FIRST_COMPLETED and found.done
        note_wait(caller, found.done, has_timed_out=False)
        note_wait(caller, found.not_done, has_timed_out=timeout is not None and not has_winner)
        return found

    return wait_in_run
