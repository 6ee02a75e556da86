# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Enforces the limits of child runs under ``run()``, without a worker.

``run()`` takes each child that has a ``Limit`` from the cluster's queue, and counts integer limits
itself, as a worker would. A parent that occupies a slot gives up that slot while it waits.
"""

from __future__ import annotations

import concurrent.futures
import contextlib
import threading
from collections.abc import Callable, Iterator
from concurrent.futures import Future

from ..._base.errors import Busy, HawserError
from ..._base.version import FINISHED
from ..._store.agent import Agent
from ..._workers.queue import LIMIT, LISTEN, RATE, Claimer, Grant, Topic
from .._concurrency.futures import Latch, fire
from .._driver.policy import PAUSE
from .._journal.journal import PREFIX, WORKFLOW, wake_of
from .._journal.wait import newest
from ..limit import LimitError

WAIT = 5.0  # seconds after which a child that waits for its limit is checked again


class LocalWorker:
    """The state that a call of ``run()`` shares with all descendants of its run."""

    def __init__(self, stop: Future[None] | None) -> None:
        self.is_interruptible = stop is not None
        self.stop: Future[None] = Latch()
        """Done when the call is interrupted, or has to raise ``error``."""
        self.error: LimitError | None = None
        """The reason for which a descendant cannot start."""
        self._slots: dict[str, threading.Semaphore] = {}
        if stop:
            stop.add_done_callback(lambda _: fire(self.stop))

    def fail(self, error: LimitError) -> None:
        """End the call with an error. Its runs are left to a worker or a later call."""
        self.error = self.error or error
        fire(self.stop)

    @contextlib.contextmanager
    def slot(self, workflow: str, limit: int) -> Iterator[None]:
        """Occupy a slot of an integer limit during a block, or raise Busy after a short wait."""
        slots = self._slots.setdefault(workflow, threading.Semaphore(limit))
        if not slots.acquire(timeout=PAUSE):
            raise Busy(f"workflow {workflow!r} is at its limit")
        try:
            yield
        finally:
            slots.release()


class ChildClaims:
    """Takes ownership of one run's children through the cluster's queue, until ``stop`` is done.

    Children with the same limit share a lock (a *lane*), so that only one request per limit waits
    at the cluster at a time.
    """

    def __init__(self, ttl: float, stop: Future[None]) -> None:
        self._ttl = ttl
        self._stop = stop
        self._lanes: dict[tuple[str, bool], tuple[threading.Lock, Claimer]] = {}
        stop.add_done_callback(self._interrupt)

    def claim(self, child: Agent, definition: str) -> Grant | None:
        """Take ownership of a child run when its limit allows, or raise Busy after a short wait.

        Return None if the child is finished. The caller then takes ownership of the child directly,
        by its name. Raise LimitError if this process may not use the queue.
        """
        version, owner = newest(child)
        labels = version.labels
        if FINISHED in labels:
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
                if not self._stop.done():
                    grants = claimer.claim(1, topics, WAIT, agent=child.name)
                    if grants:
                        return grants[0]
            except HawserError as error:
                if error.code != "permission_denied":  # a tenant's credentials cannot use queues
                    raise
                raise LimitError(
                    f"run() cannot apply the limit of the child {child.name!r}, because its token "
                    f"may not write all of {PREFIX[:-1]!r}; grant that role, or call start() and "
                    "let a worker execute the run"
                ) from error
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
        if left <= 0 or run._inbox(0, min(left, PAUSE), limit=1):
            return
