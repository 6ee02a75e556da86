# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Counts the runs that a worker executes, and computes which further runs it can claim."""

from __future__ import annotations

import collections
import contextlib
import inspect
import math
import threading
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from ..._base.errors import HawserError
from ..._base.monotonic import now
from ..._client.client import Hawser
from ..._tasks.calls import in_thread
from ..._workers.loop import Offer
from ..._workers.queue import Topic
from .._asyncio.loops import is_held_back
from .._driver.execution import Execution
from .._journal.claim import Claim
from .._journal.journal import PREFIX
from ..workflow import AnyWorkflow

# A run that only waits for other runs does not count towards the worker's thread limit. This is the
# max number of such extra runs per workflow, because each still has several threads.
MAX_PARKED = 500
MAX_PRIORITY = 2**31 - 1
REFRESH = 0.5  # seconds after which the lengths of the cluster's queues are read again
MAX_AGE = 5.0  # seconds after which the last lengths of the queues are too old to use


@dataclass(eq=False)
class Job:
    """Work that this worker has claimed: a run, or the timer that starts scheduled runs."""

    name: str  # the name of the stored record of the run or the timer
    workflow: AnyWorkflow
    claim: Claim | None = None
    execution: Execution | None = None
    # The number of calls in which this job now waits for other runs. While it is above 0, the job
    # does not count towards the worker's thread limit.
    waits: int = 0

    @property
    def is_abandoned(self) -> bool:
        """Whether the run was given up while its code was running."""
        return bool(self.execution and self.execution.ending.is_abandoned)


class Capacity:
    """Tracks the jobs of a worker, and how many more it can take.

    ``changed`` is the condition variable on which the worker's loop waits before it claims more
    runs.
    """

    def __init__(
        self,
        hawser: Hawser,
        workflows: Sequence[AnyWorkflow],
        threads: int,
        changed: threading.Condition,
        on_new_topics: Callable[[], None],
        *,
        loop_per_run: bool = False,
    ) -> None:
        self._hawser = hawser
        self._threads = threads
        self._on_new_topics = on_new_topics
        # Each name of a workflow is a queue topic. If workflows share a name, the first one wins.
        self._by_topic = {name: one for one in reversed(workflows) for name in sorted(one._names)}
        is_async = {one for one in workflows if inspect.iscoroutinefunction(one._function)}
        self.on_shared_loop = {one for one in is_async if not (loop_per_run or one._loop_per_run)}
        """The async workflows that share one event loop. They get no new runs while it blocks."""
        self._changed = changed  # guards the attributes below
        self._jobs: set[Job] = set()
        # The number of calls that now wait for a run on a thread that belongs to no known job.
        self._other_waits = 0
        # The workflows named in the pending claim request, or None if no request is pending.
        self._offered: set[AnyWorkflow] | None = None
        self._queues: Mapping[str, Mapping[str, Any]] = {}
        self._asked_at = self._answered_at = -math.inf

    def jobs(self) -> list[Job]:
        """Return the current jobs."""
        with self._changed:
            return list(self._jobs)

    def offer(self) -> Offer | None:
        """Return how many runs the worker can claim from which queues, or None if it is full."""
        with self._changed:
            self._offered = None
            room = self._room() if self._free() > 0 else {}
            if not room:
                return None
            running = collections.Counter(job.workflow for job in self._jobs)
            self._offered = set(room)
            topics = [
                Topic(
                    name,
                    min(room[one], self._free()),
                    max(min(one._priority, MAX_PRIORITY), -MAX_PRIORITY),
                    running[one],
                    one._limit_definition,
                )
                for name, one in self._by_topic.items()
                if one in room
            ]
            return Offer(self._free(), topics)

    def add(self, job: Job) -> bool:
        """Add a job, and report success. A workflow that is at its limit gets no further job.

        One request for runs can return more than the limit allows, because a workflow has a
        separate queue for each of its names.
        """
        with self._changed:
            self._offered = None
            has_room = job.workflow in self._room()
            if has_room:
                self._jobs.add(job)
            return has_room

    def remove(self, job: Job) -> None:
        """Record that a job has ended."""
        with self._changed:
            self._jobs.discard(job)
            self._notify()

    def park(self, job: Job | None, change: int) -> None:
        """Record that a job begins (``change`` is 1) or ends (-1) a wait for another run.

        A waiting job does not count towards the thread limit. ``job`` is None if it is unknown.
        """
        with self._changed:
            if job:
                job.waits += change
            else:
                self._other_waits += change
            self._notify()

    def refresh(self) -> None:
        """Recompute which runs to claim, after the shared event loop was blocked or unblocked."""
        with self._changed:
            self._notify()

    def is_blocking_others(self, job: Job) -> bool:
        """Report whether a queued run needs the thread or the concurrency slot that ``job`` holds.

        The call does not block. It uses cached queue lengths, and refreshes them in the background.
        """
        with self._changed:
            room, own = self._room(), job.workflow
            blocked: list[AnyWorkflow] = []  # the workflows that could start a run if the job left
            if self._free() <= 0 and not job.waits:
                blocked += room
            if own not in room:
                blocked.append(own)
            if not (blocked or own._limit):
                return False
            if now() >= self._asked_at + REFRESH:
                self._asked_at = math.inf
                in_thread(self._read_queues)
            queues = self._queues if now() < self._answered_at + MAX_AGE else {}
        if own._limit:
            # Any workflow may share a named limit, so check all queues for such a limit.
            sharing = queues if own._limit.name else own._names
            if any(queues.get(name, {}).get("limited") for name in sharing):
                return True
        return any(queues.get(name, {}).get("due") for one in blocked for name in one._names)

    def _read_queues(self) -> None:
        with contextlib.suppress(HawserError):
            response = self._hawser.call("GET", "queues", query={"prefix": PREFIX[:-1]})
            self._queues = {queue["topic"]: queue for queue in response.json()["queues"]}
            self._answered_at = now()
        self._asked_at = now()

    def _free(self) -> int:
        busy = sum(not job.waits for job in self._jobs)
        return self._threads - max(busy - min(self._other_waits, MAX_PARKED), 0)

    def _room(self) -> dict[AnyWorkflow, int]:
        """Return how many more runs the worker may take per workflow, omitting those at 0."""
        running = collections.Counter(job.workflow for job in self._jobs)
        workflows = self._by_topic.values()
        room = {
            one: min(one._max_per_worker or math.inf, self._threads + MAX_PARKED) - running[one]
            for one in workflows
        }
        blocked = self.on_shared_loop if self.on_shared_loop and is_held_back() else ()
        return {one: int(count) for one, count in room.items() if count > 0 and one not in blocked}

    def _notify(self) -> None:
        self._changed.notify_all()
        if self._offered is not None and self._room().keys() - self._offered:
            self._offered = None
            self._on_new_topics()
