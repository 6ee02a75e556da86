# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The event loops that Hawser creates. Each stays on one thread, and uses the real clock.

Several runs can share a loop. A *tenant* is one execution of a workflow on such a loop. The loop
finds the tenant of each task, timer and callback in the context variable ``current_tenant``.
"""

from __future__ import annotations

import asyncio
import collections
import concurrent.futures
import contextlib
import contextvars
import functools
import math
import sys
import threading
import time
import weakref
from collections.abc import Callable
from dataclasses import dataclass, field
from typing import Any, NamedTuple

from .._concurrency.open_timeouts import OpenTimeout, innermost_timeout, is_timeout
from .._concurrency.tasks import END_OF_SLEEP
from .._concurrency.timers import RECHECK
from .._driver import contract
from .._driver.execution import Execution, inside, previous
from .._journal.sources import CallSite, call_site
from .branching import scope_of_caller
from .timed_waits import TimedWait

BLOCK = 0.5  # seconds for which the loop must be unresponsive to count as blocked
# Seconds by which timers that expired while the loop was blocked are delayed afterwards.
GRACE = 0.5
TIMERS_FORMAT = 3  # the first journal format that records the timers of a workflow

if sys.platform == "win32":
    _PlatformLoop = asyncio.ProactorEventLoop
else:
    _PlatformLoop = asyncio.SelectorEventLoop


class Tenant:
    """The resources of one workflow execution on an event loop that other runs may share."""

    def __init__(self, execution: Execution) -> None:
        self.execution = execution
        self.workflow = execution.journal.workflow_name
        self.run_id = execution.id
        self.tasks = execution.tasks
        self.timeouts: weakref.WeakSet[OpenTimeout] = weakref.WeakSet()
        # With one executor for all runs, the blocking steps of one run could starve the others.
        self.executor: concurrent.futures.Executor | None = concurrent.futures.ThreadPoolExecutor(
            thread_name_prefix="asyncio"
        )

    def is_outside_of_steps(self, context: contextvars.Context | None = None) -> bool:
        """Report whether the caller, or the code in ``context``, is outside of this run's steps."""
        attempt = inside.get() if context is None else context.get(inside)
        return attempt is None or attempt.execution is not self.execution

    def close(self) -> None:
        """Let the threads of the execution exit."""
        executor, self.executor = self.executor, None
        if executor:
            executor.shutdown(wait=False)


current_tenant: contextvars.ContextVar[Tenant | None] = contextvars.ContextVar(
    "hawserdb tenant", default=None
)


def timeout_around_caller(run_id: str) -> OpenTimeout | None:
    """Return an asyncio timeout of a run that surrounds the caller, if any."""
    if inherited := innermost_timeout(run_id):
        return inherited
    tenant = current_tenant.get()
    is_on_loop = isinstance(asyncio._get_running_loop(), BaseLoop)
    if not (tenant and is_on_loop and tenant.run_id == run_id):
        return None
    # In wait_for(gather(...)), the tasks start before the timeout, so they do not inherit it.
    task = asyncio.current_task()
    return next((each for each in tenant.timeouts if each.would_cancel(task)), None)


def _create_task(
    loop: asyncio.AbstractEventLoop, coroutine: Any, **kwargs: Any
) -> asyncio.Task[Any]:
    """Create a task, and register it with its run, which cancels it when the workflow ends.

    A task that starts inside a step is not registered: it may belong to a client that other runs
    use.
    """
    task = asyncio.Task(coroutine, loop=loop, **kwargs)
    tenant = current_tenant.get()
    if tenant and tenant.is_outside_of_steps():
        tenant.tasks.add(task, asyncio.current_task(loop))
    return task


def _resume(callback: Callable[..., object], *args: Any) -> None:
    contract.note_resume()
    callback(*args)


