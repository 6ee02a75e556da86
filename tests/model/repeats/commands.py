# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Runs the operator's commands, and reads their reports."""

from __future__ import annotations

import json
import re
from collections.abc import Sequence
from dataclasses import dataclass
from typing import Any

from model.invariants import Invariant, Violation
from model.repeats.oracle import UNCLASSIFIED, Entry
from model.stage import Stage

USAGE = 2
REFUSALS = (3, 4)  # the exit codes for "not found" and "conflict"
AGENT = re.compile(r"\b(?:runs|desk|bank|notes|server|langgraph)[\w-]*/[\w/-]+")


@dataclass(frozen=True)
class Output:
    code: int
    stdout: str
    stderr: str

    def names(self) -> set[str]:
        """Return all agents that the output mentions."""
        return set(AGENT.findall(self.stdout + self.stderr))

    def records(self) -> list[dict[str, Any]]:
        value = json.loads(self.stdout or "[]")
        return value if isinstance(value, list) else [value]

    def report(self) -> list[Entry]:
        records = self.records()
        if not records or "report" not in records[0]:
            return self._warnings()
        entries = [each for record in records for each in record["report"]]
        return sorted(Entry(each["agent"], each["kind"], each["text"]) for each in entries)

    def _warnings(self) -> list[Entry]:
        """Return the warnings of a release that has no report."""
        lines = [line for line in self.stderr.splitlines() if "warning:" in line]
        for record in self.records():
            for agent in record.get("agents") or ():
                lines += [f"{agent['agent']}: {text}" for text in agent.get("warnings") or ()]
        return [Entry(name, UNCLASSIFIED, line) for line in lines for name in AGENT.findall(line)]


def run(stage: Stage, words: Sequence[object]) -> Output:
    """Run a command. It may refuse its agents, and an older release may lack ``--dry-run``."""
    done = stage.node.run(*map(str, words), "-o", "json")
    stderr = done.stderr.replace(f"{stage.folder}/", "")
    lacks_dry_run = done.returncode == USAGE and "dry-run" in stderr
    is_refusal = done.returncode in REFUSALS or ": refused: " in stderr
    if done.returncode and not is_refusal and not lacks_dry_run:
        message = f"{show(stage, words)} exits with {done.returncode}: {stderr}"
        raise Violation(Invariant.RESTORES, f"{words[1]}-failed", message)
    return Output(done.returncode, done.stdout, stderr)


def show(stage: Stage, words: Sequence[object]) -> str:
    return f"hawser {' '.join(map(str, words))}".replace(f"{stage.folder}/", "")
