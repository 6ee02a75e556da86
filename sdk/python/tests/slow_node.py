# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""A mock of a node whose large transfers last until the test lets them finish."""

from __future__ import annotations

import contextlib
import http.server
import json
import threading

from hawserdb import Hawser

HANG = 120  # seconds
LARGE = 200_000  # bytes


class SlowNode(http.server.ThreadingHTTPServer):
    """Holds each request for a state whose name begins with "large", until ``finish`` is set.

    It sends the head of such a load at once. ``begun`` lists the held requests' paths.
    """

    request_queue_size = 256

    def __init__(self) -> None:
        super().__init__(("127.0.0.1", 0), _Handler)
        self.url = f"http://127.0.0.1:{self.server_port}"
        self.begun: list[str] = []
        self.finish = threading.Event()
        self.is_moving = True  # whether the node reports progress
        self.queries = 0

    def client(self, timeout: float = 10 * HANG) -> Hawser:
        return Hawser(self.url, timeout=timeout)

    def __enter__(self) -> SlowNode:
        threading.Thread(target=self.serve_forever, args=(0.01,)).start()
        return self

    def __exit__(self, *_: object) -> None:
        self.finish.set()
        self.shutdown()
        self.server_close()


class _Handler(http.server.BaseHTTPRequestHandler):
    server: SlowNode

    def handle_any(self) -> None:
        node, path = self.server, self.path.partition("?")[0]
        self.rfile.read(int(self.headers.get("Content-Length", 0)))
        is_held = path.startswith("/v1/state/large")
        body = bytes(LARGE) if is_held and self.command == "GET" else b"{}"
        if path.startswith("/v1/progress/"):
            node.queries += 1
            body = json.dumps({"still_ms": 0 if node.is_moving else 3_600_000}).encode()
        with contextlib.suppress(OSError):
            self.send_response(200)
            self.send_header("Content-Type", "application/json")
            self.send_header("Content-Length", str(len(body)))
            self.end_headers()
            if is_held:
                node.begun.append(path)
                node.finish.wait(HANG)
            self.wfile.write(body)

    do_GET = do_PUT = handle_any  # noqa: N815

    def log_message(self, *_: object) -> None:
        pass
