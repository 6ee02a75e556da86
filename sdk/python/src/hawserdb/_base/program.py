# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Finds the ``hawser`` program."""

from __future__ import annotations

import importlib.metadata
import os
import shutil

from .errors import HawserError
from .installer import checkout_advice


def find_program() -> str:
    """Return the path of the ``hawser`` binary.

    It comes from ``$HAWSER_BINARY``, the package hawserdb-server, or PATH.
    """
    path = os.environ.get("HAWSER_BINARY") or _installed() or shutil.which("hawser")
    if not path:
        raise HawserError(
            "the hawser program is not installed; "
            f"{checkout_advice('sdk/python/server')}, or set $HAWSER_BINARY",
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
