# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Tracks which of a client's URLs is the leader.

docs/reference/http-conventions.md describes the rules.
"""

from __future__ import annotations

import re

from .._base.monotonic import now

HEADER = "raft-role"
# Seconds after which a call returns to the usual node; replacing a frozen leader takes longer.
ATTEMPT = 0.5
PROBE_TIMEOUT = 1.0  # seconds for a node to report its role
MIN_PAUSE, MAX_PAUSE = 5.0, 300.0  # seconds between two searches in one term
_ROLE = re.compile(r"(leader|follower); term=([0-9]{1,15})")


class Leader:
    """The leader's endpoint, and the time of the next search.

    It has no lock, because a race can only cause an extra search or a save through a follower.
    """

    def __init__(self) -> None:
        self.index: int | None = None
        """The endpoint that has reported to be the leader, and has not failed since."""
        self._term = 0
        self._pause, self._search_at = MIN_PAUSE, 0.0

    def observe(self, index: int, role: str) -> bool:
        """Handle the role in an endpoint's response to a save.

        Report whether the caller should search for the leader.
        """
        match = _ROLE.fullmatch(role)
        if match and match[1] == "leader":
            self.index = index
        else:
            self.drop(index)
        if not match:
            return False
        term = int(match[2])
        if term > self._term:
            self._term, self._pause, self._search_at = term, MIN_PAUSE, 0.0
        if self.index is not None or now() < self._search_at:
            return False
        self._search_at, self._pause = now() + self._pause, min(2 * self._pause, MAX_PAUSE)
        return True

    def drop(self, index: int) -> None:
        """Stop using an endpoint as the leader. The next search needs a pause or a new term."""
        if self.index == index:
            self.index, self._search_at = None, now() + self._pause
