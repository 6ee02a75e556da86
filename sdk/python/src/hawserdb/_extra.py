# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Frameworks, which are not installed with the package."""

from __future__ import annotations

import contextlib
import importlib.metadata
from collections.abc import Iterator


@contextlib.contextmanager
def extra(name: str) -> Iterator[None]:
    """Import a framework in this block. If it is missing or too old, the error says how to install it."""
    try:
        yield
    except ImportError as error:
        error.msg = f"{error.msg}. This needs {_requirements(name)}: pip install './sdk/python[{name}]' in a checkout of Hawser"
        raise


def _requirements(name: str) -> str:
    """Return the releases that an extra takes."""
    try:
        requirements = importlib.metadata.requires("hawserdb") or []
    except importlib.metadata.PackageNotFoundError:  # it runs from its source
        requirements = []
    parts = [requirement.partition(";") for requirement in requirements]
    return " and ".join(what.strip() for what, _, when in parts if name in when.replace('"', "'").split("'")) or name
