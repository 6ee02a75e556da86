# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Makes the asyncio timers of a workflow, such as those of ``wait_for``, fire again in a replay.

Recorded steps take no time in a replay, so a timeout that had expired would not expire again.
Therefore each run has its own clock, the *run's clock*. It counts the time of executions and
sleeps, but not the time in which the run waits for a person or for a free worker.

The journal records, by that clock, when each outcome was delivered and when each timer fired. A
replay advances the clock with each outcome, and fires a recorded timer at its recorded time. A
timer without a record runs in real time, because it may guard real I/O.

The timers inside of steps are ordinary asyncio timers. Two fields of the run's state belong here:

- ``timers`` maps the name of a timer to ``[time at which it fires, its original delay]``. If the
  timer was recorded before it fired, a second entry has the same value, and its name ends with
  ``UNFIRED``.
- ``suspended`` is ``[the run's clock at the suspension, start, end]``. The start and the end are
  the cluster's times between which the run's clock advances while no process executes the run.
"""

from __future__ import annotations

import asyncio
import collections
import contextlib
import contextvars
import math
from collections.abc import Callable, Iterable, Iterator
from dataclasses import dataclass
from typing import Protocol

from ..._engine.journal import short_digest
from ..._engine.records import StepRecord
from ..._engine.state import RunState

# The max number of timers that are recorded between one step and the next. Without a bound, a task
# that polls with asyncio.sleep would fill the journal.
MAX_RECORDED = 10
# The max number of timers to keep in the run's state, which is sent whole with every save. Beyond
# that number, expired timers move into the journal record of a step.
MAX_RECENT = 16
UNFIRED = " unfired"  # a part of stored names
RECHECK = 0.05  # seconds between two checks whether a paused timer may fire

CallAt = Callable[[float, Callable[[], None]], asyncio.TimerHandle]


class Expiry(Protocol):
    """Decides about a timer that is due, and has no record."""

    def is_early(self) -> bool:
        """Report whether the timer must be postponed."""

    def expire(self) -> bool:
        """Note that the timer fires, just after ``is_early``, and report whether to record it."""


@dataclass(eq=False)
class _Timer:
    name: str  # a digest of the preceding step's key, and the timer's number after that step
    delay: float  # the seconds for which the workflow has set the timer
    due: float  # the time at which the timer fires, by the run's clock
    when: float  # the time for which the workflow has set the timer, by the event loop's clock
    callback: Callable[[], object]
    call_later: Callable[[float, Callable[[], None]], asyncio.TimerHandle]
    number: int  # the timer's sequence number within the execution
    expiry: Expiry | None  # None if the timer is never postponed, as for a sleep
    handle: asyncio.TimerHandle | None = None  # the handle that the timer's owner may cancel
    early: asyncio.TimerHandle | None = None  # fires the timer at its recorded time
    is_kept: bool = False  # the timer is to be recorded when it fires, or when the run is suspended
    is_recorded: bool = False  # ``due`` is in the journal
    has_fired: bool = False
    pauses: int = 0  # the number of Timers.paused blocks that currently delay the timer
    extension: float = 0.0  # seconds for which the timer has been paused

    @property
    def is_pending(self) -> bool:
        return not (self.has_fired or (self.handle and self.handle.cancelled()))


_enclosing: contextvars.ContextVar[tuple[_Timer, ...]] = contextvars.ContextVar(
    "hawserdb timers", default=()
)
"""The timers that may time out the current task: its own, and those of its parent task."""


def end_suspension(about: RunState, arrival: float) -> None:
    """Stop a suspended run's timeout clock at ``arrival``, when an awaited message arrived.

    From then on the run only waits for a free worker, and that time must not count towards the
    workflow's timeouts.
    """
    if "suspended" in about:
        moment, since, until = about["suspended"]
        about["suspended"] = [moment, since, min(until, arrival)]


class Timers:
    """The clock of a run, and the timers of one execution. Use it on the event loop's thread."""

    def __init__(
        self,
        about: RunState,
        records: Iterable[StepRecord],
        clock: Callable[[], float],
    ) -> None:
        self._about, self._clock = about, clock
        self._past = {
            name: entry for record in records for name, entry in record.get("timers", {}).items()
        }
        self._origin = clock()
        # The number of timers that were set after each step, by the step's key.
        self._counts: collections.Counter[str] = collections.Counter()
        # A copy of each entry of _counts from when the latest operation began. The limit
        # MAX_RECORDED applies only to the timers that were set since then.
        self._spent: dict[str, int] = {}
        self._timers: list[_Timer] = []
        self._prune_at = MAX_RECORDED
        self._number = 0  # the number of the newest timer
        self._before_pause = 0  # the number of the newest timer when a step last began to wait
        self.fired = 0
        """How many timers have fired, counting only those that a suspension would preserve."""
        self._last_delivery = 0.0
        self._firing: _Timer | None = None  # the timer whose callback is running

    def now(self) -> float:
        """Return the time on the run's clock."""
        return round(self._clock() - self._origin, 3)

    def schedule(
        self,
        call_at: CallAt,
        loop_time: Callable[[], float],
        when: float,
        callback: Callable[[], object],
        follows: str,
        expiry: Expiry | None,
    ) -> asyncio.TimerHandle:
        """Set an asyncio timer for the workflow, and reuse its recorded firing time in a replay.

        ``follows`` is the key of the last step or question that the current task has completed.
        """
        self._counts[follows] += 1
        name = f"{short_digest(follows)} {self._counts[follows]}"
        delay = round(when - loop_time(), 3)
        self._number += 1
        timer = _Timer(
            name,
            delay,
            self.now() + delay,
            when,
            callback,
            lambda seconds, call: call_at(loop_time() + seconds, call),
            self._number,
            None if self._repeats_expired(when) else expiry,
        )
        timer.is_kept = self._counts[follows] <= self._spent.get(follows, 0) + MAX_RECORDED
        timer.handle = call_at(when, lambda: self._expire(timer))
        due, recorded_delay = self._entry(name) or (0, None)
        # A clearly different delay means that the record belongs to another timer.
        if recorded_delay is not None and math.isclose(
            delay, recorded_delay, rel_tol=0.2, abs_tol=0.25
        ):
            timer.due = due
            timer.is_recorded = timer.is_kept = True
            self._arm(timer)
        self._timers.append(timer)
        if len(self._timers) > self._prune_at:
            self._prune_at = 2 * len(self._pending()) + MAX_RECORDED
        outer = (other for other in _enclosing.get()[-MAX_RECORDED:] if other.is_pending)
        _enclosing.set((*outer, timer))
        return timer.handle

    def _entry(self, name: str) -> list[float] | None:
        return self._about.get("timers", {}).get(name) or self._past.get(name)

    def _repeats_expired(self, when: float) -> bool:
        """Report whether a timer that fired in an earlier execution is setting itself again.

        A callback that checks the loop's clock does so if a replay fires it early.
        """
        timer = self._firing
        if timer is None or timer.when != when:
            return False
        return timer.is_recorded and not self._entry(timer.name + UNFIRED)

    def note_operation(self, follows: str) -> None:
        """Note that the current task begins a step or wait, so that its timeouts get recorded.

        The task may do so repeatedly in a loop, so MAX_RECORDED more timers may be recorded after
        each call. ``follows`` is the key of the task's last completed step or question.
        """
        for timer in _enclosing.get():
            timer.is_kept = True
        if follows in self._counts:
            self._spent[follows] = self._counts[follows]

    def stamp(self) -> StepRecord:
        """Return the field ``at`` of a step's record: when the workflow gets the step's outcome.

        The result is empty if the workflow has set no timer, because no replay needs the time then.
        """
        return {"at": self.now()} if self._counts else {}

    def note_delivery(self) -> None:
        """Remember the current time as when the workflow last received a step's outcome."""
        self._last_delivery = self.now()

    def take_past(self) -> StepRecord:
        """Move expired timers out of the run's state, if that has more than MAX_RECENT timers.

        Return them as the field ``timers``, which the caller adds to a step's record.
        """
        timers = self._about.get("timers", {})
        if len(timers) <= MAX_RECENT:
            return {}
        past = {
            name: timers.pop(name)
            for name, entry in [*timers.items()]
            if entry[0] <= self._last_delivery
        }
        self._past |= past
        return {"timers": past} if past else {}

    def advance(self, moment: float) -> bool:
        """Advance the run's clock to ``moment``, or to the first recorded timer due before then.

        In the second case, fire that timer and return True. Call the method again to continue.
        """
        recorded = [timer for timer in self._pending() if timer.is_recorded]
        first = min(
            (timer for timer in recorded if timer.due <= moment),
            key=lambda timer: timer.due,
            default=None,
        )
        self._origin -= max((first.due if first else moment) - self.now(), 0)
        if first:
            self._fire(first)
        self._arm_next()
        return first is not None

    @contextlib.contextmanager
    def paused(self) -> Iterator[None]:
        """Pause the current task's timeouts, while a replay makes its step wait for other steps.

        Recorded timers still fire at their recorded times.
        """
        timers, since = _enclosing.get(), self._clock()
        for timer in timers:
            timer.pauses += 1
        try:
            yield
        finally:
            for timer in timers:
                timer.pauses -= 1
                timer.extension += 0 if timer.pauses else self._clock() - since

    def note_pause(self) -> None:
        """Note that a step begins to wait, so that the timers set so far survive a suspension.

        Timers that are set later are lost when the run is suspended. Otherwise a task that polls
        with ``asyncio.sleep`` would keep waking the run.
        """
        self._before_pause = self._number

    def _outlasts(self, timer: _Timer) -> bool:
        return timer.is_kept and timer.number <= self._before_pause

    def has_pending(self) -> bool:
        """Report whether any timer is set."""
        return any(timer.is_pending for timer in reversed(self._timers))

    def has_transient(self) -> bool:
        """Report whether a timer is set that a suspension would lose."""
        return not all(map(self._outlasts, self._pending()))

    def seconds_left(self) -> float:
        """Return the seconds until the next timer fires, among those that survive a suspension."""
        lasting = filter(self._outlasts, self._pending())
        return min((timer.due - self.now() for timer in lasting), default=math.inf)

    def suspend(self, since: float, until: float) -> None:
        """Record the pending timers before the run is suspended.

        The run's clock keeps advancing between the cluster's times ``since`` and ``until``.
        """
        timers = [timer for timer in self._pending() if self._outlasts(timer)]
        if timers:
            for timer in timers:
                if not timer.is_recorded:
                    self._record(timer, timer.due, UNFIRED)
                timer.is_recorded = True
                self._record(timer, timer.due)
            self._about["suspended"] = [self.now(), since, until]

    def resume(self, wall_time: float) -> float:
        """Return the time on the run's clock after its last suspension, or 0."""
        moment, since, until = self._about.pop("suspended", (0, 0, 0))
        if not since:
            return 0.0
        elapsed = max(min(wall_time, until) - since, 0)
        return float(moment + elapsed + RECHECK)

    def forget_last(self) -> None:
        """Delete the recorded timers that were due after the workflow's last step outcome.

        Such a timer may have made the run fail, and a retry must get its whole timeout again.
        """
        if timers := self._about.get("timers"):
            self._about["timers"] = {
                name: entry for name, entry in timers.items() if entry[0] <= self._last_delivery
            }

    def _pending(self) -> list[_Timer]:
        self._timers = [timer for timer in self._timers if timer.is_pending]
        return self._timers

    def _arm(self, timer: _Timer) -> None:
        if timer.early:
            timer.early.cancel()
        timer.early = timer.call_later(timer.due - self.now(), lambda: self._fire_early(timer))

    def _arm_next(self) -> None:
        recorded = [timer for timer in self._pending() if timer.is_recorded]
        if recorded:
            self._arm(min(recorded, key=lambda timer: timer.due))

    def _fire_early(self, timer: _Timer) -> None:
        self._fire(timer)
        self._arm_next()

    def _expire(self, timer: _Timer) -> None:
        was_paused = timer.pauses or timer.extension > RECHECK
        may_wait = timer.is_pending and not timer.is_recorded
        if may_wait and (was_paused or (timer.expiry and timer.expiry.is_early())):
            seconds = max(timer.extension, RECHECK)
            timer.extension = 0
            timer.call_later(seconds, lambda: self._expire(timer))
        else:
            self._fire(timer)

    def _fire(self, timer: _Timer) -> None:
        if timer.is_pending:
            timer.has_fired = True
            self.fired += self._outlasts(timer)
            is_new = not timer.is_recorded and (not timer.expiry or timer.expiry.expire())
            if is_new and timer.is_kept:
                self._record(timer, self.now())
            self._firing = timer
            try:
                timer.callback()
            finally:
                self._firing = None

    def _record(self, timer: _Timer, due: float, suffix: str = "") -> None:
        self._about.setdefault("timers", {})[timer.name + suffix] = [round(due, 3), timer.delay]
