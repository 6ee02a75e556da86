# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Puts a granted run, and the retries of its steps, under the limit in this process's code."""

from __future__ import annotations

import concurrent.futures
import threading
from collections.abc import Mapping
from typing import Any

from ..._base.errors import Fenced, HawserError, OwnershipLost
from ..._workers import queue as _queue
from ..._workers.queue import ADMITTED, CONCURRENCY, DEFINITION, LIMIT, OUTDATED, RATE, Grant
from .._journal.claim import MAX_PAUSE
from .._journal.journal import OPEN, PREFIX, Journal, is_retried
from ..limit import DEFINED, QUEUED, RATE_WAIT, limit_labels

BY_WORKER = (
    "limit_by_worker"  # the field of a run that a worker has queued again with its own limit
)
RESERVE = 0.5  # seconds before a start at which a retry asks for it; the cluster reserves starts a second ahead


def admit(grant: Grant, journal: Journal, fields: Mapping[str, Any]) -> bool:
    """Report whether a run may execute under the limit in ``fields``. Otherwise it has that limit, and must be released.

    The starter or an earlier deploy may have given the run another limit or none, and older clients drop labels.
    """
    about = journal.about
    was_requeued = about.pop(BY_WORKER, False)
    if about.pop(RATE_WAIT, None) and RATE in grant.version.labels and fields:
        about[RATE_WAIT] = QUEUED
    if not fields:
        about.pop("limit", None)
        about.pop(DEFINED, None)
        return True
    about.update(fields)
    if not _is_counted(grant, journal, was_requeued=was_requeued):
        return False
    about.pop(BY_WORKER, None)
    has_start = about.pop(RATE_WAIT, None) == QUEUED
    if rate := about["limit"].get(RATE):
        journal.claim.take_start = Starts(journal, rate, has_start=has_start).take
    return True


def _is_counted(grant: Grant, journal: Journal, *, was_requeued: bool) -> bool:
    """Make the cluster count a claim under the limit in the journal, and report whether that limit allows it."""
    granted, wanted = (
        grant.version.labels,
        limit_labels(journal.about, is_retried=is_retried(journal.questions)),
    )
    changed = {name for name in (LIMIT, CONCURRENCY, RATE) if granted.get(name) != wanted.get(name)}
    if grant.admission == ADMITTED and not changed:
        return True
    # A worker of 0.3.0 uses up the start of a retry, removes the rate, and queues the run again.
    is_paid = (
        was_requeued
        and changed == {RATE}
        and "starts" in journal.about
        and not granted.keys() & {RATE, DEFINITION}
    )
    if is_paid and _ask(journal, default=True):
        return True
    journal.about[BY_WORKER] = True
    journal.save(OPEN)
    if grant.admission == OUTDATED:
        return False  # the run waits for the turn of its key
    # Below feature level 5, workers accept each other's limits, or they would pass the run back and forth.
    return _ask(journal, default=was_requeued and LIMIT in granted)


def _ask(journal: Journal, *, default: bool) -> bool:
    answer = _queue.admit(journal.claim.own, PREFIX[:-1])
    return answer[0] if answer else default


class Starts:
    """Takes a start of a run's rate for each retry of a step. With ``has_start``, the run's grant was the first one."""

    def __init__(self, journal: Journal, rate: str, *, has_start: bool) -> None:
        self._journal, self._rate = journal, rate
        self._granted = threading.Semaphore(has_start)

    def take(self) -> float | None:
        """Return None if a retry may begin, or else the cluster's time at which to ask again."""
        journal, claim = self._journal, self._journal.claim
        if self._granted.acquire(blocking=False):
            return None
        claim.confirm()
        try:
            is_granted, seconds = _queue.admit(claim.own, PREFIX[:-1], self._rate) or (True, 0)
        except HawserError as error:
            if not isinstance(error, Fenced | OwnershipLost) and error.code != "wrong_generation":
                raise
            return (
                journal.clock() + MAX_PAUSE
            )  # by then this process has claimed the run again, or has given it up
        if is_granted:
            concurrent.futures.wait([claim.over], seconds)
            return None
        again_at = journal.clock() + seconds - RESERVE
        with journal.changing:
            journal.about[RATE_WAIT] = again_at
        return again_at
