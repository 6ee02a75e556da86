# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Schedules the polls for messages of a client with many claims.

Long polls save CPU time, but a poll notices a frozen node only when its response is overdue. The
polls at one node therefore end one after another, and the first overdue poll aborts the others.
Because the polls themselves test the node, this also works behind a load balancer.
"""

from __future__ import annotations

import collections
import contextlib
import math
import threading
from collections.abc import Iterator

from .._base.errors import OutcomeUnknown
from .._base.monotonic import now
from .._transport.interrupt import Interrupt

MAX_POLL_RATE = 50  # polls that end per second at one node, unless they have the max wait
# Min seconds between two aborts of a node's polls. Each aborted poll needs a new connection, which
# adds to the load of a node that is only slow.
MIN_ABORT_INTERVAL = 20.0


class LongPolls:
    """The long polls of one client. A node is identified by the index of its endpoint."""

    def __init__(self) -> None:
        # Guards the fields below. The garbage collector may close a poll's coroutine at any time.
        self._lock = threading.RLock()
        self._nodes: dict[Interrupt, int] = {}  # the node of each poll
        # The number of polls, by their node and the second in which they end.
        self._ends = collections.Counter[tuple[int, int]]()
        self._aborted_at: dict[int, float] = {}  # by node

    @contextlib.contextmanager
    def open(
        self, node: int, interrupt: Interrupt, min_wait: float, max_wait: float
    ) -> Iterator[float]:
        """Register a poll during a block, and return the shortest wait within MAX_POLL_RATE.

        The block must make only one attempt, so that the poll stays at its node.
        """
        with self._lock:
            at, wait = now(), min_wait
            while wait < max_wait and self._ends[node, int(at + wait)] >= MAX_POLL_RATE:
                wait = min(wait + 1, max_wait)
            end = node, int(at + wait)
            self._ends[end] += 1
            self._nodes[interrupt] = node
        try:
            yield wait
        except OutcomeUnknown as error:  # the request was sent
            if isinstance(error.__cause__, TimeoutError):
                self._abort(node)
            raise
        finally:
            with self._lock:
                del self._nodes[interrupt]
                self._ends[end] -= 1
                if not self._ends[end]:
                    del self._ends[end]

    def _abort(self, node: int) -> None:
        """Abort the polls at a node, unless that was done recently."""
        with self._lock:
            if now() - self._aborted_at.get(node, -math.inf) < MIN_ABORT_INTERVAL:
                return
            self._aborted_at[node] = now()
            polls = self._nodes.copy()
        for interrupt, other in polls.items():
            if other == node:
                interrupt.abort()
