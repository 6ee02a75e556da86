# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Decides how long a run whose steps only wait stays in its worker."""

from __future__ import annotations

from .._concurrency.parking import run_counter

PER_OPERATION = 0.1  # seconds that a run stays for each operation that a replay would repeat
MIN_OPERATIONS = 10  # a shorter replay costs less than the thread
MAX_FOR_MESSAGES, MAX_FOR_CHILDREN = 60.0, 3600.0  # seconds
MAX_FOR_TASKS = 300.0  # seconds for which a task that waits outside of steps keeps its run


class Stay:
    """The stay of one execution. A parked run does not count against the threads of its worker."""

    def __init__(self) -> None:
        self._count_wait, self._is_parked = run_counter.get(), False

    def to_save_replays(self, operations: int, *, has_children: bool) -> float:
        """Return the seconds for which a run waits for a source. They grow with the replay, so that n events cost O(n)."""
        if not self._count_wait or operations < MIN_OPERATIONS:
            return 0
        return min(
            PER_OPERATION * operations, MAX_FOR_CHILDREN if has_children else MAX_FOR_MESSAGES
        )

    def park(self, *, is_parked: bool) -> None:
        """Give the run's thread to other runs, or take it back."""
        if self._count_wait and self._is_parked != is_parked:
            self._is_parked = is_parked
            self._count_wait(1 if is_parked else -1)
