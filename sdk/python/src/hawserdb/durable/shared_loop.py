# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""An event loop that many runs share, and that one blocking run cannot stop.

A workflow may call ``time.sleep``, take a ``threading.Lock`` or wait for another run's result. Two
mechanisms protect the other runs:

- The loop's clock stops while a callback blocks, so their timeouts do not expire.
- After a second the monitor *detaches* the blocked thread, and starts another thread that drives the
  loop. The other callbacks of the blocked run are held back, so the run still sees no concurrency. When
  the blocked thread next uses the loop, it *attaches*: it waits until the driving thread has exited,
  and drives the loop again.

Invariant: only one thread at a time changes the loop. A detached thread attaches in ``get_debug``, which
asyncio calls before it creates any handle or future, and in ``__hash__``, which asyncio calls to look
up the current task.
"""

from __future__ import annotations

import asyncio
import concurrent.futures
import contextlib
import contextvars
import functools
import pathlib
import sys
import threading
import time
import weakref
from collections.abc import Callable, Iterator
from dataclasses import dataclass, field
from types import FrameType
from typing import Any

from .claim import log
from .execution import Execution, inside, previous
from .journal import FORMAT

MIN_BLOCK = 0.05  # seconds that a callback may block before the loop's clock stops
LOGGED_BLOCK = 0.5  # seconds that a callback may block before its workflow is logged
LOG_INTERVAL = 60.0  # min seconds between two log lines about one workflow
POLL_INTERVAL, DETACH_POLLS = 0.2, 5  # counted instead of timed, because the whole process may have been suspended
UNSAFE_FILES = (str(pathlib.Path(asyncio.__file__).parent), __file__)  # a thread in this code may be changing the loop

if sys.platform == "win32":
    _PlatformLoop = asyncio.ProactorEventLoop
else:
    _PlatformLoop = asyncio.SelectorEventLoop

Callback = tuple[Callable[..., object], tuple[Any, ...], contextvars.Context]


class Tenant:
    """One execution of a workflow on a loop that outlives it."""

    def __init__(self, execution: Execution) -> None:
        self.execution, self.workflow, self.run_id = execution, execution.journal.workflow_name, execution.id
        self.tasks: weakref.WeakSet[asyncio.Task[Any]] = weakref.WeakSet()
        self.held: list[Callback] | None = None  # callbacks held back while the tenant is detached
        # With one executor for all runs, the blocking steps of one run could starve the others.
        self.executor: concurrent.futures.Executor | None = concurrent.futures.ThreadPoolExecutor(thread_name_prefix="asyncio")

    def is_outside_of_steps(self) -> bool:
        """Report whether the caller is the workflow's own code, and not the function of a step."""
        attempt = inside.get()
        return attempt is None or attempt.execution is not self.execution

    def close(self) -> None:
        """Let the threads of the execution exit."""
        executor, self.executor = self.executor, None
        if executor:
            executor.shutdown(wait=False)


current_tenant: contextvars.ContextVar[Tenant | None] = contextvars.ContextVar("hawserdb tenant", default=None)


class BaseLoop(_PlatformLoop):
    """A loop on which each tenant has its own default executor and its own timers."""

    def call_at(  # type: ignore[override]
        self, when: float, callback: Callable[..., object], *args: Any, context: contextvars.Context | None = None
    ) -> asyncio.TimerHandle:
        """Schedule a callback for a time."""
        context = contextvars.copy_context() if context is None else context
        tenant = context.get(current_tenant)
        if not (tenant and tenant.is_outside_of_steps() and tenant.execution.journal.format == FORMAT):
            return super().call_at(when, callback, *args, context=context)
        self.get_debug()  # attaches a detached thread
        call_at = functools.partial(super().call_at, context=context)
        return tenant.execution.timers.schedule(call_at, self.time, when, lambda: callback(*args), previous.get() or "")

    def run_in_executor(self, executor: Any, func: Callable[..., Any], *args: Any) -> asyncio.Future[Any]:  # type: ignore[override]
        """Call a function on a thread."""
        tenant = current_tenant.get()
        return super().run_in_executor(executor or (tenant.executor if tenant else None), func, *args)


class _Exit(SystemExit):
    """Ends ``run_forever`` from a callback. asyncio lets only SystemExit and KeyboardInterrupt through."""

    def __init__(self, exited: threading.Event | None) -> None:
        self.exited = exited  # set when the thread has left the loop; with None the thread starts the loop again


@dataclass(eq=False)
class _Call:
    """A callback of a tenant that is running."""

    tenant: Tenant
    thread: int = field(default_factory=threading.get_ident)
    started: float = field(default_factory=time.monotonic)
    task: asyncio.Task[Any] | None = None
    was_detached: bool = False


