# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""A process of the product, which a plan kills, stops and pauses."""

from __future__ import annotations

import contextlib
import os
import pathlib
import shutil
import signal
import subprocess
from collections.abc import Mapping, Sequence

# Where util-linux is installed, a process also ends if the test itself is killed.
_LAUNCHER = ["setpriv", "--pdeathsig", "KILL"] if shutil.which("setpriv") else []


class Process:
    """A process in a process group of its own.

    A kill or a pause reaches its children too, as in a container.
    """

    def __init__(
        self,
        command: Sequence[object],
        cwd: pathlib.Path,
        env: Mapping[str, str],
        log: pathlib.Path,
    ) -> None:
        self.log = log
        self.is_paused = False
        # The plan has killed or terminated the process, so its exit is expected.
        self.was_signalled = False
        with log.open("ab") as output:
            self._popen = subprocess.Popen(
                [*_LAUNCHER, *map(str, command)],
                cwd=cwd,
                env=env,
                stdin=subprocess.DEVNULL,
                stdout=output,
                stderr=output,
                start_new_session=True,
            )
        self.pid = self._popen.pid
        self._is_killed = False

    @property
    def code(self) -> int | None:
        """The exit code, or None while the process runs."""
        return self._popen.poll()

    @property
    def is_alive(self) -> bool:
        return self.code is None

    def kill(self) -> None:
        """Send SIGKILL, and wait for the exit."""
        self.was_signalled = True
        self._signal_group(signal.SIGKILL)
        self._is_killed = True
        self._popen.wait()

    def terminate(self) -> None:
        """Send SIGTERM to the process alone, and return at once."""
        self.was_signalled = True
        self._popen.terminate()

    def wait(self, seconds: float) -> int:
        """Return the exit code, or raise TimeoutExpired."""
        return self._popen.wait(seconds)

    def pause(self) -> None:
        self.is_paused = True
        self._signal_group(signal.SIGSTOP)

    def resume(self) -> None:
        self.is_paused = False
        self._signal_group(signal.SIGCONT)

    def output(self) -> str:
        return self.log.read_text(errors="replace")

    def _signal_group(self, number: int) -> None:
        if not self._is_killed:  # afterwards the group's id may belong to another process
            with contextlib.suppress(ProcessLookupError):
                os.killpg(self.pid, number)