class BaseLoop(_PlatformLoop):
    """An event loop on which each run has its own default executor and its own timers."""

    def __init__(self) -> None:
        super().__init__()
        self.set_task_factory(_create_task)

    def call_soon(  # type: ignore[override]
        self,
        callback: Callable[..., object],
        *args: Any,
        context: contextvars.Context | None = None,
    ) -> asyncio.Handle:
        """Schedule a callback."""
        context = contextvars.copy_context() if context is None else context
        tenant = context.get(current_tenant)
        if tenant:
            tenant.tasks.scheduled += 1
            if contract.observers:
                callback = functools.partial(_resume, callback)
            return self._call_soon_for_tenant(callback, args, context)
        return super().call_soon(callback, *args, context=context)

    def _call_soon_for_tenant(
        self, callback: Callable[..., object], args: tuple[Any, ...], context: contextvars.Context
    ) -> asyncio.Handle:
        return super().call_soon(callback, *args, context=context)

    def call_at(  # type: ignore[override]
        self,
        when: float,
        callback: Callable[..., object],
        *args: Any,
        context: contextvars.Context | None = None,
    ) -> asyncio.TimerHandle:
        """Schedule a callback for a time."""
        context = contextvars.copy_context() if context is None else context
        tenant = context.get(current_tenant)
        if not (tenant and is_timeout(callback)):
            return self._schedule(when, callback, args, context)
        timeout = OpenTimeout(tenant.run_id, call_site(CallSite()).where)
        handle = self._schedule(when, timeout.expire, (callback, *args), context)
        timeout.enter(handle)
        tenant.timeouts.add(timeout)
        return handle

    def _schedule(
        self,
        when: float,
        callback: Callable[..., object],
        args: tuple[Any, ...],
        context: contextvars.Context,
    ) -> asyncio.TimerHandle:
        tenant = context.get(current_tenant)
        records_timers = tenant and tenant.execution.journal.format >= TIMERS_FORMAT
        if not (tenant and records_timers):
            return self._set_timer(when, callback, *args, context=context)
        call_at = functools.partial(self._set_timer, context=context)
        scope = scope_of_caller()
        if not scope:  # the execution or the attempt has ended
            return call_at(when, callback, *args)
        wait = None if callback is END_OF_SLEEP else TimedWait(scope)
        if tenant.is_outside_of_steps():
            return tenant.execution.timers.schedule(
                call_at, self.time, when, lambda: callback(*args), previous.get() or "", wait
            )
        if not (wait and tenant.execution.replay.shared.recorded_questions):
            return call_at(when, callback, *args)

        def fire() -> None:
            if handle.cancelled():
                return
            if wait.is_early():
                call_at(self.time() + RECHECK, fire)
            else:
                wait.expire()
                callback(*args)

        handle = call_at(when, fire)
        return handle

    def _set_timer(
        self, when: float, callback: Callable[..., object], *args: Any, context: contextvars.Context
    ) -> asyncio.TimerHandle:
        return super().call_at(when, callback, *args, context=context)

    def run_in_executor(  # type: ignore[override]
        self, executor: Any, func: Callable[..., Any], *args: Any
    ) -> asyncio.Future[Any]:
        """Call a function on a thread."""
        tenant = current_tenant.get()
        executor = executor or (tenant.executor if tenant else None)
        if not (tenant and executor):
            return super().run_in_executor(executor, func, *args)
        call = executor.submit(func, *args)
        future = asyncio.wrap_future(call, loop=self)
        scope = scope_of_caller()
        if scope and (label := scope.labels.by_caller.get(call)):
            scope.labels.by_caller[future] = label  # as_completed identifies the future by it
        if tenant.is_outside_of_steps():
            tenant.tasks.threads.add(future)
            future.add_done_callback(tenant.tasks.threads.discard)
        return future


class RunningCallback(NamedTuple):
    """The callback that the loop is executing, with the run to which it belongs."""

    tenant: Tenant
    context: contextvars.Context


@dataclass
class _LoopTimer:
    context: contextvars.Context
    callback: Callable[..., object]
    args: tuple[Any, ...]
    handle: asyncio.TimerHandle = field(init=False)


