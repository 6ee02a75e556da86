# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The server processes of a plan. Two of them run at a time, and receive requests in turn."""

from __future__ import annotations

import contextlib
import gc
import http.client
import itertools
import json
import os
import re
import signal
from collections.abc import Callable
from typing import Any

from hawserdb.langgraph.server._command import listen
from model.graphs.grammar import Part
from model.graphs.server import Server
from model.invariants import Invariant, Violation
from model.node import HOST, TIMEOUT
from model.stage import Stage

JSON = {"Content-Type": "application/json"}


def _serve(settings: Part) -> None:
    gc.freeze()  # a collection would copy the memory of the parent
    os.environ["HAWSER_URL"] = settings.pop("url")
    os._exit(listen(HOST, 0, **settings))


class Deployment:
    """Forks ``size`` processes, each of which waits for its settings."""

    def __init__(self, stage: Stage, size: int, ttl: int) -> None:
        self._stage, self._ttl, self._turns = stage, ttl, itertools.count()
        self._spares = [Server(f"server{number}", stage.folder, _serve) for number in range(size)]
        self.servers = {server.pid: server for server in self._spares}
        self.ports: dict[Server, int] = {}  # of the processes that receive requests
        self.paused: list[Server] = []

    def until(self, what: str, is_reached: Callable[[], object]) -> None:
        self._stage.until(lambda: None if is_reached() else Violation(Invariant.PROGRESS, "stuck", what))

    def start(self) -> None:
        """Start a process, and wait until it listens."""
        stage, server = self._stage, self._spares.pop(0)
        settings = {"url": stage.node.url, "config": str(stage.folder / "langgraph.json"), "ttl": self._ttl}
        with stage.lock:
            server.inbox.append(settings)
            stage.lock.notify_all()
        self.until(f"{server.name} does not listen", lambda: "CTRL+C" in server.output())
        self.ports[server] = int(re.findall(r"running on \S+:(\d+)", server.output())[0])

    def crash(self, server: Server, kind: str) -> None:
        """Kill or pause a process, or make it begin to drain."""
        del self.ports[server]
        if kind == "kill":
            server.kill()
        elif kind == "pause":
            self.paused.append(server)
            server.signal(signal.SIGSTOP)
        else:
            server.signal(signal.SIGTERM)
            self.until(f"{server.name} does not drain", lambda: "Shutting down" in server.output())

    def wake(self) -> None:
        """Let the paused processes finish their steps and exit."""
        with self._stage.lock:
            servers, self.paused = self.paused, []
            self._stage.lock.notify_all()
        for server in servers:
            self._stage.note(f"  {server.name} continues")
            server.signal(signal.SIGTERM)
            server.signal(signal.SIGCONT)
            self.join(server)

    def join(self, server: Server) -> None:
        self.until(f"{server.name} does not exit with code 0", lambda: server.code == 0)

    def connection(self, timeout: float = TIMEOUT) -> http.client.HTTPConnection:
        ports = list(self.ports.values())
        return http.client.HTTPConnection(HOST, ports[next(self._turns) % len(ports)], timeout=timeout)

    def call(self, path: str, body: Part | None = None, status: int = 200) -> Any:
        """Return the response to a request. Raise a violation if its status differs, where 200 stands for any success."""
        with contextlib.closing(self.connection()) as connection:
            connection.request(*(("GET", path, None) if body is None else ("POST", path, json.dumps(body))), JSON)
            response = connection.getresponse()
            text = response.read().decode()
        if status != (200 if response.status < 300 else response.status):
            raise Violation(Invariant.TURNS, "status", f"{path} with {body} returns {response.status}, not {status}: {text}")
        return json.loads(text or "null")

    def close(self) -> None:
        for server in self.servers.values():
            server.kill()
