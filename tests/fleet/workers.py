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

from hosts import Host
from nodes import TIMEOUT, Nodes

CLIENTS = Path(os.environ["CLIENTS"])
IS_RELEASE = CLIENTS.resolve() != Path(__file__).resolve().parents[2]
GO = [os.environ["BUILT"] + "/worker"]
COMMANDS = {
    "run": GO,
    "pool": GO,
    "serve": GO,
    "python": [sys.executable, str(CLIENTS / "tests/fleet/worker/main.py")],
    "typescript": ["node", str(CLIENTS / "sdk/typescript/dist/test/fleet-worker.js")],
}
HUB_COMMANDS = {
    "hub": GO,
    "hub-python": [sys.executable, str(CLIENTS / "tests/fleet/worker/hub.py")],
    "hub-typescript": ["node", str(CLIENTS / "sdk/typescript/dist/test/fleet-hub.js")],
}
MARKET_CLOSER = "market-closer"
MARKET_COMMANDS = {
    "market": GO,
    "market-python": [sys.executable, str(CLIENTS / "tests/fleet/worker/market.py")],
    "market-typescript": ["node", str(CLIENTS / "sdk/typescript/dist/test/fleet-market.js")],
    MARKET_CLOSER: GO,
}
ALL_COMMANDS = COMMANDS | HUB_COMMANDS | MARKET_COMMANDS


class Weight(NamedTuple):
    """The sizes of the agents' states, in bytes. They are spread logarithmically."""

    smallest: int = 0
    largest: int = 0
    past_step: int = 0  # the size of each step that the first state already contains
    step: int = 200  # the size of each further step


class Setup(NamedTuple):
    """What the workers of one trial have in common."""

    runner: str
    host: Host
    weight: Weight
    variables: dict[str, str]


class Counts(NamedTuple):
    starts: int = 0  # how often an agent has started under a new claim
    active: int = 0  # the agents that run now
    steps: int = 0
    failures: int = 0  # how often a runner has ended
    transfers: int = 0  # the loads and saves that the commands "load" and "upload" have finished


Action = Literal["create", "wake", "await-consumed", "fill-hub", "create-senders"]


def run_once(nodes: Nodes, action: Action, *numbers: int) -> None:
    """Run an action of prepare.go. It runs beside the nodes, so its bytes are not counted."""
    command = [*GO, action, *map(str, numbers)]
    subprocess.run(command, env=nodes.variables, check=True, timeout=5 * TIMEOUT)


class Worker:
    """A process whose arguments are its runner, the number of its first agent, and their count.

    It prints its counts as lines of JSON. Its model fails between the input lines "outage" and
    "repair", and it ends with its input. Go's model waits between "hold" and "repair".
    In Python and TypeScript, "load" loads all its agents at once, and "upload" saves as many
    new states.
    """

    def __init__(self, nodes: Nodes, name: str, setup: Setup, agents: range) -> None:
        self.agents = agents
        self.counts = Counts()
        variables = {
            **nodes.variables,
            **setup.variables,
            "STEP_BYTES": str(setup.weight.step),
            "PYTHONPATH": str(CLIENTS / "sdk/python/src"),
            "PYTHONPYCACHEPREFIX": os.environ["BUILT"],
        }
        command = [*setup.host.within, *ALL_COMMANDS[setup.runner], setup.runner]
        with (nodes.folder / f"{name}.log").open("w") as log:
            self.process = subprocess.Popen(
                [*command, str(agents.start), str(len(agents))],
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
