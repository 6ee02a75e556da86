# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Transfers states with an idle timeout: a request fails when it stops making progress, however long it takes."""

from __future__ import annotations

import http.client
import io
import socket
import time
from collections.abc import Callable
from typing import Any

CHUNK_SIZE = 64 * 1024  # bytes per send; a larger body counts as a transfer


class Transfer(io.RawIOBase):
    """Wraps the socket of one request. Each socket operation may wait ``limit`` seconds, but not past the deadline ``end``.

    A request can make progress invisibly, in network buffers or while a node processes a large state. So an
    operation that has used half of its time calls ``query_idle`` with the remaining seconds. That function returns
    for how many seconds the request has been idle at the node, or None.
    """

    def __init__(self, sock: socket.socket, limit: float, end: float, query_idle: Callable[[float], float | None]) -> None:
        self._sock, self._limit, self._end, self._query_idle = sock, limit, end, query_idle
        self._file = sock.makefile("rb", 0)  # keeps the socket open if its connection is closed before the response is read
        self._started = time.monotonic()
        self._received = 0
        self.duration = 0.0
        """Seconds from the start of the request to the last progress of the transfer."""

    def send(self, body: bytes) -> None:
        """Send a large body in chunks."""
        rest = memoryview(body)
        while rest:
            rest = rest[self._run_io(self._sock.send, rest[:CHUNK_SIZE]) :]
            self.duration = time.monotonic() - self._started

    def readinto(self, buffer: Any) -> int:
        """Receive the next bytes of the response."""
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
        """Return a response that reads through this object. This method serves as a connection's ``response_class``."""
        return http.client.HTTPResponse(self, *args, **kwargs)  # type: ignore[arg-type]  # it calls only makefile

    def makefile(self, _mode: str) -> io.BufferedReader:
        """Return a buffered reader for the response, as a socket does."""
        return io.BufferedReader(self)

    def readable(self) -> bool:
        """Report that the response is readable."""
        return True

    def close(self) -> None:
        """Release the socket."""
        self._file.close()
        super().close()
