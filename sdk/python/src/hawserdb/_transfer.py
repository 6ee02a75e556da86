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

CHUNK_SIZE = 64 * 1024  # bytes that are sent at a time; a longer body is a long one


class Transfer(io.RawIOBase):
    """The socket of one request. Each step on it may wait ``limit`` seconds, and none beyond the moment ``end``.

    Buffers on the way hide whether a request moves, and so does a node that works on a large state. So a step
    that has waited for half its time calls ``ask`` with the seconds that are left. It returns for how many
    seconds the request has stood still at the node, or None.
    """

    def __init__(self, sock: socket.socket, limit: float, end: float, query_idle: Callable[[float], float | None]) -> None:
        self._sock, self._limit, self._end, self._query_idle = sock, limit, end, query_idle
        self._file = sock.makefile("rb", 0)  # keeps the socket open when its connection is closed before the answer is read
        self._started = time.monotonic()
        self._received = 0
        self.duration = 0.0
        """Seconds from the beginning to the newest movement of a state."""

    def send(self, body: bytes) -> None:
        """Send a long body."""
        rest = memoryview(body)
        while rest:
            rest = rest[self._run_io(self._sock.send, rest[:CHUNK_SIZE]) :]
            self.duration = time.monotonic() - self._started

    def readinto(self, buffer: Any) -> int:
        """Receive the next bytes of the answer."""
        count = self._run_io(self._sock.recv_into, buffer)
        self._received += count
        if count and self._received > CHUNK_SIZE:
            self.duration = time.monotonic() - self._started
        return count

    def _run_io(self, step: Callable[[Any], int], data: Any) -> int:
        deadline = time.monotonic() + self._limit
        while True:
            if time.monotonic() > self._end:
                raise TimeoutError("timed out")
            remaining = min(deadline, self._end) - time.monotonic()
            can_query = remaining > self._limit / 3
            self._sock.settimeout(remaining / 2 if can_query else max(remaining, 0.001))
            try:
                return step(data)
            except TimeoutError:
                if not can_query:
                    raise
            idle = self._query_idle(remaining / 2)
            if idle is not None:
                moved = time.monotonic() - idle
                deadline, self.duration = max(deadline, moved + self._limit), max(self.duration, moved - self._started)

    def response(self, _sock: socket.socket, *args: Any, **kwargs: Any) -> http.client.HTTPResponse:
        """Return an answer that is read through this object; the ``response_class`` of a connection."""
        return http.client.HTTPResponse(self, *args, **kwargs)  # type: ignore[arg-type]  # it calls only makefile

    def makefile(self, _mode: str) -> io.BufferedReader:
        """Return the answer as a file, as a socket does."""
        return io.BufferedReader(self)

    def readable(self) -> bool:
        """Tell that the answer can be read."""
        return True

    def close(self) -> None:
        """Let go of the socket."""
        self._file.close()
        super().close()
