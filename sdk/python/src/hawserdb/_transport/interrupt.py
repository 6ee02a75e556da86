# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Ends a waiting call from another thread."""

from __future__ import annotations

import contextlib
import socket
import threading
from collections.abc import Callable, Iterator

from .._tasks.waits import Notifier, Wait
from .endpoint import shut_down

# Seconds for which an interrupted call waits for a response that may be on its way.
HANG_UP_TIMEOUT = 1.0


class Interrupt:
    """Lets another thread end a waiting call early."""

    def __init__(self, clock: Callable[[], float]) -> None:
        self._clock, self._lock = clock, threading.RLock()  # a signal handler may close a watch
        self._socket: socket.socket | None = None
        self._changed = Notifier()
        self.fired = threading.Event()
        self.sent_at = clock()
        """When the last attempt of the call began."""

    def fire(self) -> None:
        """End or prevent the call.

        The call still returns a response that the node had already sent.
        """
        if not self.fired.is_set():
            self.fired.set()
            self._changed.notify()
            if self._shut_down(socket.SHUT_WR):
                # The node cancels a request when its sender hangs up.
                timer = threading.Timer(HANG_UP_TIMEOUT, self._shut_down, [socket.SHUT_RDWR])
                timer.daemon = True
                timer.start()

    def abort(self) -> None:
        """End or prevent the call, without waiting for a response that the node may have sent."""
        self.fired.set()
        self._changed.notify()
        self._shut_down(socket.SHUT_RDWR)

    async def wait(self, seconds: float) -> bool:
        """Wait for the interrupt or for some seconds, and report whether it has fired."""
        return await self._changed.wait_for(self.fired.is_set, seconds)

    @contextlib.contextmanager
    def ending(self, wait: Wait) -> Iterator[None]:
        """End a wait if the interrupt has fired, or fires during a block."""
        self._changed.add(wait)
        try:
            if self.fired.is_set():
                wait.end()
            yield
        finally:
            self._changed.discard(wait)

    @contextlib.contextmanager
    def attempt(self, connection: socket.socket) -> Iterator[None]:
        """Make one attempt interruptible for the duration of a block."""
        with self._lock:
            if self.fired.is_set():
                raise ConnectionAbortedError("the call was interrupted")
            self._socket, self.sent_at = connection, self._clock()
        try:
            yield
        finally:
            with self._lock:
                self._socket = None

    def _shut_down(self, how: int) -> bool:
        with self._lock:
            if self._socket:
                shut_down(self._socket, how)
            return bool(self._socket)
