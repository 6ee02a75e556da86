# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Counts the runs that a worker executes, and tells the cluster which further runs the worker can take."""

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

MAX_PARKED = (
    500  # runs of one workflow that wait inside a step for other runs; each has several threads
)
MAX_PRIORITY = 2**31 - 1
REFRESH, MAX_AGE = (
    0.5,
    5.0,
)  # seconds after which the depths of the queues are read again, and no longer used


@dataclass(eq=False)
class Job:
    """An agent that the cluster has given to this worker."""

    name: str
    workflow: AnyWorkflow
    claim: Claim | None = None
    execution: Execution | None = None
    waits: int = 0  # for other runs; a job that waits does not count against the threads

    @property
    def is_abandoned(self) -> bool:
        """Whether the run was given up while its code was running."""
        return bool(self.execution and self.execution.is_abandoned)


class Capacity:
    """The jobs of a worker. ``changed`` is the condition of its claim loop."""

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
        self._hawser, self._threads, self._on_new_topics = hawser, threads, on_new_topics
        self._by_topic = {
            name: one for one in reversed(workflows) for name in sorted(one._names)
        }  # the first with each name
        is_async = {one for one in workflows if inspect.iscoroutinefunction(one._function)}
        self.on_shared_loop = {one for one in is_async if not (loop_per_run or one._loop_per_run)}
        """The workflows that get no further runs while the shared loop is blocked."""
        self._changed = changed  # guards all below
        self._jobs: set[Job] = set()
        self._other_waits = 0  # on threads that belong to no known job
        self._offered: set[AnyWorkflow] | None = (
            None  # the workflows in the claim call that is waiting
        )
        self._queues: Mapping[str, Mapping[str, Any]] = {}
        self._asked_at = self._answered_at = -math.inf

    def jobs(self) -> list[Job]:
        """Return the current jobs."""
        with self._changed:
            return list(self._jobs)

    def offer(self) -> Offer | None:
        """Return the number and the queues of the runs that the worker can take, or None if it can take none."""
        with self._changed:
            self._offered = None
            if self._free() <= 0 or not (room := self._room()):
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
        """Add a job unless its workflow has no room. One call can exceed a limit, because each name is a queue of its own."""
        with self._changed:
            self._offered = None
            if has_room := job.workflow in self._room():
                self._jobs.add(job)
            return has_room

    def remove(self, job: Job) -> None:
        """Record that a job has ended."""
        with self._changed:
            self._jobs.discard(job)
            self._notify()

    def park(self, job: Job | None, change: int) -> None:
        """Record that a wait for another run begins or ends."""
        with self._changed:
            if job:
                job.waits += change
            else:
                self._other_waits += change
            self._notify()

    def refresh(self) -> None:
        """Record that a block of the shared loop has begun or ended."""
        with self._changed:
            self._notify()

    def is_blocking_others(self, job: Job) -> bool:
        """Report whether a due run waits for a job's thread, or for its place in a limit. The call does not block."""
        with self._changed:
            room, own = self._room(), job.workflow
            rivals = [
                *(room if self._free() <= 0 and not job.waits else ()),
                *([] if own in room else [own]),
            ]
            if not (rivals or own._limit):
                return False
            if now() >= self._asked_at + REFRESH:
                self._asked_at = math.inf
                in_thread(self._read_queues)
            queues = self._queues if now() < self._answered_at + MAX_AGE else {}
        sharing = queues if own._limit and own._limit.name else own._names if own._limit else ()
        is_limited = any(queues.get(name, {}).get("limited") for name in sharing)
        return is_limited or any(
            queues.get(name, {}).get("due") for one in rivals for name in one._names
        )

    def _read_queues(self) -> None:
        with contextlib.suppress(HawserError):
            found = self._hawser.call("GET", "queues", query={"prefix": PREFIX[:-1]}).json()[
                "queues"
            ]
            self._queues, self._answered_at = {queue["topic"]: queue for queue in found}, now()
        self._asked_at = now()

    def _free(self) -> int:
        busy = sum(not job.waits for job in self._jobs)
        return self._threads - max(busy - min(self._other_waits, MAX_PARKED), 0)

    def _room(self) -> dict[AnyWorkflow, int]:
        """Return the workflows of which the worker may take more runs, each with their number."""
        running, workflows = (
            collections.Counter(job.workflow for job in self._jobs),
            self._by_topic.values(),
        )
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
