# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Three nodes and three workers, which are killed, frozen, stopped and redeployed."""

from __future__ import annotations

import os
import pathlib
import secrets
import signal
import subprocess
import sys
import time

from hawserdb import dev, testing

NODES = ["n1", "n2", "n3"]
TEAMS = {"w1": "pair", "w2": "pair", "w3": "solo"}  # no other worker can take the runs of w3
STOP_TIMEOUT = 150  # seconds
WORKER = [sys.executable, "-X", "faulthandler", "-m", "hawserdb.durable"]


class Processes:
    def __init__(self, folder: pathlib.Path, world: int) -> None:
        self.folder, self.running, self.killed = folder, dict[str, subprocess.Popen[bytes]](), set[int]()
        self.stopped = set[int]()  # the processes that were stopped by SIGTERM
        self.exits: dict[int, float] = {}  # the time at which each process was found to have exited
        self.code = {"w1": "old", "w2": "new", "w3": "old"}  # w3 changes its code at each restart
        base = testing._free_base(len(NODES))
        at = {name: [f"127.0.0.1:{base + testing.STEP * n + i}" for i in (0, 1, 2, testing.PORTS)] for n, name in enumerate(NODES)}
        self.url = ",".join(f"http://{addresses[3]}" for addresses in at.values())
        (folder / "secret").touch(0o600)
        (folder / "secret").write_text(secrets.token_hex(32))
        self._commands = {
            name: [
                *(dev.binary(), "server", "--name", name, "--data-dir", folder / name, "--cluster-secret-file", folder / "secret"),
                *("--client-addr", client, "--peer-addr", peer, "--gossip-addr", gossip, "--http-addr", http),
                *("--bootstrap-expect", "3", "--join", ",".join(addresses[1] for addresses in at.values())),
            ]
            for name, (client, peer, gossip, http) in at.items()
        }
        self._commands |= {name: [*WORKER, "work", "workflows", "--ttl", "2"] for name in TEAMS}
        path = os.pathsep.join(str(pathlib.Path(file).parents[up]) for file, up in ((dev.__file__, 1), (__file__, 0)))
        self._environment = {**os.environ, "WORLD": str(world), "PYTHONPATH": path}

    def start(self, name: str) -> None:
        more = {"TEAM": TEAMS[name], "CODE": self.code[name], "HAWSER_URL": self.url} if name in TEAMS else {}
        with (self.folder / f"{name}.log").open("ab") as log:
            self.running[name] = subprocess.Popen(self._commands[name], env=self._environment | more, stdout=log, stderr=log)

    def kill(self, name: str) -> None:
        process = self.running[name]
        self.killed.add(process.pid)
        process.kill()
        process.wait()
        self.exits.setdefault(process.pid, time.time())

    def terminate(self, name: str) -> None:
        """Send SIGTERM to a worker, and wait until the worker has logged that it drains."""
        process, log = self.running[name], self.folder / f"{name}.log"
        self.stopped.add(process.pid)
        size, deadline = log.stat().st_size, time.monotonic() + STOP_TIMEOUT
        process.terminate()
        while b"SIGTERM" not in log.read_bytes()[size:] and process.poll() is None:
            assert time.monotonic() < deadline, f"{name} ignores SIGTERM"
            time.sleep(0.02)

    def await_exit(self, name: str) -> None:
        process = self.running[name]
        assert process.wait(STOP_TIMEOUT) == 0, f"{name} exited with {process.returncode} after SIGTERM"
        self.exits[process.pid] = time.time()

    def freeze(self, name: str) -> None:
        self.running[name].send_signal(signal.SIGSTOP)

    def heal(self, name: str) -> None:
        process = self.running[name]
        if process.pid in self.exits:
            if name == "w3":
                self.code[name] = "new" if self.code[name] == "old" else "old"
            self.start(name)
        else:
            process.send_signal(signal.SIGCONT)

    def check(self) -> None:
        for name, process in list(self.running.items()):
            code = process.poll()
            assert code is None or process.pid in self.killed | self.stopped, f"{name} exited unexpectedly with {code}"

    def abort_workers(self) -> None:
        """Abort the workers so that each writes the stacks of its threads to its log."""
        for name in TEAMS:
            subprocess.run(["ps", "-L", "-o", "tid,stat,wchan:30", "-p", str(self.running[name].pid)], check=False)
            self.running[name].send_signal(signal.SIGABRT)
            self.running[name].send_signal(signal.SIGCONT)
            self.running[name].wait(60)

    def close(self) -> None:
        for name in self.running:
            self.kill(name)
