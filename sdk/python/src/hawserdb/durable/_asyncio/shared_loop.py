# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The event loops that Hawser creates. Each stays on one thread, and uses the real clock."""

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
from collections.abc import Callable
from dataclasses import dataclass, field
from typing import Any, NamedTuple

from .._driver.execution import Execution, inside, previous

BLOCK = 0.5  # seconds for which the loop must be unresponsive to count as blocked
GRACE = 0.5  # seconds after a block, at which the timers fire that expired during the block
TIMERS_FORMAT = 3  # the first format of runs that records timers

if sys.platform == "win32":
    _PlatformLoop = asyncio.ProactorEventLoop
else:
    _PlatformLoop = asyncio.SelectorEventLoop


class Tenant:
    """One execution of a workflow on a loop that outlives it."""

    def __init__(self, execution: Execution) -> None:
        self.execution, self.workflow, self.run_id = (
            execution,
            execution.journal.workflow_name,
            execution.id,
        )
        self.tasks = execution.tasks
        # With one executor for all runs, the blocking steps of one run could starve the others.
        self.executor: concurrent.futures.Executor | None = concurrent.futures.ThreadPoolExecutor(
            thread_name_prefix="asyncio"
        )

    def is_outside_of_steps(self, context: contextvars.Context | None = None) -> bool:
        """Report whether the caller, or the code in a context, is the workflow's own code, and not the function of a step."""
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


def _create_task(
    loop: asyncio.AbstractEventLoop, coroutine: Any, **kwargs: Any
) -> asyncio.Task[Any]:
    """Create a task, and record it for its tenant. A task of a step may belong to a client that other runs use too."""
    task = asyncio.Task(coroutine, loop=loop, **kwargs)
    if (tenant := current_tenant.get()) and tenant.is_outside_of_steps():
        tenant.tasks.add(task, asyncio.current_task(loop))
    return task


class BaseLoop(_PlatformLoop):
    """A loop on which each tenant has its own default executor and its own timers."""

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
        if tenant := context.get(current_tenant):
            tenant.tasks.scheduled += 1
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
        if not (
            tenant
            and tenant.is_outside_of_steps()
            and tenant.execution.journal.format >= TIMERS_FORMAT
        ):
            return self._set_timer(when, callback, *args, context=context)
        call_at = functools.partial(self._set_timer, context=context)
        return tenant.execution.timers.schedule(
            call_at, self.time, when, lambda: callback(*args), previous.get() or ""
        )

    def _set_timer(
        self, when: float, callback: Callable[..., object], *args: Any, context: contextvars.Context
    ) -> asyncio.TimerHandle:
        return super().call_at(when, callback, *args, context=context)

    def run_in_executor(
        self, executor: Any, func: Callable[..., Any], *args: Any
    ) -> asyncio.Future[Any]:  # type: ignore[override]
        """Call a function on a thread."""
        tenant = current_tenant.get()
        future = super().run_in_executor(
            executor or (tenant.executor if tenant else None), func, *args
        )
        if tenant and tenant.is_outside_of_steps():
            tenant.tasks.threads.add(future)
            future.add_done_callback(tenant.tasks.threads.discard)
        return future

    if sys.platform != "win32" and sys.version_info < (3, 14):

        async def _make_subprocess_transport(
            self, *args: Any, **kwargs: Any
        ) -> asyncio.SubprocessTransport:
            """Start a subprocess as asyncio does, but without the policy's child watcher, which uvloop's policy lacks."""
            started = self.create_future()
            transport = asyncio.unix_events._UnixSubprocessTransport(
                self, *args, waiter=started, **kwargs
            )  # type: ignore[attr-defined]
            _child_watcher().add_child_handler(
                transport.get_pid(), self._child_watcher_callback, transport
            )  # type: ignore[attr-defined]
            try:
                await started
            except (Exception, asyncio.CancelledError):
                transport.close()
                await transport._wait()
                raise
            return transport  # type: ignore[no-any-return]


