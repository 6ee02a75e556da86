# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The processes that run the agents."""

from __future__ import annotations

import json
import os
import subprocess
import sys
import threading
from pathlib import Path
from typing import Literal, NamedTuple

from nodes import TIMEOUT, Nodes

CLIENTS = Path(os.environ["CLIENTS"])
GO = [os.environ["BUILT"] + "/worker"]
COMMANDS = {
    "run": GO,
    "pool": GO,
    "serve": GO,
    "python": [sys.executable, str(CLIENTS / "tests/fleet/worker/main.py")],
    "typescript": ["node", str(CLIENTS / "sdk/typescript/dist/test/fleet-worker.js")],
}


class Counts(NamedTuple):
    starts: int = 0  # how often an agent has started under a new claim
    active: int = 0  # the agents that run now
    steps: int = 0
    failures: int = 0  # how often a runner has ended


def run_once(nodes: Nodes, action: Literal["create", "wake"], count: int) -> None:
    """Create the first ``count`` agents, or send each of them a message."""
    command = [*GO, action, "0", str(count)]
    subprocess.run(command, env=nodes.variables, check=True, timeout=TIMEOUT)


class Worker:
    """A process whose arguments are its runner, the number of its first agent, and their count.

    It prints its counts as lines of JSON. Its model fails between the input lines "outage" and
    "repair", and it ends with its input.
    """

    def __init__(self, nodes: Nodes, name: str, runner: str, agents: range) -> None:
        self.agents = agents
        self.counts = Counts()
        variables = {
            **nodes.variables,
            "PYTHONPATH": str(CLIENTS / "sdk/python/src"),
            "PYTHONPYCACHEPREFIX": os.environ["BUILT"],
        }
        with (nodes.folder / f"{name}.log").open("w") as log:
            self.process = subprocess.Popen(
                [*COMMANDS[runner], runner, str(agents.start), str(len(agents))],
                env=variables,
                stdin=subprocess.PIPE,
                stdout=subprocess.PIPE,
                stderr=log,
                text=True,
            )
        self._reader = threading.Thread(target=self._read)
        self._reader.start()

    def _read(self) -> None:
        for line in self.process.stdout or ():
            self.counts = Counts(**json.loads(line))
        self.counts = self.counts._replace(active=0)

    def send(self, command: str) -> None:
        print(command, file=self.process.stdin, flush=True)

    def kill(self) -> None:
        self.process.kill()
        self.process.wait()
        self._reader.join()


def cpu_seconds(pid: int) -> float:
    """Return the CPU time of a running process and of its running children, or 0."""
    try:
        fields = Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()
        lists = [file.read_text() for file in Path(f"/proc/{pid}/task").glob("*/children")]
    except OSError:
        return 0
    own = (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")
    return own + sum(cpu_seconds(int(child)) for child in " ".join(lists).split())


def megabytes(pid: int) -> int:
    """Return the resident memory of a running process."""
    pages = int(Path(f"/proc/{pid}/statm").read_text().split()[1])
    return pages * os.sysconf("SC_PAGE_SIZE") // 1_000_000
