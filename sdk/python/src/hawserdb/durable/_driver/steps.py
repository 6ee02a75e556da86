# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Executes the engine's commands for one step, on the thread or in the task of the step's caller.

The code is written once, as coroutines. Step waits by blocking, so its coroutines never suspend.
Its subclass AsyncStep waits on the event loop.
"""

from __future__ import annotations

import asyncio
import concurrent.futures
import contextlib
import functools
import inspect
import math
import threading
from collections.abc import Callable, Hashable, Mapping, Sequence
from concurrent.futures import Future
from dataclasses import dataclass, field
from typing import Any, TypeVar, cast

from ..._base.errors import HawserError, Invalid, TooLarge
from ..._base.tracing import ExecutionTrace
from ..._codec.values import printable
from ..._engine import commands, events, kinds
from ..._engine.journal import in_doubt
from ..._engine.labels import MAIN, UNNUMBERED
from ..._engine.operation import AgentStep, Deadline, Kind, Operation, Origin, Spelling
from ..._engine.records import StepRecord, has_due_time, has_result
from ..._engine.scope import StepState
from ..._engine.step import ended as record_of
from ..._store.step import Scope, in_scope
from ..._tasks.calls import in_thread
from ..._workers.step_error import report_step_error
from .._concurrency.futures import fire
from .._concurrency.parking import parked
from .._concurrency.tasks import branch_of_caller
from .._journal import functions
from .._journal.claim import log
from .._journal.failure import check_error_class, describe, message_of, pack_error, unpack_error
from .._journal.journal import result_of
from ..stopped import Stopped, Unwound
from . import contract, stream
from .children import ChildWait, cancel_abandoned
from .clock import TICK
from .execution import LIMIT, Attempt, Execution, inside, previous
from .idle import ProgramView
from .late import record_outcome
from .mailbox import MESSAGES, SourceWait
from .pauses import Pause
from .policy import FAILURES, Policy, is_final
from .suspension import intervals_of
from .transactions import DurableStep

T = TypeVar("T")

COMPLETED = events.Completed()
SAVE_WAIVED = events.SaveWaived()

CallResult = tuple[Any, BaseException | None]
"""The value that a step's function has returned, and the error if it has raised one instead."""


@dataclass(frozen=True)
class StepCall:
    """One call of a step by the workflow: its function, arguments and options."""

    key: str
    function: Callable[..., Any]
    args: Sequence[Any]
    policy: Policy
    kwargs: Mapping[str, Any] = field(default_factory=dict)
    is_keyless: bool = False  # `key` is only the function's name; the arguments identify the step
    # A framework adapter chose the key, and concurrent tasks must not use the same key.
    is_exclusive: bool = False
    agent: AgentStep | None = None
    # The values that a replay compares with the record, if they differ from the given arguments.
    compared: Sequence[Any] | None = None
    origin: Origin = Origin()  # noqa: RUF009  # immutable
    full_name: str = ""  # the name under which the function is recorded; computed if empty
    portable: Spelling | None = None  # the call's identity in a form for all Python versions
    kind: Kind = Kind.STEP
    deadline: Deadline | None = None  # the end of a sleep, or the timeout of a receive
    default: StepRecord | None = None  # the outcome of a receive that times out
    child: ChildWait | None = None

    def __post_init__(self) -> None:
        if not callable(self.function):
            raise TypeError(
                f"step {self.key!r} requires a function: "
                "write step(key, pay, order), not step(key, pay(order))"
            )

    def arguments(self) -> Sequence[Any]:
        """Return the values that a replay compares."""
        return flatten(self.args, self.kwargs) if self.compared is None else self.compared


def flatten(args: Sequence[Any], kwargs: Mapping[str, Any]) -> list[Any]:
    """Return positional and keyword arguments as one list.

    Each argument is a separate item, so one that cannot be recorded does not hide the others.
    """
    return [*args, *(part for name in sorted(kwargs) for part in (f"{name}=", kwargs[name]))]


