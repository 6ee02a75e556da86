# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The worker processes, and the reports with which their steps wait for instructions."""

from __future__ import annotations

import pathlib
import shutil
import sys
from dataclasses import dataclass
from typing import Any

from model.crews.program import PREFIX, Program
from model.invariants import Invariant, Violation
from model.process import Process
from model.served import toolchain
from model.stage import Stage

HERE = pathlib.Path(__file__).resolve().parent
# In seconds. A worker notices the end of a claim at its next renewal. A claim that expires on a
# busy machine only repeats a step.
TTL = 6


def prepare() -> None:
    """Build the Go worker and the TypeScript package."""
    toolchain.go_worker(HERE)
    toolchain.typescript_package()


@dataclass
class Report:
    """A call of the world. README.md lists the kinds."""

    kind: str
    agent: str
    epoch: int
    value: Any
    response: dict[str, Any] | None = None


class Workers:
    """One process for each language of the crew."""

    def __init__(self, stage: Stage, program: Program) -> None:
        self._stage, self._program = stage, program
        self._processes: dict[str, Process] = {}
        self._reports: list[Report] = []
        stage.listen(self._hold)
        shutil.copy(HERE / "worker" / "main.mjs", stage.folder)
        shutil.copy(HERE.parent / "deltas.mjs", stage.folder)
        (stage.folder / "node_modules").mkdir()
        (stage.folder / "node_modules" / "hawserdb").symlink_to(toolchain.typescript_package())

    def start(self) -> None:
        program = self._program
        commands = {
            "python": [sys.executable, HERE / "worker" / "main.py"],
            "typescript": ["node", "main.mjs"],
            "go": [toolchain.go_worker(HERE)],
        }
        for language, command in commands.items():
            names = [name for name in program.members if program.language(name) == language]
            if not names:
                continue
            under_run = [program.path(name) for name in names if program.uses_run(name)]
            arguments = [*command, TTL, f"{PREFIX}/{language}", *under_run]
            env = {"HAWSER_ENDPOINTS": self._stage.node.endpoint} if language == "go" else {}
            with self._stage.lock:
                self._processes[language] = self._stage.start(language, arguments, env=env)
            self._stage.count(language)

    def kill(self) -> None:
        with self._stage.lock:
            while self._processes:
                self._processes.popitem()[1].kill()
            self._reports.clear()

    def take(self) -> list[Report]:
        """Return the reports that have arrived since the last call."""
        for language, process in self._processes.items():
            if not process.is_alive:
                message = f"the {language} worker has exited:\n{process.output()[-2000:]}"
                raise Violation(Invariant.PROGRESS, "exit", message)
        with self._stage.lock:
            reports, self._reports = self._reports, []
        return reports

    def respond(self, report: Report, kind: str, **fields: object) -> None:
        with self._stage.lock:
            report.response = {"kind": kind, **fields}
            self._stage.lock.notify_all()

    def _hold(self, call: dict[str, Any]) -> dict[str, Any] | None:
        name = call["agent"].rpartition("/")[2]
        report = Report(call["kind"], name, call["epoch"], call.get("value"))
        if any(process.pid == call["pid"] for process in self._processes.values()):
            self._reports.append(report)
        self._stage.hold(lambda: report.response)
        return report.response
