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
from ._replays import ForcedReplay

TTL = 600.0  # seconds; a breakpoint must not cost a run its claim
GRACE = 5.0  # seconds for which the end of a test waits for running steps
NEAR = 60.0  # seconds; a test waits in real time for a timeout that ends a receive or a wait for a child this soon


class KitWorker(Worker):
    """Starts at once, and suspends each run as soon as that run only waits."""

    def __init__(
        self, hawser: Hawser, workflows: Sequence[AnyWorkflow], threads: int, *, replay_always: bool
    ) -> None:
        super().__init__(
            hawser, {one.full_name: one for one in workflows}, threads, TTL, grace=GRACE
        )
        self.topics = {name for one in workflows for name in one._names}
        self.executions = 0
        self.differences: list[str] = []
        """The differences that forced replays have found."""
        self.rates: list[tuple[float, float]] = []
        """For each execution under a rate, its start and the rate's interval."""
        self._replay_always, self._replays = replay_always, dict[str, ForcedReplay]()
        self.on_begin = self._prepare
        for timer in (
            self._timers
        ):  # a series counts from its first check, so that must precede every advance
            timer.check()
        self.ended = in_thread(self.run)

    def _prepare(self, execution: Execution) -> None:
        self.executions += 1
        execution.clock.tick, execution.host.is_blocking_others = TICK / 10, lambda: True
        if rate := execution.journal.about.get("limit", {}).get(RATE):
            starts, millis = map(int, rate.split("/"))
            self.rates.append((self._clock(), millis / starts / 1000))
        if self._replay_always:
            last = self._replays.get(execution.id)
            expected = (
                last.reached
                if last and last.is_forced and not execution.journal.needs_cleanup
                else {}
            )
            self._replays[execution.id] = ForcedReplay(execution, expected, self.differences.append)

    def pauses(self) -> list[float | None]:
        """Return for each run in this worker the time at which it continues, or None if it is busy."""
        for timer in self._timers:
            if (
                timer.series.is_waiting
            ):  # the test may have cancelled the run that the series waits for
                timer.continue_backlog()
        return [
            _paused_until(job.execution) if job.execution else None for job in self._capacity.jobs()
        ]


def _paused_until(execution: Execution) -> float | None:
    """Return the end of a pause for which a worker does not suspend the run, or None if the run is busy or will be suspended.

    Such a pause is short, is inside of a step, or precedes a retry of the workflow. A wait without a timeout ends at infinity.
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
        return (
            due if 0 < left <= SHORT and not (has_waits or execution.timers.has_pending()) else None
        )
    if has_waits and (
        _next_timeout(execution) < min(left, NEAR) or _may_continue(execution, pauses)
    ):
        return None
    return due if left > 0 else None


def _next_timeout(execution: Execution) -> float:
    """Return the seconds until a step or an asyncio timeout of an execution expires. Both count real time."""
    with execution.lock:
        steps = [attempt.due - execution.now() for attempt in execution.attempts]
    timers = [
        timer.due - execution.timers.now() for timer in execution.timers._timers if timer.is_pending
    ]
    return min([*steps, *timers], default=math.inf)


def _may_continue(execution: Execution, pauses: dict[str, Pause]) -> bool:
    """Report whether a message or the end of a child may end one of an execution's pauses, or has ended one."""
    journal, own = execution.journal, execution.journal.claim.own
    unread = own._db.call(
        "GET", "messages/" + own.name, query={"after": journal.last_message}
    ).json()["messages"]
    if unread and not journal.is_buffer_full:
        return True
    with journal.changing:
        is_ready = any(pause.wait.is_ready() for pause in pauses.values() if pause.wait)
    with execution.lock:
        return is_ready or execution.pauses.by_key != pauses
