# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Restarts the process when a file of the project changes.

The new program replaces the old one, so it keeps its pid.
"""

from __future__ import annotations

import contextlib
import os
import pathlib
import signal
import sys
import threading
import time
from collections.abc import Callable, Iterator
from typing import NoReturn

from ...._base import signals
from ...._leases.renewer import renewer
from .config import CannotStart, Findings, find_file, read_config
from .imports import local_folders

PERIOD = 0.5  # seconds between two scans
# A scan skips the folders whose names end like this.
SKIPPED = ("node_modules", "__pycache__", "site-packages", ".hawser")


class Reloader:
    """Watches a project's files.

    Create it before the project is loaded, because loading changes the environment.
    """

    def __init__(self, path: pathlib.Path) -> None:
        self._environment = dict(os.environ)
        self._directory = pathlib.Path.cwd()
        file = find_file(path)
        self._files = [file]
        self._folders = [file.parent]
        with contextlib.suppress(CannotStart):
            config = read_config(file, Findings())
            if isinstance(config.env, str):
                self._files.append(config.folder / config.env)
            self._folders = local_folders(config)
        self._versions = self._scan()

    def _scan(self) -> dict[pathlib.Path, tuple[int, int]]:
        versions = {}
        sources = (file for folder in self._folders for file in _python_files(folder))
        for file in {*self._files, *sources}:
            with contextlib.suppress(OSError):
                status = file.stat()
                versions[file] = status.st_mtime_ns, status.st_size
        return versions

    def _await_change(self) -> None:
        while (versions := self._scan()) == self._versions:
            time.sleep(PERIOD)
        changed = min(file for file, _ in versions.items() ^ self._versions.items())
        sys.stderr.write(f"{changed} has changed; restarting\n")

    def on_change(self, callback: Callable[[], None]) -> None:
        """Call a function on another thread after the first change."""

        def watch() -> None:
            self._await_change()
            callback()

        threading.Thread(target=watch, name="hawserdb reload", daemon=True).start()

    def restart_after_change(self) -> NoReturn:
        """Wait for a change after a failed start, and restart. A signal ends the process."""
        sys.stderr.write("waiting for a change of the project's files\n")
        for number in (signal.SIGTERM, signal.SIGINT):
            signals.restore_default(number)
        self._await_change()
        self.restart()

    def restart(self) -> NoReturn:
        """Run the process's command again, with its original environment."""
        sys.stdout.flush()
        sys.stderr.flush()
        renewer.close()  # the new program would not reap this child process
        os.chdir(self._directory)
        arguments = [sys.executable, *sys.orig_argv[1:]]
        os.execve(sys.executable, arguments, self._environment)  # noqa: S606


def _python_files(root: pathlib.Path) -> Iterator[pathlib.Path]:
    """Yield the Python files below a folder, except in hidden folders and installed packages."""
    for folder, children, names in os.walk(root):
        children[:] = [
            name for name in children if not name.startswith(".") and not name.endswith(SKIPPED)
        ]
        yield from (
            pathlib.Path(folder, name)
            for name in names
            if name.endswith(".py") and not name.startswith(".")
        )
