# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""A worker on threads of the test's process, which reports when it only waits for the clock."""

from __future__ import annotations

import math
from collections.abc import Sequence

from .._client.client import Hawser
from .._tasks.calls import in_thread
from .._workers.queue import RATE
from ..durable._driver.clock import TICK
from ..durable._driver.execution import Execution
from ..durable._driver.pauses import Pause
from ..durable._driver.suspension import SHORT
from ..durable._runner.resume import BODY_RETRY
from ..durable._worker.worker import Worker
from ..durable.workflow import AnyWorkflow
from ._replays import ForcedReplay, Reached

TTL = 600.0  # seconds; a breakpoint must not cost a run its claim
GRACE = 5.0  # seconds for which the end of a test waits for running steps
# If a timeout will end a receive or a wait for a child within this many seconds, the test waits
# for it in real time.
NEAR = 60.0


class KitWorker(Worker):
    """Starts at once, and suspends each run as soon as that run only waits."""

    def __init__(
        self, hawser: Hawser, workflows: Sequence[AnyWorkflow], threads: int, *, replay_always: bool
    ) -> None:
        by_name = {one.full_name: one for one in workflows}
        super().__init__(hawser, by_name, threads, TTL, grace=GRACE)
        self.topics = {name for one in workflows for name in one._names}
        self.executions = 0
        self.differences: list[str] = []
        """The differences that forced replays have found."""
        self.rates: list[tuple[float, float]] = []
        """For each execution under a rate limit: its start, and the seconds between two starts."""
        self._replay_always = replay_always
        self._replays: dict[str, ForcedReplay] = {}
        self.on_begin = self._prepare
        # A series begins at its first check, which must happen before the test moves the clock.
        for timer in self._timers:
            timer.check()
        self.ended = in_thread(self.run)

    def _prepare(self, execution: Execution) -> None:
        self.executions += 1
        execution.clock.tick = TICK / 10
        execution.host.is_blocking_others = lambda: True  # so that even short waits suspend the run
        rate = execution.journal.about.get("limit", {}).get(RATE)
        if rate:
            starts, millis = map(int, rate.split("/"))
            self.rates.append((self._clock(), millis / starts / 1000))
        if self._replay_always:
            last = self._replays.get(execution.id)
            expected: Reached = {}
            if last and last.is_forced and not execution.journal.needs_cleanup:
                expected = last.reached
            self._replays[execution.id] = ForcedReplay(execution, expected, self.differences.append)

    def pauses(self) -> list[float | None]:
        """Return for each run in this worker the time at which it continues, or None if busy."""
        for timer in self._timers:
            # A missed period may be waiting for a run that the test has cancelled meanwhile.
            if timer.series.is_waiting:
                timer.continue_backlog()
        return [
            _paused_until(job.execution) if job.execution else None for job in self._capacity.jobs()
        ]


def _paused_until(execution: Execution) -> float | None:
    """Return when a run that waits inside its worker continues.

    Return None if the run is busy, or is about to be suspended. A run waits inside its worker if
    its pause is short, is inside of a step, or precedes a retry of the workflow. A wait without a
    timeout ends at infinity.
    """
    with execution.lock:
        pauses, running = dict(execution.pauses.by_key), execution.running.copy()
    if BODY_RETRY in pauses:
        due = pauses[BODY_RETRY].due
        return due if due > execution.clock() else None
    outer = running - pauses.keys()
    if not pauses or execution.closed.done():
        return None
    if not all(any(key.startswith(f"{one} / ") for key in pauses) for one in outer):
        return None
    due = min(pause.due for pause in pauses.values())
    has_waits = any(pause.wait for pause in pauses.values())
    left = due - execution.clock()
    if not outer:
        is_short_sleep = 0 < left <= SHORT and not (has_waits or execution.timers.has_pending())
        return due if is_short_sleep else None
    has_near_timeout = has_waits and _next_timeout(execution) < min(left, NEAR)
    if has_near_timeout or (has_waits and _may_continue(execution, pauses)):
        return None
    return due if left > 0 else None


def _next_timeout(execution: Execution) -> float:
    """Return the real seconds until the next timeout of a step or of asyncio in an execution."""
    with execution.lock:
        steps = [attempt.due - execution.now() for attempt in execution.attempts]
    timers = [
        timer.due - execution.timers.now() for timer in execution.timers._timers if timer.is_pending
    ]
    return min([*steps, *timers], default=math.inf)


def _may_continue(execution: Execution, pauses: dict[str, Pause]) -> bool:
    """Report whether a message or the end of a child has ended one of ``pauses``, or may do so."""
    journal, own = execution.journal, execution.journal.claim.own
    unread = own._db.agent(own.name)._inbox(journal.last_message, 0, limit=1)
    if unread and not journal.is_buffer_full:
        return True
    with journal.changing:
        is_ready = any(pause.wait.is_ready() for pause in pauses.values() if pause.wait)
    with execution.lock:
        return is_ready or execution.pauses.by_key != pauses
