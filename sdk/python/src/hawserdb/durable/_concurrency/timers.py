# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The timers of asyncio that a workflow sets outside of its steps, such as those of ``wait_for``.

Recorded steps take no time in a replay, so a timeout that had expired would not expire again. Therefore a run has a clock
of its own. It counts the time in executions and in sleeps, but not the time in which the run waits for a person or a worker.
The journal records when each outcome was delivered and when each timer fired. A replay advances the clock with each
outcome, and fires a recorded timer at its recorded time. Any other timer runs in real time, because it may guard real I/O.
"""

from __future__ import annotations

import asyncio
import collections
import contextlib
import contextvars
import math
from collections.abc import Callable, Iterable, Iterator, Mapping
from dataclasses import dataclass
from typing import Any

from ..._engine.journal import short_digest

MAX_RECORDED = 10  # timers after each step; a branch that polls would otherwise fill the journal
MAX_RECENT = (
    16  # recorded timers that every save repeats; older ones move into the record of a step
)
RECHECK = 0.05  # seconds between two checks of a timer that is paused

CallAt = Callable[[float, Callable[[], None]], asyncio.TimerHandle]


@dataclass(eq=False)
class _Timer:
    name: str  # the step before it, and a count
    delay: float
    due: float  # on the run's clock
    callback: Callable[[], object]
    call_later: Callable[[float, Callable[[], None]], asyncio.TimerHandle]
    number: int
    handle: asyncio.TimerHandle | None = None  # the handle that the timer's owner may cancel
    early: asyncio.TimerHandle | None = None  # fires the timer at its recorded time
    is_kept: bool = False  # it is recorded when it fires, or when the run is suspended
    is_recorded: bool = False
    has_fired: bool = False
    pauses: int = 0
    extension: float = 0.0  # seconds for which the timer has been paused

    @property
    def is_pending(self) -> bool:
        return not (self.has_fired or (self.handle and self.handle.cancelled()))


_enclosing: contextvars.ContextVar[tuple[_Timer, ...]] = contextvars.ContextVar(
    "hawserdb timers", default=()
)
"""The timers that the caller's task has set, and those that its parent had set when it created the task."""


def end_suspension(about: dict[str, Any], arrival: float) -> None:
    """Stop the clock of a suspended run at the arrival of an awaited message. From then on the run only waits for a worker."""
    if "suspended" in about:
        moment, since, until = about["suspended"]
        about["suspended"] = [moment, since, min(until, arrival)]


class Timers:
    """The clock of a run, and the timers of one execution. It is used on the thread of the event loop."""

    def __init__(
        self,
        about: dict[str, Any],
        records: Iterable[Mapping[str, Any]],
        clock: Callable[[], float],
    ) -> None:
        self._about, self._clock = about, clock
        self._past = {
            name: entry for record in records for name, entry in record.get("timers", {}).items()
        }
        self._origin = clock()
        self._counts: collections.Counter[str] = collections.Counter()
        self._spent: dict[
            str, int
        ] = {}  # the counts at the last operation that has followed each step
        self._timers: list[_Timer] = []
        self._prune_at = MAX_RECORDED
        self._number = self._before_pause = (
            0  # the number of the newest timer, and of the newest one at the last pause
        )
        self.fired = 0
        """How many of the timers that outlast a suspension have fired."""
        self._last_delivery = 0.0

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
    ) -> asyncio.TimerHandle:
        """Set a timer for the workflow. ``follows`` is the last step or question of the caller's branch."""
        self._counts[follows] += 1
        name = f"{short_digest(follows)} {self._counts[follows]}"
        delay = round(when - loop_time(), 3)
        self._number += 1
        timer = _Timer(
            name,
            delay,
            self.now() + delay,
            callback,
            lambda seconds, call: call_at(loop_time() + seconds, call),
            self._number,
        )
        timer.is_kept = self._counts[follows] <= self._spent.get(follows, 0) + MAX_RECORDED
        timer.handle = call_at(when, lambda: self._expire(timer))
        due, recorded_delay = self._about.get("timers", {}).get(name) or self._past.get(
            name, (None, 0)
        )
        if due is not None and math.isclose(delay, recorded_delay, rel_tol=0.2, abs_tol=0.25):
            timer.due, timer.is_recorded, timer.is_kept = due, True, True
            self._arm(timer)
        self._timers.append(timer)
        if len(self._timers) > self._prune_at:
            self._prune_at = 2 * len(self._pending()) + MAX_RECORDED
        _enclosing.set(
            (*(other for other in _enclosing.get()[-MAX_RECORDED:] if other.is_pending), timer)
        )
        return timer.handle

    def note_operation(self, follows: str) -> None:
        """Keep the timeouts around the caller's operation, and the next timers of a branch that may run it in a loop."""
        for timer in _enclosing.get():
            timer.is_kept = True
        if follows in self._counts:
            self._spent[follows] = self._counts[follows]

    def stamp(self) -> dict[str, float]:
        """Return the field with the time at which the workflow learns how a step has ended, if any timer could depend on it."""
        return {"at": self.now()} if self._counts else {}

    def note_delivery(self) -> None:
        """Record that the workflow gets an outcome now."""
        self._last_delivery = self.now()

    def take_past(self) -> dict[str, Any]:
        """If many timers are recorded, remove the timers that are due by now, and return them as a field for a step's record."""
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
        """Advance the clock towards a time. Return True if a recorded timer fired before that time; then call again."""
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
        """Pause the timeouts around the caller while the engine holds it back. Recorded timers still fire."""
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
        """Make the pending timers outlast a suspension of the run. Later timers do not, so that polling keeps no run awake."""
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
        """Return the seconds until the first timer that outlasts a suspension."""
        return min(
            (timer.due - self.now() for timer in self._pending() if self._outlasts(timer)),
            default=math.inf,
        )

    def suspend(self, since: float, until: float) -> None:
        """Record the pending timers, and the times of the wall clock between which the run's clock continues without a process."""
        if timers := [timer for timer in self._pending() if self._outlasts(timer)]:
            for timer in timers:
                timer.is_recorded = True
                self._record(timer, timer.due)
            self._about["suspended"] = [self.now(), since, until]

    def resume(self, wall_time: float) -> float:
        """Return the time on the run's clock after its last suspension, or 0."""
        moment, since, until = self._about.pop("suspended", (0, 0, 0))
        return float(moment + max(min(wall_time, until) - since, 0) + RECHECK if since else 0)

    def forget_last(self) -> None:
        """Forget the timers that are due after the last outcome. They may have failed the run, and a retry gets their full time."""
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
        if timer := min(
            (timer for timer in self._pending() if timer.is_recorded),
            key=lambda timer: timer.due,
            default=None,
        ):
            self._arm(timer)

    def _fire_early(self, timer: _Timer) -> None:
        self._fire(timer)
        self._arm_next()

    def _expire(self, timer: _Timer) -> None:
        if (
            timer.is_pending
            and not timer.is_recorded
            and (timer.pauses or timer.extension > RECHECK)
        ):
            seconds, timer.extension = max(timer.extension, RECHECK), 0
            timer.call_later(seconds, lambda: self._expire(timer))
        else:
            self._fire(timer)

    def _fire(self, timer: _Timer) -> None:
        if timer.is_pending:
            timer.has_fired = True
            self.fired += self._outlasts(timer)
            if timer.is_kept and not timer.is_recorded:
                self._record(timer, self.now())
            timer.callback()

    def _record(self, timer: _Timer, due: float) -> None:
        self._about.setdefault("timers", {})[timer.name] = [round(due, 3), timer.delay]
