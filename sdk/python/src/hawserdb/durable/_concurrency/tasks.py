# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Finds out whether the tasks of a workflow can continue without the end of an operation.

Asyncio has no interface for that, so this module reads the innermost coroutine of each task. Only the waits that it
recognises count as waits for the run itself. Any other wait counts as I/O, which merely makes the run more patient.
"""

from __future__ import annotations

import asyncio
import enum
import platform
import threading
import weakref
from collections.abc import Iterator
from typing import Any

if not (hasattr(asyncio.Task, "_fut_waiter") and hasattr(asyncio.tasks, "_GatheringFuture")):
    raise ImportError(
        f"durable runs do not work with Python {platform.python_version()}: asyncio lacks Task._fut_waiter or "
        "tasks._GatheringFuture; upgrade hawserdb, or use Python 3.10 to 3.14"
    )


class Awaits(enum.Enum):
    """The kinds of waits of a task outside of operations."""

    LOCK = enum.auto()  # a semaphore or a lock
    TASK = enum.auto()  # other tasks, an event or a queue
    SLEEP = enum.auto()
    OUTSIDE = enum.auto()  # anything else; also a task that is ready to run


def branch_of_caller() -> object:
    """Return a value that identifies the current task, or else the current thread."""
    loop = asyncio._get_running_loop()
    return (loop and asyncio.current_task(loop)) or threading.get_ident()


def awaits(task: asyncio.Task[Any]) -> Awaits:
    """Classify the wait of a task."""
    future = getattr(task, "_fut_waiter", None)
    if future is None or future.done():
        return Awaits.OUTSIDE
    if isinstance(future, asyncio.Task) or type(future).__name__ == "_GatheringFuture":
        return Awaits.TASK
    coroutine: Any = task.get_coro()
    caller = module = function = ""
    while frame := getattr(coroutine, "cr_frame", None):
        caller, module, function = module, frame.f_globals.get("__name__", ""), frame.f_code.co_name
        coroutine = coroutine.cr_await
    if module not in (
        "asyncio.tasks",
        "asyncio.taskgroups",
        "asyncio.locks",
        "asyncio.queues",
    ) or caller.startswith("anyio."):
        return Awaits.OUTSIDE  # anyio waits for sockets with asyncio's events
    return {"sleep": Awaits.SLEEP, "acquire": Awaits.LOCK}.get(function, Awaits.TASK)


class Tasks:
    """The tasks that a workflow has outside of its steps, on one of Hawser's loops. It is used on the loop's thread."""

    def __init__(self) -> None:
        self.all: weakref.WeakSet[asyncio.Task[Any]] = weakref.WeakSet()
        self.threads: set[asyncio.Future[Any]] = set()
        """The calls of ``run_in_executor`` that are in progress."""
        self.scheduled = 0
        """Counts the workflow's callbacks. None of them is ready if an iteration of the loop leaves the count unchanged."""
        self._free: dict[
            asyncio.Task[Any], bool
        ] = {}  # the tasks that are in no operation, and whether each has got to work

    def add(self, task: asyncio.Task[Any], creator: asyncio.Task[Any] | None) -> None:
        """Record a new task."""
        self.all.add(task)
        self._free[task] = False
        task.add_done_callback(self.enter)
        if creator in self._free:
            self._free[creator] = True

    def enter(self, task: Any) -> None:
        """Record that a task is in an operation, or has ended."""
        self._free.pop(task, None)

    def leave(self, task: Any) -> None:
        """Record that a task has returned from an operation."""
        if task in self.all:
            self._free[task] = True

    def waits(self) -> Iterator[Awaits]:
        """Yield the waits of the tasks that are in no operation."""
        if self.threads:
            yield Awaits.OUTSIDE
        yield from (awaits(task) for task in [*self._free] if not task.done())

    def has_queued(self) -> bool:
        """Report whether another task waits for a lock, or has not reached any operation and does not just sleep."""
        others = (
            (awaits(task), has_begun)
            for task, has_begun in self._free.items()
            if task is not asyncio.current_task()
        )
        return any(
            wait is Awaits.LOCK or not (has_begun or wait is Awaits.SLEEP)
            for wait, has_begun in others
        )
