# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Words installation commands for the tool that manages the running environment."""

from __future__ import annotations

import pathlib
import re
import shlex
import sys

PIP, UV_PIP, UV_ADD = "pip install", "uv pip install", "uv add"


def install_command(*requirements: str) -> str:
    """Return the shell command that installs requirements permanently."""
    return f"{_installer()} {shlex.join(requirements)}"


def checkout_advice(folder: str) -> str:
    """Return the advice to install a folder of Hawser's repository, which may name an extra."""
    if _installer() == PIP:
        return f"run `{install_command(f'./{folder}')}` in a checkout of Hawser"
    # uv finds the environment through the working directory.
    return f"run `{install_command(f'/path/to/hawser/{folder}')}` in your project"


def _installer() -> str:
    """Choose the command. With a lock file, ``uv run`` undoes the changes of the other commands."""
    environment = pathlib.Path(sys.prefix)
    try:
        if environment.name == ".venv" and (environment.parent / "uv.lock").exists():
            return UV_ADD
        if not re.search(rb"(?m)^uv *=", (environment / "pyvenv.cfg").read_bytes()):
            return PIP
        here = pathlib.Path.cwd()
        has_lock = any((folder / "uv.lock").exists() for folder in (here, *here.parents))
    except OSError:  # the system's Python has no pyvenv.cfg
        return PIP
    return UV_ADD if has_lock else UV_PIP
