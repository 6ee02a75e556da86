# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Finds out what the asyncio tasks of a workflow are waiting for.

An *operation* is a call that the journal records: a step, a sleep, a receive or a child run. The
driver needs to know whether a task outside of operations can still continue on its own.

asyncio has no interface for that, so this module inspects the innermost coroutine of each task. A
wait that it does not recognize counts as I/O. That is safe, because it only makes the driver wait
longer before it treats the workflow as idle.
"""

from __future__ import annotations

import asyncio
import enum
import platform
import threading
import weakref
from collections.abc import Iterator
from typing import Any

END_OF_SLEEP = getattr(asyncio.futures, "_set_result_unless_cancelled", None)
"""The callback of the timer that ``asyncio.sleep`` sets."""

# nest_asyncio selects the Task that is written in Python. Only its instances have the attribute.
_IS_PYTHON_TASK = issubclass(asyncio.Task, getattr(asyncio.tasks, "_PyTask", ()))
_HAS_WAITER = _IS_PYTHON_TASK or hasattr(asyncio.Task, "_fut_waiter")

if not (END_OF_SLEEP and _HAS_WAITER and hasattr(asyncio.tasks, "_GatheringFuture")):
    raise ImportError(
        f"durable runs do not work with Python {platform.python_version()}: "
        "asyncio lacks futures._set_result_unless_cancelled, Task._fut_waiter or "
        "tasks._GatheringFuture; upgrade hawserdb, or use Python 3.14 or 3.15"
    )


_ASYNCIO_MODULES = ("asyncio.tasks", "asyncio.taskgroups", "asyncio.locks", "asyncio.queues")


class Awaits(enum.Enum):
    """What a task is waiting for, while it is not in a step, sleep, receive or child call."""

    LOCK = enum.auto()  # a semaphore or a lock
    TASK = enum.auto()  # other tasks, an event or a queue
    SLEEP = enum.auto()  # asyncio.sleep
    OUTSIDE = enum.auto()  # anything else, such as I/O; also a task that is ready to run


def branch_of_caller() -> object:
    """Return a value that identifies the current task, or else the current thread."""
    loop = asyncio._get_running_loop()
    return (loop and asyncio.current_task(loop)) or threading.get_ident()


def awaits(task: asyncio.Task[Any]) -> Awaits:
    """Return whether a task waits for a lock, other tasks, asyncio.sleep or something else."""
    future = getattr(task, "_fut_waiter", None)
    if future is None or future.done():
        return Awaits.OUTSIDE
    if isinstance(future, asyncio.Task) or type(future).__name__ == "_GatheringFuture":
        return Awaits.TASK
    coroutine: Any = task.get_coro()
    caller = module = function = ""
    while frame := getattr(coroutine, "cr_frame", None):
        caller = module
        module = frame.f_globals.get("__name__", "")
        function = frame.f_code.co_name
        coroutine = coroutine.cr_await
    # anyio uses asyncio's events to wait for sockets, so its waits count as I/O.
    if module not in _ASYNCIO_MODULES or caller.startswith("anyio."):
        return Awaits.OUTSIDE
    return {"sleep": Awaits.SLEEP, "acquire": Awaits.LOCK}.get(function, Awaits.TASK)


def awaited_by(task: object) -> set[object]:
    """Return the futures that a task awaits, also through other tasks and ``gather``."""
    found: set[object] = set()
    unvisited = [getattr(task, "_fut_waiter", None)]
    while unvisited:
        future = unvisited.pop()
        if future is not None and future not in found:
            found.add(future)
            unvisited.append(getattr(future, "_fut_waiter", None))
            unvisited.extend(getattr(future, "_children", ()))
    return found


class Tasks:
    """The tasks that a workflow has started outside of its steps.

    Tasks are tracked only on the event loops that Hawser creates. Use this object only on the
    loop's thread.
    """

    def __init__(self) -> None:
        self.all: weakref.WeakSet[asyncio.Task[Any]] = weakref.WeakSet()
        self.threads: set[asyncio.Future[Any]] = set()
        """The calls of ``run_in_executor`` that are in progress."""
        self.scheduled = 0
        """The number of callbacks that the workflow has scheduled on the loop.

        If one iteration of the loop leaves it unchanged, no task of the workflow is ready to run.
        """
        # The tasks that are not in an operation (a step, sleep, receive or child call). The value
        # becomes true once the task has completed an operation or has started another task.
        self._free: dict[asyncio.Task[Any], bool] = {}

    def add(self, task: asyncio.Task[Any], creator: asyncio.Task[Any] | None) -> None:
        """Record a new task."""
        self.all.add(task)
        self._free[task] = False
        task.add_done_callback(self.enter)
        if creator in self._free:
            self._free[creator] = True

    def enter(self, task: Any) -> None:
        """Record that a task has entered a step, sleep, receive or child call, or has ended."""
        self._free.pop(task, None)

    def leave(self, task: Any) -> None:
        """Record that a task has returned from a step, sleep, receive or child call."""
        if task in self.all:
            self._free[task] = True

    def waits(self) -> Iterator[Awaits]:
        """Yield what each task awaits, except tasks in a step, sleep, receive or child call."""
        if self.threads:
            yield Awaits.OUTSIDE
        yield from (awaits(task) for task in [*self._free] if not task.done())

    def has_queued(self) -> bool:
        """Report whether another task will probably call a step or a similar operation soon.

        That is assumed if the task waits for a lock. It is also assumed if the task is not in
        ``asyncio.sleep``, and has neither completed an operation nor started a task so far.
        """
        caller = branch_of_caller()
        others = (
            (awaits(task), has_begun)
            for task, has_begun in [*self._free.items()]
            if task is not caller
        )
        return any(
            wait is Awaits.LOCK or not (has_begun or wait is Awaits.SLEEP)
            for wait, has_begun in others
        )
