# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Keeps the last states of a worker's agents between their steps and votes."""

from __future__ import annotations

import collections
import hashlib
import threading
from typing import NamedTuple

from .._codec.save_cache import SaveCache
from .._store.agent import HeldVersion
from .vote_chain import Member

MAX_BYTES = 64 << 20  # of one worker's states, as they are stored
MAX_OBJECTS = 64 << 20  # approximate bytes of their decoded objects
MIN_COST = 4 << 10  # bytes that an agent counts at least, which bounds the number of agents
MAX_GRANTED = 16 << 10  # bytes of the largest state that comes with each claim


class Kept(NamedTuple):
    """A version that the worker has saved or loaded. It may no longer be the newest."""

    number: int
    data: bytes
    cache: SaveCache | None = None
    """The cache of the last claim, whose base is this version."""
    member: Member | None = None
    """The agent's idle part in a voting session."""

    def held(self) -> HeldVersion:
        """Return the version with its hash."""
        digest = self.cache.sha256(self.data) if self.cache else hashlib.sha256(self.data).digest()
        return HeldVersion(self.number, self.data, digest.hex())


class KeptStates:
    """The states that a worker has used last. The oldest lose their objects, and then their bytes.

    Any thread may call the methods.
    """

    def __init__(self) -> None:
        self._lock = threading.Lock()  # guards the fields below
        self._states = collections.OrderedDict[str, Kept]()  # the oldest is first
        self._bytes = 0
        self._objects = collections.OrderedDict[str, int]()  # the sizes, likewise
        self._object_bytes = 0

    def get(self, agent: str) -> Kept | None:
        """Return an agent's state without its cache."""
        with self._lock:
            kept = self._states.get(agent)
        return kept and kept._replace(cache=None)

    def take(self, agent: str) -> Kept | None:
        """Remove and return an agent's state, so that only one claim uses its cache."""
        with self._lock:
            return self._remove(agent)

    def keep_claim(self, agent: str, cache: SaveCache) -> None:
        """Keep the last version of a claim whose work has ended, and clear the claim's cache."""
        cache = cache.detach()
        number, data = cache.base
        if len(data) > MAX_GRANTED:
            size = cache.objects_size()
            with self._lock:
                self._put(agent, Kept(number, data, cache), size)

    def keep_member(self, member: Member) -> None:
        """Keep an agent that has no open votes, with the version on which it votes."""
        base = member.base
        with self._lock:
            size = self._objects.get(member.name, 0)
            kept = self._remove(member.name) or Kept(0, b"")
            if base and (base.number, base.states.saved) != (kept.number, kept.data):
                kept, size = Kept(base.number, base.states.saved), 0
            self._put(member.name, kept._replace(member=member), size)

    def clear(self) -> None:
        """Forget all states."""
        with self._lock:
            self._states.clear()
            self._objects.clear()
            self._bytes = self._object_bytes = 0

    def _put(self, agent: str, kept: Kept, objects_size: int) -> None:
        self._remove(agent)
        if _cost(kept) > MAX_BYTES:
            return
        self._states[agent] = kept
        self._bytes += _cost(kept)
        while self._bytes > MAX_BYTES:
            self._remove(next(iter(self._states)))
        if objects_size:
            self._objects[agent] = objects_size
            self._object_bytes += objects_size
        if objects_size > MAX_OBJECTS:
            self._forget_objects(agent)
        while self._object_bytes > MAX_OBJECTS:
            self._forget_objects(next(iter(self._objects)))

    def _forget_objects(self, agent: str) -> None:
        self._object_bytes -= self._objects.pop(agent)
        if cache := self._states[agent].cache:
            cache.forget_objects()

    def _remove(self, agent: str) -> Kept | None:
        kept = self._states.pop(agent, None)
        if kept:
            self._bytes -= _cost(kept)
            self._object_bytes -= self._objects.pop(agent, 0)
        return kept


def _cost(kept: Kept) -> int:
    return max(len(kept.data), MIN_COST)
