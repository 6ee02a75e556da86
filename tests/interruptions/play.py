# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Plays one program with one interruption, and reports what a user would observe."""

from __future__ import annotations

import contextlib
import json
import os
import secrets
import select
import subprocess
import sys
import time
from collections.abc import Callable, Iterator
from concurrent.futures import Future, ThreadPoolExecutor
from pathlib import Path
from typing import Any, NamedTuple

import cluster as clusters
import scenes
from cluster import Cluster, TokenFile
from faults import WAITS, Column, Fault, Interruption
from proxies import Gate, Proxy
from rows import PROGRAMS, Program, Row
from scenes import TIMEOUT, TTL, Scene

CLIENTS = Path(os.environ["CLIENTS"])
COMMANDS = {
    "go": [Path(os.environ["BUILT"], "client")],
    "python": [sys.executable, Path(__file__).parent / "client/main.py"],
    "typescript": ["node", CLIENTS / "sdk/typescript/dist/test/interruptions-client.js"],
}
SLACK = 15  # seconds for the start of a process and for its other calls, on a busy machine


class Process:
    """A program from the folder client.

    It calls a function, and prints {"result": ...} or {"error": CODE, "text": ...}. After a line of
    input, it claims and saves the agent a, and prints the outcome likewise. It keeps that claim.
    """

    def __init__(self, process: subprocess.Popen[bytes], log: Path) -> None:
        self._process, self._log = process, log

    def outcome(self, limit: float, check: Callable[[], object] = lambda: None) -> dict[str, Any]:
        end = time.monotonic() + limit
        while not select.select([self._process.stdout], [], [], 0.2)[0]:
            check()
            assert time.monotonic() < end, f"no outcome within {limit} s\n{self.log()}"
        line = self._process.stdout.readline()
        assert line, f"the program has exited\n{self.log()}"
        return json.loads(line)

    def proceed(self) -> None:
        self._process.stdin.write(b"\n")

    def log(self) -> str:
        return self._log.read_text()[-3000:]


class Stage(NamedTuple):
    """A running program, its peer, and the parts between it and the nodes."""

    program: Program
    process: Process
    scene: Scene
    peer: Future[None]
    interruption: Interruption
    holders: list[Proxy | Gate]

    def await_outcome(self) -> dict[str, Any]:
        def check_peer() -> None:
            if self.peer.done():
                self.peer.result()

        return self.process.outcome(TIMEOUT + self.program.waits + SLACK, check_peer)

    def deliver(self) -> None:
        while self.holders:
            self.holders.pop().deliver()


@contextlib.contextmanager
def staged(
    cluster: Cluster,
    row: Row,
    column: Column,
    token: TokenFile,
    function: str = "",
    *,
    holds_peer: bool = False,
) -> Iterator[Stage]:
    """Start a row's program, or another function in its scene."""
    program = PROGRAMS[row.program]
    with contextlib.ExitStack() as stack:
        target = "" if column.fault == Fault.NONE else row.target
        cue = "".join(program.cue.of(row.language))
        is_wait = target in WAITS and not program.is_answered_at_once
        interruption = Interruption(column.fault, target, cue, token.replace, is_wait=is_wait)
        stack.callback(interruption.close)
        scene = Scene(stack.enter_context(cluster.client("n" + secrets.token_hex(8))), interruption)
        scene.fill()
        program.before(scene)
        scene.may_act = not holds_peer

        ports = (3 * cluster.ports(row.language))[: column.addresses]
        proxies = [stack.enter_context(Proxy(port, interruption)) for port in ports]
        addresses = ",".join(proxy.address for proxy in proxies)
        holders: list[Proxy | Gate] = [*proxies]
        variables = {
            "PATH": os.environ["PATH"],
            "PYTHONPATH": str(CLIENTS / "sdk/python/src"),
            "PYTHONPYCACHEPREFIX": os.environ["BUILT"],
            "HAWSER_NAMESPACE": scene.db.namespace,
            "HAWSER_TOKEN_FILE": str(token.path),
            "HAWSER_ENDPOINTS" if row.language == "go" else "HAWSER_URL": addresses,
        }
        arguments = [function or program.function, str(TIMEOUT), str(TTL)]
        if row.language == "go":
            gate = stack.enter_context(Gate(interruption, proxies))
            holders.append(gate)
            arguments.append(gate.address)

        peers = stack.enter_context(ThreadPoolExecutor(1))
        stack.callback(setattr, scene, "is_over", True)
        log = cluster.new_path()
        process = stack.enter_context(
            subprocess.Popen(
                [*COMMANDS[row.language], *arguments],
                env=variables,
                stdin=subprocess.PIPE,
                stdout=subprocess.PIPE,
                stderr=stack.enter_context(log.open("w")),
                bufsize=0,
            )
        )
        stack.callback(process.kill)
        peer = peers.submit(program.peer, scene)
        yield Stage(program, Process(process, log), scene, peer, interruption, holders)


class Observation(NamedTuple):
    """What a user observes of one program."""

    outcome: dict[str, Any]
    # The contents of the namespace after the program's next write, and the result of the probe.
    effect: dict[str, Any]
    requests: set[str]

    @property
    def is_unknown(self) -> bool:
        return self.outcome.get("error") == "outcome_unknown"


def play(
    shared: Cluster,
    row: Row,
    column: Column,
    function: str = "",
    is_expected: Callable[[Observation], bool] = lambda _: True,
) -> Observation:
    """Play a cell. Wait for an expected effect, because a client may still undo a late request."""
    program = PROGRAMS[row.program]
    with contextlib.ExitStack() as stack:
        cluster = shared
        if program.has_test_clock:
            folder = shared.new_path()
            folder.mkdir()
            cluster = stack.enter_context(clusters.started(folder, test_clock=True))
        token = TokenFile(cluster) if column.fault == Fault.TOKEN else cluster.shared_token
        stage = stack.enter_context(staged(cluster, row, column, token, function))

        seen = Observation(stage.await_outcome(), {}, stage.interruption.seen)
        has_failed = "error" in seen.outcome and not seen.is_unknown
        assert not has_failed, f"the program fails with {seen.outcome}\n{stage.process.log()}"
        if program.sends_delta and not function:
            assert stage.interruption.has_seen_delta, "the program has sent no delta"
        stage.peer.result()
        stage.scene.until(lambda: stage.interruption.has_happened, f"{row.target} is interrupted")
        if seen.is_unknown:  # the call has no retry, and its one execution may be late
            stage.deliver()

        program.after(stage.scene)
        stage.process.proceed()
        next_write = stage.process.outcome(TIMEOUT + SLACK)
        assert "result" in next_write, f"the next write fails with {next_write}"
        stage.deliver()

        probe = program.probe(stage.scene)
        end = time.monotonic() + TTL
        while True:
            seen = seen._replace(effect={**scenes.contents(stage.scene), "probe": probe})
            if is_expected(seen) or time.monotonic() > end:
                return seen
            time.sleep(0.5)
