# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The HTTP transport honours Retry-After. Time is virtual."""

import http.server
import threading

import pytest
from test_calls import Clock

from hawserdb import Hawser, HawserError
from hawserdb._base.transient import retry_after
from hawserdb._transport import http as _http

PROXY = (429, {"Retry-After": "3"})


def from_node(status, code):
    return status, {"Retry-After": "1", "Hawser-Error": f"{code}; retry=backoff"}


@pytest.fixture
def clock(monkeypatch):
    monkeypatch.setattr(_http, "time", found := Clock())
    return found


@pytest.fixture
def serve(clock):
    """Return a function that starts a server with a script of failures.

    The function returns the server's URL and the times of its requests.
    """
    servers = []

    def start(*failures):
        times = []

        class Handler(http.server.BaseHTTPRequestHandler):
            def do_GET(self):
                status, headers = failures[len(times)] if len(times) < len(failures) else (200, {})
                times.append(clock.now)
                self.send_response(status)
                for name, value in {"Content-Type": "application/json", **headers}.items():
                    self.send_header(name, value)
                self.end_headers()
                self.wfile.write(b"{}")

            def log_message(self, *_):
                pass

        servers.append(server := http.server.HTTPServer(("127.0.0.1", 0), Handler))
        threading.Thread(target=server.serve_forever, args=(0.01,)).start()
        return f"http://127.0.0.1:{server.server_port}", times

    yield start
    for server in servers:
        server.shutdown()
        server.server_close()


def call(*urls):
    with Hawser(",".join(urls), timeout=30) as client:
        client._transport.call("GET", "cluster", attempt=30)


@pytest.mark.parametrize(
    ("failure", "shortest", "longest"),
    [
        (PROXY, 3, 3),
        ((503, {"retry-after-ms": "900"}), 0.9, 0.9),
        (from_node(429, "overloaded"), 1, 1),
        (from_node(503, "unavailable"), 0, _http.MIN_BACKOFF),
        ((503, {"Retry-After": "soon"}), 0, _http.MIN_BACKOFF),
    ],
)
def test_waits_as_requested(serve, failure, shortest, longest):
    url, times = serve(failure)
    call(url)
    assert shortest <= times[1] <= longest


def test_calls_other_endpoints_meanwhile(serve):
    (one, first), (two, second) = serve((429, {"Retry-After": "600"})), serve((502, {}), (502, {}))
    call(one, two)
    assert (len(first), len(second)) == (1, 3)
    assert second[-1] < 1


def test_gives_up_at_the_timeout_and_reports_the_rest(serve, clock):
    url, times = serve((429, {"Retry-After": "100"}))
    with pytest.raises(HawserError) as failed:
        call(url)
    assert (times, clock.now, retry_after(failed.value)) == ([0], 30, 70)
