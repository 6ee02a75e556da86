# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""A client's estimate of the cluster's time."""

from __future__ import annotations

import contextlib
import logging
import math
import os
import threading
import time
import weakref
from collections.abc import Callable
from typing import Any

from .._base.errors import HawserError
from .._base.monotonic import now
from .._base.version import moment

# The response header of a node with a test clock: its time in ms since 1970.
TEST_CLOCK = "test-clock"
RESOLUTION = 0.001  # seconds; nodes truncate the times that they report
READ_TIMEOUT = 5.0  # seconds for one read of a test clock
POLL = 0.2  # seconds between two reads of a test clock during a wait
MAX_AGE = 60.0  # seconds after the last report for which an estimate is recent
MAX_SKEW = 60.0  # seconds by which the clocks may differ without a warning

log = logging.getLogger("hawserdb")

_lock = threading.RLock()  # serializes the corrections of all estimates


def _reset_lock() -> None:
    global _lock
    _lock = threading.RLock()


if hasattr(os, "register_at_fork"):  # a thread of the parent may have held the lock
    os.register_at_fork(after_in_child=_reset_lock)


def has_leader_time(status: dict[str, Any]) -> bool:
    """Report whether a node's status has the leader's time.

    A follower asks the leader only if it is alive. Without a response, the follower reports the
    time of the last write.
    """
    leader = status["leader"]
    if not leader or leader in (status.get("unreported") or ()):
        return False
    return leader == status["node"] or any(
        member["leader"] and member["liveness"] == "alive" for member in status["members"]
    )


class ClusterClock:
    """Returns the cluster's time in seconds since 1970, without a request. Any thread may use it.

    The responses to claims report the time, and the monotonic clock extrapolates it. Before the
    first report, the host's clock is used. A test clock can jump at any moment, so its node reports
    the time in every response, and :meth:`read` and :meth:`poll` make requests. With any other node
    they make none.
    """

    def __init__(self, call: Callable[[float | None], Any]) -> None:
        self.is_test = False
        """Whether the node that responded last has a test clock."""
        self._call = weakref.WeakMethod(call)  # a method of the transport, which owns the clock
        # The cluster's time minus now(), and when a report last raised it.
        self._estimate: tuple[float, float] | None = None
        self._reported_at = self._poll_at = -math.inf
        self._is_skewed = False

    def __call__(self) -> float:
        """Return the estimate."""
        estimate = self._estimate
        return estimate[0] + now() if estimate else time.time()

    @property
    def is_known(self) -> bool:
        """Whether a node has reported the time. Until then, nothing may be deleted by its age."""
        return self._estimate is not None

    def observe(self, time_ms: float | None, since: float) -> None:
        """Correct the estimate with a time that a node has read after the local time ``since``.

        Ignore None and 0. An estimate that agrees with the report stays, so a correct host's clock
        is not disturbed by a slow response.
        """
        if not time_ms:
            return
        with _lock:
            local = now()
            offset, raised_at = self._estimate or (time.time() - local, -math.inf)
            if offset < time_ms / 1000 - local:
                offset, raised_at = time_ms / 1000 - local, local
            # A report that began earlier may precede a jump that another report has shown.
            elif raised_at <= since:
                offset = min(offset, time_ms / 1000 + RESOLUTION - since)
            self._estimate, self._reported_at = (offset, raised_at), local
            skew = offset + local - time.time()
            was_skewed, self._is_skewed = self._is_skewed, abs(skew) > MAX_SKEW and not self.is_test
        if self._is_skewed and not was_skewed:
            log.warning(
                "the cluster's time is %.0f s %s this host's clock; "
                "deadlines follow the cluster's time, so check both clocks",
                abs(skew),
                "ahead of" if skew > 0 else "behind",
            )

    def observe_header(self, value: str | None, since: float) -> None:
        """Handle the header Test-Clock of a node's successful response.

        ``value`` is None if the header is missing.
        """
        self.is_test = value is not None and value.isdecimal()
        if value and self.is_test:
            self.observe(int(value), since)

    def read(self) -> float:
        """Return the time, including every jump of a test clock so far.

        If the node is down, return the estimate.
        """
        call = self._call() if self.is_test else None
        if call:
            with contextlib.suppress(HawserError):
                call(READ_TIMEOUT)
        return self()

    def recent(self) -> float:
        """Return the time for a client that may make no claims.

        Request the time if no node has reported it within MAX_AGE, or if the node has a test clock.
        """
        call, since = self._call(), now()
        if call is None or since - self._reported_at < MAX_AGE:
            return self.read()
        status = call(None).json()
        if has_leader_time(status):
            self.observe(1000 * moment(status["machine_time"]).timestamp(), since)
        return self()

    def poll(self) -> None:
        """Read a test clock in the background, unless that was done just now.

        A wait calls it regularly to notice a jump.
        """
        if self.is_test and now() >= self._poll_at:
            # This is a time and not a flag, because the thread does not survive a fork.
            self._poll_at = now() + 2 * READ_TIMEOUT
            threading.Thread(
                target=self._poll, args=[now()], name="hawserdb clock", daemon=True
            ).start()

    def _poll(self, began: float) -> None:
        self.read()
        self._poll_at = began + POLL
