# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Caches per-agent objects for adapters, because consecutive calls usually need the same agents."""

from __future__ import annotations

import collections
import operator
import os
import threading
import weakref
from collections.abc import Callable
from typing import Generic, Protocol, TypeVar

MAX_ENTRIES = 256
# Total size of the newest states; the decoded objects may take several times as much.
MAX_BYTES = 32 << 20


class Sized(Protocol):
    """An object that caches a state of ``size`` bytes."""

    size: int


T = TypeVar("T", bound=Sized)


class LRUCache(Generic[T]):
    """Holds one object per agent, while it is referenced or among the most recently used.

    ``make`` creates the object for an agent name.
    """

    def __init__(self, make: Callable[[str], T]) -> None:
        self._make = make
        self._reset()

    def _reset(self) -> None:
        self._pid = os.getpid()
        self._lock = threading.Lock()
        self._used: weakref.WeakValueDictionary[str, T] = weakref.WeakValueDictionary()
        self._last: collections.OrderedDict[str, T] = collections.OrderedDict()

    def __getitem__(self, agent: str) -> T:
        if self._pid != os.getpid():  # after a fork, when threads of the parent may have held locks
            self._reset()
        with self._lock:
            entry = self._last.get(agent)
            if entry is None:
                entry = self._used.get(agent) or self._make(agent)
                self._used[agent] = self._last[agent] = entry
            self._last.move_to_end(agent)
            size = sum(map(operator.attrgetter("size"), self._last.values()))
            while len(self._last) > 1 and (len(self._last) > MAX_ENTRIES or size > MAX_BYTES):
                size -= self._last.popitem(last=False)[1].size
        return entry
