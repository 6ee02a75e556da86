# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Tells a worker that one of its runs only waits for another run, so that the worker can execute that run meanwhile."""

from __future__ import annotations

import contextlib
import contextvars
import threading
from collections.abc import Callable, Iterator

Counter = Callable[[int], None]  # gets 1 when a wait begins, and -1 when it ends

run_counter: contextvars.ContextVar[Counter | None] = contextvars.ContextVar("hawserdb parking", default=None)
"""Counts the waits of the caller's run."""
worker_counters: set[Counter] = set()
"""Count the waits on threads that a run has started without its context, for each worker of this process."""


def counters_of_caller() -> list[Counter]:
    """Return the counters of the workers whose capacity the caller may be using."""
    own = run_counter.get()
    return [own] if own else [] if threading.current_thread() is threading.main_thread() else [*worker_counters]


@contextlib.contextmanager
def parked() -> Iterator[None]:
    """Give the worker's capacity for the caller's run to other runs, for the duration of a block."""
    counters = counters_of_caller()
    for count in counters:
        count(1)
    try:
        yield
    finally:
        for count in counters:
            count(-1)
