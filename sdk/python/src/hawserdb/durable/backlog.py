# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The queue of runs that a worker has found, and the choice of the next run to execute."""

from __future__ import annotations

import collections
import heapq
import math
import threading
import time
from collections.abc import Callable, Sequence

from ..hold import now
from .workflow import AnyWorkflow

POLL_INTERVAL = 1.0  # seconds between two checks of the wall clock, which may jump
MAX_RUNS = 10_000  # max due runs per workflow; sleeping runs are trimmed to this number when there are twice as many


class Backlog:
    """Hands runs to the threads of a worker.

    It drops the runs for which it has no capacity. When such a run is due and its workflow has no other
    due run, the backlog calls ``relist``, so that the worker adds all runs again.
    Two threads never have the same run, because they would compete for it after an outage.
    """

    def __init__(self, workflows: Sequence[AnyWorkflow], threads: int, relist: Callable[[], object]) -> None:
        self._threads, self._relist = threads, relist
        self._changed = threading.Condition()  # guards all below
        self._due = {workflow: collections.OrderedDict[str, float]() for workflow in workflows}  # due time by run
        self._later: dict[str, tuple[float, AnyWorkflow]] = {}  # wake time by run
        self._wakes: list[tuple[float, str]] = []  # a heap of the wake times in _later; may contain stale entries
        self._dropped: dict[AnyWorkflow, float] = {}  # when the first dropped run is due
        self._busy: dict[str, AnyWorkflow] = {}
        self._again: set[str] = set()  # busy runs that were found again
        self._is_closed = False

    def add(self, name: str, workflow: AnyWorkflow, wake: float = 0) -> None:
        """Queue a run to continue at a time, in seconds since 1970, or now."""
        with self._changed:
            if wake <= time.time():
                self._later.pop(name, None)
                self._queue(name, workflow)
            elif self._later.get(name) != (wake, workflow):
                self._later[name] = wake, workflow
                heapq.heappush(self._wakes, (wake, name))
                if len(self._wakes) > 2 * min(len(self._later), MAX_RUNS):
                    self._wakes = sorted((at, run) for run, (at, _) in self._later.items())
                    for _, run in self._wakes[MAX_RUNS:]:
                        self._drop(*self._later.pop(run))
                    del self._wakes[MAX_RUNS:]
            self._changed.notify()

    def forget(self, name: str) -> None:
        """Remove the wake time of a run."""
        with self._changed:
            self._later.pop(name, None)

    def take(self) -> tuple[str, float] | None:
        """Wait for a run, and return it with the time since which it is due. None means that the backlog is closed."""
        with self._changed:
            while not self._is_closed:
                if workflow := self._next():
                    name, since = self._due[workflow].popitem(last=False)
                    if name not in self._busy:
                        self._busy[name] = workflow
                        self._changed.notify()
                        return name, since
                    self._again.add(name)
                else:
                    first = self._wakes[0][0] if self._wakes else math.inf
                    self._changed.wait(min(first - time.time(), POLL_INTERVAL) if self._wakes or self._dropped else None)
        return None

    def finish(self, name: str, *, again: bool) -> None:
        """Record that a thread has finished executing a run."""
        with self._changed:
            workflow = self._busy.pop(name)
            if again or name in self._again:
                self._again.discard(name)
                self._queue(name, workflow)
            self._changed.notify()

    def is_blocking_others(self, name: str) -> bool:
        """Report whether a busy run blocks another run, by occupying a thread or a slot of its workflow's limit."""
        with self._changed:
            if self._next():
                return len(self._busy) >= self._threads
            return name in self._busy and bool(self._due[self._busy[name]])

    def close(self) -> None:
        """Hand out no more runs."""
        with self._changed:
            self._is_closed = True
            self._changed.notify_all()

    def _queue(self, name: str, workflow: AnyWorkflow) -> None:
        if name in self._busy:
            self._again.add(name)
        elif len(self._due[workflow]) < MAX_RUNS and self._dropped.get(workflow, math.inf) > time.time():  # keep the order
            self._due[workflow].setdefault(name, now())
        elif name not in self._due[workflow]:
            self._drop(0, workflow)

    def _drop(self, wake: float, workflow: AnyWorkflow) -> None:
        self._dropped[workflow] = min(wake, self._dropped.get(workflow, math.inf))

    def _next(self) -> AnyWorkflow | None:
        """Return the workflow whose oldest run comes next: by priority, then by the fewest threads, then by age."""
        while self._wakes and self._wakes[0][0] <= time.time():
            wake, name = heapq.heappop(self._wakes)
            if name in self._later and self._later[name][0] == wake:
                self._queue(name, self._later.pop(name)[1])
        if any(wake <= time.time() and not self._due[workflow] for workflow, wake in self._dropped.items()):
            self._dropped.clear()
            self._relist()
        busy = collections.Counter(self._busy.values())
        ready = [
            workflow for workflow, runs in self._due.items() if runs and busy[workflow] < (workflow._limit or self._threads + 1)
        ]
        return min(ready, key=lambda one: (-one._priority, busy[one], next(iter(self._due[one].values()))), default=None)
