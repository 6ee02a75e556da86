# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Reports to the engine that a program is idle."""

from __future__ import annotations

import asyncio
import contextvars
import functools

from ..._engine.commands import AdvanceTimers
from ..._engine.events import Idle
from ..._engine.scope import Scope
from .._concurrency.tasks import Awaits, awaits
from .clock import TICK
from .execution import Execution

SETTLE_ITERATIONS = 16  # loop iterations in which a workflow reacts; each level of gather or wait_for needs about two
MIN_INTERVAL = 0.005  # seconds until an Idle event is repeated; each further interval is twice as long, up to a TICK


class ProgramView:
    """Answers the engine's questions about the tasks of a scope. For a caller on a plain thread, both answers are false."""

    def __init__(self, execution: Execution, scope: Scope, *, is_quiet: bool = False) -> None:
        self._execution, self._is_quiet = execution, is_quiet
        self._loop = asyncio._get_running_loop()
        self._tasks = (
            execution.tasks
            if not scope.outer and self._loop and self._loop is execution.host.loop
            else None
        )

    @functools.cached_property
    def is_blocked(self) -> bool:
        """Whether it is certain that no task can continue until an operation ends."""
        if not (self._tasks and self._is_quiet) or self._execution.timers.has_pending():
            return False
        return all(wait in (Awaits.LOCK, Awaits.TASK) for wait in self._tasks.waits())

    @functools.cached_property
    def has_queued_tasks(self) -> bool:
        """Whether some task has yet to get to its operations. Inside a step, or on an application's loop, only locks count."""
        if self._tasks:
            return self._tasks.has_queued()
        return bool(self._loop) and any(awaits(task) is Awaits.LOCK for task in asyncio.all_tasks())


class IdleReporter:
    """Sends Idle events from one event loop, for as long as the engine holds a step of one scope."""

    def __init__(self, execution: Execution, scope: Scope) -> None:
        self._execution, self._scope, self._loop = execution, scope, asyncio.get_running_loop()
        self._context = contextvars.Context()  # the callbacks do not belong to the workflow
        self._timer: asyncio.TimerHandle | None = None
        self._iterations = 0
        self._interval = MIN_INTERVAL

    def restart(self, interval: float = MIN_INTERVAL) -> None:
        """Send the next event when the workflow has reacted to a change."""
        if self._timer:
            self._timer.cancel()
        if not self._iterations:
            self._loop.call_soon(self._count, -1, context=self._context)
        self._iterations, self._interval = SETTLE_ITERATIONS, interval

    def _count(self, scheduled: int) -> None:
        execution, scope = self._execution, self._scope
        self._iterations = self._iterations - 1 if scope.held else 0
        if self._iterations:
            self._loop.call_soon(self._count, execution.tasks.scheduled, context=self._context)
        elif scope.held:
            self._report(is_quiet=scheduled == execution.tasks.scheduled)

    def _report(self, *, is_quiet: bool) -> None:
        execution, scope = self._execution, self._scope
        self._timer = self._loop.call_later(
            self._interval, self.restart, min(2 * self._interval, TICK), context=self._context
        )
        if execution.is_ending():
            with execution.journal.changing:
                for step in scope.held:
                    step.op.caller.interrupt()
        command = execution.replay.feed(
            scope, Idle(ProgramView(execution, scope, is_quiet=is_quiet))
        )
        if isinstance(command, AdvanceTimers) and execution.timers.advance(command.moment):
            self.restart()
