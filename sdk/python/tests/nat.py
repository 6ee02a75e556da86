# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""A TCP proxy that can forget its connections, and delay new ones."""

from __future__ import annotations

import contextlib
import select
import socket
import socketserver
import threading


class Nat(socketserver.ThreadingTCPServer):
    """Forwards connections to ``target`` for the duration of a ``with`` block."""

    allow_reuse_address = True
    request_queue_size = 128

    def __init__(self, target: tuple[str, int], address: tuple[str, int] = ("127.0.0.1", 0)):
        super().__init__(address, socketserver.BaseRequestHandler)
        self.delay = 0.0  # seconds before a new connection carries data
        # The forgotten connections on which the client has sent data.
        self.misused: set[socket.socket] = set()
        self._target = target
        self._known: set[socket.socket] = set()
        self._stopped = threading.Event()

    def forget(self) -> None:
        """Drop all further data of the open connections, without closing them."""
        self._known.clear()

    def finish_request(self, client: socket.socket, _: object) -> None:
        self._known.add(client)
        self._stopped.wait(self.delay)
        with contextlib.suppress(OSError), socket.create_connection(self._target) as node:
            while not self._stopped.is_set():
                sources = [client, node] if client in self._known else [client]
                for source in select.select(sources, [], [], 0.1)[0]:
                    data = source.recv(1 << 16)
                    if not data:
                        return
                    if client in self._known:
                        self.forward(data, client, node, is_request=source is client)
                    elif source is client:
                        self.misused.add(client)

    def forward(
        self, data: bytes, client: socket.socket, node: socket.socket, *, is_request: bool
    ) -> None:
        """Pass data on. A subclass raises OSError to break the connection."""
        (node if is_request else client).sendall(data)

    def __enter__(self) -> Nat:
        threading.Thread(target=self.serve_forever, args=[0.05]).start()
        return self

    def __exit__(self, *_: object) -> None:
        self.stop()

    def stop(self) -> None:
        """Close all connections, and refuse new ones."""
        self._stopped.set()
        self.shutdown()
        self.server_close()
