# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""A PostgreSQL server for comparisons, and as a source of copies."""

from __future__ import annotations

import contextlib
import os
import pathlib
import subprocess
from collections.abc import Iterator


@contextlib.contextmanager
def postgres(folder: str) -> Iterator[str]:
    """Run PostgreSQL with default settings, and yield the address of its socket in ``folder``."""
    programs = max(pathlib.Path("/usr/lib/postgresql").glob("*/bin"), default=None)
    assert programs, "install PostgreSQL, or set HAWSER_SKIP_POSTGRES=1"
    data, user = f"{folder}/postgres", []
    if os.getuid() == 0:  # PostgreSQL refuses to run as root
        subprocess.run(["chown", "postgres", folder], check=True)
        user = ["runuser", "-u", "postgres", "--"]
    options = ["--username=bench", "--auth=trust", "--no-locale", "--encoding=UTF8", "--no-sync"]
    subprocess.run(
        [*user, f"{programs}/initdb", "-D", data, *options], check=True, stdout=subprocess.DEVNULL
    )
    command = [*user, f"{programs}/pg_ctl", "-D", data, "-w", "-l", f"{folder}/log"]
    subprocess.run(
        [*command, "-o", f"-h '' -k {folder}", "start"], check=True, stdout=subprocess.DEVNULL
    )
    try:
        yield f"postgresql://bench@/postgres?host={folder}"
    finally:
        subprocess.run([*command, "-m", "immediate", "stop"], check=True, stdout=subprocess.DEVNULL)
