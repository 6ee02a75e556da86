# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Overloaded services, as the real errors of libraries report them."""

from __future__ import annotations

import contextlib
import http.server
import threading
import urllib.request
from collections.abc import Iterator

import httpx
import openai
import pytest
import requests
import urllib3

from hawserdb._base.transient import is_transient


@pytest.fixture(scope="module")
def service() -> Iterator[str]:
    """A server that answers with the path's first segment: a status, "hang", "close" or "cut"."""
    over = threading.Event()

    class Handler(http.server.BaseHTTPRequestHandler):
        def do_POST(self) -> None:
            self.rfile.read(int(self.headers.get("Content-Length", 0)))
            what = self.path.split("/")[1]
            if what == "hang":
                over.wait()
            elif what != "close":
                self.send_response(200 if what == "cut" else int(what))
                self.send_header("Content-Length", "9" if what == "cut" else "2")
                self.end_headers()
                self.wfile.write(b"{}")

        def log_message(self, *_: object) -> None:
            pass

    with http.server.ThreadingHTTPServer(("127.0.0.1", 0), Handler) as server:
        threading.Thread(target=server.serve_forever, args=(0.01,)).start()
        yield f"http://127.0.0.1:{server.server_port}"
        over.set()
        server.shutdown()


def with_urllib(url: str, timeout: float) -> None:
    with urllib.request.urlopen(url, b"", timeout) as answer:
        answer.read()


def with_requests(url: str, timeout: float) -> None:
    requests.post(url, timeout=timeout).raise_for_status()


def with_retries(url: str, timeout: float) -> None:
    with requests.Session() as session:
        retry = urllib3.Retry(1, status_forcelist=[429, 503, 529], allowed_methods=None)
        session.mount("http://", requests.adapters.HTTPAdapter(max_retries=retry))
        session.post(url, timeout=timeout).raise_for_status()


def with_httpx(url: str, timeout: float) -> None:
    # Plain HTTP, so skip the slow loading of certificates.
    httpx.post(url, timeout=timeout, verify=False).raise_for_status()


def with_openai(url: str, timeout: float) -> None:
    with openai.OpenAI(
        base_url=url,
        api_key="none",
        max_retries=0,
        http_client=openai.DefaultHttpxClient(verify=False),
    ) as client:
        client.with_options(timeout=timeout).post("/chat", cast_to=object)


@pytest.mark.parametrize(
    "call", [with_urllib, with_requests, with_retries, with_httpx, with_openai]
)
def test_only_a_busy_service_is_transient(service: str, nobody: str, call) -> None:
    passing = [nobody, *(f"{service}/{what}" for what in (429, 503, 529, "hang", "close", "cut"))]
    for url in (*passing, f"{service}/401"):
        with pytest.raises(Exception) as failed:  # noqa: PT011
            call(url, 0.1 if url.endswith("hang") else 120)
        assert is_transient(failed.value) == (url in passing), f"{url}: {failed.value!r}"
        with contextlib.suppress(AttributeError):
            failed.value.close()  # urllib's error holds an open response
