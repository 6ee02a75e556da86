# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The steps of an execution that only wait: for a time, a message or a child.

One of the coroutines polls for all of them, so that a run with 10,000 waits is as quiet as a run with one.
"""

from __future__ import annotations

import math
from concurrent.futures import Future
from dataclasses import dataclass, field

from .._concurrency.futures import fire
from .mailbox import Wait


@dataclass(eq=False)
class Pause:
    """The wait of one step."""

    key: str
    due: float
    wait: Wait | None
    group: object  # one pause of each group polls; None for a pause that blocks a thread
    woken: Future[None] = field(default_factory=Future)


class Pauses:
    """The pauses of an execution. The caller holds the execution's lock."""

    def __init__(self) -> None:
        self.by_key: dict[str, Pause] = {}
        self.transitions = 0
        """Counts the ends of steps, and the starts and ends of pauses."""
        self._groups: dict[object, dict[Pause, None]] = {}  # the newest pause of each group polls
        self._earliest = math.inf  # no pause that has not been woken is due before this time

    def add(self, pause: Pause) -> None:
        """Record the start of a pause."""
        self.by_key[pause.key], self._earliest = pause, min(self._earliest, pause.due)
        self._groups.setdefault(pause.group, {})[pause] = None
        self.transitions += 1

    def remove(self, pause: Pause) -> None:
        """Record the end of a pause. If it has polled, another pause takes that over."""
        group, has_polled = self._groups[pause.group], self.polls(pause)
        del self.by_key[pause.key], group[pause]
        self.transitions += 1
        if not group:
            del self._groups[pause.group]
        elif has_polled:
            fire(next(reversed(group)).woken)

    def polls(self, pause: Pause) -> bool:
        """Report whether a pause has to check the execution at every tick."""
        return pause.group is None or pause is next(reversed(self._groups[pause.group]))

    def wake_due(self, now: float) -> None:
        """Wake the pauses whose time has come. The clock may have jumped."""
        if now >= self._earliest:
            self._earliest = math.inf
            for pause in self.by_key.values():
                if pause.due <= now:
                    fire(pause.woken)
                else:
                    self._earliest = min(self._earliest, pause.due)
