# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Executes a coroutine run and its children on the event loop of the main thread.

A parent and its children share async clients, so they need one loop, which must keep running while
the parent is suspended. The main thread therefore only runs the loop. Another thread takes
ownership of the run and waits for it.
"""

from __future__ import annotations

import asyncio
import functools
import os
from collections.abc import Callable, Coroutine
from concurrent.futures import Future
from typing import Any, TypeVar, cast

from ..._tasks.calls import in_thread
from .._concurrency.futures import fire
from .._driver.execution import Execution
from .loops import LoopRunner, main_loop_monitor, run_on_monitored_loop

T = TypeVar("T")


class MainLoopCall:
    """One call of ``run()`` for a coroutine workflow on the main thread.

    Ctrl-C, or an exit that stops the loop, cancels the workflow's task. Its child runs finish their
    running steps.
    """

    def __init__(self, run_id: str) -> None:
        self._run_id = run_id
        self._monitor = main_loop_monitor(os.getpid())
        self._stop: Future[None] = Future()
        self._parent: asyncio.Task[Any] | None = None
        self._interrupt: BaseException | None = None

    def drive(self, execute: Callable[[LoopRunner, Future[None]], T]) -> T:
        """Call ``execute`` on another thread, and run the loop until that call has ended.

        ``execute`` gets a runner for this loop, and a future that is done when it has to stop.
        """
        loop = self._monitor.loop
        outcome = in_thread(execute, self._run, self._stop)
        # Wait with a future instead of a task, because the workflow could find a task through
        # asyncio.all_tasks, and cancel or await it.
        done: Future[None] = Future()
        ended = asyncio.wrap_future(done, loop=loop)
        outcome.add_done_callback(lambda _: fire(done))
        while not ended.done():
            try:
                loop.run_until_complete(ended)
            except BaseException as error:
                # Each task that awaits an interrupted task raises the same error again. Only a
                # different error, such as a second Ctrl-C, ends the loop at once.
                if self._interrupt not in (None, error):
                    raise
                self._on_interrupt(error)
        if self._interrupt:
            raise self._interrupt
        return cast("T", outcome.result())

    def _on_interrupt(self, error: BaseException) -> None:
        if not self._interrupt:
            self._interrupt = error
            fire(self._stop)
            if self._parent:
                self._parent.cancel()

    def _run(self, execution: Execution, workflow: Callable[[], Coroutine[Any, Any, T]]) -> T:
        as_member = self._as_parent if execution.id == self._run_id else self._as_child
        return run_on_monitored_loop(
            self._monitor, execution, functools.partial(as_member, workflow)
        )

    async def _as_child(self, workflow: Callable[[], Coroutine[Any, Any, T]]) -> T:
        try:
            return await workflow()
        except KeyboardInterrupt as error:  # Ctrl-C hits any run, but is meant for the parent
            self._monitor.loop.call_soon_threadsafe(self._on_interrupt, error)
            raise

    async def _as_parent(self, workflow: Callable[[], Coroutine[Any, Any, T]]) -> T:
        if self._interrupt:
            raise self._interrupt
        self._parent = asyncio.current_task()
        try:
            return await workflow()
        finally:
            self._parent = None
            # Raise the interrupt instead of CancelledError, which would fail the run.
            if self._interrupt:
                raise self._interrupt
