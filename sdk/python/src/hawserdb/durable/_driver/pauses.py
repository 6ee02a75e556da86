# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""A *pause* is the period in which a step only waits: for a time, a message or a child run.

At every clock tick, a paused step must check whether its run was stopped or should be suspended.
Paused coroutines with the same event loop and the same enclosing step or workflow form a group, in
which one coroutine, the *poller*, checks for all. A run with 10,000 pauses therefore uses as little
CPU time as a run with one.
"""

from __future__ import annotations

import math
from concurrent.futures import Future
from dataclasses import dataclass, field

from ..._base.monotonic import now
from .._concurrency.futures import fire
from .mailbox import SourceWait


@dataclass(eq=False)
class Pause:
    """A period in which one step only waits for a time, a message or a child run."""

    key: str  # the key of the step's record
    due: float  # the cluster's time at which the pause ends at the latest
    wait: SourceWait | None  # the message or child that ends the pause earlier
    # Pauses with an equal group leave the periodic checks of the run to one member of the group. It
    # is None for a pause that blocks a thread, which makes its own checks.
    group: object
    # Completed to make the waiting step check again.
    woken: Future[None] = field(default_factory=Future)

    def is_ready(self) -> bool:
        """Report whether the awaited message may have arrived, or the awaited child ended."""
        return bool(self.wait and self.wait.is_ready())


class Pauses:
    """Tracks the steps that are only waiting. Use it with the execution's lock held."""

    def __init__(self) -> None:
        self.by_key: dict[str, Pause] = {}
        self.transitions = 0
        """Counts the ends of steps, and the starts and ends of pauses."""
        # In each group, the newest pause makes the periodic checks for all.
        self._groups: dict[object, dict[Pause, None]] = {}
        self._earliest = math.inf  # a lower bound for ``due`` of the pauses that are still asleep
        # The value of ``transitions`` when the run was last seen idle, or -1 if it was seen busy.
        self._idle_transitions = -1
        self._idle_since = 0.0

    def add(self, pause: Pause) -> None:
        """Record the start of a pause."""
        self.by_key[pause.key] = pause
        self._earliest = min(self._earliest, pause.due)
        self._groups.setdefault(pause.group, {})[pause] = None
        self.transitions += 1

    def remove(self, pause: Pause) -> None:
        """Record the end of a pause. If it made its group's periodic checks, wake a successor."""
        group, has_polled = self._groups[pause.group], self.polls(pause)
        del self.by_key[pause.key], group[pause]
        self.transitions += 1
        if not group:
            del self._groups[pause.group]
        elif has_polled:
            fire(next(reversed(group)).woken)

    def polls(self, pause: Pause) -> bool:
        """Report whether this pause must make the periodic checks of the run for its group."""
        return pause.group is None or pause is next(reversed(self._groups[pause.group]))

    def has_pause_inside(self, key: str) -> bool:
        """Report whether a step that is nested in the step with ``key`` is only waiting."""
        return any(inner.startswith(f"{key} / ") for inner in self.by_key)

    def observe(self, *, is_idle: bool) -> bool:
        """Record ``is_idle``: whether all running steps wait for a time, a message or a child.

        Return True if they also did at the previous call, and no step has ended and no wait has
        begun or ended since.
        """
        if is_idle and self.transitions == self._idle_transitions:
            return True
        self._idle_transitions = self.transitions if is_idle else -1
        self._idle_since = now()
        return False

    def idle_seconds(self) -> float:
        """Return the seconds since ``observe`` last found that a step had been active."""
        return now() - self._idle_since

    def wake_due(self, moment: float) -> None:
        """Wake the waiting steps whose end time is ``moment`` or earlier.

        Their own timeouts run in real time, and so fire too late if the clock has jumped ahead.
        """
        if moment >= self._earliest:
            self._earliest = math.inf
            for pause in self.by_key.values():
                if pause.due <= moment:
                    fire(pause.woken)
                else:
                    self._earliest = min(self._earliest, pause.due)
