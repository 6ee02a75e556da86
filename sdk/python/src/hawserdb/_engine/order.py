# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The recorded order of the outcomes of a scope, and how far a replay has got in it."""

from __future__ import annotations

import bisect
import heapq
import math
from collections.abc import Container

from .journal import Records, has_outcome
from .scope import Step


class Order:
    """Each outcome and each cancellation has a position. A new operation comes after all positions."""

    def __init__(self, records: Records, unexpected: Container[str]) -> None:
        """No operation waits for the ``unexpected`` records."""
        self._keys = [
            key for key, record in records.items() if has_outcome(record) or "cancelled" in record
        ]
        self._positions = {key: position for position, key in enumerate(self._keys)}
        self._expected = [
            position for position, key in enumerate(self._keys) if key not in unexpected
        ]
        self._reached: list[tuple[int, Step]] = []  # a heap
        self._skipped = 0.0  # no operation waits for the records before this position
        self._abandoned = (
            0.0  # the same, even after the program has returned to one of these records
        )

    def add(self, step: Step) -> bool:
        """Queue a step for its turn, and report whether it has a position."""
        if (position := self._positions.get(step.key)) is None:
            return False
        heapq.heappush(self._reached, (position, step))
        if (
            position < self._skipped
        ):  # the program has only taken a detour, as through an added step
            self._skipped = self._abandoned
        return True

    def remove(self, key: str) -> None:
        """Record that an operation has had its turn, or needs none."""
        if (position := self._positions.pop(key, None)) is not None:
            index = bisect.bisect_left(self._expected, position)
            if self._expected[index : index + 1] == [position]:
                del self._expected[index]

    def earliest(self) -> tuple[float, Step | None]:
        """Return the earliest queued step with its position, or else the position of new operations."""
        while self._reached and self._keys[self._reached[0][0]] not in self._positions:
            heapq.heappop(self._reached)
        return self._reached[0] if self._reached else (math.inf, None)

    def awaited_before(self, position: float) -> str:
        """Return the first record that the program should reach before a position, or an empty string."""
        index = bisect.bisect_left(self._expected, self._skipped)
        return (
            self._keys[self._expected[index]]
            if index < len(self._expected) and self._expected[index] < position
            else ""
        )

    def is_skipped(self, position: float) -> bool:
        """Report whether the replay has stopped waiting for the order at a position."""
        return position < self._skipped

    def skip_to(self, position: float, *, permanently: bool) -> None:
        """Stop waiting for the records before a position."""
        self._skipped = max(self._skipped, position)
        if permanently:
            self._abandoned = self._skipped
