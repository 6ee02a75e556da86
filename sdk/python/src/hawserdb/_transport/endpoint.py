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
from collections.abc import Sequence
from urllib.parse import urlsplit

from .._base.errors import Invalid
from .._tasks.waits import Wait, can_suspend
from .credentials import Credentials
from .dial import Dial, Guard
from .host import Host, host_of

DEFAULT_URL = "http://127.0.0.1:7480"
# Seconds that an idle connection is kept; nodes close idle connections after 60.
IDLE_TIMEOUT = 30.0
# The max number of idle connections to one node, so that a burst of calls does not keep the process
# at its open-file limit.
MAX_IDLE = 128
RECEIVE_SIZE = 64 << 10  # bytes per read from a socket
REDIAL_INTERVAL = 2.0  # seconds after which a connection that hangs gets a competitor
MAX_UNFINISHED = 16  # the max number of dials to one node that wait for a later attempt
# The TCP options that end a connection after 6 s without an acknowledgement. No system has all.
_KEEP_ALIVE = {"TCP_KEEPIDLE": 2, "TCP_KEEPALIVE": 2, "TCP_KEEPINTVL": 1, "TCP_KEEPCNT": 4}
_USER_TIMEOUT_MS = 6000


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
        self.host = host_of(self._host, self._port)
        self.alternatives: Sequence[Host] = ()
        """The hosts of the client's other endpoints."""
        self.generation = 0
        """Increases with each call of :meth:`close`."""
        self._is_retired = False
        self._reset()

    def _reset(self) -> None:
        self._pid = os.getpid()
        self._idle: collections.deque[tuple[float, socket.socket]] = collections.deque()
        self._unfinished: collections.deque[Dial] = collections.deque()

    @property
    def idle_count(self) -> int:
        """The number of idle connections."""
        return len(self._idle)

    def acquire(self, timeout: float, guard: Guard | None = None) -> socket.socket:
        """Return a connection for exclusive use, or open one within ``timeout``.

        A forked process opens its own connections.
        """
        self._reset_after_fork()
        while self._idle:
            try:
                since, sock = self._idle.pop()
            except IndexError:  # another thread took the last one
                break
            if time.monotonic() - since < IDLE_TIMEOUT:
                return sock
            sock.close()
        return self._connect(timeout, guard)

    def acquire_new(self, timeout: float, guard: Guard | None = None) -> socket.socket:
        """Open a connection for a request that cannot be repeated, because an idle one may be dead.

        It replaces an idle connection, so that such requests do not fill the pool.
        """
        self._reset_after_fork()
        with contextlib.suppress(IndexError):
            self._idle.popleft()[1].close()
        return self._connect(timeout, guard)

    def _reset_after_fork(self) -> None:
        if self._pid != os.getpid():
            self.close_idle()
            self._close_unfinished()
            self._reset()

    def _connect(self, timeout: float, guard: Guard | None) -> socket.socket:
        """Open a connection. After a timeout, the next call continues the same dial."""
        context = self._tls.tls() if self._tls else None
        addresses = self.host.resolve(timeout, self.alternatives, is_verified=bool(context))
        end = time.monotonic() + timeout
        dial = self._take_unfinished()
        with contextlib.ExitStack() as cleanup:
            cleanup.callback(dial.close)
            while True:
                sock = dial.run(addresses, context, min(timeout, REDIAL_INTERVAL), guard)
                if sock:
                    return sock
                timeout = end - time.monotonic()
                if timeout <= 0:
                    break
                addresses = self.host.resolve(timeout, self.alternatives, is_verified=bool(context))
            cleanup.pop_all()
        self._keep_unfinished(dial)
        raise TimeoutError("timed out while connecting")

    def has_late_connection(self) -> bool:
        """Report whether the node has responded to a dial after its attempt timed out."""
        try:
            dial = self._unfinished.pop()
        except IndexError:
            return False
        try:
            return not self._idle and dial.has_progress()
        finally:
            self._keep_unfinished(dial)

    def close_one_dial(self) -> None:
        """Close an unfinished dial, because one call fewer needs a connection."""
        self._take_unfinished().close()

    def close_expired_dials(self) -> None:
        """Close the unfinished dials that no call has continued in time."""
        for _ in range(len(self._unfinished)):
            try:
                dial = self._unfinished.popleft()
            except IndexError:  # another thread took the last one
                return
            if not dial.has_expired():
                self._keep_unfinished(dial)

    def _take_unfinished(self) -> Dial:
        try:
            return self._unfinished.pop()
        except IndexError:
            return Dial(self._host)

    def _keep_unfinished(self, dial: Dial) -> None:
        if self._is_retired or len(self._unfinished) >= MAX_UNFINISHED:
            dial.close()
        else:
            self._unfinished.append(dial)

    def _close_unfinished(self) -> None:
        while self._unfinished:
            self.close_one_dial()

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
            self.close_idle()

    def close(self) -> None:
        """Close the idle connections. The connections in use are closed when they are released."""
        self.generation += 1
        self.close_idle()
        self._close_unfinished()

    def close_idle(self) -> None:
        """Close the idle connections."""
        with contextlib.suppress(IndexError):
            while True:
                self._idle.pop()[1].close()

    def retire(self) -> None:
        """Close the idle connections, and every connection that is released later."""
        self._is_retired = True
        self.close()


def set_keep_alive(sock: socket.socket, is_on: bool) -> None:
    """Start or stop the probes with which the system detects that a silent connection is dead.

    They must be off during an upload, which they would end if the node paused reading.
    """
    options = {"TCP_USER_TIMEOUT": 0}
    if is_on:
        options = {**_KEEP_ALIVE, "TCP_USER_TIMEOUT": _USER_TIMEOUT_MS}
    with contextlib.suppress(OSError):  # the request's timeout still applies
        sock.setsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE, is_on)
        for name, value in options.items():
            if hasattr(socket, name):
                sock.setsockopt(socket.IPPROTO_TCP, getattr(socket, name), value)


def shut_down(sock: socket.socket, how: int = socket.SHUT_RDWR) -> None:
    """Shut down a connection, which wakes a thread or coroutine that waits for it."""
    # The method of a TLS socket would stop decrypting, so use that of its base class. Under
    # eventlet, that class is not socket.socket, and a plain socket only delegates the method.
    bases = [base for base in type(sock).__mro__ if "shutdown" in vars(base)]
    with contextlib.suppress(OSError):
        if bases:
            vars(bases[-1])["shutdown"](sock, how)
        else:
            sock.shutdown(how)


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
            except BlockingIOError, ssl.SSLWantReadError, ssl.SSLWantWriteError:
                pass
            remaining = end - time.monotonic()
            if remaining <= 0:
                raise TimeoutError("timed out")
            await Wait(remaining, sock)
    finally:
        sock.settimeout(timeout)
