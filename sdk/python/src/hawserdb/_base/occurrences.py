# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Numbers equal calls, so that a repeated step gives each call the same identity again."""

from __future__ import annotations

import heapq
import threading
from collections.abc import Hashable


class Occurrences:
    """The numbers that equal calls hold, while they are in flight and after their success."""

    def __init__(self) -> None:
        self._lock = threading.Lock()  # guards the fields below
        self._next: dict[Hashable, int] = {}
        self._returned: dict[Hashable, list[int]] = {}  # heaps

    def take(self, key: Hashable) -> int:
        """Return the lowest number that no call with this key holds."""
        with self._lock:
            if returned := self._returned.get(key):
                return heapq.heappop(returned)
            number = self._next.get(key, 0)
            self._next[key] = number + 1
            return number

    def give_back(self, key: Hashable, number: int) -> None:
        """Free the number of a call that has failed, so that its retry has the same identity."""
        with self._lock:
            heapq.heappush(self._returned.setdefault(key, []), number)
