# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The processes of a crew, and the reports with which their steps wait for the world."""

from __future__ import annotations

import contextlib
import pathlib
import shutil
import sys
import time
from dataclasses import dataclass, field
from typing import Any

from leases import end_lease, holders

from hawserdb import NotFound
from model.invariants import Invariant, Violation
from model.process import Process
from model.served import toolchain
from model.stage import Stage

HERE = pathlib.Path(__file__).resolve().parent


def prepare() -> None:
    """Build the Go worker and the TypeScript package."""
    toolchain.go_worker(HERE)
    toolchain.typescript_package()


@dataclass(eq=False)
class Report:
    """A call of the world. ``value`` is the state for begin and idle, or else the order's name."""

    agent: str
    kind: str
    value: Any
    since: float = field(default_factory=time.monotonic)
    response: dict[str, Any] | None = None


class Crew:
    """One process for each member."""

    def __init__(
        self, stage: Stage, members: dict[str, str], served: list[str], stored: list[str]
    ) -> None:
        self.members = members
        self.served = [name for name in members if name in served]
        """The members that run on demand, and otherwise sleep."""
        self._stage = stage
        self._stored = set(stored)  # the members whose next process stores its votes
        self._processes: dict[str, Process] = {}
        self._reports: list[Report] = []
        self._read = dict.fromkeys(members, 0)  # characters of each log
        stage.listen(self._hold)
        shutil.copy(HERE / "worker" / "main.mjs", stage.folder)
        shutil.copy(HERE.parent / "deltas.mjs", stage.folder)
        (stage.folder / "node_modules").mkdir()
        (stage.folder / "node_modules" / "hawserdb").symlink_to(toolchain.typescript_package())

    def start(self, name: str, rejected: str = "none") -> None:
        """Start a process whose check rejects the states with the transaction ``rejected``."""
        language = self.members[name]
        command = {
            "python": [sys.executable, HERE / "worker" / "main.py"],
            "typescript": ["node", "main.mjs"],
            "go": [toolchain.go_worker(HERE)],
        }[language]
        env = {"HAWSER_ENDPOINTS": self._stage.node.endpoint} if language == "go" else {}
        mode = "serve" if name in self.served else "run"
        votes = "stored" if name in self._stored else "memory"
        self._stored ^= {name}
        arguments = [*command, name, rejected, mode, votes]
        with self._stage.lock:
            self._processes[name] = self._stage.start(name, arguments, env=env)
        self._stage.count(f"{language} under {mode}")
        self._stage.count(f"{language} with {votes} votes")

    def restart(self, name: str, rejected: str = "none") -> None:
        """Kill a member's process, end its claim, and start another process."""
        with self._stage.lock:
            self._processes.pop(name).kill()
            self._reports = [report for report in self._reports if report.agent != name]
        for holder in holders(self._stage.hawser, name):
            with contextlib.suppress(NotFound):  # the lease has just ended
                end_lease(self._stage.hawser, holder["lease"])
        self.start(name, rejected)

    def waiting(self) -> list[Report]:
        """Return the reports without a response."""
        for name, process in self._processes.items():
            if not process.is_alive:
                message = f"the process of {name} has exited:\n{process.output()[-2000:]}"
                raise Violation(Invariant.PROGRESS, "exit", message)
        with self._stage.lock:
            self._reports = [report for report in self._reports if report.response is None]
            return list(self._reports)

    def respond(self, report: Report, kind: str, **fields: object) -> None:
        with self._stage.lock:
            report.response = {"kind": kind, **fields}
            self._stage.lock.notify_all()

    def new_output(self, name: str) -> str:
        """Return what a member's processes have logged since the last call."""
        text = self._processes[name].output()[self._read[name] :]
        self._read[name] += len(text)
        return text

    def _hold(self, call: dict[str, Any]) -> dict[str, Any] | None:
        report = Report(call["agent"], call["kind"], call["value"])
        if any(process.pid == call["pid"] for process in self._processes.values()):
            self._reports.append(report)
        self._stage.hold(lambda: report.response)
        return report.response
