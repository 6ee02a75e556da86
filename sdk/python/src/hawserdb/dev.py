# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Starts a node on this machine: ``python -m hawserdb.dev``. The arguments are those of ``hawser dev``."""

from __future__ import annotations

import importlib.metadata
import os
import shutil
import subprocess
import sys

from ._base.errors import HawserError


def binary() -> str:
    """Return the path of the ``hawser`` binary, from ``$HAWSER_BINARY``, the package hawserdb-server, or PATH."""
    path = os.environ.get("HAWSER_BINARY") or _installed() or shutil.which("hawser")
    if not path:
        raise HawserError(
            "the hawser program is not installed; run `pip install ./sdk/python/server` in a checkout of Hawser, "
            "or set $HAWSER_BINARY",
            code="not_found",
        )
    return path


def _installed() -> str | None:
    """Return the path of the binary that hawserdb-server has installed, or None."""
    try:
        files = importlib.metadata.files("hawserdb-server") or []
    except importlib.metadata.PackageNotFoundError:
        return None
    paths = [file.locate() for file in files if file.stem == "hawser"]
    return next((str(path) for path in paths if os.path.exists(path)), None)  # noqa: PTH110


def main() -> None:
    """Replace this process with ``hawser dev``."""
    try:
        command = [binary(), "dev", *sys.argv[1:]]
    except HawserError as error:
        sys.exit(str(error))
    if os.name == "nt":  # Windows cannot replace a process
        sys.exit(subprocess.call(command))  # noqa: S603
    os.execv(command[0], command)  # noqa: S606


if __name__ == "__main__":
    main()
