# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Makes the requests of a durable run on bare sockets, for a lower bound of its CPU time."""

from __future__ import annotations

import base64
import hashlib
import json
import os
import re
import socket
import time
from typing import Any
from urllib.parse import urlsplit

START = (
    b'{"format":3,"workflow":"v4:bench:flow","started_at":1700000000.1234567,'
    b'"input":[false],"questions":{},"steps":{}}'
)
RECORD = (
    b'\n"step '
    b'%d":{"result":[%.7f,0],"args":"492ab00bbe71db09","lead":1,"anchor":"41242b9f","fn":"durable:body"}'
)
OPEN = "Hawser-Label: run=open, workflow=v4%3Abench%3Aflow\r\n"
DONE = "Hawser-Label: run=done, workflow=v4%3Abench%3Aflow, hawser.finished=true\r\n"
LENGTH = re.compile(rb"\r\nContent-Length: (\d+)")


def digest(data: bytes) -> str:
    """Return the value of a digest header."""
    return f"sha-256=:{base64.b64encode(hashlib.sha256(data).digest()).decode()}:"


class Floor:
    """One connection to the node, for one run at a time.

    It has no retries, renewals, replay or threads.
    """

    def __init__(self) -> None:
        url = urlsplit(os.environ["HAWSER_URL"])
        self._sock = socket.create_connection((url.hostname, url.port or 0))

    def _call(self, request: str, headers: str = "", body: bytes = b"") -> bytes:
        self._sock.sendall(
            (
                f"{request} HTTP/1.1\r\nHost: localhost\r\nContent-Length: {len(body)}\r\n"
                f"{headers}\r\n"
            ).encode()
            + body
        )
        data = b""
        while piece := self._sock.recv(1 << 16):
            data += piece
            head, _, content = data.partition(b"\r\n\r\n")
            if content and len(content) == int(LENGTH.findall(head)[0]):
                if head.startswith(b"HTTP/1.1 2"):
                    return content
                break
        raise RuntimeError(f"{request} has failed: {data!r}")

    def _save(self, request: str, headers: str, state: bytes, body: bytes) -> None:
        headers += (
            f"Idempotency-Key: {os.urandom(16).hex()}\r\nContent-Type: application/json\r\n"
            f"Repr-Digest: {digest(state)}\r\n"
        )
        self._call(request, headers, body)

    def start(self, run_id: str) -> None:
        """Create a run."""
        self._save(f"PUT /v1/state/runs/{run_id}", OPEN + "If-None-Match: *\r\n", START, START)

    def result(self, run_id: str) -> float:
        """Wait for the end of a run."""
        found = json.loads(self._call(f"GET /v1/wait/runs/{run_id}?label=run%3Dopen&wait_ms=60000"))
        return float(json.loads(base64.b64decode(found["state_base64"]))["result"])

    def work(self, steps: int) -> None:
        """Claim and execute runs forever."""
        while True:
            lease = os.urandom(16).hex()
            claim = {
                "prefix": "runs",
                "leases": [lease],
                "ttl_ms": 60000,
                "wait_ms": 20000,
                "instance": "floor",
            }
            body = json.dumps({**claim, "queues": [{"topic": "v4:bench:flow"}]}).encode()
            for run in (
                json.loads(self._call("POST /v1/queues/claim", body=body)).get("claims") or ()
            ):
                self._execute(run, lease, steps)

    def _execute(self, run: dict[str, Any], lease: str, steps: int) -> None:
        state = START
        for step in range(steps + 1):
            headers, tail = OPEN, (b"," if step else b"") + RECORD % (step, time.time()) + b"}}"
            if step == steps:
                headers, tail = (
                    f"{DONE}Hawser-End-Lease: {lease}\r\n",
                    b'},"result":%f}' % time.time(),
                )
            headers += f'If-Match: "{step + 1}"\r\nHawser-Fence: {run["fence"]}\r\n'
            headers += f"Hawser-Base-Digest: {digest(state)}\r\nContent-Digest: {digest(tail)}\r\n"
            request = (
                "POST "
                f"/v1/append/{run['agent']}?base={step + 1}"
                f"&base_size={len(state)}&keep={len(state) - 2}"
            )
            state = state[:-2] + tail
            self._save(request, headers, state, tail)
