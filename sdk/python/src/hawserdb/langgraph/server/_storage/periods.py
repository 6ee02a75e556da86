# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Times the batches of events of all runs in a process."""

from __future__ import annotations

import asyncio
import collections
import math
import statistics

PERIOD, MAX_PERIOD = 0.1, 0.4  # seconds
LAG_FACTOR = 10  # a period lasts this many times the event loop's lag
LAG_PERIODS = 3  # that lag is the median of this many periods
SENDING_TIME = 0.03  # seconds after the end of a period, in which its writers send their batches


class Periods:
    """Lets all writers send their batches together, so that the batches share a request.

    A batch costs as much CPU time as several tokens. If many runs make the event loop lag, the
    periods therefore become longer. A single stall, such as a garbage collection, does not count.
    """

    def __init__(self) -> None:
        self._ended: asyncio.Event | None = None  # None between two periods
        self._due = 0.0  # the planned end of the newest period
        self._writers = 0  # that have waited for the newest period
        self._last_end = -math.inf
        # The seconds by which the last writer woke late, for each of the last periods.
        self._lags = collections.deque([0.0], LAG_PERIODS)

    @property
    def has_just_ended(self) -> bool:
        """Whether the writers of a period are now sending their batches."""
        return asyncio.get_running_loop().time() < self._last_end + SENDING_TIME

    async def wait(self, pause: float) -> None:
        """Wait for the end of the current period, or of a new one of at least ``pause`` seconds."""
        ended = self._ended or self._begin(pause)
        self._writers += 1
        due = self._due
        await ended.wait()
        self._lags[-1] = asyncio.get_running_loop().time() - due

    def _begin(self, pause: float) -> asyncio.Event:
        loop = asyncio.get_running_loop()
        start = self._last_end if self.has_just_ended else loop.time()
        lag = statistics.median_low(self._lags)
        length = min(LAG_FACTOR * lag, PERIOD * self._writers, MAX_PERIOD)
        self._due = start + max(length, PERIOD, pause)
        self._writers = 0
        self._ended = asyncio.Event()
        loop.call_at(self._due, self._end, self._ended)
        return self._ended

    def _end(self, ended: asyncio.Event) -> None:
        self._ended = None
        self._last_end = asyncio.get_running_loop().time()
        self._lags.append(self._last_end - self._due)
        ended.set()
