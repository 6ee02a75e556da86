# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Steps of coroutine workflows, whose callers asyncio can cancel.

A replay has to take the path that the workflow took, so the journal records what the workflow saw:

- Outcomes are delivered one at a time, and the workflow reacts to each before it gets the next. The
  journal keeps the order of delivery. An outcome is marked ``unseen`` until it is delivered.
- A step whose caller is cancelled is marked ``cancelled``, with the seconds since the enclosing
  workflow or step began. In a replay the step waits until its caller is cancelled again. If that
  does not happen, it asks a person.
- The timers of the workflow fire at their recorded times; see :mod:`.._concurrency.timers`.
- A timer can still fire early, as on the loop of an application. So a recorded step *defers* a
  cancellation until its turn, and then returns the outcome if the workflow had seen it.
"""

from __future__ import annotations

import asyncio
import collections
import contextlib
import inspect
import weakref
from collections.abc import Awaitable, Callable
from concurrent.futures import Future
from typing import Any, TypeVar

from ..._client.aio import _call
from ..._engine import commands, events
from ..._engine.operation import Kind
from ..._engine.records import StepRecord, was_cancelled
from ..._engine.scope import Scope
from ..._engine.step import is_seen
from ..._tasks.calls import in_thread
from .._concurrency.futures import fire, wait_for_future
from .._driver.clock import TICK
from .._driver.execution import Execution, inside, setting
from .._driver.idle import SETTLE_ITERATIONS, IdleReporter
from .._driver.mailbox import MESSAGES, SourceWait
from .._driver.steps import CallResult, Step, StepCall
from ..stopped import Unwound
from .shared_loop import TIMERS_FORMAT, current_tenant

T = TypeVar("T")


class StepScheduler:
    """The steps that one execution runs on one event loop."""

    def __init__(self, execution: Execution) -> None:
        self.execution = execution
        self.working: dict[asyncio.Task[None], AsyncStep] = {}
        # The keys of the steps whose new outcomes are recorded but not delivered, oldest first.
        self.undelivered: dict[str, None] = {}
        # The tasks whose cancellation was postponed during the replay of a recorded step. Each gets
        # its CancelledError at its next step instead.
        self.deferred: weakref.WeakSet[asyncio.Task[Any]] = weakref.WeakSet()
        # A FIFO queue with one future per step that is waiting to return its outcome to the
        # workflow. Only the step at the head may do so.
        self._queue: collections.deque[Future[None]] = collections.deque()
        self._receiver: asyncio.Task[Any] | None = None  # the task that got the latest outcome
        self._reporters: dict[Scope, IdleReporter] = {}

    def report_idle(self, scope: Scope) -> None:
        """If the replay engine is delaying steps of ``scope``, notify it once tasks are idle."""
        if not scope.held:
            self._reporters.pop(scope, None)
            return
        if scope not in self._reporters:
            self._reporters[scope] = IdleReporter(self.execution, scope)
        self._reporters[scope].restart()

    async def await_delivery(self, wait: Callable[[Future[None], None], Awaitable[None]]) -> None:
        """Wait until the calling step may return its outcome to the workflow, one step at a time.

        The next step's turn begins SETTLE_ITERATIONS event loop iterations later, which gives the
        workflow time to react to this outcome.
        """
        got_last_outcome = self._receiver and self._receiver is asyncio.current_task()
        if got_last_outcome and len(self.execution.running) == 1:
            # This task also received the previous outcome, and no other step is running. So end the
            # previous turn now, without waiting for the remaining loop iterations.
            self._remove(self._queue[0])
        ticket: Future[None] = Future()
        self._queue.append(ticket)
        try:
            while self._queue[0] is not ticket:
                await wait(ticket, None)
        except BaseException:
            self._remove(ticket)
            raise
        self._receiver = asyncio.current_task()
        self._settle(ticket, SETTLE_ITERATIONS)

    def _settle(self, ticket: Future[None], iterations: int) -> None:
        if self._queue and self._queue[0] is ticket:
            if iterations:
                asyncio.get_running_loop().call_soon(self._settle, ticket, iterations - 1)
            else:
                self._remove(ticket)

    def _remove(self, ticket: Future[None]) -> None:
        if ticket is self._queue[0]:
            self._receiver = None
        self._queue.remove(ticket)
        if self._queue:
            fire(self._queue[0])

    def record_cancellations(self) -> None:
        """Record as cancelled each step whose awaiting task is about to get a CancelledError."""
        for step in list(self.working.values()):
            if step.waiter and step.waiter.cancelled():
                step.cancel()

    async def drain(self) -> None:
        """Wait until the running steps have ended and are recorded.

        If another process has taken the run, cancel the steps that this other process will repeat.
        """
        execution = self.execution
        while self.working:
            is_lost = execution.journal.claim.over.done() and not execution.ending.is_abandoned
            if is_lost:
                for task, step in self.working.items():
                    if step.is_interruptible():
                        task.cancel()
            # Clear current_tenant, because otherwise the loop would record this timeout for
            # replays, as if the workflow had set it.
            with setting(current_tenant, None):
                await asyncio.wait(self.working, timeout=TICK)


class AsyncStep(Step):
    """A step of a workflow that is a coroutine."""

    _is_async = True

    def __init__(self, scheduler: StepScheduler, call: StepCall) -> None:
        self._scheduler = scheduler
        super().__init__(scheduler.execution, call)
        self._parent = inside.get() if self._outer else None
        # The future that the workflow's task awaits while another task executes the step.
        self.waiter: asyncio.Future[None] | None = None
        self._call_task: asyncio.Task[CallResult] | None = None
        self._is_on_thread = False
        # While this is true, a CancelledError for the task that awaits the step is stored in
        # _deferred instead of being raised.
        self._defers = False
        self._deferred: asyncio.CancelledError | None = None

    async def perform(self) -> Any:
        """Return the step's result or raise its error. Call the function if neither is recorded."""
        task, caller, tasks = None, asyncio.current_task(), self._execution.tasks
        tasks.enter(caller)
        if not self._outer:
            self._execution.timers.note_operation(self._state.op.previous)
        try:
            if await self._admit_in_order():
                task = asyncio.ensure_future(self.work())
                tasks.enter(task)
                self._scheduler.working[task] = self
                task.add_done_callback(self._forget)
                # Shield the task: it must record the step's outcome even if the workflow's task is
                # cancelled.
                self.waiter = asyncio.shield(task)
                await self.waiter
            await self._deliver()
        except Unwound:
            # The run was cancelled. Let the other tasks reach their on_cancel calls first.
            await self._scheduler.await_delivery(self._wait)
            raise
        except asyncio.CancelledError as error:
            self.cancel()
            if was_cancelled(self._state.record):
                self._execution.errors.note(self.key, error)
            raise
        finally:
            tasks.leave(caller)
            if self.key in self._scheduler.undelivered:
                self._journal.apply_order()
                del self._scheduler.undelivered[self.key]
            if task and not task.done():
                task.add_done_callback(lambda _: self.leave())
            else:
                self.leave()
        return self.outcome()

    def _forget(self, task: asyncio.Task[None]) -> None:
        del self._scheduler.working[task]
        if not task.cancelled():
            task.exception()  # otherwise asyncio logs an error that no caller has retrieved

    def leave(self) -> None:
        """Record that the step no longer runs."""
        super().leave()
        self._scheduler.report_idle(self._scope)

    async def _admit_in_order(self) -> bool:
        self._defers = was_cancelled(self._state.record) or is_seen(self._state)
        if not self._defers and self._has_deferred_cancellation():
            raise asyncio.CancelledError
        is_to_call = await self.admit()
        if is_to_call:
            self._defers = False
            if self._deferred:
                raise self._deferred
        return is_to_call

    async def _await_command(self, woken: Future[None]) -> None:
        self._scheduler.report_idle(self._scope)
        # While the step waits for its turn in the replay, the enclosing asyncio timeouts are
        # paused. But if the step's record says when it was cancelled or delivered, they must keep
        # running, so that the replay can reach that time.
        is_timed = self._state.record.keys() & {"cancelled", "at"}
        if self._command is None:
            with contextlib.nullcontext() if is_timed else self._execution.timers.paused():
                await self._wait(woken, None)

    async def _execute(self, command: commands.Command) -> events.EngineEvent | None:
        match command:
            case commands.AdvanceTimers():
                self._defers = True
                await self._advance_clock(command.moment)
            case commands.ExpectCancel():
                self._defers = False
                if self._deferred or self._has_deferred_cancellation():
                    raise self._deferred or asyncio.CancelledError
            case _:
                return await super()._execute(command)
        return None

    async def _advance_clock(self, moment: float) -> None:
        """Advance the run's clock, and let the workflow react to each timer that fires."""
        while self._execution.timers.advance(moment):
            await self._settle()

    async def _settle(self) -> None:
        for _ in range(SETTLE_ITERATIONS // 2):  # each wait takes two loop iterations
            await self._wait(Future(), 0)

    async def _pause(self, due: float, wait: SourceWait | None = None) -> None:
        if not self._outer:
            # Let tasks that race with this wait set their timers, which must survive a suspension.
            await self._settle()
            self._execution.timers.note_pause()
            await self._idle(0, Future())
        await super()._pause(due, wait)

    async def _idle(self, seconds: float | None, until: Future[None]) -> None:
        timers = self._execution.timers
        # If the run was suspended, or a test has skipped time, advance the clock of the workflow's
        # timers by the time that has passed.
        moment = 0 if self._outer else timers.resume(self._execution.clock())
        if moment:
            await self._advance_clock(moment)
        await self._wait(until, seconds)
        # Let the workflow react to each fired timer before the run can be suspended. A timer that
        # has already fired would not wake the run again.
        settled = 0
        while not self._outer and timers.fired != settled:
            settled = timers.fired
            await self._settle()

    def _blocks_other_branches(self) -> bool:
        return False

    async def _check(self, *, is_interrupted: bool = False) -> None:
        if self._execution.draining.done() and not self._outer and not self.waiter:
            # The shutdown keeps this step from starting. Defer any cancellation meanwhile, because
            # otherwise an expiring timeout would be recorded as the step's outcome.
            self._defers = True
        await super()._check(is_interrupted=is_interrupted)

    def _has_deferred_cancellation(self) -> bool:
        """Report whether the current task still has a cancellation that an earlier step postponed.

        The call consumes that cancellation, so a second call returns False.
        """
        task: Any = asyncio.current_task()
        if task not in self._scheduler.deferred:
            return False
        self._scheduler.deferred.remove(task)
        # A timeout that ends withdraws its cancellation with Task.uncancel.
        return bool(task.cancelling())

    async def _deliver(self) -> None:
        """Wait for this step's turn to pass its outcome to the workflow, and record that."""
        await self._scheduler.await_delivery(self._wait)
        if self._call.kind is Kind.RECEIVE and self._execution.ending.has_ended:
            # The workflow has already returned, so do not mark the message as received.
            self._execution.stop()
        self._execution.timers.note_delivery()
        if self._deferred and (task := asyncio.current_task()):
            self._scheduler.deferred.add(task)
        stamp = self._stamp()
        is_new = self._state.is_undelivered and self._state.moves_to_end
        with self._journal.changing:
            keeps_past_timers = stamp and is_new and self._journal.format >= TIMERS_FORMAT
            past = self._execution.timers.take_past() if keeps_past_timers else {}
            self._feed(events.Seen(stamp | past))
            if is_new:
                del self._scheduler.undelivered[self.key]
                self._journal.keep_last(self._scheduler.undelivered)

    def _stamp(self) -> StepRecord:
        return {} if self._outer else self._execution.timers.stamp()

    async def _save(self, command: commands.Save) -> None:
        if self._state.is_undelivered and not self._is_cancelled:
            self._scheduler.undelivered[self.key] = None
        await super()._save(command)

    def cancel(self) -> None:
        """Record that the task awaiting this step was cancelled, and stop the step if safe."""
        execution = self._execution
        has_stopped = execution.ending.has_raised_stopped or self._journal.claim.over.done()
        if self._is_cancelled or has_stopped:
            return  # a stopping execution cancels the workflow's tasks, but lets their steps finish
        is_recorded = not (self._parent and self._parent.is_over)
        child = self._call.child
        cancels_child = bool(child and child.cancels_child)
        if execution.is_caller_leaving():
            # As after Ctrl-C, the run is only interrupted. Its next execution continues this step.
            execution.ending.is_stopped = True
            is_recorded = cancels_child = False
        with self._journal.changing:
            self._feed(events.Cancelled(self._stamp(), is_recorded, cancels_child=cancels_child))
            if self._call.kind is Kind.RECEIVE:
                # The cancelled receive may have returned a message, which another receive can take.
                execution.mailbox.wake(MESSAGES)
        self.interrupt()
        if self._call_task and self._attempt and self.is_interruptible():
            self._attempt.is_over = True
            self._call_task.cancel()

    def is_interruptible(self) -> bool:
        """Report whether the call of the step's function may be cancelled.

        A function on a thread cannot be stopped. A step with ``once`` is never repeated, so it must
        finish for its outcome to be known.
        """
        return not (self.policy.once or self._is_on_thread)

    async def _invoke(self) -> CallResult | Future[CallResult] | None:
        late: Future[CallResult] = Future()
        task = self._call_task = asyncio.ensure_future(self._await_call(late))
        try:
            await asyncio.wait([task], timeout=self._timeout)
        finally:
            task.cancel()
        if not task.done():
            return late
        was_stopped = self._is_cancelled and (
            task.cancelled() or not isinstance(task.result()[1], Exception | None)
        )
        return None if was_stopped and not self.policy.once else task.result()

    async def _await_call(self, late: Future[CallResult]) -> CallResult:
        """Call the step's function, and await its result if that is awaitable.

        If the function runs on a thread with a timeout, ``late`` receives its outcome too.
        """
        if inspect.iscoroutinefunction(self._call.function):
            ended = self._plain_call()
        else:
            ended = await self._call_on_thread(late)
        if not inspect.isawaitable(ended[0]):
            return ended
        if self._is_cancelled and self.is_interruptible() and inspect.iscoroutine(ended[0]):
            ended[0].close()
            raise asyncio.CancelledError
        self._note_branch()
        try:
            return await ended[0], None
        except BaseException as error:
            return None, error

    async def _call_on_thread(self, late: Future[CallResult]) -> CallResult:
        self._is_on_thread = True
        try:
            if self._timeout is None:
                return await asyncio.to_thread(self._plain_call)
            thread: Future[CallResult] = in_thread(self._plain_call)
            thread.add_done_callback(lambda done: late.set_result(done.result()))
            await self._wait(thread, None)
            return thread.result()
        finally:
            self._is_on_thread = False

    async def _wait(self, future: Future[Any], seconds: float | None) -> None:
        try:
            await wait_for_future(future, seconds)
        except asyncio.CancelledError as error:
            if not self._defers or self._execution.closed.done() or self._journal.claim.over.done():
                raise
            self._deferred = error

    async def _block(self, function: Callable[[], T]) -> T:
        return await _call(function)
