# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""A real node with TLS, behind three proxies with host names, and a name server.

run.sh provides the namespaces and the programs.
"""

from __future__ import annotations

import contextlib
import os
import re
import select
import socket
import socketserver
import subprocess
import sys
import threading
from collections.abc import Iterator
from pathlib import Path

import pytest
from nat import Nat

BUILT = Path(os.environ["BUILT"])
CLIENTS = {
    "go": [BUILT / "client"],
    "python": [sys.executable, Path(__file__).parent / "client/main.py"],
    "typescript": [
        "node",
        Path(os.environ["CLIENTS"], "sdk/typescript/dist/test/network-client.js"),
    ],
}
NAMES = [f"n{number}.hawser.test" for number in (1, 2, 3)]
GRPC, HTTP = 7420, 7480
WORKING, SILENT = "127.0.0.53", "127.0.0.54"  # name servers


class NameServer(socketserver.UDPServer):
    """Resolves nN.hawser.test to the address ``network``.N."""

    network = "127.0.1"

    def finish_request(self, request: tuple[bytes, socket.socket], sender: tuple[str, int]) -> None:
        query, sock = request
        question = query[12 : query.index(0, 12) + 5]
        name = re.match(rb"\x02n(\d)", question)
        record = b""
        if name and question[-3] == 1:  # a question for IPv4 addresses
            address = socket.inet_aton(f"{self.network}.{name[1].decode()}")
            record = bytes.fromhex("c00c 0001 0001 00000000 0004") + address
        header = bytes.fromhex(f"8580 0001 {bool(record):04x} 0000 0000")
        sock.sendto(query[:2] + header + question + record, sender)


class Network:
    """The name servers and the proxies between a client and the node."""

    def __init__(self, port: int, cleanup: contextlib.ExitStack) -> None:
        self._port, self._cleanup = port, cleanup
        cleanup.enter_context(socket.socket(type=socket.SOCK_DGRAM)).bind((SILENT, 53))
        self._names = cleanup.enter_context(
            NameServer((WORKING, 53), socketserver.BaseRequestHandler)
        )
        threading.Thread(target=self._names.serve_forever, args=[0.05]).start()
        cleanup.callback(self.silence_name_server)
        self._use(WORKING)
        self.proxies: list[Nat] = []
        self.move("127.0.1")

    def _use(self, *servers: str) -> None:
        (BUILT / "resolv.conf").write_text("".join(f"nameserver {one}\n" for one in servers))

    def slow_down_lookups(self) -> None:
        """Put a dead name server first, so that each lookup of a new process takes 5 s."""
        self._use(SILENT, WORKING)

    def silence_name_server(self) -> None:
        self._names.shutdown()

    def forget_connections(self) -> None:
        for proxy in self.proxies:
            proxy.forget()

    def move(self, network: str) -> None:
        """Give the names new addresses. The old addresses become silent."""
        for proxy in self.proxies:
            proxy.delay = 3600
            proxy.forget()
        self.proxies = [
            self._cleanup.enter_context(
                Nat(("127.0.0.1", self._port), (f"{network}.{n}", self._port))
            )
            for n in (1, 2, 3)
        ]
        self._names.network = network


class Client:
    """A process with default settings, which prints "ok" after each command or exits.

    "save" saves one agent. "burst" saves eight agents at once, which fills a connection pool.
    "claim" claims an agent, and the later saves then need that claim.
    """

    def __init__(self, process: subprocess.Popen[bytes]) -> None:
        self._process = process

    def run(self, *commands: str) -> None:
        for command in commands:
            self._process.stdin.write(f"{command}\n".encode())
            assert select.select([self._process.stdout], [], [], 60)[0], f"{command} hangs"
            assert self._process.stdout.readline() == b"ok\n", f"{command} failed"


@pytest.fixture(scope="session")
def credentials(tmp_path_factory: pytest.TempPathFactory) -> Iterator[dict[str, str]]:
    """Run a node that knows the proxies' names only from its certificate."""
    hawser, keys = BUILT / "hawser", tmp_path_factory.mktemp("node") / "keys"
    hosts = ",".join([*NAMES, "127.0.0.1"])
    subprocess.run([hawser, "cluster", "prepare", keys, "--host", hosts], check=True)
    variables = {"HAWSER_TLS_CA": f"{keys}/ca.pem", "HAWSER_TOKEN_FILE": f"{keys}/admin-token"}
    flags = (
        "--name=n1 --data-dir=../data --bootstrap-expect=1 --min-free-disk=-1 --log-level=error "
        "--tls-cert=node.pem --tls-key=node-key.pem --admin-token-file=admin-token"
    )
    with subprocess.Popen([hawser, "server", *flags.split()], cwd=keys) as node:
        try:
            subprocess.run([hawser, "cluster", "status", "--wait=1m"], env=variables, check=True)
            yield variables
        finally:
            node.kill()


@pytest.fixture(params=CLIENTS)
def language(request: pytest.FixtureRequest) -> str:
    return request.param


@pytest.fixture(params=[1, 3], ids=["one", "three"])
def addresses(request: pytest.FixtureRequest) -> int:
    """The number of addresses that the client gets."""
    return request.param


@pytest.fixture
def network(language: str) -> Iterator[Network]:
    with contextlib.ExitStack() as cleanup:
        yield Network(GRPC if language == "go" else HTTP, cleanup)


@pytest.fixture
def client(
    language: str, addresses: int, credentials: dict[str, str], network: Network
) -> Iterator[Client]:
    variables = {
        **credentials,
        "PATH": os.environ["PATH"],
        "PYTHONPATH": os.environ["CLIENTS"] + "/sdk/python/src",
        "HAWSER_ENDPOINTS": ",".join(f"{name}:{GRPC}" for name in NAMES[:addresses]),
        "HAWSER_URL": ",".join(f"https://{name}:{HTTP}" for name in NAMES[:addresses]),
    }
    with subprocess.Popen(
        CLIENTS[language], env=variables, stdin=subprocess.PIPE, stdout=subprocess.PIPE, bufsize=0
    ) as process:
        yield Client(process)
        process.kill()
