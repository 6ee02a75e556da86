# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The addresses and commands of a cluster whose nodes a test starts and kills one by one."""

from __future__ import annotations

import pathlib
import secrets
import weakref
from collections.abc import Sequence

from hawserdb import dev
from model.node import reserve_ports

PORT_OFFSETS = {"client": 0, "peer": 1, "http": 2, "gossip": 3}


class Layout:
    """Reserves ports for the named nodes, and writes the cluster's secret into ``folder``.

    The data of a node is in the subfolder with the node's name.
    """

    def __init__(self, folder: pathlib.Path, names: Sequence[str]) -> None:
        self._folder = folder
        self._ports: dict[str, int] = {}
        for name in names:
            self._ports[name], reservation = reserve_ports()
            weakref.finalize(self, reservation.close)
        self._secret = folder / "secret"
        self._secret.touch(0o600)
        self._secret.write_text(secrets.token_hex(32))

    def url(self, name: str) -> str:
        """Return the URL of a node."""
        return f"http://{self._address(name, 'http')}"

    def endpoint(self, name: str) -> str:
        """Return the address of a node for the command line."""
        return self._address(name, "client")

    def command(self, name: str) -> list[str]:
        """Return the command that starts a node."""
        flags = {
            "name": name,
            "data-dir": self._folder / name,
            "cluster-secret-file": self._secret,
            "bootstrap-expect": len(self._ports),
            "join": ",".join(self._address(node, "peer") for node in self._ports),
            **{f"{kind}-addr": self._address(name, kind) for kind in PORT_OFFSETS},
        }
        return [dev.binary(), "server", *(f"--{flag}={value}" for flag, value in flags.items())]

    def _address(self, name: str, kind: str) -> str:
        return f"127.0.0.1:{self._ports[name] + PORT_OFFSETS[kind]}"
