# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Executes a coroutine run and its children on the event loop of the main thread.

A parent and its children share async clients, so they need one loop, which must also run while the parent is suspended.
The main thread therefore only drives the loop. Another thread claims the run and waits for it.
"""

from __future__ import annotations

import asyncio
import functools
import os
import threading
from collections.abc import Callable, Coroutine
from concurrent.futures import Future
from typing import Any, TypeVar, cast

from ..._tasks.calls import in_thread
from .._concurrency.futures import fire
from .._driver.execution import Execution
from .loops import LoopRunner, main_loop_monitor, run_as_guest

T = TypeVar("T")


def is_main_thread() -> bool:
    """Report whether the caller is on the main thread."""
    return threading.current_thread() is threading.main_thread()


class MainLoopCall:
    """One call of ``run()``. Ctrl-C, or an exit that stops the loop, cancels the parent. The children finish their steps."""

    def __init__(self, run_id: str) -> None:
        self._run_id, self._monitor = run_id, main_loop_monitor(os.getpid())
        self._stop: Future[None] = Future()
        self._parent: asyncio.Task[Any] | None = None
        self._interrupt: BaseException | None = None

    def drive(self, execute: Callable[[LoopRunner, Future[None]], T]) -> T:
        """Call ``execute`` with a runner and a future that stops it, and run the loop until that call has ended."""
        loop, outcome = self._monitor.loop, in_thread(execute, self._run, self._stop)
        ended = asyncio.wrap_future(
            done := Future[None](), loop=loop
        )  # not a task, which the workflow could cancel or await
        outcome.add_done_callback(lambda _: fire(done))
        while not ended.done():
            try:
                loop.run_until_complete(ended)
            except BaseException as error:
                if self._interrupt not in (
                    None,
                    error,
                ):  # a second Ctrl-C; each task that awaits the first raises it again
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
        return run_as_guest(self._monitor, execution, functools.partial(as_member, workflow))

    async def _as_child(self, workflow: Callable[[], Coroutine[Any, Any, T]]) -> T:
        try:
            return await workflow()
        except KeyboardInterrupt as error:  # Python raises it in whichever run is executing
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
            if self._interrupt:  # the cancellation is not a failure of the workflow
                raise self._interrupt
