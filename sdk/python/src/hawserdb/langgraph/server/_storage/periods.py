# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Times the batches of events of all runs in a process."""

from __future__ import annotations

import asyncio

PERIOD, MAX_PERIOD = 0.1, 0.4  # seconds
LAG_FACTOR = 10  # a period lasts this many times the event loop's lag


class Periods:
    """Lets all writers send their batches together, so that the batches share a request.

    A batch costs as much CPU time as several tokens. If many runs make the event loop lag, the
    periods therefore become longer.
    """

    def __init__(self) -> None:
        self._end = 0.0  # of the current period
        self._lag = 0.0  # seconds by which the last writer woke late
        self._writers = 0  # that have waited for the current period

    async def wait(self) -> None:
        """Wait for the end of the current period, or of a new one."""
        loop = asyncio.get_running_loop()
        if loop.time() >= self._end:
            length = min(LAG_FACTOR * self._lag, PERIOD * self._writers, MAX_PERIOD)
            self._end = loop.time() + max(length, PERIOD)
            self._writers = 0
        self._writers += 1
        end = self._end
        await asyncio.sleep(end - loop.time())
        self._lag = loop.time() - end
        if self._end == end:  # uvloop rounds to milliseconds, so its clock may not show the end yet
            self._end = 0.0


periods = Periods()
