# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Limits the large transfers of a client, so that they do not crowd its renewals off a link."""

from __future__ import annotations

import collections
import contextlib
import math
import os
import threading
import time

from .._tasks.scheduler import blocking
from .._tasks.waits import Wait, can_suspend
from .interrupt import Interrupt

MAX_TRANSFERS = 8  # concurrent transfers of one client


class NoPlace(Exception):
    """A response has turned out to be large, and all places are taken."""


class Places:
    """The places for the large transfers of one client. Waiting calls get them in order."""

    def __init__(self) -> None:
        self.moved_at = -math.inf
        """The last time at which any large transfer made progress."""
        self._reset()

    def _reset(self) -> None:
        self._pid = os.getpid()
        # Guards the fields below. It is reentrant, because a signal handler may save.
        self._lock = threading.RLock()
        self._holders: set[Place] = set()
        self._waiting: collections.OrderedDict[Place, Wait] = collections.OrderedDict()

    def enter(self, place: Place, wait: Wait | None = None) -> bool:
        """Take a free place and return True. Otherwise ``wait`` ends when the caller has one."""
        if self._pid != os.getpid():  # the holders are threads of the parent process
            self._reset()
        with self._lock:
            if place in self._holders or len(self._holders) < MAX_TRANSFERS:
                self._holders.add(place)
                return True
            if wait:
                self._waiting[place] = wait  # an existing entry keeps its position
            return False

    def exceed(self, place: Place) -> None:
        """Take a place, even if none is free."""
        with self._lock:
            self._waiting.pop(place, None)
            self._holders.add(place)

    def leave(self, place: Place) -> None:
        """Free a place or stop waiting for one."""
        with self._lock:
            self._waiting.pop(place, None)
            self._holders.discard(place)
            if not self._waiting or len(self._holders) >= MAX_TRANSFERS:
                return
            successor, wait = self._waiting.popitem(last=False)
            self._holders.add(successor)
        wait.end()


class Place:
    """The place of one attempt. The attempt does not count against the limit while it stalls."""

    def __init__(self, places: Places) -> None:
        self._places = places
        self.is_admitted = False
        """Whether the attempt may transfer a large body."""

    async def take(self, timeout: float, interrupt: Interrupt | None = None) -> None:
        """Wait for a free place, or until no transfer has made progress for ``timeout`` seconds.

        The interrupt ends the wait too.
        """
        places, began = self._places, time.monotonic()
        self.is_admitted = True
        while True:
            wait = Wait(max(began, places.moved_at) + timeout - time.monotonic())
            if places.enter(self, wait):
                return
            if wait.timeout <= 0 or (interrupt and interrupt.fired.is_set()):
                places.exceed(self)
                return
            with interrupt.ending(wait) if interrupt else contextlib.nullcontext():
                if await can_suspend():
                    await wait
                else:
                    with blocking():  # small calls need the threads of the pool
                        wait.block()

    def require(self) -> None:
        """Take a free place, or raise NoPlace."""
        if not self._places.enter(self):
            raise NoPlace
        self.is_admitted = True

    def moved(self) -> None:
        """Record that the transfer has made progress."""
        if self.is_admitted:
            self._places.moved_at = time.monotonic()
            self._places.exceed(self)

    def free(self) -> None:
        """Give the place to the next call, because the transfer has ended or stalls."""
        if self.is_admitted:
            self._places.leave(self)
