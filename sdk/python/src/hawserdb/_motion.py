# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Requests that carry states: they are given up when nothing moves, not when they take long."""

from __future__ import annotations

import http.client
import io
import socket
import time
from collections.abc import Callable
from typing import Any

PIECE = 64 * 1024  # bytes that are sent at a time; a longer body is a long one


class Motion(io.RawIOBase):
    """The socket of one request. Each step on it may wait ``limit`` seconds, and none beyond the moment ``end``.

    Buffers on the way hide whether a request moves, and so does a node that works on a large state. So a step
    that has waited for half its time calls ``ask`` with the seconds that are left. It returns for how many
    seconds the request has stood still at the node, or None.
    """

    def __init__(self, sock: socket.socket, limit: float, end: float, ask: Callable[[float], float | None]) -> None:
        self._sock, self._limit, self._end, self._ask = sock, limit, end, ask
        self._held = sock.makefile("rb", 0)  # keeps the socket open when its connection is closed before the answer is read
        self._began = time.monotonic()
        self._received = 0
        self.lasted = 0.0
        """Seconds from the beginning to the newest movement of a state."""

    def send(self, body: bytes) -> None:
        """Send a long body."""
        rest = memoryview(body)
        while rest:
            rest = rest[self._patiently(self._sock.send, rest[:PIECE]) :]
            self.lasted = time.monotonic() - self._began

    def readinto(self, buffer: Any) -> int:
        """Receive the next bytes of the answer."""
        count = self._patiently(self._sock.recv_into, buffer)
        self._received += count
        if count and self._received > PIECE:
            self.lasted = time.monotonic() - self._began
        return count

    def _patiently(self, step: Callable[[Any], int], data: Any) -> int:
        due = time.monotonic() + self._limit
        while True:
            if time.monotonic() > self._end:
                raise TimeoutError("timed out")
            left = min(due, self._end) - time.monotonic()
            asks = left > self._limit / 3
            self._sock.settimeout(left / 2 if asks else max(left, 0.001))
            try:
                return step(data)
            except TimeoutError:
                if not asks:
                    raise
            still = self._ask(left / 2)
            if still is not None:
                moved = time.monotonic() - still
                due, self.lasted = max(due, moved + self._limit), max(self.lasted, moved - self._began)

    def response(self, _sock: socket.socket, *args: Any, **more: Any) -> http.client.HTTPResponse:
        """Return an answer that is read through this object; the ``response_class`` of a connection."""
        return http.client.HTTPResponse(self, *args, **more)  # type: ignore[arg-type]  # it calls only makefile

    def makefile(self, _mode: str) -> io.BufferedReader:
        """Return the answer as a file, as a socket does."""
        return io.BufferedReader(self)

    def readable(self) -> bool:
        """Tell that the answer can be read."""
        return True

    def close(self) -> None:
        """Let go of the socket."""
        self._held.close()
        super().close()
