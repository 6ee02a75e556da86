# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Runs a copy of the example on free ports, with the harness in sdk/python/bench."""

from __future__ import annotations

import contextlib
import csv
import json
import re
import shutil
import signal
import socket
import subprocess
import sys
import time
from collections.abc import Mapping
from pathlib import Path

import jwt
from common import System, free_port, wait_for

EXAMPLE = Path(__file__).resolve().parents[1]
ADDRESS = re.compile(r"127\.0\.0\.1:\d+")

Process = subprocess.Popen[str]


class Cluster(System):
    """Three nodes, and up to two LangGraph servers."""

    def __init__(self, name: str, project: Path) -> None:
        super().__init__(name)
        self.env["CLUSTER_NAME"] = name
        self.ports = [free_port(), free_port()]
        """The ports of the LangGraph servers."""
        self.nodes: list[Process] = []
        self.by_port: dict[int, Process] = {}
        """The LangGraph servers."""
        self._project = project

    def start_nodes(self) -> None:
        """Start a new cluster, and wait until it is ready."""
        self.start_hawser(nodes=3)
        self.nodes = list(self.servers)

    def serve(self, port: int) -> None:
        """Start a LangGraph server, without waiting for it."""
        command = (sys.executable, "-m", "hawserdb.langgraph", "serve")
        self.by_port[port] = self.start(*command, f"--config={self._project}", f"--port={port}")

    def recover(self) -> None:
        """Restart the killed nodes and LangGraph servers, and wait until all are ready."""
        for index, node in enumerate(self.nodes):
            if node.poll() is not None:
                assert isinstance(node.args, list)
                self.servers.remove(node)
                self.nodes[index] = self.start(*node.args, server=True)
        for url in self.env["HAWSER_URL"].split(","):
            self.wait_for_url(f"{url}/readyz")
        for port, server in self.by_port.items():
            if server.poll() is not None:
                self.serve(port)
        for port in self.by_port:
            self.wait_for_url(f"http://127.0.0.1:{port}/ok")

    def addresses(self) -> list[str]:
        """Return the addresses of the servers and the nodes, in the order of a backend file."""
        servers = [f"127.0.0.1:{port}" for port in self.ports]
        return servers + ADDRESS.findall(self.env["HAWSER_URL"])


class Deployment(contextlib.ExitStack):
    """HAProxy and its clusters. Leaving the context kills all processes."""

    def __init__(self) -> None:
        super().__init__()
        self.port = free_port()
        self.clusters: dict[str, Cluster] = {}
        self._system = self.enter_context(System("HAProxy"))
        self.folder = self._system.directory
        self._proxy: Process | None = None

    def install(self, graphs: Mapping[str, str]) -> None:
        """Copy the example without its backends, add the graphs, and create the keys."""
        for name in ("auth.py", "chat.py", "login.py"):
            shutil.copy(EXAMPLE / name, self.folder)
        project = json.loads((EXAMPLE / "langgraph.json").read_text())
        project["graphs"].update(graphs)
        (self.folder / "langgraph.json").write_text(json.dumps(project))
        frontend = ADDRESS.sub(f"127.0.0.1:{self.port}", (EXAMPLE / "haproxy.cfg").read_text())
        (self.folder / "haproxy.cfg").write_text(frontend)
        (self.folder / "stats.cfg").write_text(f"global\n    stats socket {self.folder}/stats\n")
        (self.folder / "backends").mkdir()
        self._run("openssl", "genrsa", "-out", "private.pem")
        self._run("openssl", "rsa", "-in", "private.pem", "-pubout", "-out", "public.pem")

    def add_cluster(self, name: str, servers: int = 2) -> Cluster:
        """Start a cluster, and write its backend file. A third cluster copies the file of west."""
        cluster = self.clusters[name] = Cluster(name, self.folder / "langgraph.json")
        self.enter_context(cluster)
        cluster.start_nodes()
        for port in cluster.ports[:servers]:
            cluster.serve(port)
        original = "east" if name == "east" else "west"
        text = (EXAMPLE / f"backends/{original}.cfg").read_text().replace(original, name)
        addresses = iter(cluster.addresses())
        text = ADDRESS.sub(lambda _: next(addresses), text)
        (self.folder / f"backends/{name}.cfg").write_text(text)
        return cluster

    def start_proxy(self) -> None:
        """Start HAProxy, and wait until it reaches all processes."""
        program = shutil.which("haproxy") or "/usr/sbin/haproxy"
        files = ("-f", "stats.cfg", "-f", "haproxy.cfg", "-f", "backends")
        self._run(program, "-c", *files)
        self._proxy = self._system.start(program, "-W", *files)
        self.await_checks()

    def reload_proxy(self) -> None:
        """Reload HAProxy after ``add_cluster``, and wait until it reaches all processes."""
        assert self._proxy
        self._proxy.send_signal(signal.SIGUSR2)
        self.await_checks()

    def await_checks(self) -> None:
        """Wait until every node and every started server has passed HAProxy's last check."""
        expected = sum(len(each.nodes) + len(each.by_port) for each in self.clusters.values())
        wait_for(lambda: self._count_healthy() == expected, "HAProxy's health checks")

    def login(self, user: str, new_users: str) -> str:
        """Return the token that login.py prints."""
        return self._run(sys.executable, "login.py", user, "--new-users", new_users).strip()

    def sign(self, **claims: object) -> str:
        """Return a token with the claims, which is valid by default. None omits a claim."""
        claims = {"aud": "chat", "exp": int(time.time()) + 3600, **claims}
        present = {name: value for name, value in claims.items() if value is not None}
        return jwt.encode(present, (self.folder / "private.pem").read_text(), algorithm="RS256")

    def logs(self) -> str:
        """Return the end of each log."""
        return "\n".join(
            f"--- {each.name}\n{(each.directory / 'log').read_text(errors='replace')[-6000:]}"
            for each in (self._system, *self.clusters.values())
            if (each.directory / "log").exists()
        )

    def _count_healthy(self) -> int:
        with contextlib.suppress(OSError), socket.socket(socket.AF_UNIX) as stats:
            stats.settimeout(10)
            stats.connect(str(self.folder / "stats"))
            stats.sendall(b"show stat\n")
            with stats.makefile() as lines:
                return sum(
                    row["status"] == "UP" and row["check_status"] in ("L7OK", "* L7OK")
                    for row in csv.DictReader(lines)
                )
        return 0

    def _run(self, *command: str) -> str:
        result = subprocess.run(command, cwd=self.folder, capture_output=True, text=True)
        if result.returncode:
            raise RuntimeError(f"{command[0]} has failed: {result.stdout}{result.stderr}")
        return result.stdout
