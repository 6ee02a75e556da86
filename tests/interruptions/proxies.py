# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Passes the requests of a program to an Interruption, and carries out its decisions."""

from __future__ import annotations

import contextlib
import re
import socket
import socketserver
import threading
import time
from typing import NoReturn

from faults import HANG, PAUSE, WAITS, Interruption
from nat import Nat

REQUEST_LINE = re.compile(rb"([A-Z]+) /v1/((?:queues|clock)/\w+|[\w.-]+)(\S*) HTTP/1.1\r\n")
DELTA_PART = re.compile(rb'"delta": ?true')
BALLOT = re.compile(rb'"type": ?"(yes|no|failed)"')


def name_of(request: bytes) -> str:
    """Return a name such as "PUT state" if an HTTP request begins here, or an empty string."""
    line = REQUEST_LINE.match(request)
    if not line:
        return ""
    name = f"{line[1].decode()} {line[2].decode()}"
    if name == "POST votes" and BALLOT.search(request):
        return name + "+ballot"
    return f"{name} at once" if re.search(rb"wait_ms=0\b", line[3]) else name


class Proxy(Nat):
    """Stands for one node. It can pause, and it interrupts HTTP requests."""

    def __init__(self, port: int, interruption: Interruption) -> None:
        super().__init__(("127.0.0.1", port))
        self.address = f"127.0.0.1:{self.server_address[1]}"
        self._interruption = interruption
        self._resumes_at = 0.0
        self._watched: socket.socket | None = None
        self._held = b""

    def pause(self) -> None:
        """Pass nothing on for a while, and then everything, like a node that was stopped."""
        self._resumes_at = time.monotonic() + PAUSE

    def _await_resumption(self) -> None:
        time.sleep(max(self._resumes_at - time.monotonic(), 0))

    def forward(
        self, data: bytes, client: socket.socket, node: socket.socket, *, is_request: bool
    ) -> None:
        if is_request and DELTA_PART.search(data):
            self._interruption.has_seen_delta = True
        if is_request and data.startswith(b"POST /v1/votes?"):  # its name depends on its body
            data = _whole_request(data, client)
        if is_request and (name := name_of(data)):
            action = self._interruption.on_request(name, self.pause)
            if action == "watch":
                self._watched = client
            if action == "hold":
                self._held = _whole_request(data, client)
            if action in ("drop", "hold"):
                _break_connection()
        if not is_request and client is self._watched and self._interruption.drops_response():
            _break_connection()
        self._await_resumption()
        super().forward(data, client, node, is_request=is_request)

    def deliver(self) -> None:
        """Deliver the requests that a pause or a fault has held."""
        self._await_resumption()
        if not self._held:
            return
        is_wait = name_of(self._held) in WAITS
        with socket.create_connection(self._target, HANG) as node:
            node.sendall(self._held)
            node.settimeout(1 if is_wait else HANG)
            with contextlib.suppress(*[TimeoutError] if is_wait else []):
                node.recv(1)


def _break_connection() -> NoReturn:
    raise ConnectionAbortedError


def _whole_request(start: bytes, client: socket.socket) -> bytes:
    with client.makefile("rb") as rest:
        while b"\r\n\r\n" not in start:
            start += rest.readline()
        head, _, body = start.partition(b"\r\n\r\n")
        length = re.search(rb"(?i)content-length: (\d+)", head)
        return start + rest.read(int(length[1]) - len(body) if length else 0)


class Gate(socketserver.ThreadingTCPServer):
    """Answers the interceptor of the Go program, whose calls share connections and streams.

    Each connection carries one question, and its answer. client/gate.go asks the questions.
    """

    request_queue_size = 128

    def __init__(self, interruption: Interruption, proxies: list[Proxy]) -> None:
        super().__init__(("127.0.0.1", 0), socketserver.BaseRequestHandler)
        self.address = f"127.0.0.1:{self.server_address[1]}"
        self._interruption = interruption
        self._proxies = {proxy.address: proxy for proxy in proxies}
        self._is_holding = False
        self._released, self._delivered = threading.Event(), threading.Event()

    def finish_request(self, program: socket.socket, _: object) -> None:
        with contextlib.suppress(OSError), program.makefile() as lines:
            program.sendall(self._answer(lines.readline().split()).encode())

    def _answer(self, question: list[str]) -> str:
        match question:
            case ["request", name, address]:
                action = self._interruption.on_request(name, self._proxies[address].pause)
                self._is_holding |= action == "hold"
                return action
            case ["response"]:
                return "drop" if self._interruption.drops_response() else "pass"
            case ["holding"]:
                self._released.wait()
            case ["delivered"]:
                self._delivered.set()
        return ""

    def deliver(self) -> None:
        """Let the program deliver the request that it holds."""
        self._released.set()
        assert not self._is_holding or self._delivered.wait(HANG), "the held request hangs"

    def __enter__(self) -> Gate:
        threading.Thread(target=self.serve_forever, args=[0.1]).start()
        return self

    def __exit__(self, *_: object) -> None:
        self._released.set()
        self.shutdown()
        self.server_close()
