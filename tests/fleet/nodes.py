# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Three real nodes with TLS and access control, as docs/deploy.md sets them up."""

from __future__ import annotations

import contextlib
import os
import re
import signal
import socket
import ssl
import subprocess
import time
import urllib.request
from collections.abc import Iterator
from pathlib import Path
from typing import NamedTuple

HAWSER = Path(os.environ["BUILT"]) / "hawser"
SIZE = 3
TIMEOUT = 60  # seconds for a command, a request or the start of a node


class Addresses(NamedTuple):
    client: str
    peer: str
    gossip: str
    http: str


def free_addresses() -> list[Addresses]:
    with contextlib.ExitStack() as stack:

        def free() -> str:
            listener = stack.enter_context(socket.create_server(("127.0.0.1", 0)))
            return f"127.0.0.1:{listener.getsockname()[1]}"

        return [Addresses(free(), free(), free(), free()) for _ in range(SIZE)]


class Nodes:
    """The nodes of one trial. ``variables`` is the environment of a worker."""

    def __init__(self, folder: Path) -> None:
        self.folder, self._keys = folder, folder / "keys"
        self._addresses = free_addresses()
        self.processes: dict[int, subprocess.Popen[bytes]] = {}
        self.variables = {
            "PATH": os.environ["PATH"],
            "HAWSER_ENDPOINTS": ",".join(node.client for node in self._addresses),
            "HAWSER_URL": ",".join(f"https://{node.http}" for node in self._addresses),
            "HAWSER_TLS_CA": str(self._keys / "ca.pem"),
            "HAWSER_TOKEN_FILE": str(folder / "workers.token"),
        }

    def found(self) -> None:
        """Start a new cluster, in which the workers may write only their own agents."""
        prepare = [HAWSER, "cluster", "prepare", self._keys, "--host", "127.0.0.1"]
        subprocess.run(prepare, check=True, stdout=subprocess.DEVNULL)
        for number in range(SIZE):
            self.start(number)
        self._admin("cluster", "status", "--wait", f"{TIMEOUT}s")
        token_file = self.variables["HAWSER_TOKEN_FILE"]
        self._admin("token", "create", "workers", "--save-token", token_file)
        for prefix in ("crew", "pool/crew"):
            self._admin("access", "grant", "workers", "write", prefix)

    def _admin(self, *words: str) -> None:
        variables = {**self.variables, "HAWSER_TOKEN_FILE": str(self._keys / "admin-token")}
        done = subprocess.run(
            [HAWSER, *words], env=variables, capture_output=True, timeout=2 * TIMEOUT, check=False
        )
        if done.returncode:
            raise RuntimeError(f"hawser {' '.join(words)}: {done.stderr.decode()}")

    def start(self, number: int) -> None:
        name, addresses = f"n{number + 1}", self._addresses[number]
        flags = {
            "name": name,
            "data-dir": self.folder / name,
            "bootstrap-expect": SIZE,
            "join": ",".join(node.peer for node in self._addresses),
            "cluster-secret-file": self._keys / "secret",
            "tls-cert": self._keys / "node.pem",
            "tls-key": self._keys / "node-key.pem",
            "admin-token-file": self._keys / "admin-token",
            **{f"{port}-addr": address for port, address in addresses._asdict().items()},
        }
        command = [str(HAWSER), "server", *(f"--{flag}={value}" for flag, value in flags.items())]
        with (self.folder / f"{name}.log").open("a") as log:
            self.processes[number] = subprocess.Popen(command, stdout=log, stderr=log)

    def kill(self, number: int) -> None:
        process = self.processes.pop(number)
        process.kill()
        process.wait()

    def freeze(self, seconds: float) -> None:
        for process in self.processes.values():
            process.send_signal(signal.SIGSTOP)
        time.sleep(seconds)
        for process in self.processes.values():
            process.send_signal(signal.SIGCONT)

    def metrics(self, number: int) -> dict[str, float]:
        """Return the metrics of a node, or none if it does not answer."""
        token = (self._keys / "admin-token").read_text().strip()
        request = urllib.request.Request(
            f"https://{self._addresses[number].http}/metrics",
            headers={"Authorization": f"Bearer {token}"},
        )
        trust = ssl.create_default_context(cafile=self._keys / "ca.pem")
        try:
            with urllib.request.urlopen(request, timeout=TIMEOUT, context=trust) as response:
                series = re.findall(r"^([^#].*) (\S+)$", response.read().decode(), re.MULTILINE)
        except OSError:
            return {}
        return {name: float(value) for name, value in series}

    def leader(self) -> int:
        return max(self.processes, key=lambda number: self.metrics(number).get("hawser_leader", 0))

    def term(self) -> int:
        return int(max(self.metrics(number).get("hawser_term", 0) for number in self.processes))

    def instances(self) -> int:
        """Return the number of owners and twins that report to the leader."""
        metrics = self.metrics(self.leader())
        return int(sum(n for name, n in metrics.items() if name.startswith("hawser_instances_")))


@contextlib.contextmanager
def started(folder: Path) -> Iterator[Nodes]:
    nodes = Nodes(folder)
    try:
        nodes.found()
        yield nodes
    finally:
        for number in list(nodes.processes):
            nodes.kill(number)
