# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The workers' host: a network namespace whose bytes can be counted."""

from __future__ import annotations

import contextlib
import json
import os
import subprocess
from collections.abc import Iterator
from typing import NamedTuple


class Host(NamedTuple):
    within: list[str]  # the beginning of a command that runs on the host
    nodes_address: str  # the address at which the host reaches the nodes

    def run(self, *command: str) -> str:
        return subprocess.check_output([*self.within, *command], text=True)

    def sent_bytes(self) -> int:
        """Return the bytes that the host has sent, with all headers."""
        devices = json.loads(self.run("ip", "-json", "-statistics", "link"))
        return sum(device["stats64"]["tx"]["bytes"] for device in devices)


def _start(*command: str) -> subprocess.Popen[str]:
    """Start a process that keeps a host until its input ends."""
    return subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)


def _first_line(process: subprocess.Popen[str]) -> str:
    line = next(process.stdout or iter(()), "")
    if not line:
        raise RuntimeError("cannot create the workers' host, which needs root and /dev/net/tun")
    return line


@contextlib.contextmanager
def near() -> Iterator[Host]:
    """Create a host behind a link without a delay or a limit."""
    with _start("unshare", "--net", "sh", "-c", "echo; exec cat") as keeper:
        _first_line(keeper)
        here = Host([], "198.18.0.1")
        host = here._replace(within=["nsenter", "--net", f"--target={keeper.pid}"])
        peer = ("peer", "name", "fleet", "netns", str(keeper.pid))
        here.run("ip", "link", "add", "name", "fleet", "type", "veth", *peer)
        try:
            for side, address in ((here, here.nodes_address), (host, "198.18.0.2")):
                side.run("ip", "address", "add", f"{address}/24", "dev", "fleet")
                side.run("ip", "link", "set", "dev", "fleet", "up")
            yield host
        finally:
            here.run("ip", "link", "delete", "dev", "fleet")


@contextlib.contextmanager
def distant() -> Iterator[Host]:
    """Create a host 100 ms from the nodes, behind a link of 20 Mbit/s."""
    with _start(os.environ["BUILT"] + "/link") as link:
        yield Host(**json.loads(_first_line(link)))
