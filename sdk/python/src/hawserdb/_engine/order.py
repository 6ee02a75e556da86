# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The order in which the outcomes of steps were recorded, and a replay's progress in it."""

from __future__ import annotations

import bisect
import heapq
import math
from collections.abc import Container

from .records import Records, has_outcome, was_cancelled
from .scope import StepState


class Order:
    """Numbers the recorded outcomes and cancellations. A new operation comes after all of them."""

    def __init__(self, records: Records, unexpected: Container[str]) -> None:
        """The replay does not wait for the workflow to reach the ``unexpected`` records."""
        self._keys = [
            key for key, record in records.items() if has_outcome(record) or was_cancelled(record)
        ]
        self._positions = {key: position for position, key in enumerate(self._keys)}
        self._expected = [
            position for position, key in enumerate(self._keys) if key not in unexpected
        ]
        # A heap of (recorded position, step) for the steps that the workflow has reached.
        self._reached: list[tuple[int, StepState]] = []
        self._skipped = 0.0  # the replay has stopped waiting for the records before this position
        # The records before this position are skipped permanently. If the workflow does reach a
        # skipped record, `_skipped` is reset to this position.
        self._abandoned = 0.0

    def add(self, step: StepState) -> bool:
        """Queue a step at its recorded position, and report whether it has such a position."""
        position = self._positions.get(step.key)
        if position is None:
            return False
        heapq.heappush(self._reached, (position, step))
        if position < self._skipped:
            # The workflow has reached a skipped record, so it was only delayed, for example by an
            # added step. Wait for the other skipped records again.
            self._skipped = self._abandoned
        return True

    def remove(self, key: str) -> None:
        """Remove a record from the order, so that later operations no longer wait for it."""
        position = self._positions.pop(key, None)
        if position is not None:
            index = bisect.bisect_left(self._expected, position)
            if self._expected[index : index + 1] == [position]:
                del self._expected[index]

    def earliest(self) -> tuple[float, StepState | None]:
        """Return the position and the step that come first, or else infinity and None."""
        while self._reached and self._keys[self._reached[0][0]] not in self._positions:
            heapq.heappop(self._reached)
        return self._reached[0] if self._reached else (math.inf, None)

    def awaited_before(self, position: float) -> str:
        """Return the key of the first record that is still expected before a position, if any."""
        index = bisect.bisect_left(self._expected, self._skipped)
        if index < len(self._expected) and self._expected[index] < position:
            return self._keys[self._expected[index]]
        return ""

    def is_skipped(self, position: float) -> bool:
        """Report whether the replay has stopped waiting for the record at a position."""
        return position < self._skipped

    def skip_to(self, position: float, *, permanently: bool) -> None:
        """Stop waiting for the records before a position."""
        self._skipped = max(self._skipped, position)
        if permanently:
            self._abandoned = self._skipped
