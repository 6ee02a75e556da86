# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""A worker on threads of the test's process, which reports when it only waits for the clock."""

from __future__ import annotations

from collections.abc import Sequence

from .._client.client import Hawser
from .._tasks.calls import in_thread
from .._workers.queue import RATE
from ..durable.execution import SHORT, TICK, Execution
from ..durable.worker import Worker
from ..durable.workflow import AnyWorkflow
from ._replays import ForcedReplay

TTL = 600.0  # seconds; a breakpoint must not cost a run its claim
GRACE = 5.0  # seconds for which the end of a test waits for running steps


class KitWorker(Worker):
    """Starts at once, and suspends each run as soon as that run only waits."""

    def __init__(self, hawser: Hawser, workflows: Sequence[AnyWorkflow], threads: int, *, replay_always: bool) -> None:
        super().__init__(hawser, {one.full_name: one for one in workflows}, threads, TTL, grace=GRACE)
        self.topics = {name for one in workflows for name in one._names}
        self.executions = 0
        self.differences: list[str] = []
        """The differences that forced replays have found."""
        self.rates: list[tuple[float, float]] = []
        """For each execution under a rate, its start and the rate's interval."""
        self._replay_always, self._replays = replay_always, dict[str, ForcedReplay]()
        self.on_begin = self._prepare
        for timer in self._timers:  # a series counts from its first check, so that must precede every advance
            timer.check()
        self.ended = in_thread(self.run)

    def _prepare(self, execution: Execution) -> None:
        self.executions += 1
        execution.clock.tick, execution.is_blocking_others = TICK / 10, lambda: True
        if rate := execution.journal.about.get("limit", {}).get(RATE):
            starts, millis = map(int, rate.split("/"))
            self.rates.append((self._clock(), millis / starts / 1000))
        if self._replay_always:
            last = self._replays.get(execution.id)
            expected = last.reached if last and last.is_forced and not execution.journal.needs_cleanup else {}
            self._replays[execution.id] = ForcedReplay(execution, expected, self.differences.append)

    def pauses(self) -> list[float | None]:
        """Return for each run in this worker the time at which it continues, or None if it is busy."""
        return [_paused_until(job.execution) if job.execution else None for job in self._capacity.jobs()]


def _paused_until(execution: Execution) -> float | None:
    """Return the end of a pause for which a worker does not suspend the run: a short one, or one inside of a step."""
    with execution.lock:
        pauses, running = dict(execution._pauses.by_key), execution.running.copy()
    outer = running - pauses.keys()
    if not pauses or any(pause.wait for pause in pauses.values()) or execution.closed.done():
        return None
    if not all(any(key.startswith(f"{one} / ") for key in pauses) for one in outer):
        return None
    due = min(pause.due for pause in pauses.values())
    if outer:
        return due if due > execution.clock() else None
    return due if 0 < due - execution.clock() <= SHORT and not execution.timers.has_pending() else None
