# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The archives and increments that the node writes on its schedule, and must purge by itself."""

from __future__ import annotations

import json
import pathlib
import re
import urllib.request

from model.invariants import Invariant, Violation
from model.node import TIMEOUT
from model.stage import Stage

# These intervals are in real seconds. A purge starts after the next archive, and the test restores
# every file.
ARCHIVE_EVERY, INCREMENT_EVERY = 10, 4
PURGED = re.compile(r"^hawser_backup_purged_timestamp_seconds\S* (\S+)$", re.MULTILINE)


class Schedule:
    """The node's backup location, which a restored cluster shares with the former one."""

    def __init__(self, stage: Stage) -> None:
        self._stage, self._location = stage, stage.folder / "backups"

    def start(self) -> None:
        self._location.mkdir()
        node = self._stage.node
        node.flags = [f"--backup-to={self._location}", f"--backup-every={ARCHIVE_EVERY}s"]
        node.flags.append(f"--backup-incremental-every={INCREMENT_EVERY}s")
        node.restart()

    def add_increment(self) -> None:
        """Make sure that the location has the present data, however fast the plan is played."""
        self._stage.node.cli("backup", "now", "--incremental", "--backup-to", self._location)

    def await_purge(self) -> None:
        """Wait until the node reports that its backups lack the agents purged so far."""
        now = self._stage.node.now()
        behind = Violation(Invariant.ERASURE, "behind", "the node does not purge its backups")
        self._stage.until(
            lambda: None if self._purged_until() > now else behind, extra=2 * ARCHIVE_EVERY
        )

    def stop(self) -> list[pathlib.Path]:
        """End the schedule, so that no file is renamed any more. Return the complete files."""
        node = self._stage.node
        node.flags = []
        node.restart()
        listed = json.loads(
            node.cli("backup", "list", "--backup-to", self._location, "--output", "json")
        )
        files = [self._location / file["name"] for file in listed if file["complete"]]
        self._stage.count("operator: scheduled backups", len(files))
        return files

    def _purged_until(self) -> float:
        with urllib.request.urlopen(f"{self._stage.node.url}/metrics", timeout=TIMEOUT) as response:
            return float(PURGED.findall(response.read().decode())[0])
