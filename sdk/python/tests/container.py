# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Runs Python as process 1 of a PID namespace, as a container does."""

from __future__ import annotations

import contextlib
import os
import pathlib
import shutil
import signal
import subprocess
import sys
from collections.abc import Iterator

import pytest

import hawserdb

UNSHARE = ["unshare", "--user", "--map-root-user", "--pid", "--fork", "--kill-child"]
TERMINATED = 128 + signal.SIGTERM

# A module whose import never ends, and catches every exception.
SLOW_MODULE = """
import time
print("importing", flush=True)
while True:
    try:
        time.sleep(0.05)
    except BaseException:
        pass
"""


class Container:
    def __init__(self, process: subprocess.Popen[str]) -> None:
        self._process = process

    def read_line(self) -> str:
        return self._process.stdout.readline().strip()

    def terminate(self) -> None:
        """Send SIGTERM to process 1."""
        pid = self._process.pid
        os.kill(int(pathlib.Path(f"/proc/{pid}/task/{pid}/children").read_text()), signal.SIGTERM)

    def exit_code(self) -> int:
        return self._process.wait(60)


@contextlib.contextmanager
def container(*arguments: str, folder: pathlib.Path) -> Iterator[Container]:
    """Run Python with the arguments during a block."""
    if not shutil.which("unshare") or subprocess.call([*UNSHARE, "true"]) != 0:
        pytest.skip("NOT TESTED: this machine has no PID namespaces")
    environment = {**os.environ, "PYTHONPATH": str(pathlib.Path(hawserdb.__file__).parents[1])}
    command = [*UNSHARE, sys.executable, *arguments]
    with subprocess.Popen(
        command, cwd=folder, env=environment, stdout=subprocess.PIPE, text=True
    ) as process:
        try:
            yield Container(process)
        finally:
            process.kill()
