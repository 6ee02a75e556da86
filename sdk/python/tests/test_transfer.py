# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""A call that transfers a state fails when it stops making progress, however long it takes."""

from __future__ import annotations

import contextlib
import http.server
import json
import threading
import time
from collections.abc import Iterator
from typing import Any

import aged
import pytest

from hawserdb import Hawser, HawserError, testing
from hawserdb._transport.exchange import Answer

TIMEOUT = 4.0  # the node gets half of this time to answer a progress query, even on a busy machine


@contextlib.contextmanager
def node(*, takes: float, moves: bool) -> Iterator[tuple[str, list[str]]]:
    """Yield the address of a node that responds after ``takes`` seconds.

    Also yield the list of its requests for states.

    Until then, the node reports that the request is making progress if ``moves`` is set, and
    otherwise that it never has.
    """
    requests: list[str] = []
    over = threading.Event()

    class Handler(http.server.BaseHTTPRequestHandler):
        def handle_any(self) -> None:
            if not self.path.startswith("/v1/progress/"):
                requests.append(self.headers["Progress-Id"])
                over.wait(takes)
                self.rfile.read(int(self.headers.get("Content-Length", 0)))
            body = json.dumps(
                {"still_ms": 0 if moves and self.path.rpartition("/")[2] in requests else 3_600_000}
            ).encode()
            with contextlib.suppress(OSError):
                self.send_response(200)
                self.send_header("Content-Type", "application/json")
                self.end_headers()
                self.wfile.write(body)

        do_GET = do_PUT = handle_any  # noqa: N815

        def log_message(self, *_: object) -> None:
            pass

    with http.server.ThreadingHTTPServer(("127.0.0.1", 0), Handler) as server:
        threading.Thread(target=server.serve_forever, args=(0.01,)).start()
        try:
            yield f"http://127.0.0.1:{server.server_port}", requests
        finally:
            over.set()
            server.shutdown()


@pytest.mark.parametrize(
    ("method", "body"), [("PUT", bytes(100_000)), ("GET", None)], ids=["save", "load"]
)
def test_waits_while_the_node_says_that_the_request_moves(method: str, body: bytes | None) -> None:
    with node(takes=1.5 * TIMEOUT, moves=True) as (url, requests):
        assert Hawser(url, timeout=TIMEOUT).call(method, "state/a", body=body).status == 200
        assert len(requests) == 1


@pytest.mark.parametrize(
    ("moves", "more"),
    [(False, {}), (True, {"timeout": 0.5})],
    ids=["stands still", "has a deadline"],
)
def test_gives_up(moves: bool, more: dict[str, float]) -> None:
    began = time.monotonic()
    with node(takes=120, moves=moves) as (url, _), pytest.raises(HawserError, match="timed out"):
        Hawser(url, timeout=0.5).call("PUT", "state/a", body=bytes(100_000), **more)
    assert time.monotonic() - began < 60


def test_loads_through_a_proxy_that_makes_tags_weak(
    hawser: testing.Server, monkeypatch: pytest.MonkeyPatch
) -> None:
    agent, call = hawser.agent("weak"), Hawser.call
    agent.save("state")

    def weakened(*args: Any, **more: Any) -> Answer:
        answer = call(*args, **more)
        answer._fields["etag"] = "W/" + answer._fields["etag"]
        return answer

    monkeypatch.setattr(Hawser, "call", weakened)
    assert (agent.load(), agent.head) == ("state", aged.version(1))
