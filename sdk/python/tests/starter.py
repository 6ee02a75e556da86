# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Starts the LangGraph server for tests. It needs only the standard library."""

from __future__ import annotations

import re
import subprocess
import sys
from collections.abc import Sequence
from pathlib import Path
from typing import Any

from wait import until

SERVE = (sys.executable, "-m", "hawserdb.langgraph", "serve")
ADDRESS = re.compile(r"running on (\S+)\s")


class ServerProcess(subprocess.Popen[bytes]):
    """A server on a free port, whose output goes to ``log``. Leaving the context kills it.

    ``options`` are further arguments of ``subprocess.Popen``.
    """

    def __init__(
        self, log: Path, *flags: str, command: Sequence[str] = SERVE, **options: Any
    ) -> None:
        self.log = log
        with log.open("w") as file:
            super().__init__([*command, "--port", "0", *flags], stdout=file, stderr=file, **options)

    def __exit__(self, *error: Any) -> None:
        self.kill()
        super().__exit__(*error)

    def check_running(self) -> None:
        """Fail with the server's log if it has exited."""
        assert self.poll() is None, f"the server has exited:\n{self.log.read_text()}"

    def await_url(self) -> str:
        """Wait until the server listens, and return its URL."""
        until(lambda: ADDRESS.search(self.log.read_text()) or self.poll() is not None)
        found = ADDRESS.search(self.log.read_text())
        assert found, self.log.read_text()
        return found[1]
