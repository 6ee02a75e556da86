# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Orders the messages and the timers that a workflow waits for, by the cluster's time.

The order matters after an outage, when several of them are due at once.
"""

from __future__ import annotations

import bisect
import itertools
import math
from collections.abc import Hashable, Iterator
from typing import Generic, TypeVar

from .journal import JournalView

W = TypeVar("W", bound=Hashable)

# Two times that differ by less than this many seconds count as simultaneous, because a worker only
# estimates the cluster's time.
SIMULTANEOUS = 0.1


class Agenda(Generic[W]):
    """The sleeps and receives that have started, until the workflow receives their outcomes."""

    def __init__(self, journal: JournalView) -> None:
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
        """Record when a sleep or receive ends. With ``listens``, a message can end it earlier."""
        self.remove(wait)
        self._entries[wait] = moment, next(self._numbers), wait
        bisect.insort(self._sorted, self._entries[wait])
        if listens:
            self.listeners[wait] = None

    def remove(self, wait: W) -> None:
        """Remove a sleep or receive from the agenda, if it is there."""
        if entry := self._entries.pop(wait, None):
            del self._sorted[bisect.bisect_left(self._sorted, entry[:2])]
            self.listeners.pop(wait, None)

    def arrival(self) -> float:
        """Return when the oldest unread message arrived, or infinity if there is no such message.

        A message whose record has no time counts as the oldest.
        """
        inbox = self._journal.about.get("inbox")
        return float(inbox[0].get("sent", 0)) if inbox else math.inf

    def has_unread_message(self) -> bool:
        """Report whether the journal contains a message that no receive has taken."""
        return bool(self._journal.about.get("inbox"))

    def first(self) -> Iterator[W]:
        """Yield the sleeps and receives that may end now, because no other one ends earlier.

        If a message arrived at the same time as a timer expired, the message comes first.
        """
        limit = self._sorted[0][0] + SIMULTANEOUS if self._sorted else math.inf
        if self.listeners and self.arrival() < limit:
            yield from self.listeners
            return
        for moment, _, wait in self._sorted:
            if moment > limit:
                return
            yield wait
