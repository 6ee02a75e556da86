# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The server processes of a plan. Two of them run at a time, and receive requests in turn."""

from __future__ import annotations

import contextlib
import gc
import http.client
import itertools
import os
import pathlib
import re
import signal
import sys
import threading
from collections.abc import Callable, Iterator
from typing import Any

from hawserdb import AsyncHawser
from hawserdb.langgraph.__main__ import main
from model.graphs.grammar import Part
from model.graphs.kit import FENCE
from model.graphs.server import Server
from model.invariants import Invariant, Violation
from model.node import HOST, TIMEOUT
from model.server import leases
from model.stage import Stage


def _report_fences() -> None:
    """Make each call of a graph report the claim under which its attempt has begun.

    A pid is not enough: a process can lose a run, keep calling, and then claim the thread again.
    """
    serve = AsyncHawser.serve

    async def serve_with_fence(hawser: AsyncHawser, prefix: str, step: Any, **options: Any) -> None:
        async def step_with_fence(turn: Any) -> object:
            FENCE.set(turn.agent.hold.fence)
            return await step(turn)

        await serve(hawser, prefix, step_with_fence, **options)

    AsyncHawser.serve = serve_with_fence


def _serve(settings: Part) -> None:
    gc.freeze()  # a collection would copy the memory of the parent
    _report_fences()
    leases.obey_marks(pathlib.Path(settings["folder"]))
    os.environ.update(settings["environment"])
    sys.argv = ["hawserdb.langgraph", "serve", *settings["flags"]]
    try:
        main()
    except SystemExit as error:
        threading._shutdown()  # at its exit, Python waits for the threads of sync nodes
        os._exit(error.code if isinstance(error.code, int) else 1)


class Deployment:
    """Forks ``size`` processes, each of which waits for its settings.

    ``flags`` are further flags of ``serve``.
    """

    def __init__(self, stage: Stage, size: int, flags: list[str]) -> None:
        self._stage, self._flags, self._turns = stage, flags, itertools.count()
        self._spares = [Server(f"server{number}", stage.folder, _serve) for number in range(size)]
        self.servers = {server.pid: server for server in self._spares}
        self.ports: dict[Server, int] = {}  # of the processes that receive requests
        self.paused: list[Server] = []
        self.avoided: set[Server] = set()  # execute runs, but receive no requests
        self._down: set[int] = set()  # the pids of the processes whose leases must end
        self._expiry: leases.Expiry | None = None

    def _expire(self, server: Server) -> None:
        """End the present and future leases of a process that has exited or is stopped."""
        stage = self._stage
        self._down.add(server.pid)
        self._expiry = self._expiry or leases.Expiry(stage.node.url, stage.folder, self._down.copy)

    def _continue(self, server: Server) -> None:
        with self._expiry.lock:
            self._down.remove(server.pid)
        server.signal(signal.SIGCONT)

    @contextlib.contextmanager
    def stalled(self, server: Server) -> Iterator[None]:
        """Stop a process during a block, in which it loses its leases."""
        server.signal(signal.SIGSTOP)
        self._expire(server)
        yield
        self._continue(server)

    def check(self) -> None:
        """Raise a violation if a process has ended although the plan has not signalled it."""
        for server in list(self.ports):
            if server.code is not None:
                raise Violation(
                    Invariant.ISOLATION,
                    "exit",
                    f"{server.name} has exited:\n{server.output()[-1500:]}",
                )

    def until(self, what: str, is_reached: Callable[[], object]) -> None:
        def pending() -> Violation | None:
            self.check()
            return None if is_reached() else Violation(Invariant.PROGRESS, "stuck", what)

        self._stage.until(pending)

    def launch(self, file: str = "langgraph.json", **environment: str) -> Server:
        """Start a process, and wait until it listens or exits."""
        stage, server = self._stage, self._spares.pop(0)
        flags = [
            "--host",
            HOST,
            "--port",
            "0",
            "--ttl",
            str(leases.TTL),
            "--config",
            str(stage.folder / file),
        ]
        settings = {
            "environment": {"HAWSER_URL": stage.node.url, **environment},
            "folder": str(stage.folder),
            "flags": [*flags, *self._flags],
        }
        with stage.lock:
            server.inbox.append(settings)
            stage.lock.notify_all()
        self.until(
            f"{server.name} does not listen",
            lambda: "CTRL+C" in server.output() or server.code is not None,
        )
        return server

    def start(self, file: str = "langgraph.json") -> Server:
        """Start a process that receives requests."""
        server = self.launch(file)
        if server.code is not None:
            raise Violation(
                Invariant.PROGRESS,
                "start",
                f"{server.name} does not start:\n{server.output()[-1500:]}",
            )
        self.ports[server] = int(re.findall(r"running on \S+:(\d+)", server.output())[0])
        return server

    def crash(self, server: Server, kind: str) -> None:
        """Kill or pause a process, or make it begin to drain."""
        del self.ports[server]
        if kind == "kill":
            server.kill()
            self._expire(server)
        elif kind == "pause":
            self.paused.append(server)
            server.signal(signal.SIGSTOP)
            self._expire(server)
        else:
            server.signal(signal.SIGTERM)
            self.until(f"{server.name} does not drain", lambda: "Shutting down" in server.output())

    def wake(self) -> None:
        """Let the paused processes finish their steps and exit.

        Their run must have ended or have another worker, because they get useless responses.
        """
        with self._stage.lock:
            servers, self.paused = self.paused, []
            self._stage.lock.notify_all()
        for server in servers:
            self._stage.note(f"  {server.name} continues")
            server.signal(signal.SIGTERM)
            self._continue(server)
            self.join(server)

    def join(self, server: Server) -> None:
        self.until(f"{server.name} does not exit", lambda: server.code is not None)
        self._expire(server)
        if server.code:
            raise Violation(
                Invariant.PROGRESS,
                "stop",
                f"{server.name} exits with {server.code}:\n{server.output()[-1500:]}",
            )

    def connection(self, timeout: float = TIMEOUT) -> http.client.HTTPConnection:
        ports = [port for server, port in list(self.ports.items()) if server not in self.avoided]
        return http.client.HTTPConnection(
            HOST, ports[next(self._turns) % len(ports)], timeout=timeout
        )

    def close(self) -> None:
        if self._expiry:
            self._expiry.close()
        for server in self.servers.values():
            server.kill()
