# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Tells a hang from long honest work, by the rule of docs/agents.md."""

from __future__ import annotations

import contextlib
import contextvars
import math
from collections.abc import Callable, Iterator

from ._lease import now

QUIET = 20.0  # the least seconds of silence that are a hang
HABIT = 4  # a hang is so many times the longest silence that has ended well
TRIED = 60.0  # seconds that a step may need to find out that an outage lasts
PATIENT = 600.0  # the least seconds while a takeover could do harm
MOST_DOUBLINGS = 10
UNPROVEN = 3  # steps of a new owner that are judged with patience

current: contextvars.ContextVar[Pulse | None] = contextvars.ContextVar("hawserdb pulse", default=None)


class Pulse:
    """The progress of the steps of one agent in this process.

    With ``limit`` each silence may take so many seconds. Without it the limit follows the agent's habit.
    """

    def __init__(self, limit: float | None = None) -> None:
        self.silence: tuple[float, float] | None = None
        """Since when the step is silent, and when that is a hang. None while no progress is expected."""
        self.changed: Callable[[], object] = lambda: None
        """Called when the time of a hang has moved by more than a second."""
        self.is_owner: Callable[[], bool] = lambda: True
        """A silence that ends after the loss of the claim has not ended well."""
        self._limit = limit
        self._longest = 0.0
        self._patience = PATIENT
        self._unproven = 1
        self._fruitless = 0  # ownerships of this process since its last whole step
        self._is_stepping = False
        self._least = QUIET
        self._announced = self._told = 0.0
        self._waits: list[None] = []  # lists, because threads append and pop at once
        self._doubts: list[None] = []

    def own(self, epoch: int, saved_under: int) -> None:
        """Begin an ownership. Each one that has ended without a save, or here without a whole step, doubles the patience."""
        self._patience = PATIENT * 2 ** min(max(epoch - saved_under - 1, self._fruitless), MOST_DOUBLINGS)
        self._fruitless += 1
        self._unproven = UNPROVEN if epoch > 1 else 1

    def saved(self) -> None:
        """Note that a step has ended and is saved."""
        self._unproven, self._fruitless = max(self._unproven - 1, 0), 0

    @contextlib.contextmanager
    def stepping(self, *, is_retry: bool) -> Iterator[None]:
        """Expect progress for the time of a step."""
        self._is_stepping, self._least = True, TRIED if is_retry else QUIET
        self.progress()
        try:
            yield
            self.progress()
        finally:
            self._is_stepping, self.silence = False, None

    def progress(self, announced: float | None = None) -> None:
        """End a silence well. The next one may take the seconds that are announced."""
        at, before = now(), self.silence
        if before and not self._announced and self.is_owner():
            self._longest = max(self._longest, at - before[0])
        self._announced = announced or 0
        if not self._is_stepping or self._waits:
            self.silence = None
            return
        usual = self._patience if self._unproven or self._doubts else self._least
        limit = max(usual, HABIT * self._longest) if self._limit is None else self._limit
        due = at + max(limit, self._announced)
        self.silence = (at, due) if due < math.inf else None
        if abs((due if self.silence else 0) - self._told) > 1:
            self.changed()

    def touch(self) -> None:
        """Note progress that the package has seen. What the step has announced stays."""
        self.progress(self._announced)

    def tell(self) -> tuple[float, float] | None:
        """Return the silence for a report."""
        silence = self.silence
        self._told = silence[1] if silence else 0
        return silence

    def waiting(self) -> contextlib.AbstractContextManager[None]:
        """Expect no progress for the time of a block."""
        return self._during(self._waits)

    def in_doubt(self) -> contextlib.AbstractContextManager[None]:
        """Be patient for the time of a call whose outcome nobody would know after a takeover."""
        return self._during(self._doubts)

    @contextlib.contextmanager
    def _during(self, blocks: list[None]) -> Iterator[None]:
        blocks.append(None)
        self.touch()
        try:
            yield
        finally:
            blocks.pop()
            self.touch()
