# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Real nodes for tests.

>>> from hawserdb.testing import server
>>> with server() as hawser:
...     hawser.agent("mine").save({"step": 1}).number
1
"""

from __future__ import annotations

import contextlib
import os
import random
import signal
import socket
import subprocess
import tempfile
from collections.abc import Iterator
from typing import IO

from .._base.errors import Unavailable
from .._client.client import Hawser
from ..dev import binary

PORTS = 60  # offset of the HTTP port from the port for Go clients
STEP = 10  # offset between the ports of two nodes


class ReplayWarning(Warning):
    """The pytest fixture has found workflow code that may behave differently in a replay.

    The warning fails a test only if a filter with the action ``error`` names this class.
    """


class Server(Hawser):
    """A client of a temporary cluster, from :func:`testing.server`.

    ``url`` contains the addresses of the nodes.
    """

    def __init__(self, url: str, pids: list[int]) -> None:
        super().__init__(url)
        self.url = url
        self.pids = pids
        """The process ids of the nodes."""

    def kill_leader(self) -> None:
        """Kill the leader. In a cluster of three nodes, the other two continue."""
        members = self._transport.call("GET", "cluster").json()["members"]
        # Find the leader by its name: n1, n2 and so on. Its address may not be known yet.
        [leader] = [int(member["name"][1:]) for member in members if member["leader"]]
        os.kill(self.pids[leader - 1], signal.SIGKILL)


@contextlib.contextmanager
def server(nodes: int = 1, *, test_clock: bool = False) -> Iterator[Server]:
    """Run a temporary cluster on free local ports during a ``with`` block.

    Its data is deleted afterwards.

    Args:
        nodes: The number of nodes.
        test_clock: Start the node with ``--test-clock``. That requires one node.

    Yields:
        A client of the cluster.

    Raises:
        Unavailable: The cluster exited before it was ready.
    """
    command = [binary(), "dev", "--nodes", str(nodes), *(["--test-clock"] if test_clock else [])]
    for _ in range(20):
        base = _free_base(nodes)
        with (
            tempfile.TemporaryFile("w+") as log,
            _running([*command, "--base-port", str(base)], log) as dev,
        ):
            pids = _await_ready(dev)
            if pids is not None:
                urls = (f"http://127.0.0.1:{base + PORTS + STEP * i}" for i in range(nodes))
                with Server(",".join(urls), pids) as client:
                    yield client
                return
            log.seek(0)
            report = log.read()
        if "in use" not in report:
            break
    raise Unavailable(f"hawser dev exited before it was ready: {report.strip()}")


def _free_base(nodes: int) -> int:
    """Return a base port for which all ports of the nodes are currently free."""
    while True:
        base = random.randrange(20000, 32000, STEP * 10)  # noqa: S311
        offsets = [STEP * node + port for node in range(nodes) for port in (0, 1, 2, PORTS)]
        with contextlib.ExitStack() as taken:
            try:
                for offset in offsets:
                    taken.enter_context(socket.socket()).bind(("127.0.0.1", base + offset))
            except OSError:
                continue
        return base


@contextlib.contextmanager
def _running(command: list[str], log: IO[str]) -> Iterator[subprocess.Popen[str]]:
    with subprocess.Popen(  # noqa: S603
        command, stdout=subprocess.PIPE, stderr=log, text=True, start_new_session=True
    ) as process:
        try:
            yield process
        finally:
            process.send_signal(signal.SIGINT)
            try:
                process.wait(30)
            except subprocess.TimeoutExpired:
                process.kill()


def _await_ready(dev: subprocess.Popen[str]) -> list[int] | None:
    """Return the nodes' process ids when all are ready, or None if the command exits first."""
    pids = []
    for line in dev.stdout or ():
        words = line.split()
        if len(words) == 5 and words[2].startswith("http://"):
            pids.append(int(words[3]))
        if line.startswith("Ready"):
            return pids
    return None
