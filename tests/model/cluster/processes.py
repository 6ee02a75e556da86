# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Three nodes and three workers, which are killed, frozen, stopped and redeployed."""

from __future__ import annotations

import os
import signal
import subprocess
import sys
import time

from wait import until

from model.layout import Layout
from model.process import Process
from model.stage import Stage

NODES = ["n1", "n2", "n3"]
TEAMS = {"w1": "pair", "w2": "pair", "w3": "solo"}  # no other worker can take the runs of w3
STOP_TIMEOUT = 150  # seconds
WORKER = [sys.executable, "-X", "faulthandler", "-m", "hawserdb.durable"]


class Processes:
    def __init__(self, stage: Stage) -> None:
        self.stage, self.running, self.killed = stage, dict[str, Process](), set[int]()
        self.stopped = set[int]()  # the processes that were stopped by SIGTERM
        self.exits: dict[int, float] = {}  # the time at which each process was found to have exited
        self.code = {"w1": "old", "w2": "new", "w3": "old"}  # w3 changes its code at each restart
        layout = Layout(stage.folder, NODES)
        self._layout = layout  # keeps the ports reserved
        self.url = ",".join(map(layout.url, NODES))
        self.endpoints = ",".join(map(layout.endpoint, NODES))
        self._commands = {name: layout.command(name) for name in NODES}
        self._commands |= {
            name: [*WORKER, "work", "model.cluster.workflows", "--ttl", "2"] for name in TEAMS
        }

    def start(self, name: str) -> None:
        more = {"TEAM": TEAMS[name], "CODE": self.code[name]} if name in TEAMS else {}
        self.running[name] = self.stage.start(
            name, self._commands[name], env={"HAWSER_URL": self.url, **more}
        )

    def kill(self, name: str) -> None:
        process = self.running[name]
        self.killed.add(process.pid)
        process.kill()
        self.exits.setdefault(process.pid, time.time())

    def terminate(self, name: str) -> None:
        """Send SIGTERM to a worker, and wait until the worker has logged that it drains."""
        process = self.running[name]
        self.stopped.add(process.pid)
        size = process.log.stat().st_size
        process.terminate()

        def has_reacted() -> bool:
            return b"SIGTERM" in process.log.read_bytes()[size:] or not process.is_alive

        until(has_reacted, STOP_TIMEOUT, period=0.02, what=f"{name} reacts to SIGTERM")

    def await_exit(self, name: str) -> None:
        process = self.running[name]
        assert process.wait(STOP_TIMEOUT) == 0, f"{name} exited with {process.code} after SIGTERM"
        self.exits[process.pid] = time.time()

    def freeze(self, name: str) -> None:
        # A worker's renewer continues, and must notice.
        os.kill(self.running[name].pid, signal.SIGSTOP)

    def heal(self, name: str) -> None:
        process = self.running[name]
        if process.pid in self.exits:
            if name == "w3":
                self.code[name] = "new" if self.code[name] == "old" else "old"
            self.start(name)
        else:
            process.resume()

    def check(self) -> None:
        for name, process in list(self.running.items()):
            code = process.code
            assert code is None or process.pid in self.killed | self.stopped, (
                f"{name} exited unexpectedly with {code}"
            )

    def abort_workers(self) -> None:
        """Abort the workers so that each writes the stacks of its threads to its log."""
        for name in TEAMS:
            subprocess.run(
                ["ps", "-L", "-o", "tid,stat,wchan:30", "-p", str(self.running[name].pid)],
                check=False,
            )
            os.kill(self.running[name].pid, signal.SIGABRT)
            self.running[name].resume()
            self.running[name].wait(60)
