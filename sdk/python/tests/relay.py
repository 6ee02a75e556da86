# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""A proxy between a client and a node that can drop, replace and delay messages."""

from __future__ import annotations

import contextlib
import http.client
import http.server
import socket
import threading
import time
from collections.abc import Callable, Iterator
from typing import Any
from urllib.parse import urlsplit

from wait import until

from hawserdb import Hawser


@contextlib.contextmanager
def impatient(client: Hawser) -> Iterator[None]:
    """Shorten a client's timeout, for calls that are expected to fail."""
    transport = client._transport
    patience, transport._timeout = transport._timeout, 1.0
    try:
        yield
    finally:
        transport._timeout = patience


class _Server(http.server.ThreadingHTTPServer):
    request_queue_size = 256


class Relay:
    """Forwards requests to a node. ``faults`` lists the faults to inject into the next requests.

    "lose" executes a request and closes the connection without a response. "page" responds with a
    proxy's error page, and "end" with a watch that ends immediately. Bytes are sent as a node's
    response with status 429. A function is called before the error page is sent.
    """

    def __init__(self, node: str = "") -> None:
        self.faults: list[Any] = []
        self.faulty_path = ""  # only requests whose path begins with it get the faults
        self.requests: list[dict[str, str]] = []
        self.delay = 0.0  # seconds for each request
        # Called before each request is forwarded.
        self.on_request: Callable[[], object] = lambda: None
        self.lost = 0  # the number of dropped responses
        self.role: str | None = None  # replaces the node's Raft-Role; "" removes it
        self.node = node  # the URL to which the next request goes
        relay = self

        class Handler(http.server.BaseHTTPRequestHandler):
            protocol_version = "HTTP/1.1"

            def handle_any(self) -> None:
                body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
                relay.requests.append({"Path": self.path, **dict(self.headers.items())})
                relay.on_request()
                time.sleep(relay.delay)
                if relay.faults[:1] != ["lose"] and self.is_abandoned():
                    self.close_connection = True
                    # Otherwise the request could be executed during a later part of the test.
                    return None
                is_faulty = relay.faults and self.path.startswith(relay.faulty_path)
                fault = relay.faults.pop(0) if is_faulty else None
                if callable(fault):
                    fault()
                    fault = "page"
                if fault == "page":
                    return self.answer(502, {"Content-Type": "text/html"}, b"<h1>Bad gateway</h1>")
                if fault == "end":
                    return self.answer(200, {"Content-Type": "text/event-stream"}, b"")
                if isinstance(fault, bytes):
                    return self.answer(429, {"Content-Type": "application/problem+json"}, fault)
                target = urlsplit(relay.node).netloc
                node = http.client.HTTPConnection(target, timeout=60)
                try:
                    node.request(
                        self.command,
                        self.path,
                        body,
                        {**dict(self.headers.items()), "Host": target},
                    )
                    answer = node.getresponse()
                    data = answer.read()
                finally:
                    node.close()
                if fault == "lose":
                    relay.lost += 1
                    self.close_connection = True
                    return None
                if relay.role is not None:
                    del answer.headers["Raft-Role"]
                if relay.role:
                    answer.headers["Raft-Role"] = relay.role
                return self.answer(answer.status, dict(answer.headers.items()), data)

            def is_abandoned(self) -> bool:
                """Report whether the client has stopped waiting and closed the connection."""
                try:
                    return self.connection.recv(1, socket.MSG_PEEK | socket.MSG_DONTWAIT) == b""
                except BlockingIOError:
                    return False
                except ConnectionError:
                    return True

            def answer(self, status: int, headers: dict[str, str], body: bytes) -> None:
                self.send_response_only(status)
                for name, value in {**headers, "Content-Length": str(len(body))}.items():
                    self.send_header(name, value)
                self.end_headers()
                self.wfile.write(body)

            do_GET = do_PUT = do_POST = do_DELETE = do_HEAD = handle_any  # noqa: N815

            def log_message(self, *_: object) -> None:
                pass

        self._server = _Server(("127.0.0.1", 0), Handler)
        self._server.daemon_threads = True
        self._thread = threading.Thread(target=self._server.serve_forever, args=(0.01,))
        self._thread.start()
        self.url = f"http://127.0.0.1:{self._server.server_port}"

    def heal(self, *, lost: int) -> None:
        """Resume forwarding after a total of ``lost`` responses have been dropped."""
        until(lambda: self.lost >= lost, 30, what=f"{lost} responses have been dropped")
        self.faults = []

    def __enter__(self) -> Relay:
        return self

    def __exit__(self, *_: object) -> None:
        self._server.shutdown()
        self._thread.join()
        self._server.server_close()
