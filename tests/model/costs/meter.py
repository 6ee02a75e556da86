# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""A TCP relay that counts the HTTP requests to a node, and the bytes in both directions."""

from __future__ import annotations

import collections
import contextlib
import re
import selectors
import socket
import socketserver
import threading
from dataclasses import dataclass
from urllib.parse import urlsplit

REQUEST = re.compile(rb"([A-Z]+) /v1/([^ ?]*)\S* HTTP/1\.1\r\n")
# These requests grow with time instead of work: renewals, locks, and the polls of queues and
# children. Each other poll counts only if its response contains the given text.
PERIODIC = re.compile(rb"POST renew|GET queues|GET agents/.*|PUT leases/.*|\w+ locks/.*")
POLLS = {
    re.compile(rb"POST queues/claim"): b'"agent"',
    re.compile(rb"GET messages/.*"): b'"number"',
}


@dataclass
class _Exchange:
    route: bytes
    size: int = 0
    response: bytes = b""

    @property
    def is_work(self) -> bool:
        is_idle = any(
            poll.fullmatch(self.route) and text not in self.response for poll, text in POLLS.items()
        )
        return not (is_idle or PERIODIC.fullmatch(self.route))


class _Connection(socketserver.BaseRequestHandler):
    server: Meter

    def handle(self) -> None:
        client, exchange = self.request, _Exchange(b"")
        with (
            contextlib.suppress(OSError),
            socket.create_connection(self.server.node) as node,
            selectors.DefaultSelector() as ready,
        ):
            for source, target in ((client, node), (node, client)):
                source.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
                ready.register(source, selectors.EVENT_READ, (source, target))
            while True:
                source, target = ready.select()[0][0].data
                if not (data := source.recv(1 << 16)):
                    return
                if source is node:
                    exchange.response += data
                elif line := REQUEST.match(data):  # the clients do not pipeline requests
                    self.server.exchanges.append(exchange := _Exchange(b" ".join(line.groups())))
                exchange.size += len(data)
                target.sendall(data)


class Meter(socketserver.ThreadingTCPServer):
    """Relays the connections to ``url``.

    Each connection ends when its client or the node closes it.
    """

    daemon_threads, request_queue_size = True, 256

    def __init__(self, node_url: str) -> None:
        super().__init__(("127.0.0.1", 0), _Connection)
        self.node = urlsplit(node_url).hostname, urlsplit(node_url).port
        self.url = f"http://127.0.0.1:{self.server_address[1]}"
        self.exchanges: list[_Exchange] = []
        self._thread = threading.Thread(target=self.serve_forever, args=(0.05,))
        self._thread.start()

    def read(self) -> collections.Counter[str]:
        """Return the totals so far."""
        work = [exchange.size for exchange in self.exchanges.copy() if exchange.is_work]
        return collections.Counter(requests=len(work), bytes=sum(work))

    def close(self) -> None:
        self.shutdown()
        self._thread.join()
        self.server_close()