class SharedLoop(BaseLoop):
    """The loop of a worker. It runs until the process exits."""

    def __init__(self) -> None:
        self._detached: dict[int, _Call] = {}  # by thread
        self._drivers: set[int] = set()
        self._call: _Call | None = None
        self._clock: tuple[float, float | None] = 0.0, None  # the lag so far, and the time from which it grows
        self._tenants: set[Tenant] = set()
        self._logged: dict[str, float] = {}  # when each workflow was last logged
        self._changed = threading.Condition()  # guards _tenants and _detached
        super().__init__()

    def start(self) -> None:
        """Start the threads that drive and monitor the loop."""
        self._start_driver()
        threading.Thread(target=self._monitor, name="hawserdb loop monitor", daemon=True).start()

    @contextlib.contextmanager
    def hosting(self, tenant: Tenant) -> Iterator[Callable[[], float]]:
        """Register a tenant. Yield a function that returns the seconds for which the loop has been blocked since."""
        with self._changed:
            if not self._tenants:
                self._clock = 0.0, None  # no run has a timer, so the clock can catch up
            self._tenants.add(tenant)
            self._changed.notify_all()
            before = self._lag()
        try:
            yield lambda: max(self._lag() - before, 0)
        finally:
            with self._changed:
                self._tenants.remove(tenant)

    def time(self) -> float:
        """Return the monotonic time, less the time for which one run has blocked the others."""
        lag, stopped_at = self._clock
        return (time.monotonic() if stopped_at is None else min(time.monotonic(), stopped_at)) - lag

    def _lag(self) -> float:
        lag, stopped_at = self._clock
        return lag if stopped_at is None else lag + max(time.monotonic() - stopped_at, 0)

    def call_soon(  # type: ignore[override]
        self, callback: Callable[..., object], *args: Any, context: contextvars.Context | None = None
    ) -> asyncio.Handle:
        """Schedule a callback."""
        context = contextvars.copy_context() if context is None else context
        if tenant := context.get(current_tenant):
            return super().call_soon(self._dispatch, tenant, (callback, args, context), context=context)
        return super().call_soon(callback, *args, context=context)

    def get_debug(self) -> bool:
        """Attach the calling thread. Debug mode is off, because it rejects a change of threads."""
        self._attach()
        return False

    def __hash__(self) -> int:
        self._attach()
        return id(self)

    def is_running(self) -> bool:
        """Report whether the loop runs. A thread that is about to drive it gets False."""
        return asyncio._get_running_loop() is self or (bool(self._drivers) and threading.get_ident() not in self._drivers)

    def _start_driver(self) -> None:
        threading.Thread(target=self._drive, name="hawserdb loop", daemon=True).start()

    def _drive(self) -> None:
        self._drivers.add(threading.get_ident())
        while True:
            try:
                self.run_forever()
            except _Exit as request:
                if request.exited:
                    self._drivers.remove(threading.get_ident())
                    request.exited.set()
                    return
            except (SystemExit, KeyboardInterrupt):  # raised in a task, which also has it as its result
                pass

    def _dispatch(self, tenant: Tenant, callback: Callback) -> None:
        if tenant.held is not None:
            tenant.held.append(callback)
            return
        call = _Call(tenant)
        self._enter(call)
        try:
            callback[0](*callback[1])
        finally:
            self._attach()
            self._leave()
            if time.monotonic() - call.started >= LOGGED_BLOCK:
                self._log_block(tenant, None)
            if call.was_detached:
                held: list[Callback] = tenant.held or []
                tenant.held = None
                for function, args, context in held:
                    self.call_soon(function, *args, context=context)
        if call.was_detached:
            raise _Exit(None)  # other threads have run the rest of this iteration

    def _enter(self, call: _Call) -> None:
        self._call = call
        if len(self._tenants) > 1:
            self._clock = self._lag(), time.monotonic() + MIN_BLOCK

    def _leave(self) -> None:
        self._call, self._clock = None, (self._lag(), None)

    def _monitor(self) -> None:
        last, polls = None, 0
        while True:
            with self._changed:
                self._changed.wait_for(lambda: self._tenants)
            time.sleep(POLL_INTERVAL)
            call = self._call
            last, polls = call, polls + 1 if call is last else 0
            if call and polls >= DETACH_POLLS:
                self._log_block(call.tenant, sys._current_frames().get(call.thread))
                if self._detach(call):
                    polls = 0

    def _detach(self, call: _Call) -> bool:
        """Give the loop to a new thread if other runs need it, and report whether that happened."""
        with self._changed:
            if not self._tenants - {call.tenant}:
                return False
            self._detached[call.thread] = call  # first, so that the thread cannot enter the loop after the check below
            frame = sys._current_frames().get(call.thread)
            if self._call is not call or not frame or frame.f_code.co_filename.startswith(UNSAFE_FILES):
                del self._detached[call.thread]
                return False
            call.was_detached, call.tenant.held = True, call.tenant.held or []
            if sys.version_info < (3, 14):  # later versions keep the current task per thread
                call.task = asyncio.current_task(self)
                if call.task:
                    asyncio._leave_task(self, call.task)
            self._leave()
            self._start_driver()
            return True

    def _attach(self) -> None:
        """Make the calling thread the loop's driver again, if it is detached."""
        if not self._detached or threading.get_ident() not in self._detached:
            return
        with self._changed:
            call = self._detached.pop(threading.get_ident(), None)
        if call is None:
            return
        exited = threading.Event()
        self.call_soon_threadsafe(_exit_driver, exited)
        exited.wait()
        if call.task:
            asyncio._enter_task(self, call.task)
        self._enter(call)

    def _log_block(self, tenant: Tenant, frame: FrameType | None) -> None:
        if time.monotonic() < self._logged.get(tenant.workflow, -LOG_INTERVAL) + LOG_INTERVAL:
            return
        self._logged[tenant.workflow] = time.monotonic()
        log.warning(
            "workflow %r blocks the event loop in run %r%s, which delays other runs; "
            "if this recurs, use await asyncio.to_thread(...) there, or set loop_per_run=True if runs share no async client",
            tenant.workflow,
            tenant.run_id,
            f" at {frame.f_code.co_filename}:{frame.f_lineno}" if frame else "",
        )


def _exit_driver(exited: threading.Event) -> None:
    raise _Exit(exited)
