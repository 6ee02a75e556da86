# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The connections of a LangGraph server that shuts down."""

from __future__ import annotations

import httpx
import pytest
from server_processes import TIMEOUT, Deployment, say
from wait import until


def test_a_draining_server_releases_its_clients_and_logs_no_error(hawser, tmp_path):
    with Deployment(tmp_path, hawser) as deployment:
        server = deployment.start("--grace", str(TIMEOUT), "--ttl", str(TIMEOUT))
        hold = deployment.hold()
        server.sdk.runs.create(None, "chat", input=say(hold.text))
        hold.await_workers()
        before = server.http.post("/threads", json={})
        assert "connection" not in before.headers

        server.terminate()
        until(lambda: "Shutting down" in server.log.read_text())
        created = server.http.post("/threads", json={})
        assert created.headers["connection"] == "close"
        stored = server.http.put("/store/items", json={"namespace": ["a"], "key": "b", "value": {}})
        assert (stored.status_code, stored.headers["connection"]) == (204, "close")

        with server.http.stream("GET", f"/threads/{before.json()['thread_id']}/stream") as stream:
            assert "connection" not in stream.headers
            hold.release()
            with pytest.raises(httpx.RemoteProtocolError):
                stream.read()
        assert server.wait(TIMEOUT) == 0
        assert "ERROR" not in server.log.read_text()
