# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

from __future__ import annotations

import asyncio
import json
import os
import ssl
import subprocess
import threading
import time
from collections.abc import Iterator
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

import pytest

from hawserdb import AsyncHawser, Hawser, Invalid, Unavailable
from hawserdb._tasks import scheduler as _scheduler

seen: list[str] = []


class Handler(BaseHTTPRequestHandler):
    """Records the credentials of callers."""

    def do_GET(self) -> None:
        subject = (self.connection.getpeercert() or {}).get("subject", ())
        seen.append(
            f"{self.headers['Authorization']} of "
            f"{dict(pair[0] for pair in subject).get('commonName')}"
        )
        self.send_response(200)
        self.send_header("Content-Type", "application/json")
        self.end_headers()
        self.wfile.write(b"{}")

    def log_message(self, *_: object) -> None:
        """Suppress the access log."""


@pytest.fixture
def secure(tmp_path: Path) -> Iterator[str]:
    """An HTTPS server, whose certificate files are in ``tmp_path``."""
    for words in (["create-ca"], ["create-node", "n1"], ["create-client", "ci"]):
        program = os.environ.get("HAWSER_BINARY", "hawser")
        subprocess.run([program, "cert", *words], cwd=tmp_path, check=True, capture_output=True)
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(tmp_path / "n1.pem", tmp_path / "n1-key.pem")
    context.load_verify_locations(tmp_path / "ca.pem")
    context.verify_mode = ssl.CERT_OPTIONAL
    seen.clear()
    with ThreadingHTTPServer(("127.0.0.1", 0), Handler) as server:
        server.socket = context.wrap_socket(server.socket, server_side=True)
        thread = threading.Thread(target=server.serve_forever)
        thread.start()
        yield f"https://127.0.0.1:{server.server_port}"
        server.shutdown()
        thread.join()


def test_proves_who_calls(secure: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    token, ca = tmp_path / "token", str(tmp_path / "ca.pem")
    token.write_text("hwt_one\n")
    files = {
        "tls_client_cert": str(tmp_path / "ci.pem"),
        "tls_client_key": str(tmp_path / "ci-key.pem"),
    }
    with Hawser(secure, token_file=str(token), tls_ca=ca, **files) as given:  # type: ignore[arg-type]
        given.call("GET", "cluster")
        assert seen.pop() == "Bearer hwt_one of ci"
        token.write_text("hwt_two\n")
        end = time.monotonic() + 30
        while seen[-1:] != ["Bearer hwt_two of ci"] and time.monotonic() < end:
            given.call("GET", "cluster")
        assert seen.pop() == "Bearer hwt_two of ci"
    with Hawser(secure, timeout=0.1) as stranger, pytest.raises(Unavailable):
        stranger.call("GET", "cluster")

    seen.clear()
    (tmp_path / "hawser").mkdir()
    contexts = tmp_path / "hawser" / "contexts.json"
    contexts.write_text(
        json.dumps(
            {"use": "a", "contexts": {"a": {"url": secure, "tls_ca": ca, "token_file": str(token)}}}
        )
    )
    contexts.chmod(0o600)
    for name in ("HAWSER_URL", "HAWSER_ENDPOINTS", "HAWSER_CONTEXT"):
        monkeypatch.delenv(name, raising=False)
    monkeypatch.setenv("XDG_CONFIG_HOME", str(tmp_path))
    monkeypatch.setenv("HAWSER_TOKEN", "hwt_variable")
    with Hawser() as in_use, Hawser(context="a") as named:
        in_use.call("GET", "cluster")
        named.call("GET", "cluster")
    assert seen == ["Bearer hwt_variable of None", "Bearer hwt_two of None"]
    with pytest.raises(Invalid, match="does not exist in"):
        Hawser(context="no")
    contexts.chmod(0o620)
    with pytest.raises(Invalid, match="chmod"):
        Hawser()


def test_contexts_as_editors_save_them(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """A byte order mark is accepted. Another encoding and a duplicate key are rejected."""
    (tmp_path / "hawser").mkdir()
    contexts = tmp_path / "hawser" / "contexts.json"
    contexts.touch(0o600)
    monkeypatch.setenv("XDG_CONFIG_HOME", str(tmp_path))
    text = '{"contexts": {"Jörg": {"url": "http://127.0.0.1:1"}}}'
    for encoding in ("utf-8-sig", "utf-16"):
        contexts.write_text(text, encoding)
        Hawser(context="Jörg").close()
    for data, why in (
        (text.encode("cp1252"), "not UTF-8"),
        (b'{"use": "a", "use": "b"}', "duplicate key"),
    ):
        contexts.write_bytes(data)
        with pytest.raises(Invalid, match=why):
            Hawser(context="Jörg")


def test_explains_certificate_errors(secure, tmp_path):
    ca = str(tmp_path / "ca.pem")
    # 127.1 resolves to the server's address, but the certificate does not list that name.
    for url, tls_ca, advice in [
        (secure.replace("127.0.0.1", "127.1"), ca, "does not list this host"),
        (secure, None, "not trusted"),
    ]:
        with Hawser(url, tls_ca=tls_ca, timeout=1) as client, pytest.raises(Unavailable) as error:
            client.call("GET", "cluster")
        assert advice in str(error.value)


def test_async_waits_over_tls_need_no_threads(secure, tmp_path, monkeypatch):
    """Session tickets make a TLS socket readable before the response arrives."""
    count = _scheduler.MAX_WORKERS + 1
    together = threading.Barrier(count, timeout=60)

    def respond_when_all_wait(handler):
        together.wait()
        handler.wfile.write(
            b'HTTP/1.1 200 OK\r\nContent-Type: application/json\r\n\r\n{"messages": []}'
        )

    async def main():
        async with AsyncHawser(secure, tls_ca=str(tmp_path / "ca.pem"), timeout=120) as db:
            return await asyncio.gather(*(db.agent("a").receive(timeout=0) for _ in range(count)))

    monkeypatch.setattr(Handler, "do_GET", respond_when_all_wait)
    assert asyncio.run(main()) == [None] * count
