# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Notifies the replay engine when no task of a workflow can make progress.

During a replay, the engine delays each step until its turn in the recorded order. If the workflow
never calls the step that should come first, for example because a deploy has removed it, an
``Idle`` event lets the engine continue with the delayed steps.
"""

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

# The number of event loop iterations that a workflow gets to react to a step's result or error.
# Each nested gather or wait_for needs about two iterations to pass a result on.
SETTLE_ITERATIONS = 16
# The seconds until an Idle event is repeated. Each further interval is twice as long, up to TICK.
MIN_INTERVAL = 0.005


class ProgramView:
    """Shows the engine the state of the asyncio tasks of a workflow, or of one step's function.

    Both properties are false on a thread without an event loop. ``is_quiet`` means that the
    workflow has scheduled no callback during the last iteration of the loop.
    """

    def __init__(self, execution: Execution, scope: Scope, *, is_quiet: bool = False) -> None:
        self._execution = execution
        self._is_quiet = is_quiet
        self._loop = asyncio._get_running_loop()
        are_tasks_tracked = not scope.outer and self._loop and self._loop is execution.host.loop
        self._tasks = execution.tasks if are_tasks_tracked else None

    @functools.cached_property
    def is_blocked(self) -> bool:
        """Whether all tasks are certainly blocked until a step, sleep, receive or child ends."""
        if not (self._tasks and self._is_quiet) or self._execution.timers.has_pending():
            return False
        return all(wait in (Awaits.LOCK, Awaits.TASK) for wait in self._tasks.waits())

    @functools.cached_property
    def has_lock_waiters(self) -> bool:
        """Whether a task waits for a lock or a semaphore."""
        if self._tasks:
            return Awaits.LOCK in self._tasks.waits()
        tasks = asyncio.all_tasks(self._loop) if self._loop else ()
        return any(awaits(task) is Awaits.LOCK for task in tasks)

    @functools.cached_property
    def has_queued_tasks(self) -> bool:
        """Whether some task will probably call a step soon, for example after it gets a lock.

        Hawser does not track the tasks inside a step, or on an application's own event loop. There,
        the result is true only if some task waits for a lock.
        """
        if self._tasks:
            return self._tasks.has_queued()
        return self.has_lock_waiters


class IdleReporter:
    """Sends Idle events from one event loop, while the replay engine delays a step.

    A reporter serves one ``scope``: the steps of the workflow's function, or the steps that are
    nested in one attempt of a step.
    """

    def __init__(self, execution: Execution, scope: Scope) -> None:
        self._execution = execution
        self._scope = scope
        self._loop = asyncio.get_running_loop()
        # In an empty context, the reporter's callbacks do not count as activity of the workflow.
        self._context = contextvars.Context()
        self._timer: asyncio.TimerHandle | None = None
        self._iterations = 0
        self._interval = MIN_INTERVAL

    def restart(self, interval: float = MIN_INTERVAL) -> None:
        """Send the next Idle event after SETTLE_ITERATIONS further iterations of the loop."""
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
        view = ProgramView(execution, scope, is_quiet=is_quiet)
        command = execution.replay.feed(scope, Idle(view))
        if isinstance(command, AdvanceTimers) and execution.timers.advance(command.moment):
            self.restart()
