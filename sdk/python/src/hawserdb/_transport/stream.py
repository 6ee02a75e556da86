# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Reads a response while it arrives, such as server-sent events."""

from __future__ import annotations

import http.client
import socket
import threading
import weakref

from .endpoint import receive, shut_down
from .http1 import Response

MAX_LINE = 64 << 20  # bytes


class Stream:
    """The unread body of a response, which owns its connection.

    Each read fails after ``timeout`` seconds of silence.
    """

    def __init__(self, sock: socket.socket, response: Response, timeout: float) -> None:
        sock.settimeout(timeout)
        self._sock, self._response, self._timeout = sock, response, timeout
        self._buffer = bytearray(response.take())
        # Guards the fields below; a signal handler may close the stream.
        self._lock = threading.RLock()
        self._is_reading = self._is_closed = False
        self._close_socket = weakref.finalize(self, sock.close)
        self._close_socket.atexit = False  # a daemon thread may still be reading

    async def readline(self) -> bytes:
        """Return the next line with its line break, or no bytes at the end.

        Run it as the module _tasks.waits describes. A broken, silent or closed connection raises
        OSError or HTTPException.
        """
        searched = 0
        while (
            not (end := self._buffer.find(b"\n", searched) + 1) and not self._response.is_complete
        ):
            searched = len(self._buffer)
            if searched > MAX_LINE:
                raise http.client.HTTPException(f"a line of the response exceeds {MAX_LINE} bytes")
            self._response.feed(await self._receive())
            self._buffer += self._response.take()
        line = bytes(self._buffer[: end or None])
        del self._buffer[: len(line)]
        return line

    def has_buffered(self, text: bytes) -> bool:
        """Report whether the bytes that have arrived and are still unread contain ``text``."""
        return text in self._buffer

    async def _receive(self) -> bytes:
        with self._lock:
            self._is_reading = True
        try:
            if self._is_closed:
                raise ConnectionAbortedError("the stream was closed")
            return await receive(self._sock, self._timeout)
        finally:
            with self._lock:
                self._is_reading = False
                if self._is_closed:
                    self._close_socket()

    def close(self) -> None:
        """Close the connection. Any thread may call this method."""
        with self._lock:
            self._is_closed = True
            shut_down(self._sock)
            # A waiting reader closes the socket itself, so that it never waits for a reused
            # descriptor.
            if not self._is_reading:
                self._close_socket()
