# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Transfers states with an idle timeout.

A request fails when it stops making progress, however long it takes.
"""

from __future__ import annotations

import socket
import time
from collections.abc import Callable
from typing import Any, TypeVar

from .places import Place

T = TypeVar("T")

CHUNK_SIZE = 64 * 1024  # bytes per send; a larger body counts as a transfer
# Seconds after which a send shows progress. Earlier sends may only have filled the socket's buffer.
BUFFER_TIME = 0.25
MAX_SILENCE = 2.0  # seconds after which a transfer with a place asks whether it makes progress


class Transfer:
    """Wraps the socket of one request.

    Each socket operation may wait ``limit`` seconds, but not past the deadline ``end``. A request
    can make progress invisibly, in network buffers or while a node processes a large state. So an
    operation that has used half of its time calls ``query_idle`` with the remaining seconds. That
    function returns for how many seconds the request has been idle at the node, or None.

    The transfer reports its progress and its stalls to ``place``.
    """

    def __init__(
        self,
        sock: socket.socket,
        limit: float,
        end: float,
        query_idle: Callable[[float], float | None],
        place: Place | None,
    ) -> None:
        self._sock, self._limit, self._end, self._query_idle = sock, limit, end, query_idle
        self._place = place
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
            if self._place and self.duration > BUFFER_TIME:
                self._place.moved()

    def receive(self) -> bytes:
        """Return the next bytes of the response, or no bytes at the end of the connection."""
        data = self._run_io(self._sock.recv, CHUNK_SIZE)
        self._received += len(data)
        if data and self._received > CHUNK_SIZE:
            self.duration = time.monotonic() - self._started
        if self._place and data and self._received > len(data):  # the first bytes may be an error
            self._place.moved()
        return data

    def _run_io(self, step: Callable[[Any], T], data: Any) -> T:
        deadline = time.monotonic() + self._limit
        while True:
            if time.monotonic() > self._end:
                raise TimeoutError("timed out")
            remaining = min(deadline, self._end) - time.monotonic()
            can_query = remaining > self._limit / 3
            has_place = self._place is not None and self._place.is_admitted
            silence = min(remaining / 2, MAX_SILENCE) if has_place else remaining / 2
            self._sock.settimeout(silence if can_query else max(remaining, 0.001))
            try:
                return step(data)
            except TimeoutError:
                if not can_query:
                    raise
            idle = self._query_idle(remaining / 2)
            self._report(is_moving=idle is not None and idle < silence / 2)
            if idle is not None:
                moved = time.monotonic() - idle
                deadline, self.duration = (
                    max(deadline, moved + self._limit),
                    max(self.duration, moved - self._started),
                )

    def _report(self, *, is_moving: bool) -> None:
        if not self._place:
            return
        if is_moving:
            self._place.moved()
        else:
            self._place.free()
