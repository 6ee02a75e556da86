# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Starts threads after a short delay, so that work which ends sooner does not pay for a thread."""

from __future__ import annotations

import logging
import threading

log = logging.getLogger("hawserdb")


class Launcher:
    """Starts each added thread after a delay of one to two intervals, or later under load.

    The launcher has one thread of its own, which exits whenever no thread is pending.
    """

    def __init__(self, interval: float) -> None:
        self._interval = interval
        self._lock = threading.Lock()  # guards the fields below
        self._pending: set[threading.Thread] = set()
        self._is_running = False

    def add(self, thread: threading.Thread) -> None:
        """Schedule the start of a thread."""
        with self._lock:
            if not self._is_running:
                threading.Thread(target=self._run, name="hawserdb launcher", daemon=True).start()
                self._is_running = True
            self._pending.add(thread)

    def cancel(self, thread: threading.Thread) -> bool:
        """Prevent the start of a thread. Return False if the thread has already started."""
        with self._lock:
            was_pending = thread in self._pending
            self._pending.discard(thread)
            return was_pending

    def _run(self) -> None:
        has_warned = False
        while True:
            with self._lock:
                due = self._pending.copy()
                if not due:
                    self._is_running = False
                    return
            self._wait()
            for thread in due:
                try:
                    self._start(thread)
                except (RuntimeError, MemoryError) as error:
                    # The thread stays pending, so the next round tries to start it again.
                    if not has_warned:
                        log.warning(
                            "cannot start the thread %r, retrying; check the process's limits: %r",
                            thread.name,
                            error,
                        )
                    has_warned = True

    def _start(self, thread: threading.Thread) -> None:
        with self._lock:
            if thread in self._pending:
                thread.start()
                self._pending.remove(thread)

    def _wait(self) -> None:
        threading.Event().wait(self._interval)  # not time.sleep, which users' tests often patch
