# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Distinguishes a hung step from a slow one, by the rule in docs/agents.md."""

from __future__ import annotations

import contextlib
import contextvars
import math
from collections.abc import Callable, Iterator

from .._base.monotonic import now

MIN_SILENCE = 20.0  # minimum seconds without progress that count as a hang
SILENCE_FACTOR = 4  # a hang is this many times the longest silence that ended in progress
RETRY_SILENCE = 60.0  # seconds that a retried step may need to detect that an outage continues
LONG_SILENCE = 600.0  # minimum limit in seconds while a takeover could do harm
MAX_DOUBLINGS = 10
WARMUP_STEPS = 3  # steps of a new owner that get the long limit

current: contextvars.ContextVar[HangDetector | None] = contextvars.ContextVar(
    "hawserdb pulse", default=None
)


class HangDetector:
    """Tracks the progress of one agent's steps in this process.

    A silence is a period without progress. ``limit`` is the maximum silence in seconds. If it is
    None, the limit adapts to the agent's earlier silences.
    """

    def __init__(self, limit: float | None = None) -> None:
        self.silence: tuple[float, float] | None = None
        """The time of the last progress, and the time at which the step counts as hung.

        None while no progress is expected.
        """
        self.changed: Callable[[], object] = lambda: None
        """Called when the hang deadline has moved by more than a second."""
        self.is_owner: Callable[[], bool] = lambda: True
        """Reports whether the claim is still held.

        A silence that ends after its loss does not raise the limit.
        """
        self._limit = limit
        self._longest = 0.0
        # A silence during an effect does not raise the limit outside of effects.
        self._longest_effect = 0.0
        # Whether an effect was in flight when the current silence began.
        self._was_in_effect = False
        self._long_limit = LONG_SILENCE
        self._warmup_steps = 1
        self._failed_claims = 0  # claims by this process since its last completed step
        self._is_stepping = False
        self._min_limit = MIN_SILENCE
        self._announced = self._reported = 0.0
        self._waits: list[None] = []  # lists serve as counters, because append and pop are atomic
        self._effects: list[None] = []

    def own(self, epoch: int, saved_under: int) -> None:
        """Start a claim.

        The long limit doubles for each claim that ended without a save, and for each claim of this
        process that ended without a completed step.
        """
        self._long_limit = LONG_SILENCE * 2 ** min(
            max(epoch - saved_under - 1, self._failed_claims), MAX_DOUBLINGS
        )
        self._failed_claims += 1
        self._warmup_steps = WARMUP_STEPS if epoch > 1 else 1

    def saved(self) -> None:
        """Record that a step has completed and was saved."""
        self._warmup_steps, self._failed_claims = max(self._warmup_steps - 1, 0), 0

    @contextlib.contextmanager
    def stepping(self, *, is_retry: bool) -> Iterator[None]:
        """Expect progress during a step."""
        self._is_stepping, self._min_limit = True, RETRY_SILENCE if is_retry else MIN_SILENCE
        self.progress()
        try:
            yield
            self.progress()
        finally:
            self._is_stepping, self.silence = False, None

    def progress(self, announced: float | None = None) -> None:
        """Record progress. The next silence may last at least ``announced`` seconds."""
        at, before = now(), self.silence
        if before and not self._announced and self.is_owner():
            if self._was_in_effect:
                self._longest_effect = max(self._longest_effect, at - before[0])
            else:
                self._longest = max(self._longest, at - before[0])
        self._announced = announced or 0
        phase = None
        # Another thread may begin or end an effect meanwhile.
        while phase != (latest := self._phase()):
            phase = is_watched, self._was_in_effect = latest
            due = at + max(self._allowed(), self._announced) if is_watched else math.inf
            self.silence = (at, due) if due < math.inf else None
        if is_watched and abs((due if self.silence else 0) - self._reported) > 1:
            self.changed()

    def _phase(self) -> tuple[bool, bool]:
        """Report whether progress is expected, and whether an effect is in flight."""
        return self._is_stepping and not self._waits, self.has_effects

    def _allowed(self) -> float:
        """Return the seconds that the current silence may last."""
        if self._limit is not None:
            return self._limit
        if self._was_in_effect:
            return max(
                self._long_limit,
                SILENCE_FACTOR * self._longest,
                SILENCE_FACTOR * self._longest_effect,
            )
        return max(
            self._long_limit if self._warmup_steps else self._min_limit,
            SILENCE_FACTOR * self._longest,
        )

    @property
    def has_effects(self) -> bool:
        """Whether an effect is in flight."""
        return bool(self._effects)

    def touch(self) -> None:
        """Record progress that the package has observed, and keep the step's announced limit."""
        self.progress(self._announced)

    def report(self) -> tuple[float, float] | None:
        """Return the current silence for a health report, and remember its deadline."""
        silence = self.silence
        self._reported = silence[1] if silence else 0
        return silence

    def waiting(self) -> contextlib.AbstractContextManager[None]:
        """Suspend hang detection during a block."""
        return self._during(self._waits)

    def in_effect(self) -> contextlib.AbstractContextManager[None]:
        """Use the long limit during a block.

        A takeover would repeat the effect, or leave its outcome unknown.
        """
        return self._during(self._effects)

    @contextlib.contextmanager
    def _during(self, blocks: list[None]) -> Iterator[None]:
        blocks.append(None)
        self.touch()
        try:
            yield
        finally:
            blocks.pop()
            self.touch()
