# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Collects the warnings about the workflows of one test, and passes them to pytest."""

from __future__ import annotations

import contextlib
import warnings
from collections.abc import Iterator

from ..durable._driver import contract
from . import ReplayWarning
from ._unstable_calls import unwatch_thread, watch_thread


class _Collector:
    """Implements the protocol ``contract.Observer``."""

    def __init__(self) -> None:
        self.found: set[tuple[str, str]] = set()

    def on_warning(self, where: str, text: str) -> None:
        self.found.add((where, text))

    def on_resume(self) -> None:
        watch_thread()

    def on_return(self) -> None:
        unwatch_thread()


@contextlib.contextmanager
def replay_warnings() -> Iterator[None]:
    """Observe the workflows during a block, and then issue a ReplayWarning for each finding."""
    collector = _Collector()
    contract.observers.add(collector)
    try:
        yield
    finally:
        contract.observers.remove(collector)
    for where, text in sorted(collector.found):
        _issue(where, text)


def _issue(where: str, text: str) -> None:
    """Issue a warning. The code may be correct, so a general filter "error" does not apply."""
    file, _, line = where.rpartition(":")
    with warnings.catch_warnings():
        warnings.filters = [
            (action, message, category, module, number)
            for action, message, category, module, number in warnings.filters
            if action != "error" or category is ReplayWarning
        ]
        warnings.warn_explicit(text, ReplayWarning, file, int(line or 0))
