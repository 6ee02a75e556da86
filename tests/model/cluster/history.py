# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The world's handler: it receives the calls of steps, chooses their ends, and records them."""

from __future__ import annotations

import collections
import contextlib
import random
import time
from collections.abc import Iterator
from dataclasses import dataclass, field
from typing import Any

from model.cluster import programs
from model.cluster.programs import Declined, Node, show
from model.stage import Stage

ENDS = {"value": 70, "broken": 12, "declined": 10, "unrecordable": 3, "hang": 5}
SUCCESSES = ("value", "hang")


@dataclass
class Call:
    receipt: int
    pid: int
    execution: str
    attempt: str
    item: str
    time: float
    end: str
    value: int

    def outcome(self) -> str:
        """Return the outcome that the program must see if this call ends its step."""
        errors = {
            "declined": Declined(self.receipt, key="[hidden]"),
            "broken": ConnectionResetError(f"receipt {self.receipt}"),
        }
        return show(errors.get(self.end, [self.receipt, programs.VALUES[self.value]]))


@dataclass
class History:
    """The events of one step or question."""

    node: Node = field(default_factory=dict)
    calls: list[Call] = field(default_factory=list)
    seen: list[str] = field(default_factory=list)  # the outcome that each execution saw
    # The version of the code in each of these executions.
    codes: list[str] = field(default_factory=list)
    # The path that each execution took through a race or wait_for.
    paths: list[str] = field(default_factory=list)
    # Times just before executions reached the long sleep.
    sleeps: list[float] = field(default_factory=list)
    answers: list[str] = field(default_factory=list)  # results that a person gave
    # Calls whose outcome a person had to supply or repeat.
    doubts: list[Call] = field(default_factory=list)
    # The attempts and errors to which a person answered "again".
    retries: set[object] = field(default_factory=set)


class World:
    def __init__(self, seed: int, stage: Stage) -> None:
        self.seed, self.lock, self.count, self._hold = seed, stage.lock, stage.count, stage.hold
        self.runs: dict[str, dict[str, History]] = collections.defaultdict(
            lambda: collections.defaultdict(History)
        )
        self.receipts = 0
        self.callers = collections.Counter[int]()  # the calls in flight, by process
        self._held, self._stopping = set[int](), set[int]()  # processes
        stage.listen(
            lambda message: (
                self.call(message) if message["kind"] == "call" else self.record(message)
            )
        )

    def call(self, message: dict[str, Any]) -> dict[str, Any]:
        """Record a call, wait for a random time, and return how the call ends."""
        pid, node = message["pid"], message["node"]
        with self.lock:
            history = self.runs[message["run"]][message["key"]]
            rng = random.Random(
                f"{self.seed} {message['run']} {message['key']} {len(history.calls)}"
            )
            [end] = (
                rng.choices(list(ENDS), list(ENDS.values()))
                if node["kind"] == "step"
                else ["value"]
            )
            self.receipts, history.node = self.receipts + 1, node
            value = rng.randrange(len(programs.VALUES))
            call = Call(
                self.receipts,
                pid,
                message["execution"],
                message["attempt"],
                message["item"],
                time.time(),
                end,
                value,
            )
            history.calls.append(call)
            self.count("calls")
            self.count("decorated calls", node.get("decorated", False))
            self.count("identical parallel calls", node["kind"] == "twins")
            self.count("calls on a reused connection", message.get("reused", False))
            self.callers[pid] += 1
            self.lock.notify_all()
            self.lock.wait_for(
                lambda: False, 3 * programs.TIMEOUT if end == "hang" else rng.uniform(0, 0.2)
            )
            self._hold(lambda: pid not in self._held)
            self.callers[pid] -= 1
            if pid in self._stopping:
                call.end = rng.choice([end, "interrupted"])
                self.count(
                    "calls that SIGTERM interrupted"
                    if call.end == "interrupted"
                    else "calls that ended after SIGTERM"
                )
        return {"end": call.end, "receipt": call.receipt, "value": value}

    def record(self, message: dict[str, Any]) -> None:
        """Record an event that an execution reports."""
        with self.lock:
            history = self.runs[message["run"]][message["key"]]
            if message["kind"] == "outcome":
                if history.calls and history.codes and history.codes[-1] != message["code"]:
                    self.count(
                        f"{'sleeps' if history.sleeps else 'steps'} replayed after a change to "
                        f"{message['code']} code"
                    )
                history.seen.append(message["outcome"])
                history.codes.append(message["code"])
            elif message["kind"] == "path":
                name = f"{history.node['kind']} ended by {message['path'].split()[0]}"
                name += " before a long sleep" if (history.node.get("sleep") or 0) > 1 else ""
                self.count("replays of a race or wait_for" if history.paths else name)
                history.paths.append(message["path"])
            elif message["kind"] == "sleep":
                history.sleeps.append(message["time"])
            else:
                self.count("blocks beside calls of other runs" if message["others"] else "blocks")

    @contextlib.contextmanager
    def stopping(self, pid: int) -> Iterator[None]:
        """Hold the calls of a process while the block sends SIGTERM.

        Afterwards half of its calls fail, as if a child died.
        """
        with self.lock:
            self._held.add(pid)
        try:
            yield
        finally:
            with self.lock:
                self._held.remove(pid)
                self._stopping.add(pid)
                self.lock.notify_all()
