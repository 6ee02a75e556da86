# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Orders the messages and the timers of a scope by the cluster's time. After an outage, several are due together."""

from __future__ import annotations

import bisect
import itertools
import math
from collections.abc import Hashable, Iterator
from typing import Generic, TypeVar

from .journal import Journal

W = TypeVar("W", bound=Hashable)

SIMULTANEOUS = (
    0.1  # seconds within which two times count as equal; a worker only estimates the cluster's time
)


class Agenda(Generic[W]):
    """The sleeps and receives of a scope that have started, and whose outcomes the program has not received."""

    def __init__(self, journal: Journal) -> None:
        self._journal = journal
        self._entries: dict[W, tuple[float, int, W]] = {}
        self._sorted: list[tuple[float, int, W]] = []
        self._numbers = itertools.count()
        self.listeners: dict[W, None] = {}
        """The receives that have no outcome yet."""

    def __len__(self) -> int:
        return len(self._entries)

    def __contains__(self, wait: W) -> bool:
        return wait in self._entries

    def set(self, wait: W, moment: float, *, listens: bool = False) -> None:
        """Record the time at which a wait ends. A message can end a wait that ``listens`` earlier."""
        self.remove(wait)
        self._entries[wait] = moment, next(self._numbers), wait
        bisect.insort(self._sorted, self._entries[wait])
        if listens:
            self.listeners[wait] = None

    def remove(self, wait: W) -> None:
        """Forget a wait."""
        if entry := self._entries.pop(wait, None):
            del self._sorted[bisect.bisect_left(self._sorted, entry[:2])]
            self.listeners.pop(wait, None)

    def arrival(self) -> float:
        """Return when the oldest unread message arrived. Workers before 0.4.0 did not record that."""
        inbox = self._journal.about.get("inbox")
        return float(inbox[0].get("sent", 0)) if inbox else math.inf

    def first(self) -> Iterator[W]:
        """Yield the waits that may end now, because no other wait ends earlier. A message wins a tie."""
        limit = self._sorted[0][0] + SIMULTANEOUS if self._sorted else math.inf
        if self.listeners and self.arrival() < limit:
            yield from self.listeners
        else:
            yield from (
                wait
                for _, _, wait in itertools.takewhile(lambda entry: entry[0] <= limit, self._sorted)
            )