if sys.platform != "win32" and sys.version_info < (3, 14):
    _child_watcher = functools.cache(asyncio.ThreadedChildWatcher)


class Call(NamedTuple):
    """A callback of a tenant that is running."""

    tenant: Tenant
    context: contextvars.Context


@dataclass
class _Timer:
    context: contextvars.Context
    callback: Callable[..., object]
    args: tuple[Any, ...]
    handle: asyncio.TimerHandle = field(init=False)


class SharedLoop(BaseLoop):
    """A loop that :mod:`.blocks` monitors. Unless it is given a thread, it has its own, which runs it until the process exits.

    After a block, a response and its timeout may both be due. The timer then waits for GRACE, so that the response wins.
    """

    def __init__(self, thread: threading.Thread | None = None) -> None:
        super().__init__()
        drive = functools.partial(contextvars.Context().run, self._drive)
        self.thread = thread or threading.Thread(target=drive, name="hawserdb loop", daemon=True)
        self.call: Call | None = None
        self.turn = 0  # changes whenever a callback of a tenant begins or ends
        self.after_block: Callable[[Call | None], None] = lambda _: None
        self._is_pinged = False
        self._unblocked_at = -math.inf  # the end of the last block
        self._late: collections.deque[tuple[float, _Timer]] = (
            collections.deque()
        )  # each with its new time

    def ping(self) -> bool:
        """Report whether the last ping is unanswered, and otherwise send another one. The monitor's thread calls it."""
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
        if was_blocked := (now := time.monotonic()) - since >= BLOCK:
            self._unblocked_at = now
        return was_blocked

    def _drive(self) -> None:
        while True:
            with contextlib.suppress(
                SystemExit, KeyboardInterrupt
            ):  # raised in a task, which also has it as its result
                self.run_forever()

    def _call_soon_for_tenant(
        self, callback: Callable[..., object], args: tuple[Any, ...], context: contextvars.Context
    ) -> asyncio.Handle:
        return super()._call_soon_for_tenant(self._dispatch, (context, callback, args), context)

    def _dispatch(
        self, context: contextvars.Context, callback: Callable[..., object], args: tuple[Any, ...]
    ) -> None:
        tenant, began = context.get(current_tenant), time.monotonic()
        self.call, self.turn = Call(tenant, context) if tenant else None, self.turn + 1
        try:
            callback(*args)
        finally:
            call, self.call, self.turn = self.call, None, self.turn + 1
            if self._note_if_blocked(began):
                self.after_block(call)

    def _set_timer(
        self, when: float, callback: Callable[..., object], *args: Any, context: contextvars.Context
    ) -> asyncio.TimerHandle:
        timer = _Timer(context, callback, args)
        handle = super()._set_timer(when, self._expire, timer, context=context)
        timer.handle = handle
        return handle

    def _expire(self, timer: _Timer) -> None:
        due = self._unblocked_at + GRACE if timer.handle.when() <= self._unblocked_at else -math.inf
        if not self._late and due <= self.time():
            self._fire(timer)
            return
        self._late.append(
            (due, timer)
        )  # a timer that has expired after the block queues too, so that timers keep their order
        if len(self._late) == 1:
            super()._set_timer(due, self._fire_late, context=contextvars.Context())

    def _fire(self, timer: _Timer) -> None:
        handle = timer.handle
        del timer.handle  # breaks the reference cycle
        if not handle.cancelled():
            self._dispatch(timer.context, timer.callback, timer.args)

    def _fire_late(self) -> None:
        """Fire the next late timer. The timer after it waits for one iteration, so that a sleep wins against its timeout."""
        try:
            while timer := self._late.popleft()[1]:
                timer.context.run(self._fire, timer)
                if (
                    not self._late or self._late[0][0] + GRACE > self.time()
                ):  # slow iterations must not starve the timers
                    break
        finally:
            if self._late:
                super()._set_timer(
                    max(self._late[0][0], self.time()),
                    self._fire_late,
                    context=contextvars.Context(),
                )
