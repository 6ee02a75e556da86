# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Opens a connection in steps, so that a slow connection can outlast the attempt that began it."""

from __future__ import annotations

import contextlib
import os
import selectors
import socket
import ssl
import time
from collections.abc import Callable, Sequence
from dataclasses import dataclass

from .host import Address

CONNECT_TIMEOUT = 20.0  # seconds after which a socket that is still connecting is given up
FALLBACK_DELAY = 0.3  # seconds after which a host's next address is tried too
MAX_SOCKETS = 8  # per dial

Guard = Callable[[socket.socket], contextlib.AbstractContextManager[object]]
"""Lets another thread shut a socket down during a block."""


@dataclass
class _Opening:
    """A non-blocking socket during its TCP or TLS handshake."""

    sock: socket.socket
    began: float
    # The context for the TLS handshake, until that handshake begins.
    tls: ssl.SSLContext | None
    # The event that the handshake waits for.
    event: int = selectors.EVENT_WRITE

    def advance(self, name: str) -> bool:
        """Continue the handshakes after the event, and report whether they are complete."""
        if code := self.sock.getsockopt(socket.SOL_SOCKET, socket.SO_ERROR):
            raise OSError(code, os.strerror(code))
        if self.tls:
            self.sock = self.tls.wrap_socket(
                self.sock, server_hostname=name, do_handshake_on_connect=False
            )
            self.tls = None
        try:
            if isinstance(self.sock, ssl.SSLSocket):
                self.sock.do_handshake()
        except ssl.SSLWantReadError:
            self.event = selectors.EVENT_READ
            return False
        except ssl.SSLWantWriteError:
            self.event = selectors.EVENT_WRITE
            return False
        return True


class Dial:
    """Sockets that race to become one connection to a host. One thread uses it at a time.

    A slow socket looks like one that hangs. So each round adds sockets, and keeps the earlier ones.
    """

    def __init__(self, name: str) -> None:
        self._name = name
        self._openings: list[_Opening] = []  # oldest first

    def run(
        self,
        addresses: Sequence[Address],
        tls: ssl.SSLContext | None,
        timeout: float,
        guard: Guard | None,
    ) -> socket.socket | None:
        """Run one round, and return the first connected socket, or None after the timeout.

        Raise the last error if all sockets of this round fail.
        """
        began = time.monotonic()
        self._expire()
        untried = list(addresses)
        delay = min(FALLBACK_DELAY, timeout / len(untried))
        next_at, end = began, began + timeout
        ready: _Opening | None = None
        while True:
            try:
                if ready:
                    if self._advance(ready):
                        return ready.sock
                elif untried:
                    self._begin(untried.pop(0), tls)
                    next_at = time.monotonic() + delay
                else:
                    return None
            except OSError as error:
                has_more = untried or any(one.began >= began for one in self._openings)
                if not has_more or isinstance(error, ssl.SSLCertVerificationError):
                    raise
                if untried:
                    ready = None
                    continue
            with (guard or contextlib.nullcontext)(self._openings[-1].sock):
                ready = self._select((next_at if untried else end) - time.monotonic())

    def has_progress(self) -> bool:
        """Report whether the host has responded since the last round."""
        self._expire()
        with contextlib.suppress(OSError):  # no file descriptor is left for the selector
            return bool(self._openings and self._select(0))
        return False

    def has_expired(self) -> bool:
        """Close the sockets that have been connecting for too long, and report if none is left."""
        self._expire()
        return not self._openings

    def close(self) -> None:
        """Close the sockets that are still connecting."""
        while self._openings:
            self._openings.pop().sock.close()

    def _expire(self) -> None:
        while self._openings and time.monotonic() - self._openings[0].began > CONNECT_TIMEOUT:
            self._openings.pop(0).sock.close()

    def _begin(self, address: Address, tls: ssl.SSLContext | None) -> None:
        if len(self._openings) >= MAX_SOCKETS:
            self._openings.pop().sock.close()
        with contextlib.ExitStack() as on_error:
            sock = on_error.enter_context(socket.socket(address.family))
            sock.setblocking(False)
            with contextlib.suppress(OSError):
                sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            with contextlib.suppress(BlockingIOError):
                sock.connect(address.target)
            self._openings.append(_Opening(sock, time.monotonic(), tls))
            on_error.pop_all()

    def _select(self, timeout: float) -> _Opening | None:
        """Wait until a socket can continue. Prefer a new one, since nodes close unused sockets."""
        with selectors.DefaultSelector() as selector:
            for index, opening in enumerate(self._openings):
                selector.register(opening.sock, opening.event, index)
            ready: list[int] = [key.data for key, _ in selector.select(max(timeout, 0))]
        return self._openings[max(ready)] if ready else None

    def _advance(self, opening: _Opening) -> bool:
        """Continue a socket's handshakes, and take it out of the race if they end."""
        try:
            is_open = opening.advance(self._name)
        except OSError:
            self._openings.remove(opening)
            opening.sock.close()
            raise
        if is_open:
            self._openings.remove(opening)
            opening.sock.setblocking(True)  # settimeout alone does not switch eventlet's TLS socket
        return is_open
