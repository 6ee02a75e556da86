# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Opens, pools and reads the connections to a node."""

from __future__ import annotations

import collections
import contextlib
import os
import socket
import ssl
import time
from collections.abc import Callable
from urllib.parse import urlsplit

from .._base.errors import Invalid
from .._tasks.waits import Wait, can_suspend
from .credentials import Credentials

DEFAULT_URL = "http://127.0.0.1:7480"
# Seconds that an idle connection is kept; nodes close idle connections after 60.
IDLE_TIMEOUT = 30.0
# The max number of idle connections to one node, so that a burst of calls does not keep the process
# at its open-file limit.
MAX_IDLE = 128
RECEIVE_SIZE = 64 << 10  # bytes per read from a socket

Guard = Callable[[socket.socket], contextlib.AbstractContextManager[object]]
"""Lets another thread shut a socket down during a block."""


class Endpoint:
    """The address of one node, with its pool of idle connections."""

    def __init__(self, url: str, credentials: Credentials) -> None:
        parts = urlsplit(url if "//" in url else "http://" + url)
        has_path_or_query = parts.path.strip("/") or parts.query
        if parts.scheme not in ("http", "https") or not parts.hostname or has_path_or_query:
            raise Invalid(
                f"{url!r} is neither a node address such as {DEFAULT_URL} nor a folder "
                "such as file:agents.hawser"
            )
        self.url = f"{parts.scheme}://{parts.netloc}"
        self._tls = credentials if parts.scheme == "https" else None
        self._host = parts.hostname
        self.is_local = self._host in ("localhost", "::1") or self._host.startswith("127.")
        self._port = parts.port or (443 if self._tls else 7480)
        try:
            name = self._host if self._host.isascii() else self._host.encode("idna").decode()
        except UnicodeError:
            raise Invalid(f"{url!r} has an invalid international host name") from None
        name = f"[{name.partition('%')[0]}]" if ":" in name else name
        self.authority = (
            name if self._port == (443 if self._tls else 80) else f"{name}:{self._port}"
        )
        """The value of the Host header."""
        self.generation = 0
        """Increases with each call of :meth:`close`."""
        self._is_retired = False
        self._reset()

    def _reset(self) -> None:
        self._pid = os.getpid()
        self._idle: collections.deque[tuple[float, socket.socket]] = collections.deque()

    def acquire(self, timeout: float, guard: Guard | None = None) -> socket.socket:
        """Return a connection for exclusive use, or open one within ``timeout``.

        A forked process opens its own connections.
        """
        if self._pid != os.getpid():
            self._close_idle()
            self._reset()
        while self._idle:
            try:
                since, sock = self._idle.pop()
            except IndexError:  # another thread took the last one
                break
            if time.monotonic() - since < IDLE_TIMEOUT:
                return sock
            sock.close()
        return self._connect(timeout, guard)

    def _connect(self, timeout: float, guard: Guard | None) -> socket.socket:
        context = self._tls.tls() if self._tls else None
        sock = (
            self._dial(timeout, guard)
            if guard
            else socket.create_connection((self._host, self._port), timeout)
        )
        try:
            with contextlib.suppress(OSError):
                sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            if context:
                sock = context.wrap_socket(
                    sock, server_hostname=self._host, do_handshake_on_connect=False
                )
                with (guard or contextlib.nullcontext)(sock):
                    sock.do_handshake()
        except BaseException:
            sock.close()
            raise
        return sock

    def _dial(self, timeout: float, guard: Guard) -> socket.socket:
        """Do what ``socket.create_connection`` does, under a guard."""
        error = OSError(f"{self._host} has no address")
        for family, kind, protocol, _, address in socket.getaddrinfo(
            self._host, self._port, type=socket.SOCK_STREAM
        ):
            try:
                with contextlib.ExitStack() as on_error:
                    sock = on_error.enter_context(socket.socket(family, kind, protocol))
                    sock.settimeout(timeout)
                    with guard(sock):
                        sock.connect(address)
                    on_error.pop_all()
                    return sock
            except OSError as cause:
                error = cause
        raise error

    def release(self, sock: socket.socket, generation: int) -> None:
        """Put a connection into the pool, or close it if it is from an earlier ``generation``.

        Also close the oldest connection if it has expired or the pool is full.
        """
        if generation != self.generation:
            sock.close()
            return
        at = time.monotonic()
        self._idle.append((at, sock))
        try:
            if len(self._idle) > MAX_IDLE or at - self._idle[0][0] >= IDLE_TIMEOUT:
                self._idle.popleft()[1].close()
        except IndexError:  # other threads have emptied the pool
            pass
        if self._is_retired or generation != self.generation:
            # Another thread may have called close since the check above.
            self._close_idle()

    def close(self) -> None:
        """Close the idle connections. The connections in use are closed when they are released."""
        self.generation += 1
        self._close_idle()

    def _close_idle(self) -> None:
        with contextlib.suppress(IndexError):
            while True:
                self._idle.pop()[1].close()

    def retire(self) -> None:
        """Close the idle connections, and every connection that is released later."""
        self._is_retired = True
        self.close()


def shut_down(sock: socket.socket, how: int = socket.SHUT_RDWR) -> None:
    """Shut down a connection, which wakes a thread or coroutine that waits for it."""
    with contextlib.suppress(OSError):
        socket.socket.shutdown(sock, how)  # the method of a TLS socket would stop decrypting


async def receive(sock: socket.socket, timeout: float) -> bytes:
    """Return the next bytes of a connection, or no bytes at its end.

    ``timeout`` must be the socket's timeout.
    """
    if not await can_suspend():
        return sock.recv(RECEIVE_SIZE)
    end = time.monotonic() + timeout
    sock.setblocking(False)  # a readable TLS socket may have no application data
    try:
        while True:
            try:
                return sock.recv(RECEIVE_SIZE)
            except (BlockingIOError, ssl.SSLWantReadError, ssl.SSLWantWriteError):
                pass
            remaining = end - time.monotonic()
            if remaining <= 0:
                raise TimeoutError("timed out")
            await Wait(remaining, sock)
    finally:
        sock.settimeout(timeout)
