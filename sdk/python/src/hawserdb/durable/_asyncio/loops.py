# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The event loops on which coroutine workflows run.

Async clients bind their connections to one loop, so the runs of a process share a loop that outlives
them. See :mod:`.blocks` for what happens when a workflow blocks that loop.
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
_monitors: dict[int, BlockMonitor] = {}  # of the shared loop, by process id


def run_on_default_loop(execution: Execution, workflow: Callable[[], Coroutine[Any, Any, T]]) -> T:
    """Run a workflow on the loop of this process.

    The main thread has a loop of its own, because scripts rely on Ctrl-C and on objects that are bound to that thread.
    """
    if threading.current_thread() is not threading.main_thread():
        return run_as_guest(_shared_loop_monitor(), execution, workflow)
    with setting(current_tenant, tenant := Tenant(execution)):
        return _run_until_complete(
            main_loop_monitor(os.getpid()).loop, _as_tenant(tenant, workflow)
        )


def run_as_guest(
    monitor: BlockMonitor, execution: Execution, workflow: Callable[[], Coroutine[Any, Any, T]]
) -> T:
    """Run a workflow on the loop of a monitor, which another thread drives."""
    tenant, outcome = Tenant(execution), Future[T]()
    with setting(current_tenant, tenant), monitor.hosting(tenant, outcome) as guest:
        execution.host.lag = lambda: guest.lag
        _submit(monitor.loop, lambda: _as_tenant(tenant, workflow), outcome)
        with contextlib.suppress(concurrent.futures.CancelledError):
            outcome.exception()
    return run_on_new_loop(execution, workflow) if outcome.cancelled() else outcome.result()


def is_held_back(run_id: str | None = None) -> bool:
    """Report whether a run would only wait for the shared loop, which is blocked. Without an id, whether every run would."""
    monitor = _monitors.get(os.getpid())
    return monitor is not None and monitor.holds_back(run_id)


def run_on_new_loop(execution: Execution, workflow: Callable[[], Coroutine[Any, Any, T]]) -> T:
    """Run a workflow on a loop that ends with it."""
    with (
        contextlib.closing(BaseLoop()) as loop,
        setting(current_tenant, tenant := Tenant(execution)),
    ):
        try:
            return _run_until_complete(loop, _as_tenant(tenant, workflow))
        finally:
            if tasks := [task for task in asyncio.all_tasks(loop) if task.cancel()]:
                loop.run_until_complete(asyncio.gather(*tasks, return_exceptions=True))
            loop.run_until_complete(loop.shutdown_asyncgens())


def runner_of(loop: asyncio.AbstractEventLoop) -> LoopRunner:
    """Return a runner for the loop of an application."""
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
    """Return the monitor of the main thread's loop, which runs only during a call of that thread."""
    loop = SharedLoop(threading.main_thread())
    atexit.register(loop.close)
    return BlockMonitor(loop)


async def _as_tenant(tenant: Tenant, workflow: Callable[[], Coroutine[Any, Any, T]]) -> T:
    """Await a workflow, and then cancel the tasks that it left behind, as ``asyncio.run`` does."""
    tenant.execution.host.loop = asyncio.get_running_loop()
    try:
        return await workflow()
    finally:
        if tasks := [
            task
            for task in tenant.tasks.all
            if task is not asyncio.current_task() and task.cancel()
        ]:
            await asyncio.gather(*tasks, return_exceptions=True)
        tenant.close()


def _run_until_complete(loop: asyncio.AbstractEventLoop, coroutine: Coroutine[Any, Any, T]) -> T:
    task = loop.create_task(coroutine)
    try:
        return loop.run_until_complete(task)
    finally:
        if task.cancel():  # after Ctrl-C
            loop.run_until_complete(asyncio.gather(task, return_exceptions=True))


def _submit(
    loop: asyncio.AbstractEventLoop,
    workflow: Callable[[], Coroutine[Any, Any, T]],
    outcome: Future[T],
) -> Future[T]:
    """Start a coroutine on a loop of another thread, unless ``outcome`` is done or cancelled by then. Return ``outcome``."""
    tasks: list[asyncio.Task[None]] = []  # the loop keeps only weak references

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
            tasks.append(task := loop.create_task(run()))
            task.add_done_callback(
                lambda _: settle(outcome.set_exception, asyncio.CancelledError())
            )  # if it never started

    outcome.add_done_callback(
        lambda _: tasks.clear()
    )  # until then, this reference keeps the task alive
    loop.call_soon_threadsafe(start, context=contextvars.copy_context())
    return outcome
