# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Applies the concurrency and rate ``Limit`` from this process's code to a run that it has taken.

The cluster enforces the limit that is stored in a run's labels. That limit may be outdated, because
the run may have been started by other code.
"""

from __future__ import annotations

import concurrent.futures
import threading

from ..._base.errors import HawserError, OwnershipLost, rejects_fence
from ..._engine.state import RunState
from ..._workers import queue as _queue
from ..._workers.queue import ADMITTED, CONCURRENCY, LIMIT, OUTDATED, RATE, Grant
from .._journal.claim import MAX_PAUSE
from .._journal.journal import OPEN, PREFIX, Journal, is_retried
from ..limit import DEFINED, QUEUED, RATE_WAIT, limit_labels

# Under a rate limit, a step's retry asks the cluster for permission this many seconds before its
# turn is expected. The cluster can reserve a turn up to one second ahead.
RESERVE = 0.5


def admit(grant: Grant, journal: Journal, fields: RunState) -> bool:
    """Apply the limit in ``fields`` to a run just taken from the queue. Report whether it may run.

    If it may not, the caller must release the run, which then waits in the queue again. The run's
    stored limit can differ from ``fields``: the client that started the run, or an earlier deploy,
    may have set another limit or none.
    """
    about = journal.about
    if about.pop(RATE_WAIT, None) and RATE in grant.version.labels and fields:
        about[RATE_WAIT] = QUEUED
    if not fields:
        about.pop("limit", None)
        about.pop(DEFINED, None)
        return True
    about.update(fields)
    if not _is_counted(grant, journal):
        return False
    has_start = about.pop(RATE_WAIT, None) == QUEUED
    rate = about["limit"].get(RATE)
    if rate:
        journal.claim.take_start = Starts(journal, rate, has_start=has_start).take
    return True


def _is_counted(grant: Grant, journal: Journal) -> bool:
    """Have the cluster count the run against the limit in its journal. Report whether it fits."""
    granted = grant.version.labels
    wanted = limit_labels(journal.about, is_retried=is_retried(journal.questions))
    is_same = all(granted.get(name) == wanted.get(name) for name in (LIMIT, CONCURRENCY, RATE))
    if grant.admission == ADMITTED and is_same:
        return True
    journal.save(OPEN)
    if grant.admission == OUTDATED:
        return False  # the run is queued again behind the other runs with its limit key
    is_admitted, _ = _queue.admit(journal.claim.own, PREFIX[:-1])
    return is_admitted


class Starts:
    """Counts each retry of a step as one start under the run's rate limit.

    With ``has_start``, taking the run from the queue has already been counted as a start, so the
    first retry is not counted again.
    """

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
            is_granted, seconds = _queue.admit(claim.own, PREFIX[:-1], self._rate)
        except HawserError as error:
            if not (isinstance(error, OwnershipLost) or rejects_fence(error)):
                raise
            # This process has lost ownership of the run. By the returned time, it has either
            # regained ownership or stopped the execution.
            return journal.clock() + MAX_PAUSE
        if is_granted:
            concurrent.futures.wait([claim.over], seconds)
            return None
        again_at = journal.clock() + seconds - RESERVE
        with journal.changing:
            journal.about[RATE_WAIT] = again_at
        return again_at
