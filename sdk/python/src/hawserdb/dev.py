# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Starts a node on this machine: ``python -m hawserdb.dev``.

The arguments are those of ``hawser dev``.
"""

from __future__ import annotations

import os
import subprocess
import sys

from ._base.errors import HawserError
from ._base.program import find_program


def binary() -> str:
    """Return the path of the ``hawser`` binary.

    It comes from ``$HAWSER_BINARY``, the package hawserdb-server, or PATH.
    """
    return find_program()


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
