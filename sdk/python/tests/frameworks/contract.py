# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The operator's side of the contract between an adapter and the commands on conversations.

The operator knows only a conversation's name, and finds its data by a marker. The tests in
TypeScript run this file as ``contract.py URL FOLDER NAME STEP [ARGUMENT...]``, so it imports only
the standard library.
"""

from __future__ import annotations

import base64
import dataclasses
import json
import os
import shutil
import subprocess
import sys
import tempfile
import time
import urllib.error
import urllib.parse
import urllib.request
from collections.abc import Callable
from pathlib import Path
from typing import Any

MARKER = "the-private-diagnosis"
CLIENT_PORT_OFFSET = 60
INCOMPLETE = 4  # the exit code of a purge that names further agents


def has_marker(data: bytes) -> bool:
    """Report whether data contains the marker, as text or at any offset in base64."""
    marker = MARKER.encode()
    encoded = (base64.b64encode(marker[start : start + 18]) for start in range(3))
    return any(form in data for form in (marker, *encoded))


def await_value(read: Callable[[], object], wanted: object) -> None:
    """Poll until ``read`` returns a value."""
    deadline = time.monotonic() + 120
    while (found := read()) != wanted:
        assert time.monotonic() < deadline, f"got {found}, want {wanted}"
        time.sleep(0.02)


@dataclasses.dataclass
class Operator:
    """Applies commands to the only conversation of a node."""

    url: str
    folder: str
    name: str

    def _run(self, *args: str, codes: tuple[int, ...] = (0,)) -> subprocess.CompletedProcess[str]:
        host, _, port = self.url.removeprefix("http://").partition(":")
        endpoint = f"{host}:{int(port) - CLIENT_PORT_OFFSET}"
        unwrapped = os.environ.get("TEST_PROGRAM")  # tests/aged/hawser needs the environment
        program = shutil.which(unwrapped or os.environ.get("HAWSER_BINARY", "hawser"))
        assert program, "set HAWSER_BINARY"
        done = subprocess.run(
            [Path(program).resolve(), *args],
            env={"HAWSER_ENDPOINTS": endpoint, "HAWSER_TIMEOUT": "60s", "HAWSER_OUTPUT": "json"},
            cwd=self.folder,
            capture_output=True,
            text=True,
            check=False,
            timeout=120,
        )
        assert done.returncode in codes, done
        return done

    def _get(self, path: str) -> Any:
        opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
        try:
            with opener.open(f"{self.url}/v1/{path}", timeout=120) as answer:
                return json.load(answer)
        except urllib.error.HTTPError as error:
            error.close()
            if error.code != 404:
                raise
            return None

    def _agents_in(self, archive: str) -> list[dict[str, Any]]:
        return list(json.loads(self._run("snapshot", "agent", "list", archive).stdout))

    def _marked_in(self, archive: str) -> set[str]:
        """Return the agents with the marker in any version, and the other records with it."""
        dump = self._run("snapshot", "dump", archive).stdout.splitlines()
        marked = {record for record in dump if has_marker(record.encode())}
        for agent in self._agents_in(archive):
            if agent["versions"]:
                states = tempfile.mkdtemp(dir=self.folder)
                self._run("snapshot", "extract", archive, agent["agent"], "--all", "--dir", states)
                if any(has_marker(file.read_bytes()) for file in Path(states).iterdir()):
                    marked.add(agent["agent"])
        return marked

    def _purge(self, *command: str) -> list[str]:
        """Purge the conversation and the named rest. Return the prefixes of shared data."""
        names, shared = [self.name], []
        for name in names:
            done = self._run(*command, name, codes=(0, INCOMPLETE))
            report = json.loads(done.stdout)
            rest = report.get("rest_of_threads", []) + report.get("rest_of_runs", [])
            assert bool(rest) == bool(done.returncode), done
            if command[0] == "agent":  # the node has neither backups nor data of old releases
                assert "unchecked" not in report, report
            names += [other for other in rest if other not in names]
            shared += report.get("shared_prefixes", [])
        return shared

    def check_listed(self, kind: str, status: str) -> None:
        """Check that the list of activity shows the conversation, and none of its parts."""

        def listed() -> object:
            items = self._get("activity")["items"]
            return [(one["version"]["agent"], one["kind"], one.get("status", "")) for one in items]

        await_value(listed, [(self.name, kind, status)])

    def delete(self) -> None:
        """Delete the conversation, and the agents that the command names."""
        report = json.loads(self._run("agent", "delete", self.name).stdout)
        for name in report.get("rest_of_threads", []):
            self._run("agent", "delete", name)

    def undelete(self) -> None:
        """Undelete the conversation, which must need no warning."""
        done = self._run("agent", "undelete", self.name)
        assert not done.stderr, done

    def erase(self) -> None:
        """Erase the conversation from the node and a backup, and search both for the marker."""
        for archive in ("kept", "purged"):
            self._run("snapshot", "save", archive)
        assert self._marked_in("kept"), "the search does not find the marker"
        in_backup = self._purge("snapshot", "purge", "purged")
        in_node = self._purge("agent", "delete", "--purge")
        for agent in self._agents_in("kept"):
            events = self._get(f"streams/{urllib.parse.quote(agent['agent'])}?offset=-1")
            assert not has_marker(json.dumps(events).encode()), agent
            self._run("agent", "undelete", agent["agent"], codes=(0, 3))  # archives omit the trash
        self._run("snapshot", "save", "after")
        for archive, shared in (("purged", in_backup), ("after", in_node)):
            named = tuple(f"{prefix}/" for prefix in shared)
            left = [name for name in self._marked_in(archive) if not f"{name}/".startswith(named)]
            assert not left, f"the archive {archive} has the marker in {left}"

    def restore(self) -> None:
        """Restore the erased conversation with one command."""
        warnings = self._run("snapshot", "restore", "kept", "--agent", self.name).stderr
        assert "agents that were purged" in warnings, warnings
        assert "only a part" not in warnings, warnings


if __name__ == "__main__":
    getattr(Operator(*sys.argv[1:4]), sys.argv[4])(*sys.argv[5:])
