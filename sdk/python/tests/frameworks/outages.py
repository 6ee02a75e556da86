# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""A cluster whose leader is killed repeatedly."""

from __future__ import annotations

import os
import pathlib
import signal
import subprocess
import threading
from collections.abc import Callable
from typing import Any

import aged

from hawserdb import Hawser, HawserError, testing

PERIOD = 5.0  # seconds from one kill to the next


class Outages:
    """Repeatedly kills and immediately restarts the leader during a block."""

    def __init__(self, cluster: testing.Server) -> None:
        self.kills = 0
        self._cluster = cluster
        self._started: dict[int, subprocess.Popen[bytes]] = {}  # by node index
        self._stopped = threading.Event()
        self._thread = threading.Thread(target=self._run)

    def __enter__(self) -> Outages:
        self._thread.start()
        return self

    def __exit__(self, *_: object) -> None:
        self._stopped.set()
        self._thread.join()
        for process in self._started.values():
            process.terminate()
        for process in self._started.values():
            process.communicate(timeout=60)

    def _run(self) -> None:
        while not self._stopped.wait(PERIOD):
            try:
                members = self._cluster._transport.call("GET", "cluster").json()["members"]
            except HawserError:
                continue
            for member in members:
                if member["leader"]:
                    self._kill(int(member["name"][1:]) - 1)

    def _kill(self, node: int) -> None:
        """Kill a node, and restart it with the same arguments."""
        pid = self._cluster.pids[node]
        command = pathlib.Path(f"/proc/{pid}/cmdline").read_bytes().split(b"\0")[:-1]
        os.kill(pid, signal.SIGKILL)
        if node in self._started:
            self._started[node].communicate()
        silent = {"stdout": subprocess.DEVNULL, "stderr": subprocess.DEVNULL}
        # The node exits if its stdin closes.
        self._started[node] = subprocess.Popen(command, stdin=subprocess.PIPE, **silent)
        self._cluster.pids[node] = self._started[node].pid
        self.kills += 1


def check_in_outages(*checks: Callable[[Any], None]) -> None:
    """Run checks, each time in a new namespace, while three leaders are killed."""
    with testing.server(nodes=3) as cluster, Outages(cluster) as outages:
        while outages.kills < 3:
            namespace = aged.namespace()
            for check in checks:
                check(Hawser(cluster.url, namespace=namespace))
