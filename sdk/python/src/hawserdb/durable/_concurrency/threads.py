# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Orders the steps of a workflow's plain threads before or after the workflow's return."""

from __future__ import annotations

import contextlib
import threading
import weakref
from collections.abc import Callable, Iterator

from ..._base.monotonic import now
from .timers import RECHECK


class Threads:
    """The threads that a workflow has started outside of its steps. It is thread-safe.

    A step that such a thread begins before the workflow returns is recorded. A later one is an
    ordinary call, because no replay follows.
    """

    def __init__(self) -> None:
        self._changed = threading.Condition()
        self._started: weakref.WeakSet[threading.Thread] = weakref.WeakSet()
        self._steps = 0  # in progress
        self._is_closed = False

    def add(self, thread: threading.Thread) -> None:
        """Record a thread that is about to start."""
        with self._changed:
            self._started.add(thread)

    @contextlib.contextmanager
    def step(self) -> Iterator[bool]:
        """Yield whether a step precedes the workflow's return, which then waits for the block."""
        with self._changed:
            is_counted = not self._is_closed
            self._steps += is_counted
        try:
            yield is_counted
        finally:
            with self._changed:
                self._steps -= is_counted
                self._changed.notify_all()

    def close_if_idle(self) -> bool:
        """Do what ``close`` does, unless it may have to wait. Report whether it is done."""
        with self._changed:
            self._is_closed = not self._steps and not self._has_live_thread()
            return self._is_closed

    def close(self, has_unreached: Callable[[], bool], grace: float) -> None:
        """Record the workflow's return, and wait for the steps in progress.

        A replay is faster than its threads. They first get ``grace`` seconds to reach their
        recorded steps.
        """
        end = now() + grace
        while has_unreached() and now() < end:
            with self._changed:
                if not self._has_live_thread():
                    break
                self._changed.wait(RECHECK)
        with self._changed:
            self._is_closed = True
            self._changed.wait_for(lambda: not self._steps)

    def _has_live_thread(self) -> bool:
        return any(thread.is_alive() for thread in self._started)
