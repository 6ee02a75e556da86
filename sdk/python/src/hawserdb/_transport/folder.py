# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Attaches to the node of a ``file:`` URL.

The Go package internal/app/folder describes the protocol.
"""

from __future__ import annotations

import contextlib
import json
import os
import re
import socket
import subprocess
import sys
import threading
import weakref
from collections.abc import Mapping
from pathlib import Path
from typing import Any

from .._base.errors import HawserError, Invalid, Unavailable, from_problem

# file:7480 is a port of a host named "file".
FOLDER_URL = re.compile(r"""(?i)[\s\ufeff]*["']?file:(?!\d+/?(,|$))""")
HANDSHAKE_TIMEOUT = 10.0  # seconds
ATTACH_TIMEOUT = 150.0  # seconds; the command has a shorter timeout of its own
MAX_ATTACHES = 3  # attempts to reach a node that exits right after each attach


def is_folder(url: str) -> bool:
    """Report whether a URL names a folder."""
    return bool(FOLDER_URL.match(url))


class Node:
    """The running node of a folder. The node keeps running while this object exists."""

    def __init__(self, info: Mapping[str, Any]) -> None:
        """Connect to the node that the attach command has described.

        Raise OSError if the node has exited.
        """
        self.url: str = info["url"]
        self.token: str = info["token"]
        self.key: str = info["key"]  # differs for each start of a node
        self._lock_file = Path(info["lock_file"])
        self._lock_id = self._current_lock_id()
        host, _, port = info["hold"].rpartition(":")
        self._hold = socket.create_connection((host, int(port)), HANDSHAKE_TIMEOUT)
        weakref.finalize(self, self._hold.close)
        self._hold.sendall(f"{self.key}\n".encode())
        expected = f"{info['reply']}\n".encode()
        with self._hold.makefile("rb") as replies:
            if replies.readline(len(expected)) != expected:
                raise ConnectionError("the node has exited")
        self._hold.setblocking(False)

    def _current_lock_id(self) -> tuple[int, int] | None:
        try:
            info = self._lock_file.stat()
        except OSError:
            return None
        return info.st_dev, info.st_ino

    def is_current(self) -> bool:
        """Report whether the node is running, and its folder was neither moved nor deleted."""
        try:
            self._hold.recv(1)
        except BlockingIOError:
            return self._current_lock_id() == self._lock_id
        except OSError:
            pass
        return False


class _Nodes:
    """The nodes that this process keeps running, by URL and working directory.

    A forked process shares them.
    """

    def __init__(self) -> None:
        self.running: dict[tuple[str, str], Node] = {}
        self.reset_lock()

    def reset_lock(self) -> None:
        self.attaching = threading.RLock()


_nodes = _Nodes()
if sys.platform != "win32":
    os.register_at_fork(after_in_child=_nodes.reset_lock)


class Folder:
    """One client's handle for a folder."""

    def __init__(
        self,
        url: str,
        base: str | None = None,
        program: str | None = None,
        *,
        existing: bool = False,
    ) -> None:
        if base is None:
            base = ""
            with contextlib.suppress(OSError):  # an absolute URL needs no working directory
                base = str(Path.cwd())
        self.url, self._base, self._program = url, base, program
        # A folder that disappears while it is in use is not created again.
        self._existing = existing
        self._node: Node | None = None

    def settings(self) -> dict[str, Any]:
        """Return the arguments that recreate this handle in another process."""
        with contextlib.suppress(HawserError):  # a node that is running needs no program
            self._find_program()
        return {"url": self.url, "base": self._base, "program": self._program, "existing": True}

    def node(self) -> Node:
        """Return the running node. Start the node if necessary."""
        node = self._node
        if not node or not node.is_current():
            with _nodes.attaching:
                node = _nodes.running.get((self.url, self._base))
                if not node or not node.is_current():
                    node = self._attach()
                _nodes.running[self.url, self._base] = self._node = node
                self._existing = True
        return node

    def holds_node(self) -> bool:
        """Report whether this handle is open, and its node still serves the folder."""
        node = self._node
        return node is not None and node.is_current()

    def close(self) -> None:
        """Stop keeping the node running, unless other clients of this process use it."""
        if self._node:
            _nodes.running.pop((self.url, self._base), None)
        self._node, self._existing = None, False

    def _find_program(self) -> str:
        if not self._program:
            # The import is slow, and most programs need no folder.
            from .._base.program import find_program

            try:
                found = find_program()
            except HawserError as error:  # its code, not_found, would mean a missing agent here
                raise Invalid(f"cannot open {self.url}: {error}") from None
            self._program = found if Path(found).name == found else str(Path(self._base, found))
        return self._program

    def _attach(self) -> Node:
        for _ in range(MAX_ATTACHES):
            info = self._run_attach()
            with contextlib.suppress(OSError):
                return Node(info)
        raise Unavailable(
            f"the node of {self.url} exits right after it starts; see node.log in the folder"
        )

    def _run_attach(self) -> dict[str, Any]:
        program = self._find_program()
        command = [
            program,
            "__folder",
            "attach",
            "--base",
            self._base,
            *(["--existing"] if self._existing else []),
            "--",
            self.url,
        ]
        try:
            result = subprocess.run(  # noqa: S603
                command,
                stdin=subprocess.DEVNULL,
                capture_output=True,
                timeout=ATTACH_TIMEOUT,
                check=False,
                start_new_session=True,  # the program may catch Ctrl-C and continue
                creationflags=getattr(subprocess, "CREATE_NO_WINDOW", 0),
            )
        except subprocess.TimeoutExpired:
            raise Unavailable(
                f"cannot open {self.url}: {program} did not finish in {ATTACH_TIMEOUT:.0f} s"
            ) from None
        except (OSError, ValueError) as error:
            self._program = None
            raise Invalid(f"cannot run the hawser program that {self.url} needs: {error}") from None
        try:
            info: dict[str, Any] = dict(json.loads(result.stdout))
        except ValueError, TypeError:
            if result.returncode < 0:
                raise Unavailable(
                    f"cannot open {self.url}: {program} was killed by signal {-result.returncode}"
                ) from None
            output = result.stderr.decode(errors="replace").strip()[:200]
            raise Invalid(
                f"{program} cannot open {self.url} ({output!r}); "
                "install the hawser program of this package's release"
            ) from None
        if "code" in info:
            raise from_problem(info)
        return info
