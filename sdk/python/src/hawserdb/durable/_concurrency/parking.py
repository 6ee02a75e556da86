# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""A run is *parked* while it keeps its thread but only waits, usually for another run.

A parked run does not count against its worker's limit of threads. Otherwise a worker full of
waiting runs could never execute the runs that they wait for.
"""

from __future__ import annotations

import contextlib
import contextvars
import os
import threading
from collections.abc import Callable, Iterator
from dataclasses import dataclass

Counter = Callable[[int], None]  # is called with 1 when a wait begins, and with -1 when it ends

run_counter: contextvars.ContextVar[Counter | None] = contextvars.ContextVar(
    "hawserdb parking", default=None
)
"""The callback that tells the worker when the current run begins or ends a wait.

It is None outside of workers.
"""
worker_counters: set[Counter] = set()
"""One callback per worker in this process. All are told of a wait whose run is unknown."""
run_of_caller: contextvars.ContextVar[str] = contextvars.ContextVar("hawserdb run id", default="")


@dataclass(eq=False)
class AwaitedRun:
    """A call that is waiting for the result of a run."""

    run_id: str  # the id of the awaited run
    waiter: str  # the id of the waiting run, or an empty string
    thread: threading.Thread | None  # the thread that the wait blocks
    context: contextvars.Context  # the context of the waiting call
    refuse: Callable[[str], object]  # makes the wait fail with a reason


awaited_runs: set[AwaitedRun] = set()


@contextlib.contextmanager
def awaiting(
    run_id: str, *, blocks: bool = True, refuse: Callable[[str], object] = lambda _: None
) -> Iterator[None]:
    """Register in ``awaited_runs`` that the current code waits for the run ``run_id``.

    If this wait blocks an event loop, the loop's monitor finds the entry and moves the awaited run
    to another loop, which avoids a deadlock.
    """
    wait = AwaitedRun(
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
    """Return the wait callbacks of the workers to which the current thread may belong."""
    own = run_counter.get()
    if own:
        return [own]
    if threading.current_thread() is threading.main_thread():
        return []
    return [*worker_counters]


class WorkerSlot:
    """The share of its worker's thread limit that the current run occupies."""

    def __init__(self) -> None:
        self._count_wait = run_counter.get()
        self._is_parked = False

    @property
    def is_in_worker(self) -> bool:
        """Whether a worker executes the run, and not a call of ``run()``."""
        return self._count_wait is not None

    def park(self, *, is_parked: bool) -> None:
        """With ``is_parked``, let the worker start another run in this slot. Else take it back."""
        if self._count_wait and self._is_parked != is_parked:
            self._is_parked = is_parked
            self._count_wait(1 if is_parked else -1)


@contextlib.contextmanager
def parked() -> Iterator[None]:
    """Exempt the current run from its worker's thread limit during the ``with`` block."""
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


# A forked child has none of the workers' threads, which may have held the counters' locks.
if hasattr(os, "register_at_fork"):
    os.register_at_fork(after_in_child=_forget_workers)