def _identity_of(op: Operation) -> Hashable:
    """Return a value that is equal for operations which differ only in their task or thread."""
    if op.has_key:
        return "key", op.name
    if op.kind is Kind.RECEIVE:
        return op.previous, op.deadline
    return op.function, op.args, op.origin.state


class Step:
    """Executes one step, child run or wait, by following the commands of the replay engine.

    Call ``admit``, then ``work`` if ``admit`` returns True, then ``leave`` and ``outcome``.
    """

    _is_async = False

    def __init__(self, execution: Execution, call: StepCall) -> None:
        self._execution = execution
        self._journal = execution.journal
        self._call = call
        self._arguments = call.arguments()
        self.policy = call.policy
        timeout = call.policy.timeout
        self._timeout = timeout if timeout and timeout < threading.TIMEOUT_MAX else None
        self._scope = execution.scope()
        self._outer = self._scope.outer
        self._error: BaseException | None = None  # the original error, as the function raised it
        self._attempt: Attempt | None = None
        self._command: commands.Command | None = None
        self._woken: Future[None] | None = None  # ends the current wait for a command or a pause
        op = self._operation()
        if op.agent:
            if op.agent.call.branch.label == UNNUMBERED:
                execution.labels_of_caller().check_unnumbered_agent(op.agent, op.args)
        elif op.branch.name.startswith(UNNUMBERED) and op.kind is not Kind.SLEEP:
            execution.labels_of_caller().check_unnumbered_call(
                op.name, _identity_of(op), op.branch.name
            )
        execution.labels_of_caller().warn_of_timeouts(op.branch.name)
        self._state = StepState(self._scope, op)
        self._feed(events.Reached())

    def _operation(self) -> Operation:
        """Describe the step, and the task or thread that calls it, for the replay engine."""
        call, execution = self._call, self._execution
        values = execution.values
        digest_of = values.fingerprint if self._journal.format >= 3 else values.digest
        is_side = execution.is_side(branch_of_caller())
        function, portable = call.full_name, call.portable
        if not function and call.kind is Kind.STEP:
            function, portable = functions.name_of(call.function), None
            if functions.LAMBDA in function:
                portable = Spelling(functions.name_of(call.function, is_portable=True))
        branch = execution.branch_of(is_side=is_side)
        site = execution.labels_of_caller().call_site(branch.name)
        return Operation(
            kind=call.kind,
            name=printable(str(call.key)),
            has_key=not call.is_keyless,
            args=digest_of(self._arguments),
            function=function,
            portable=portable,
            origin=call.origin,
            once=self.policy.once,
            is_timed=bool(self.policy.timeout),
            is_exclusive=call.is_exclusive,
            agent=call.agent,
            deadline=call.deadline,
            default=call.default,
            child=call.child.source if call.child else "",
            line=functions.line_of_caller() if call.kind in (Kind.SLEEP, Kind.RECEIVE) else "",
            previous=previous.get() or "",
            handles=execution.errors.handled(),
            is_side=is_side,
            branch=branch,
            where=printable(site.where),
            modules=site.modules,
            is_async=self._is_async,
            blocks=ProgramView(execution, self._scope) if self._blocks_other_branches() else None,
            caller=self,
        )

    def had_args(self, digest: str) -> bool:
        """Report whether the arguments had this digest before their classes gained fields.

        This lets a replay match a recorded step after a deploy has added fields to those classes.
        """
        return self._execution.values.matches(self._arguments, digest)

    @property
    def key(self) -> str:
        """The key of the step's record."""
        return self._state.key

    @property
    def _is_cancelled(self) -> bool:
        return self._state.is_cancelled

    def post(self, command: commands.Command) -> None:
        """Hand the step its next command. Any thread may call this method."""
        self._command = command
        self.interrupt()

    def interrupt(self) -> None:
        """End the step's current wait, so that the step checks whether the execution has ended."""
        if woken := self._woken:
            fire(woken)

    def _feed(self, event: events.EngineEvent) -> None:
        self._execution.replay.feed(self._state, event)

    def leave(self) -> None:
        """Record that the step no longer runs."""
        self._feed(events.Left())
        self._state.op.caller = None  # the reference cycle would keep the arguments alive
        self._execution.note_left()
        contract.note_resume()

    async def admit(self) -> bool:
        """Wait for the step's turn in the replay order, and report whether it must be executed.

        A step whose outcome is already in the journal is not executed again.
        """
        if not self._state.is_passed:
            await self._check()
        return isinstance(await self._drive(), commands.Start)

    async def work(self) -> None:
        """Execute commands until the step has an outcome or is cancelled."""
        record = self._state.record
        if self._call.kind is Kind.STEP and not has_due_time(record):
            stream.reset_earlier_attempt(self._journal, self.key, record)
        self._feed(COMPLETED)
        await self._drive()

    async def _drive(self) -> commands.Command:
        """Execute commands until the engine sends Start or Deliver, and return that command."""
        while True:
            while self._command is None:
                self._woken = woken = Future[None]()
                await self._await_command(woken)
                self._woken = None
                await self._check()
            command, self._command = self._command, None
            if isinstance(command, (commands.Start, commands.Deliver)):
                return command
            if isinstance(command, commands.Begin):
                with self._journal.changing:
                    self._feed(SAVE_WAIVED if self._journal.waive_save(self.key) else COMPLETED)
            else:
                self._feed(await self._execute(command) or COMPLETED)

    async def _await_command(self, woken: Future[None]) -> None:
        """Wait briefly for the step's next command, and tell the engine that the workflow is idle.

        No API shows whether other threads are idle, so a short wait takes the place of that check.
        """
        is_side = self._state.op.is_side
        if is_side and self._command is None:
            await self._wait(woken, TICK / 5)
        if self._command is None:
            self._execution.replay.feed(
                self._scope, events.Idle(ProgramView(self._execution, self._scope))
            )
        if not is_side and self._command is None:
            await self._wait(woken, TICK / 5)

    async def _execute(self, command: commands.Command) -> events.EngineEvent | None:
        execution = self._execution
        match command:
            case commands.Save():
                await self._save(command)
            case commands.Call():
                return await self._call_once(command)
            case commands.Ask():
                return self._ask_person(command)
            case commands.ReadClock():
                return events.Time(await self._read_clock())
            case commands.SetTimer():
                await self._await_timer(command.due, command.failures)
            case commands.Unwind():
                raise Unwound
            case commands.CancelChild():
                await self._ask_cluster(lambda: cancel_abandoned(execution, [self.key]))
            case commands.ReadInbox():
                # If the inbox cannot be read, the waiting receives report that error themselves.
                with contextlib.suppress(HawserError):
                    await self._ask_cluster(execution.mailbox.fetch_message)
            case _:
                try:
                    return await self._use_source(command)
                except Exception as error:
                    self._error = error
                    return events.Ended(self._outcome_of(None, error))
        return None

    def _ask_person(self, ask: commands.Ask) -> events.Answered:
        """Return a person's answer to the engine's question, or raise Stopped to wait for it."""
        answer = self._execution.ask_for_engine(ask)
        if ask.kind == kinds.UNKNOWN_OUTCOME and not (ask.refusal or self._journal.is_copy):
            # The interrupted attempt may have streamed only a part of its output.
            stream.reset_earlier_attempt(self._journal, self.key, self._state.record)
        word = answer if isinstance(answer, str) else ""
        return events.Answered(word, self._outcome_of(answer, None))

    async def _use_source(self, command: commands.Command) -> events.EngineEvent | None:
        """Execute a command for the inbox or a child. An error becomes the step's outcome."""
        mailbox, child = self._execution.mailbox, cast("ChildWait", self._call.child)
        match command:
            case commands.Listen():
                await self._pause(command.due, SourceWait(mailbox, MESSAGES))
                now = self._execution.clock()
                if now >= command.due:
                    await self._ask_cluster(mailbox.fetch_message)
                return events.Time(now)
            case commands.NameChild():
                return await self._ask_cluster(functools.partial(child.prepare, command.record))
            case commands.StartChild():
                await self._ask_cluster(child.begin)
            case commands.AwaitChild():
                await self._pause(math.inf, child)
                await self._ask_cluster(child.poll)
                result = None if self._is_cancelled else child.take()
                if result:
                    return events.Ended(result)
        return None

    def _blocks_other_branches(self) -> bool:
        """Report whether this synchronous step blocks an event loop that has other tasks."""
        if asyncio._get_running_loop() is None:
            return False
        return sum(not task.done() for task in self._execution.tasks.all or asyncio.all_tasks()) > 1

    async def _check(self, *, is_interrupted: bool = False) -> None:
        """Raise Stopped if this step must not continue.

        During a shutdown, a step that is nested in a running step may continue, so that the outer
        step can finish. With ``is_interrupted``, the nested step stops too.
        """
        execution = self._execution
        if execution.draining.done() and (is_interrupted or not self._outer):
            # Stopping unwinds the workflow, which may close clients that running steps still use.
            while execution.attempts and self._can_await_other_steps():
                await self._wait(Future(), TICK / 5)
            execution.stop()
        execution.check()

    def _can_await_other_steps(self) -> bool:
        return not (self._outer or self._journal.claim.over.done() or self._blocks_other_branches())

    async def _read_clock(self) -> float:
        """Return the cluster's time for a new deadline. A test clock is read from the node."""
        clock = self._execution.clock
        return await self._block(clock.read) if clock.cluster.is_test else clock()

    async def _ask_cluster(self, call: Callable[[], T]) -> T:
        return await self._block(lambda: self._execution.persist(call))

    async def _await_timer(self, due: float | None, failures: int) -> None:
        """Wait until a time. Before a retry, also wait until the run's rate limit allows it."""
        execution = self._execution
        if self._attempt and self.policy.replays:
            execution.ending.is_to_replay = True
            execution.stop()
        if due is None:
            due = execution.clock() + self.policy.pause_after(failures)
        await self._pause(due)
        take_start = self._journal.claim.take_start
        while failures and take_start and not self._is_cancelled:
            again_at = await self._ask_cluster(take_start)
            if again_at is None:
                await self._check()
                break
            await self._pause(again_at)

    async def _pause(self, due: float, wait: SourceWait | None = None) -> None:
        if self._is_cancelled:
            return
        group = (asyncio.get_running_loop(), self._scope) if self._is_async else None
        pause = Pause(self.key, due, wait, group)
        # A nested step cannot suspend the run to free its thread. While it waits for a message or a
        # child, exempt the thread from the worker's limit, so that other runs can execute.
        parking = parked() if wait and self._outer else contextlib.nullcontext()
        with parking, contextlib.closing(intervals_of(self._execution, pause)) as waits:
            for seconds in waits:
                self._woken = pause.woken
                watching = wait.mailbox.watching(wait, pause.woken) if wait else None
                with watching or contextlib.nullcontext():
                    await self._idle(seconds, pause.woken)
                if self._is_cancelled:
                    return
        await self._check(is_interrupted=due > self._execution.clock())

    async def _idle(self, seconds: float | None, until: Future[None]) -> None:
        await self._wait(until, seconds)

    async def _call_once(self, call: commands.Call) -> events.EngineEvent | None:
        """Make one attempt of any step, with or without ``once``.

        After an error, the retry policy decides whether the step has ended. That decision may wait
        for a shutdown signal. ``_record_late`` builds the same outcome as this method.
        """
        execution = self._execution
        failures = call.began["failures"] + 1
        if execution.trace:
            ended = await self._make_traced_attempt(execution.trace, call)
        else:
            ended = await self._make_attempt(call)
        if ended is None:
            return None
        value, error = ended
        if error is not None:
            is_last = bool(execution.errors.culprits(error)) or not self.policy.repeats(
                error, failures
            )
            await self._stop_if_interrupted(error, is_last=is_last)
            now = 0 if is_last else await self._read_clock()
            if not (is_last or self._is_cancelled):
                log.warning(
                    "run %r: attempt %d of step %r failed, retrying: %s",
                    execution.id,
                    failures,
                    self.key,
                    describe(error),
                )
                if self._attempt and self._attempt.output:
                    self._attempt.output.reset()
                return events.AttemptFailed(
                    describe(error), now + self.policy.pause_after(failures, error)
                )
        self._error = error
        is_cut_off = bool(error is not None and self._attempt and self._attempt.is_cut_off)
        return events.Ended(self._attachment() | self._outcome_of(value, error), is_cut_off)

    async def _stop_if_interrupted(self, error: BaseException, *, is_last: bool) -> None:
        """Stop without an outcome if a shutdown of the process may have caused the attempt's error.

        The run's next owner then treats the attempt as if the process had crashed.
        """
        execution = self._execution
        if is_final(error):
            return
        if is_last and execution.host.signal_delay and not execution.draining.done():
            await self._wait(Future(), execution.host.signal_delay)
        if execution.draining.done():
            log.warning(
                "run %r: the shutdown interrupted step %r: %s",
                execution.id,
                self.key,
                describe(error),
            )
            await self._check(is_interrupted=True)

    async def _make_traced_attempt(
        self, trace: ExecutionTrace, call: commands.Call
    ) -> CallResult | None:
        """Call the step's function once, inside of an OpenTelemetry span."""
        name, number = self._state.op.name, call.began["failures"] + 1
        with trace.step(name, self.key, number, self._outer or "") as span:
            ended = await self._make_attempt(call)
            if ended is None:
                span.record("cancelled")
            else:
                span.record_error(ended[1])
            return ended

    async def _make_attempt(self, call: commands.Call) -> CallResult | None:
        """Call the step's function once. Return None if a cancellation has stopped the call."""
        execution = self._execution
        step = DurableStep(execution, self.key)
        limit = self.policy.timeout or LIMIT
        with execution.attempt(self.key, limit) as self._attempt, in_scope(Scope(step)):
            ended = await self._invoke()
        attempt = self._attempt
        error = ended[1] if isinstance(ended, tuple) else None
        step.has_finished = isinstance(ended, tuple) and error is None
        if attempt.scope:
            attempt.labels.warn_of_timeouts(MAIN)
        if attempt.scope and error is not None:
            attempt.labels.note_error(MAIN, error)
            execution.forget_cancellations(error, attempt.scope)
        elif attempt.scope and isinstance(ended, tuple):
            abandoned = attempt.labels.branch(MAIN).abandoned
            execution.replay.feed(attempt.scope, events.Returned(abandoned))
        if ended is None:
            return None
        if isinstance(ended, Future):  # the call has timed out, and may continue
            attempt.is_over = attempt.has_timed_out = True
            if self.policy.once:
                ended.add_done_callback(
                    lambda late: in_thread(self._record_late, call, late.result())
                )
                execution.decide(kinds.UNKNOWN_OUTCOME, in_doubt(self.key))
            return None, TimeoutError(f"step {self.key!r} timed out after {self._timeout:g} s")
        if error is not None and not isinstance(error, FAILURES):
            raise error
        # The step's function has swallowed the Stopped exception.
        if attempt.is_over and not self._is_cancelled:
            execution.stop()
        if attempt.output and error is None:
            await self._block(stream.stream_of(self._journal).flush)
            if failure := stream.error_of(attempt):
                return None, failure
            if attempt.output.error:
                # The step keeps its result, but readers must discard its incomplete output.
                attempt.output.reset()
        return ended

    def _attachment(self) -> StepRecord:
        attached = self.policy.attach() if self.policy.attach else None
        return {} if attached is None else {"attached": attached}

    def _outcome_of(self, value: Any, error: BaseException | None) -> StepRecord:
        """Return the fields of a record that store an error, or else a value.

        They may also come from a person's answer, a wait or a child, and so from no attempt.
        """
        execution = self._execution
        if error is None:
            try:
                what = f"the result of step {self.key!r}"
                return result_of(execution.values.pack("result", value, what))
            except Invalid as refusal:
                return {"unkept": printable(refusal.detail)}
        outcome: StepRecord = {
            "error": pack_error(error, keep_subclasses=self._journal.format >= 3)
        }
        if inner := execution.errors.culprits(error):
            outcome["inner"] = sorted(inner)
        if execution.output.count:
            outcome["streamed"] = execution.output.count
        return outcome

    async def _save(self, command: commands.Save) -> None:
        """Save the journal. Raise Stopped unless this process still owns the run afterwards."""
        if self._scope.shared.has_progressed:
            fire(self._execution.progressed)
        try:
            await self._block(functools.partial(self._commit, command.record))
        except Stopped:
            if (
                command.attempt
            ):  # try to keep the outcome, so that the next owner need not repeat it
                output = self._attempt.output if self._attempt else None
                late = functools.partial(record_outcome, is_cut_off=bool(output and output.error))
                recording = in_thread(
                    late, self._journal, self.key, command.attempt, command.record
                )
                await self._wait(recording, None)
            raise

    def _commit(self, record: StepRecord) -> None:
        with self._execution.saving():
            try:
                self._journal.save()
            except TooLarge:
                if not has_result(record):
                    raise
                self._feed(events.ResultTooLarge())
                self._journal.save()
            self._journal.claim.confirm()
        if "last" in record:  # the step waits for a retry
            report_step_error(self._journal.claim.own, f"step {self.key!r}: {record['last']}")

    def _record_late(self, call: commands.Call, ended: CallResult) -> None:
        """Record the outcome of a step with ``once`` that has continued after its timeout.

        The execution may have stopped by then, so this method does not send the event Ended.
        """
        value, error = ended
        if error is not None and self._execution.may_be_shutdown(error):
            return
        has_value = error is None and not inspect.isawaitable(value)
        if has_value or isinstance(error, Exception):
            outcome = self._attachment() | self._outcome_of(value, error)
            record = record_of(self._state, outcome, call.began)
            has_streamed = bool(self._attempt and self._attempt.output)
            record_outcome(self._journal, self.key, call.attempt, record, is_cut_off=has_streamed)

    def outcome(self) -> Any:
        """Return the recorded value, or raise the recorded error."""
        execution, record = self._execution, self._state.record
        if self._state.is_passed:
            return None
        execution.errors.note_handler(self.key)
        if previous.get() is not None and "sleep" not in self._state.base:
            previous.set(self.key)
        if self.policy.restore and "attached" in record:
            self.policy.restore(record["attached"])
        if has_result(record):
            return execution.restore("result", record)
        error, recorded = self._error, record["error"]
        if error is None:
            try:
                check_error_class(recorded)
            except Invalid as ambiguity:
                execution.fail(ambiguity)
        # A replay raises the recorded error, whose message has secrets removed. If the original
        # error's message differs, raise the recorded error now too, so that both behave alike.
        if error is None or message_of(error) != execution.values.unpack("message", recorded):
            error = unpack_error(recorded)
            if self._error:
                error.__traceback__ = self._error.__traceback__
                vars(error).update(vars(self._error))
        execution.errors.note(self.key, error)
        self._scope.last_cancelled = []  # this error cannot have caused earlier cancellations
        raise error

    def _note_branch(self) -> None:
        if attempt := inside.get():
            attempt.branch = branch_of_caller()

    def _plain_call(self) -> CallResult:
        self._note_branch()
        try:
            return self._call.function(*self._call.args, **self._call.kwargs), None
        except BaseException as error:
            return None, error

    async def _invoke(self) -> CallResult | Future[CallResult] | None:
        """Return the outcome of the call or, after a timeout, a future for that outcome."""
        if self._timeout is None:
            # Use the caller's thread, because connections and transactions may be bound to it.
            return self._plain_call()
        future: Future[CallResult] = in_thread(self._plain_call)
        await self._wait(future, self._timeout)
        return future.result() if future.done() else future

    async def _wait(self, future: Future[Any], seconds: float | None) -> None:
        concurrent.futures.wait([future], seconds)

    async def _block(self, function: Callable[[], T]) -> T:
        return function()
