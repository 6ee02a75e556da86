# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Tells a worker that one of its runs only waits for another run, so that the worker can execute that run meanwhile."""

from __future__ import annotations

import contextlib
import contextvars
import os
import threading
from collections.abc import Callable, Iterator
from dataclasses import dataclass

Counter = Callable[[int], None]  # gets 1 when a wait begins, and -1 when it ends

run_counter: contextvars.ContextVar[Counter | None] = contextvars.ContextVar(
    "hawserdb parking", default=None
)
"""Counts the waits of the caller's run."""
worker_counters: set[Counter] = set()
"""Count the waits on threads that a run has started without its context, for each worker of this process."""
run_of_caller: contextvars.ContextVar[str] = contextvars.ContextVar("hawserdb run id", default="")


@dataclass(eq=False)
class Awaited:
    """A wait for a run."""

    run_id: str
    waiter: str  # the id of the waiting run, or an empty string
    thread: threading.Thread | None  # the thread that the wait blocks
    context: contextvars.Context
    refuse: Callable[[str], object]  # makes the wait fail with a reason


awaited_runs: set[Awaited] = set()


@contextlib.contextmanager
def awaiting(
    run_id: str, *, blocks: bool = True, refuse: Callable[[str], object] = lambda _: None
) -> Iterator[None]:
    """Record that the caller waits for a run, which therefore must not depend on an event loop that the caller blocks."""
    wait = Awaited(
        run_id,
        run_of_caller.get(),
        threading.current_thread() if blocks else None,
        contextvars.copy_context(),
        refuse,
    )
    awaited_runs.add(wait)
    try:
        yield
    finally:
        awaited_runs.discard(wait)


def counters_of_caller() -> list[Counter]:
    """Return the counters of the workers whose capacity the caller may be using."""
    own = run_counter.get()
    return (
        [own]
        if own
        else []
        if threading.current_thread() is threading.main_thread()
        else [*worker_counters]
    )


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


def _forget_workers() -> None:
    run_counter.set(None)
    worker_counters.clear()
    awaited_runs.clear()


if hasattr(
    os, "register_at_fork"
):  # the workers stay in the parent, and their threads may have held locks
    os.register_at_fork(after_in_child=_forget_workers)
