# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Enforces the concurrency and rate limits of child runs under ``run()``, without a worker.

``run()`` takes each child that has a limit from the cluster's queue, as a worker would. A parent
that occupies a slot of a concurrency limit gives up that slot while it waits.
"""

from __future__ import annotations

import concurrent.futures
import threading
from collections.abc import Callable
from concurrent.futures import Future

from ..._base.errors import Busy, HawserError
from ..._base.version import FINISHED
from ..._store.agent import Agent
from ..._workers.queue import LIMIT, LISTEN, RATE, Claimer, Grant, Topic
from .._driver.policy import PAUSE
from .._journal.claim import log
from .._journal.journal import PREFIX, WORKFLOW, wake_of
from .._journal.wait import newest

WAIT = 5.0  # seconds after which a child that waits for its limit is checked again


class ChildClaims:
    """Takes ownership of one run's children through the cluster's queue, until ``stop`` is done.

    Children with the same limit share a lock (a *lane*), so that only one request per limit waits
    at the cluster at a time.
    """

    def __init__(self, ttl: float, stop: Future[None]) -> None:
        self._ttl = ttl
        self._stop = stop
        self._lanes: dict[tuple[str, bool], tuple[threading.Lock, Claimer]] = {}
        self._is_refused = False
        stop.add_done_callback(self._interrupt)

    def claim(self, child: Agent, definition: str) -> Grant | None:
        """Take ownership of a child run when its limit allows, or raise Busy after a short wait.

        Return None if the child is finished or the queue cannot be used. The caller then takes
        ownership of the child directly, by its name.
        """
        version, owner = newest(child)
        labels = version.labels
        if FINISHED in labels or self._is_refused:
            return None
        if owner:
            concurrent.futures.wait([self._stop], PAUSE)
            raise Busy(f"{owner} executes {child.name!r}")
        lane = labels.get(LIMIT, ""), RATE in labels
        lock, claimer = self._lanes.setdefault(
            lane, (threading.Lock(), Claimer(child._db, PREFIX[:-1], self._ttl))
        )
        topics = [Topic(labels[WORKFLOW], limit_definition=definition)]
        with lock:
            try:
                if not (self._stop.done() or self._is_refused):
                    grants = claimer.claim(1, topics, WAIT, agent=child.name)
                    if grants:
                        return grants[0]
            except HawserError as error:
                if error.code != "permission_denied":  # a tenant's credentials cannot use queues
                    raise
                self._is_refused = True
                log.warning(
                    "run() ignores the limits of its children, "
                    "because it cannot use their queues: %s",
                    error,
                )
        raise Busy(f"{child.name!r} waits for its limit")

    def _interrupt(self, _: object) -> None:
        for _lock, claimer in [*self._lanes.values()]:
            claimer.stop()


def await_message(run: Agent, clock: Callable[[], float], stop: Future[None] | None) -> None:
    """Wait until a suspended run has a message, a child has ended, or its wake time has come.

    Return at once if the run does not wait for a message or a child.
    """
    while not (stop and stop.done()):
        labels = newest(run)[0].labels
        if LISTEN not in labels:
            return
        left = wake_of(labels) - clock()
        if left <= 0 or run._inbox(0, min(left, PAUSE)):
            return
