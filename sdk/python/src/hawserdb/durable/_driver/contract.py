# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Warnings about code that may break the contract in docs/reference/replay.md.

Each warning can also apply to a correct program, so none of them affects the run.
"""

from __future__ import annotations

import functools
import itertools
import logging
from collections.abc import Iterator
from typing import Protocol

log = logging.getLogger("hawserdb.replay")

MAX_LINES = 10_000  # the max number of logged warnings that a process remembers

TIMEOUT_AROUND_QUESTION = (
    "a question is inside an asyncio timeout, which does not limit the wait for a person, "
    "and can discard the answer; use the timeout= of run.ask instead"
)
TIMEOUT_AFTER_ANSWER = (
    "a timer has expired while another task or thread had yet to act on a person's answer; "
    "never treat a timeout as consent, and give a question a deadline with the timeout= of run.ask"
)
NEW_QUESTION = (
    "the workflow is not deterministic: unchanged code has skipped an answer, and asks a new "
    "question; move clocks, random values and I/O into steps, also those in a question's text"
)


class Observer(Protocol):
    """The pytest fixture's view of the workflows in its process."""

    def on_warning(self, where: str, text: str) -> None:
        """Receive a warning, even if the process has already logged it."""

    def on_resume(self) -> None:
        """Note that the current thread may be about to execute a workflow's own code."""

    def on_return(self) -> None:
        """Note that the current thread has left a workflow."""


observers: set[Observer] = set()


def warn(where: str, text: str) -> None:
    """Log a warning, once for each ``where``, which is a file and a line, or empty if unknown."""
    if next(_occurrences(where, text)) == 0:
        log.warning("%s: %s", where or "a workflow", text)
    for observer in observers.copy():
        observer.on_warning(where, text)


def note_resume() -> None:
    """Notify the observers that the current thread begins or continues the code of a workflow."""
    for observer in observers.copy():
        observer.on_resume()


def note_return() -> None:
    """Notify the observers that a workflow has returned or raised on the current thread."""
    for observer in observers.copy():
        observer.on_return()


@functools.lru_cache(maxsize=MAX_LINES)
def _occurrences(_where: str, _text: str) -> Iterator[int]:
    return itertools.count()
