# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Imports optional frameworks, which are not installed with the package."""

from __future__ import annotations

import contextlib
import importlib.metadata
from collections.abc import Iterator

from .installer import checkout_advice


class UnsupportedRelease(ImportError):
    """A library is installed, but lacks a part that an adapter needs.

    The message already contains the remedy.
    """


@contextlib.contextmanager
def extra(name: str) -> Iterator[None]:
    """Wrap the imports of a framework.

    If the framework is missing or too old, add installation advice to the error.
    """
    try:
        yield
    except UnsupportedRelease:
        raise
    except ImportError as error:
        advice = checkout_advice(f"sdk/python[{name}]")
        error.msg = f"{error.msg}. This module requires {_requirements(name)}: {advice}"
        raise


def _requirements(name: str) -> str:
    """Return the requirements of an extra."""
    try:
        requirements = importlib.metadata.requires("hawserdb") or []
    except importlib.metadata.PackageNotFoundError:  # the package runs from a source tree
        requirements = []
    parts = [requirement.partition(";") for requirement in requirements]
    return (
        " and ".join(
            what.strip() for what, _, when in parts if name in when.replace('"', "'").split("'")
        )
        or name
    )
