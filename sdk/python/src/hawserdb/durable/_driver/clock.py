# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The clock by which the sleeps, retries and deadlines of a run are measured."""

from __future__ import annotations

from ..._transport.clock import ClusterClock

TICK = 0.25  # seconds between periodic checks of a run, such as whether this process still owns it


class Clock:
    """The cluster's time in seconds since 1970.

    Tests set ``skips``. The clock then jumps ahead whenever the run has nothing to do but sleep.
    """

    def __init__(self, cluster: ClusterClock, *, skips: bool = False) -> None:
        self.cluster = cluster
        self.skips = skips
        self.tick = TICK / 10 if skips else TICK
        self._skipped = 0.0

    def __call__(self) -> float:
        """Return the time."""
        return self.cluster() + self._skipped

    def read(self) -> float:
        """Return the current time, for computing a new deadline.

        If the server uses a test clock, this method asks the server, because a test may have
        advanced that clock.
        """
        return self.cluster.read() + self._skipped

    def skip_to(self, moment: float) -> None:
        """Advance the clock to a time, unless that time has passed."""
        self._skipped += max(moment - self(), 0)
