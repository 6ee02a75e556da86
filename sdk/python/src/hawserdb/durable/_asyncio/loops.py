# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The event loops on which coroutine workflows run.

Async clients bind their connections to one loop, so the runs of a process share a loop that
outlives them. See :mod:`.blocks` for what happens when a workflow blocks that loop.
"""

from __future__ import annotations

import asyncio
import atexit
import concurrent.futures
import contextlib
import contextvars
import functools
import os
import threading
from collections.abc import Callable, Coroutine
from concurrent.futures import Future
from typing import Any, TypeVar

from .._driver.execution import Execution, setting
from .blocks import BlockMonitor
from .branching import wrap_create_task
from .shared_loop import BaseLoop, SharedLoop, Tenant, current_tenant

T = TypeVar("T")

LoopRunner = Callable[[Execution, Callable[[], Coroutine[Any, Any, Any]]], Any]
"""Runs the coroutine of an execution on some loop, blocks until it ends, and returns its result."""

_creating = threading.Lock()
_monitors: dict[int, BlockMonitor] = {}  # by process id, because a fork needs its own shared loop


def is_main_thread() -> bool:
    """Report whether the caller is on the main thread."""
    return threading.current_thread() is threading.main_thread()


def run_on_default_loop(execution: Execution, workflow: Callable[[], Coroutine[Any, Any, T]]) -> T:
    """Run a workflow on the loop of this process.

    The main thread has a loop of its own, because scripts rely on Ctrl-C and on objects that are
    bound to that thread.
    """
    if not is_main_thread():
        return run_on_monitored_loop(_shared_loop_monitor(), execution, workflow)
    tenant = Tenant(execution)
    with setting(current_tenant, tenant):
        loop = main_loop_monitor(os.getpid()).loop
        return _run_until_complete(loop, _as_tenant(tenant, workflow))


def run_on_monitored_loop(
    monitor: BlockMonitor, execution: Execution, workflow: Callable[[], Coroutine[Any, Any, T]]
) -> T:
    """Run a workflow on a monitor's loop, which another thread drives.

    If the monitor cancels the outcome before the workflow has begun, use a new loop instead.
    """
    tenant = Tenant(execution)
    outcome: Future[T] = Future()
    with setting(current_tenant, tenant), monitor.monitoring(tenant, outcome) as run:
        execution.host.lag = lambda: run.lag
        _submit(monitor.loop, lambda: _as_tenant(tenant, workflow), outcome)
        with contextlib.suppress(concurrent.futures.CancelledError):
            outcome.exception()
    return run_on_new_loop(execution, workflow) if outcome.cancelled() else outcome.result()


def is_held_back(run_id: str | None = None) -> bool:
    """Report whether a run could not start now, because the shared loop is blocked.

    Without an id, report whether that is true of every run.
    """
    monitor = _monitors.get(os.getpid())
    return monitor is not None and monitor.holds_back(run_id)


def run_on_new_loop(execution: Execution, workflow: Callable[[], Coroutine[Any, Any, T]]) -> T:
    """Run a workflow on a loop that ends with it."""
    tenant = Tenant(execution)
    with contextlib.closing(BaseLoop()) as loop, setting(current_tenant, tenant):
        try:
            return _run_until_complete(loop, _as_tenant(tenant, workflow))
        finally:
            tasks = [task for task in asyncio.all_tasks(loop) if task.cancel()]
            if tasks:
                loop.run_until_complete(asyncio.gather(*tasks, return_exceptions=True))
            loop.run_until_complete(loop.shutdown_asyncgens())


def runner_of(loop: asyncio.AbstractEventLoop) -> LoopRunner:
    """Return a LoopRunner that runs workflows on ``loop``, an application's own event loop."""
    loop_class: Any = type(loop)
    if loop_class.create_task is not asyncio.BaseEventLoop.create_task:
        wrap_create_task(loop_class)
    return lambda _, workflow: _submit(loop, workflow, Future()).result()


def _shared_loop_monitor() -> BlockMonitor:
    """Return the monitor of the shared loop. The first call in a process starts both."""
    with _creating:
        if os.getpid() not in _monitors:
            loop = SharedLoop()
            loop.thread.start()
            _monitors[os.getpid()] = BlockMonitor(loop)
        return _monitors[os.getpid()]


@functools.lru_cache(maxsize=1)
def main_loop_monitor(_pid: int) -> BlockMonitor:
    """Return the monitor of the main thread's loop, which runs only during a call of ``run()``."""
    loop = SharedLoop(threading.main_thread())
    atexit.register(loop.close)
    return BlockMonitor(loop)


async def _as_tenant(tenant: Tenant, workflow: Callable[[], Coroutine[Any, Any, T]]) -> T:
    """Await a workflow, and then cancel the tasks that it left behind, as ``asyncio.run`` does."""
    tenant.execution.host.loop = asyncio.get_running_loop()
    try:
        return await workflow()
    finally:
        own = asyncio.current_task()
        tasks = [task for task in tenant.tasks.all if task is not own and task.cancel()]
        if tasks:
            await asyncio.gather(*tasks, return_exceptions=True)
        tenant.close()


def _run_until_complete(loop: asyncio.AbstractEventLoop, coroutine: Coroutine[Any, Any, T]) -> T:
    task = loop.create_task(coroutine)
    try:
        return loop.run_until_complete(task)
    finally:
        if task.cancel():  # the task is still pending if Ctrl-C has stopped the loop
            loop.run_until_complete(asyncio.gather(task, return_exceptions=True))


def _submit(
    loop: asyncio.AbstractEventLoop,
    workflow: Callable[[], Coroutine[Any, Any, T]],
    outcome: Future[T],
) -> Future[T]:
    """Start a coroutine on another thread's loop, and return ``outcome``, which gets its result.

    The coroutine does not start if ``outcome`` is done or cancelled before the loop gets to it.
    """
    tasks: list[asyncio.Task[None]] = []  # keeps the task alive; a loop has only weak references

    def settle(setter: Callable[[Any], None], value: object) -> None:
        with contextlib.suppress(concurrent.futures.InvalidStateError):
            setter(value)

    async def run() -> None:
        try:
            settle(outcome.set_result, await workflow())
        except BaseException as error:  # SystemExit must not stop the loop
            settle(outcome.set_exception, error)

    def start() -> None:
        if not outcome.done() and outcome.set_running_or_notify_cancel():
            task = loop.create_task(run())
            tasks.append(task)
            # A task that is cancelled before its first step never enters run().
            task.add_done_callback(
                lambda _: settle(outcome.set_exception, asyncio.CancelledError())
            )

    outcome.add_done_callback(lambda _: tasks.clear())
    loop.call_soon_threadsafe(start, context=contextvars.copy_context())
    return outcome
