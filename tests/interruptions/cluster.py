# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Real nodes with access control, and the tokens of the programs under test."""

from __future__ import annotations

import contextlib
import json
import os
import secrets
from collections.abc import Iterator
from pathlib import Path
from typing import Any

from wait import until

from hawserdb import Hawser, HawserError, testing

IDENTITIES = ("agents", "ci-runner")  # the manual uses the second


def post(db: Hawser, route: str, body: object, method: str = "POST", **query: object) -> Any:
    """Send JSON to a route that takes no namespace, unless the query names one."""
    return db._transport.call(method, route, query=query, body=json.dumps(body).encode()).json()


class Cluster:
    """Nodes that enforce access control. ``urls`` lists the leader last."""

    def __init__(self, server: testing.Server, folder: Path, role: str) -> None:
        self._folder = folder
        self._admin = post(server, "access/tokens", {"identity": "test", "admin": True})["token"]
        for name in IDENTITIES:
            post(server, "access/rules", {"identity": name, "role": role, "namespace": ""}, "PUT")
        self.urls = server.url.split(",")
        self.urls.sort(key=self._leads)
        self.db = self.client("default")
        post(self.db, "access/enforced", {"enforced": True}, "PUT")
        self.shared_token = TokenFile(self)

    def _leads(self, url: str) -> bool:
        with Hawser(url) as db:
            return db._transport.call("GET", "cluster").headers["Raft-Role"].startswith("leader")

    def client(self, namespace: str) -> Hawser:
        """Return an administrator's client, which no fault reaches."""
        return Hawser(self.urls[-1], namespace=namespace, token=self._admin, timeout=120)

    def variables(self) -> dict[str, str]:
        """Return the environment of an administrator's commands."""
        return {
            "HAWSER_ENDPOINTS": f"127.0.0.1:{self.ports('go')[-1]}",
            "HAWSER_TOKEN": self._admin,
        }

    def new_path(self) -> Path:
        return self._folder / secrets.token_hex(8)

    def ports(self, language: str) -> list[int]:
        """Return the nodes' ports for the clients of a language."""
        offset = testing.PORTS if language == "go" else 0
        return [int(url.rpartition(":")[2]) - offset for url in self.urls]

    def await_rejection(self, token: str) -> None:
        """Wait until every node rejects a token."""

        def is_rejected(url: str) -> bool:
            with Hawser(url, token=token, timeout=120) as db:
                try:
                    db.call("GET", "retention")
                except HawserError as error:
                    return error.code == "unauthenticated"
            return False

        until(lambda: all(map(is_rejected, self.urls)), period=0.05)


class TokenFile:
    """The file from which programs read their token."""

    def __init__(
        self, cluster: Cluster, ttl: float = 0, identity: str = "agents", path: Path | None = None
    ) -> None:
        self._cluster, self._identity = cluster, identity
        self.path = path or cluster.new_path()
        self.token = self.write_new(ttl)

    def write_new(self, ttl: float = 0) -> dict[str, str]:
        """Move a new token into the file, and return it. ``token`` stays the first one."""
        request = {"identity": self._identity, "ttl_ms": int(1000 * ttl)}
        token = post(self._cluster.db, "access/tokens", request)
        new = self._cluster.new_path()
        new.write_text(token["token"])
        new.replace(self.path)
        return token

    def revoke(self) -> None:
        """Revoke the first token."""
        self._cluster.db._transport.call("DELETE", "access/tokens", query={"id": self.token["id"]})
        self._cluster.await_rejection(self.token["token"])

    def replace(self) -> None:
        self.write_new()
        self.revoke()


@contextlib.contextmanager
def started(folder: Path, *, test_clock: bool = False) -> Iterator[Cluster]:
    """Run three nodes, or one node with a test clock, which only an administrator may advance."""
    assert os.environ.get("HAWSER_BINARY"), "start these tests with run.sh"
    with testing.server(1 if test_clock else 3, test_clock=test_clock) as server:
        cluster = Cluster(server, folder, "admin" if test_clock else "operate")
        with cluster.db:
            yield cluster