class SharedLoop(BaseLoop):
    """A loop for many runs, which :mod:`.blocks` monitors.

    Without ``thread``, the loop gets a thread of its own, which runs it until the process exits.

    After code has blocked the loop, a network response and its timeout may both be ready. The timer
    is then delayed by GRACE, so that the response is handled first.
    """

    def __init__(self, thread: threading.Thread | None = None) -> None:
        super().__init__()
        drive = functools.partial(contextvars.Context().run, self._drive)
        self.thread = thread or threading.Thread(target=drive, name="hawserdb loop", daemon=True)
        self.call: RunningCallback | None = None
        self.turn = 0  # changes whenever a callback of a run begins or ends
        self.after_block: Callable[[RunningCallback | None], None] = lambda _: None
        self._is_pinged = False
        self._unblocked_at = -math.inf  # when the loop last resumed after being blocked
        # The timers that are delayed because the loop was blocked, each with its new firing time.
        self._late: collections.deque[tuple[float, _LoopTimer]] = collections.deque()

    def ping(self) -> bool:
        """Report whether the loop has yet to answer the last ping. If it has answered, ping again.

        The monitor's thread calls this method.
        """
        if self._is_pinged:
            return True
        self._is_pinged = True
        with contextlib.suppress(RuntimeError):  # the main thread closes its loop at exit
            self.call_soon_threadsafe(self._pong, time.monotonic())
        return False

    def _pong(self, sent_at: float) -> None:
        self._is_pinged = False
        self._note_if_blocked(max(sent_at, self._unblocked_at))

    def _note_if_blocked(self, since: float) -> bool:
        now = time.monotonic()
        was_blocked = now - since >= BLOCK
        if was_blocked:
            self._unblocked_at = now
        return was_blocked

    def _drive(self) -> None:
        while True:
            # asyncio lets these two errors of a task stop the loop. The task's run receives the
            # error as its outcome, and the other runs need the loop to continue.
            with contextlib.suppress(SystemExit, KeyboardInterrupt):
                self.run_forever()

    def _call_soon_for_tenant(
        self, callback: Callable[..., object], args: tuple[Any, ...], context: contextvars.Context
    ) -> asyncio.Handle:
        return super()._call_soon_for_tenant(self._dispatch, (context, callback, args), context)

    def _dispatch(
        self, context: contextvars.Context, callback: Callable[..., object], args: tuple[Any, ...]
    ) -> None:
        tenant, began = context.get(current_tenant), time.monotonic()
        self.call = RunningCallback(tenant, context) if tenant else None
        self.turn += 1
        try:
            callback(*args)
        finally:
            call, self.call = self.call, None
            self.turn += 1
            if self._note_if_blocked(began):
                self.after_block(call)

    def _set_timer(
        self, when: float, callback: Callable[..., object], *args: Any, context: contextvars.Context
    ) -> asyncio.TimerHandle:
        timer = _LoopTimer(context, callback, args)
        handle = super()._set_timer(when, self._expire, timer, context=context)
        timer.handle = handle
        return handle

    def _expire(self, timer: _LoopTimer) -> None:
        expired_in_block = timer.handle.when() <= self._unblocked_at
        due = self._unblocked_at + GRACE if expired_in_block else -math.inf
        if not self._late and due <= self.time():
            self._fire(timer)
            return
        # While delayed timers are queued, a timer that expired later queues behind them, so that
        # all timers fire in their original order.
        self._late.append((due, timer))
        if len(self._late) == 1:
            super()._set_timer(due, self._fire_late, context=contextvars.Context())

    def _fire(self, timer: _LoopTimer) -> None:
        handle = timer.handle
        del timer.handle  # breaks the reference cycle
        if not handle.cancelled():
            self._dispatch(timer.context, timer.callback, timer.args)

    def _fire_late(self) -> None:
        """Fire the first delayed timer, and leave the others to later iterations of the loop.

        A task whose sleep has ended thus continues before the timeout around that sleep fires.
        """
        try:
            while True:
                _, timer = self._late.popleft()
                timer.context.run(self._fire, timer)
                # If slow iterations have delayed the next timer by another GRACE, fire it now.
                if not self._late or self._late[0][0] + GRACE > self.time():
                    break
        finally:
            if self._late:
                due = max(self._late[0][0], self.time())
                super()._set_timer(due, self._fire_late, context=contextvars.Context())
