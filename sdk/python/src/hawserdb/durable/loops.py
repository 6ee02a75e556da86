# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The event loops on which coroutine workflows run.

Async clients bind their connections to one loop, so the runs of a process share a loop that outlives
them. See :mod:`.shared_loop` for how that loop survives a workflow that blocks.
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
from typing import Any, TypeVar

from .execution import Execution, setting
from .shared_loop import BaseLoop, SharedLoop, Tenant, current_tenant

T = TypeVar("T")

LoopRunner = Callable[[Execution, Callable[[], Coroutine[Any, Any, Any]]], Any]
"""Runs the coroutine of an execution on some loop, blocks until it ends, and returns its result."""

_creating = threading.Lock()


def run_on_default_loop(execution: Execution, workflow: Callable[[], Coroutine[Any, Any, T]]) -> T:
    """Run a workflow on the loop of this process.

    The main thread has a loop of its own, because scripts rely on Ctrl-C and on objects that are bound to that thread.
    """
    tenant = Tenant(execution)
    with setting(current_tenant, tenant):
        if threading.current_thread() is threading.main_thread():
            return _run_until_complete(_main_loop(os.getpid()), _as_tenant(tenant, workflow))
        with _creating:
            loop = _shared_loop(os.getpid())
        with loop.hosting(tenant) as execution.lag:
            return _submit(loop, lambda: _as_tenant(tenant, workflow))


def run_on_new_loop(execution: Execution, workflow: Callable[[], Coroutine[Any, Any, T]]) -> T:
    """Run a workflow on a loop that ends with it."""
    with contextlib.closing(BaseLoop()) as loop, setting(current_tenant, tenant := Tenant(execution)):
        try:
            return _run_until_complete(loop, _as_tenant(tenant, workflow))
        finally:
            if tasks := [task for task in asyncio.all_tasks(loop) if task.cancel()]:
                loop.run_until_complete(asyncio.gather(*tasks, return_exceptions=True))
            loop.run_until_complete(loop.shutdown_asyncgens())


def runner_of(loop: asyncio.AbstractEventLoop) -> LoopRunner:
    """Return a runner for the loop of an application."""
    return lambda _, workflow: _submit(loop, workflow)


@functools.lru_cache(maxsize=1)
def _shared_loop(_pid: int) -> SharedLoop:
    loop = SharedLoop()
    _track_tenants(loop)
    loop.start()
    return loop


@functools.lru_cache(maxsize=1)
def _main_loop(_pid: int) -> asyncio.AbstractEventLoop:
    loop = BaseLoop()
    _track_tenants(loop)
    atexit.register(loop.close)
    return loop


def _track_tenants(loop: asyncio.AbstractEventLoop) -> None:
    """Make a loop record the tasks that each workflow creates outside of its steps.

    Tasks that a step creates are not recorded, because they may belong to a client that other runs use too.
    """

    def create_task(loop: asyncio.AbstractEventLoop, coroutine: Any, **kwargs: Any) -> asyncio.Task[Any]:
        task = asyncio.Task(coroutine, loop=loop, **kwargs)
        if (tenant := current_tenant.get()) and tenant.is_outside_of_steps():
            tenant.tasks.add(task)
        return task

    loop.set_task_factory(create_task)


async def _as_tenant(tenant: Tenant, workflow: Callable[[], Coroutine[Any, Any, T]]) -> T:
    """Await a workflow, and then cancel the tasks that it left behind, as ``asyncio.run`` does."""
    try:
        return await workflow()
    finally:
        if tasks := [task for task in tenant.tasks if task is not asyncio.current_task() and task.cancel()]:
            await asyncio.gather(*tasks, return_exceptions=True)
        tenant.close()


def _run_until_complete(loop: asyncio.AbstractEventLoop, coroutine: Coroutine[Any, Any, T]) -> T:
    task = loop.create_task(coroutine)
    try:
        return loop.run_until_complete(task)
    finally:
        if task.cancel():  # after Ctrl-C
            loop.run_until_complete(asyncio.gather(task, return_exceptions=True))


def _submit(loop: asyncio.AbstractEventLoop, workflow: Callable[[], Coroutine[Any, Any, T]]) -> T:
    """Run a coroutine on a loop of another thread, and wait for its result."""
    outcome: concurrent.futures.Future[T] = concurrent.futures.Future()
    tasks = []  # the loop keeps only weak references

    async def run() -> None:
        try:
            outcome.set_result(await workflow())
        except BaseException as error:  # SystemExit must not stop the loop
            outcome.set_exception(error)

    def on_done(_: object) -> None:
        with contextlib.suppress(concurrent.futures.InvalidStateError):
            outcome.set_exception(asyncio.CancelledError())  # the task was cancelled before it started

    def start() -> None:
        tasks.append(loop.create_task(run()))
        tasks[0].add_done_callback(on_done)

    loop.call_soon_threadsafe(start, context=contextvars.copy_context())
    return outcome.result()
