# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Clusters that begin aged under TEST_AGED=1; see tests/aged/README.md."""

from __future__ import annotations

import contextlib
import itertools
import os
import pathlib
from collections.abc import Iterator
from unittest import mock

from hawserdb import dev

FOLDER = pathlib.Path(__file__).resolve().parents[3] / "tests" / "aged"
ARCHIVE = FOLDER / "past.hawser"
SPARE_NAMESPACES = 2000
VERSION_FLOOR = 5000
EPOCH_FLOOR = 70
MESSAGE_FLOOR = 300

_namespaces = itertools.count()


def is_on() -> bool:
    """Report whether a cluster that starts now begins aged."""
    return os.environ.get("TEST_AGED") == "1"


def version(n: int) -> int:
    """Return the number of a new agent's nth version."""
    return VERSION_FLOOR + n if is_on() else n


def epoch(n: int) -> int:
    """Return a new agent's nth epoch."""
    return EPOCH_FLOOR + n if is_on() else n


def message(n: int) -> int:
    """Return the number of a new inbox's nth message."""
    return MESSAGE_FLOOR + n if is_on() else n


def namespace() -> str:
    """Return a namespace that this process has not used. It is aged in an aged cluster."""
    number = next(_namespaces)
    if is_on() and number >= SPARE_NAMESPACES:
        raise RuntimeError(f"all spare namespaces are used; add more to {ARCHIVE}")
    return f"test-{number}"


@contextlib.contextmanager
def exempt(reason: str) -> Iterator[None]:
    """Keep the clusters new that start in a ``with`` block or in a decorated test."""
    if is_on():
        print(f"TEST_AGED does not apply: {reason}")  # noqa: T201
    with mock.patch.dict(os.environ, TEST_AGED="0"):
        yield


def wrap_program() -> None:
    """Make ``hawser dev`` obey TEST_AGED in this process and its children."""
    if is_on() and "TEST_PROGRAM" not in os.environ:
        os.environ.update(TEST_PROGRAM=dev.binary(), HAWSER_BINARY=str(FOLDER / "hawser"))
