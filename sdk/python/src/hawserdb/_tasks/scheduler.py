# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Runs the work of the asyncio API on bounded thread pools.

The module _tasks.waits describes the coroutines that it runs. No work runs on the program's event
loop, except for reading the events that the program awaits (see _tasks.on_loop). A blocked loop
therefore stops only the program's own steps, and hang detection notices that.
"""

from __future__ import annotations

import asyncio
import concurrent.futures
import contextlib
import contextvars
import functools
import logging
import math
import os
import queue
import threading
from collections.abc import Callable, Coroutine, Iterator
from typing import Any, Generic, TypeVar

from .waits import Wait, block

T = TypeVar("T")

MAX_WORKERS = 32  # threads of each pool; further jobs are queued

_local = threading.local()  # its attribute "pool" is the pool that counts the current thread


class Pool:
    """Runs jobs on up to MAX_WORKERS daemon threads. A job must not raise."""

    def __init__(self) -> None:
        self._jobs: queue.SimpleQueue[Callable[[], object]] = queue.SimpleQueue()
        # Guards the counters, which exclude the threads that are inside blocking().
        self._lock = threading.Lock()
        self._threads = self._unfinished = 0

    def submit(self, job: Callable[[], object]) -> None:
        """Queue a job."""
        self._count(0, 1)
        self._jobs.put(job)

    def _count(self, threads: int, jobs: int) -> None:
        """Add to the counters, and start a thread if a job needs one."""
        with self._lock:
            self._threads += threads
            self._unfinished += jobs
            if self._threads >= min(self._unfinished, MAX_WORKERS):
                return
            self._threads += 1
        try:
            threading.Thread(target=self._work, name="hawserdb", daemon=True).start()
        except RuntimeError:
            # The process has reached its thread limit, so the existing threads must do the job.
            with self._lock:
                self._threads -= 1
                if not self._threads and jobs > 0:
                    self._unfinished -= jobs
                    raise

    def _work(self) -> None:
        _local.pool = self
        while True:
            self._jobs.get()()
            with self._lock:
                self._unfinished -= 1
                if self._threads > MAX_WORKERS:
                    self._threads -= 1
                    return


@contextlib.contextmanager
def blocking() -> Iterator[None]:
    """Let the pool replace the current thread during a slow block, such as a user's function.

    The block must not contain an ``await``.
    """
    pool, _local.pool = getattr(_local, "pool", None), None
    if pool:
        pool._count(-1, -1)
    try:
        yield
    finally:
        _local.pool = pool
        if pool:
            pool._count(1, 1)


class Scheduler:
    """The threads of one process.

    Tasks have their own pool, so that slow short calls cannot delay a runner.
    """

    def __init__(self) -> None:
        self.calls, self.tasks = Pool(), Pool()
        self._lock = threading.Lock()
        # Watches the sockets and timeouts of all waits.
        self._loop: asyncio.AbstractEventLoop | None = None

    def after(self, wait: Wait, job: Callable[[], object]) -> None:
        """Run a job in the pool of tasks when a wait has ended."""
        if wait.sock is None and wait.timeout == math.inf:
            wait.on_end(functools.partial(self.tasks.submit, job))
            return
        with self._lock:
            if self._loop is None:
                loop = asyncio.SelectorEventLoop()
                threading.Thread(
                    target=loop.run_forever, name="hawserdb waits", daemon=True
                ).start()
                self._loop = loop
        self._loop.call_soon_threadsafe(self._watch, self._loop, wait, job)

    def _watch(
        self, loop: asyncio.AbstractEventLoop, wait: Wait, job: Callable[[], object]
    ) -> None:
        descriptor, thread = wait.sock.fileno() if wait.sock else -1, threading.get_ident()
        timer = loop.call_later(wait.timeout, wait.end) if wait.timeout < math.inf else None
        if descriptor >= 0:
            loop.add_reader(descriptor, wait.end)

        def finish() -> None:
            if descriptor >= 0:
                loop.remove_reader(descriptor)  # before the job can close the socket
            if timer:
                timer.cancel()
            self.tasks.submit(job)

        # A function that scheduled itself would be a reference cycle, and keep the job's data.
        def finish_on_loop() -> None:
            if threading.get_ident() == thread:
                finish()
            else:
                loop.call_soon_threadsafe(finish)

        wait.on_end(finish_on_loop)


# A forked process keeps the entry of its parent, because closing that event loop would change the
# parent's epoll set.
_schedulers: dict[int, Scheduler] = {}


def scheduler() -> Scheduler:
    """Return the scheduler of this process."""
    return _schedulers.get(pid := os.getpid()) or _schedulers.setdefault(pid, Scheduler())


class Task(Generic[T]):
    """A coroutine that the scheduler runs, in a copy of the caller's context."""

    def __init__(self, coroutine: Coroutine[Any, Any, T]) -> None:
        self.outcome: concurrent.futures.Future[T] = concurrent.futures.Future()
        self.outcome.set_running_or_notify_cancel()
        self._coroutine, self._context, self._scheduler = (
            coroutine,
            contextvars.copy_context(),
            scheduler(),
        )
        self._wait: Wait | None = None
        self._must_cancel = False
        self._scheduler.tasks.submit(self._resume)

    def cancel(self) -> None:
        """Raise asyncio.CancelledError in the coroutine, at its current or next wait."""
        self._must_cancel = True
        wait = self._wait
        if wait:
            wait.end()

    def _resume(self) -> None:
        try:
            self._scheduler.after(self._context.run(self._advance), self._resume)
        except StopIteration as end:
            self.outcome.set_result(end.value)
        except asyncio.CancelledError as error:
            # The traceback refers to this task, and that cycle would keep the caller's context.
            self.outcome.set_exception(error.with_traceback(None))
        except BaseException as error:
            self.outcome.set_exception(error)

    def _advance(self) -> Wait:
        """Run the coroutine until it waits."""
        reply = None
        while True:
            if self._must_cancel:
                self._must_cancel = False
                wait: Wait | None = self._coroutine.throw(asyncio.CancelledError())
            else:
                wait = self._coroutine.send(reply)
            self._wait, reply = wait, True  # None stands for can_suspend
            if wait and not self._must_cancel:
                return wait


def spawn(
    coroutine: Coroutine[Any, Any, T], name: str, *, is_scheduled: bool
) -> concurrent.futures.Future[T]:
    """Start a coroutine in a copy of the caller's context.

    It runs as a task if ``is_scheduled``, and otherwise on a new thread.
    """
    if is_scheduled:
        return Task(coroutine).outcome
    outcome: concurrent.futures.Future[T] = concurrent.futures.Future()
    outcome.set_running_or_notify_cancel()

    def run() -> None:
        try:
            outcome.set_result(block(coroutine))
        except BaseException as error:
            outcome.set_exception(error)

    threading.Thread(
        target=contextvars.copy_context().run, args=(run,), name=name, daemon=True
    ).start()
    return outcome


def spawn_background(
    coroutine: Coroutine[Any, Any, object], name: str, *, is_scheduled: bool
) -> None:
    """Do what :func:`spawn` does in an empty context, and log an error of the coroutine."""

    def log_error(outcome: concurrent.futures.Future[object]) -> None:
        error = outcome.exception()
        if error:
            logging.getLogger("hawserdb").error("%s has failed", name, exc_info=error)

    contextvars.Context().run(
        lambda: spawn(coroutine, name, is_scheduled=is_scheduled)
    ).add_done_callback(log_error)
