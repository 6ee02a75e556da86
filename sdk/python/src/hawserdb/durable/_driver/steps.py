# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Executes the engine's commands for one step, on the thread or in the task of the step's caller.

The code is written once, as coroutines. Step waits by blocking, so its coroutines never suspend. AsyncStep waits on the
event loop.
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
from ..._engine import scope as scopes
from ..._engine.journal import STREAMED, Record, in_doubt
from ..._engine.labels import UNNUMBERED
from ..._engine.operation import Deadline, Kind, Operation, Origin, Spelling
from ..._engine.step import ended as record_of
from ..._tasks.calls import in_thread
from .._concurrency.futures import fire
from .._concurrency.parking import parked
from .._concurrency.tasks import branch_of_caller
from .._journal import functions
from .._journal.claim import log
from .._journal.failure import describe, message_of, pack_error, unpack_error
from ..stopped import Stopped, Unwound
from . import stream
from .children import ChildWait, cancel_abandoned
from .clock import TICK
from .execution import LIMIT, Attempt, Execution, inside, previous
from .idle import ProgramView
from .late import record_outcome
from .mailbox import MESSAGES, Wait
from .pauses import Pause
from .policy import FAILURES, Policy, is_final
from .suspension import intervals_of

T = TypeVar("T")

DONE = events.Done()

Ended = tuple[
    Any, BaseException | None
]  # the value that a call returned, or the error that it raised


@dataclass(frozen=True)
class StepCall:
    """A step as the program asks for it."""

    key: str
    function: Callable[..., Any]
    args: Sequence[Any]
    policy: Policy
    kwargs: Mapping[str, Any] = field(default_factory=dict)
    is_keyless: bool = (
        False  # the key is only the function's name, and the arguments identify the step
    )
    is_exclusive: bool = False  # as in Operation
    compared: Sequence[Any] | None = (
        None  # the values that a replay compares, if they are not the arguments as given
    )
    origin: Origin = Origin()  # noqa: RUF009  # immutable
    full_name: str = ""  # by default that of the function
    portable: Spelling | None = None  # likewise
    kind: Kind = Kind.STEP
    deadline: Deadline | None = None  # of a sleep or a receive
    default: Record | None = None  # the recorded form of a receive's result after its deadline
    child: ChildWait | None = None

    def __post_init__(self) -> None:
        if not callable(self.function):
            raise TypeError(
                f"step {self.key!r} requires a function: write step(key, pay, order), not step(key, pay(order))"
            )

    def arguments(self) -> Sequence[Any]:
        """Return the values that a replay compares."""
        return flatten(self.args, self.kwargs) if self.compared is None else self.compared


def flatten(args: Sequence[Any], kwargs: Mapping[str, Any]) -> list[Any]:
    """Return arguments as one list, so that a keyword argument that cannot be recorded does not hide the others."""
    return [*args, *(part for name in sorted(kwargs) for part in (f"{name}=", kwargs[name]))]


def _identity_of(op: Operation) -> Hashable:
    """Return a value that is equal for operations that only their branches distinguish."""
    if op.has_key:
        return ("key", op.name)
    return (
        (op.previous, op.deadline)
        if op.kind is Kind.RECEIVE
        else (op.function, op.args, op.origin.state)
    )


class Step:
    """One step of one execution. Call admit, then work if admit returns True, then leave and outcome."""

    _is_async = False

    def __init__(self, execution: Execution, call: StepCall) -> None:
        self._execution, self._journal, self._call, self.policy = (
            execution,
            execution.journal,
            call,
            call.policy,
        )
        timeout = call.policy.timeout
        self._timeout = timeout if timeout and timeout < threading.TIMEOUT_MAX else None
        self._scope = execution.scope()
        self._outer = self._scope.outer
        self._error: BaseException | None = None  # the original error, as the function raised it
        self._attempt: Attempt | None = None
        self._command: commands.Command | None = None
        self._woken: Future[None] | None = None  # ends the current wait for a command or a pause
        op = self._operation()
        if op.branch.name.startswith(UNNUMBERED) and op.kind is not Kind.SLEEP:
            execution.labels_of_caller().check_unnumbered_call(
                op.name, _identity_of(op), op.branch.name
            )
        self._state = scopes.Step(self._scope, op)
        self._feed(events.Reached())

    def _operation(self) -> Operation:
        call, execution, run_format = self._call, self._execution, self._journal.format
        arguments, values = call.arguments(), execution.values
        is_side, function, portable = (
            execution.is_side(branch_of_caller()),
            call.full_name,
            call.portable,
        )
        if not function and call.kind is Kind.STEP:
            function = functions.name_of(call.function)
            portable = (
                Spelling(functions.name_of(call.function, is_portable=True))
                if functions.LAMBDA in function
                else None
            )
        return Operation(
            kind=call.kind,
            name=printable(str(call.key)),
            has_key=not call.is_keyless,
            args=values.fingerprint(arguments) if run_format >= 3 else values.digest(arguments),
            had_args=functools.partial(values.matches, arguments),
            function=function,
            portable=portable,
            origin=call.origin,
            once=self.policy.once,
            is_timed=bool(self.policy.timeout),
            is_exclusive=call.is_exclusive,
            deadline=call.deadline,
            default=call.default,
            child=call.child.source if call.child else "",
            line=functions.line_of_caller() if call.kind in (Kind.SLEEP, Kind.RECEIVE) else "",
            previous=previous.get() or "",
            handles=execution.errors.handled(),
            is_side=is_side,
            branch=execution.branch_of(is_side=is_side),
            is_async=self._is_async,
            blocks=ProgramView(execution, self._scope) if self._blocks_other_branches() else None,
            caller=self,
        )

    @property
    def key(self) -> str:
        """The key of the step's record."""
        return self._state.key

    @property
    def _is_cancelled(self) -> bool:
        return self._state.is_cancelled

    def post(self, command: commands.Command) -> None:
        """Take the step's next command, from any thread."""
        self._command = command
        self.interrupt()

    def interrupt(self) -> None:
        """End the step's current wait, so that it checks the execution."""
        if woken := self._woken:
            fire(woken)

    def _feed(self, event: events.Event) -> None:
        self._execution.replay.feed(self._state, event)

    def leave(self) -> None:
        """Record that the step no longer runs."""
        self._feed(events.Left())
        self._state.op.caller = (
            None  # ends the reference cycle, which would keep the arguments alive
        )
        self._execution.note_left()

    async def admit(self) -> bool:
        """Execute commands until the engine has decided about the step, and report whether the step needs a new outcome."""
        if not self._state.is_passed:
            await self._check()
        return isinstance(await self._drive(), commands.Start)

    async def work(self) -> None:
        """Execute commands until the step has an outcome or is cancelled."""
        if self._call.kind is Kind.STEP and "next" not in (record := self._state.record):
            stream.reset_earlier_attempt(self._journal, self.key, record)
        self._feed(DONE)
        await self._drive()

    async def _drive(self) -> commands.Command:
        while True:
            while self._command is None:
                self._woken = woken = Future[None]()
                await self._await_command(woken)
                self._woken = None
                await self._check()
            command, self._command = self._command, None
            if isinstance(command, (commands.Start, commands.Deliver)):
                return command
            self._feed(await self._execute(command) or DONE)

    async def _await_command(self, woken: Future[None]) -> None:
        """Wait briefly while the engine holds the step. Nothing shows whether other threads are idle, so a timer reports that."""
        is_side = self._state.op.is_side
        if is_side and self._command is None:
            await self._wait(woken, TICK / 5)
        if self._command is None:
            self._execution.replay.feed(
                self._scope, events.Idle(ProgramView(self._execution, self._scope))
            )
        if not is_side and self._command is None:
            await self._wait(woken, TICK / 5)

    async def _execute(self, command: commands.Command) -> events.Event | None:
        execution = self._execution
        match command:
            case commands.Save():
                await self._save(command)
            case commands.Begin():
                self._journal.begin_without_save(self.key, command.record)
            case commands.Call():
                return await self._call_once(command.began)
            case commands.Ask():
                refusal = Invalid(command.refusal) if command.refusal else None
                fields = {"missing": command.missing} if command.missing else {}
                answer = execution.decide(
                    command.kind, command.question, command.choices, refusal, **fields
                )
                if command.kind == kinds.UNKNOWN_OUTCOME and not (refusal or self._journal.is_copy):
                    stream.reset_earlier_attempt(
                        self._journal, self.key, self._state.record
                    )  # its chunks may be incomplete
                return events.Answer(
                    answer if isinstance(answer, str) else "", self._outcome_of(answer, None)
                )
            case commands.ReadClock():
                return events.Time(await self._read_clock())
            case commands.SetTimer():
                await self._await_timer(command.due, command.failures)
            case commands.Unwind():
                raise Unwound
            case commands.CancelChild():
                await self._ask_cluster(lambda: cancel_abandoned(execution, [self.key]))
            case commands.ReadInbox():
                with contextlib.suppress(
                    HawserError
                ):  # the receives report that the inbox cannot be read
                    await self._ask_cluster(execution.mailbox.fetch_message)
            case _:
                try:
                    return await self._use_source(command)
                except Exception as error:
                    self._error = error
                    return events.Ended(self._outcome_of(None, error))
        return None

    async def _use_source(self, command: commands.Command) -> events.Event | None:
        """Execute a command for the inbox or a child. An error becomes the step's outcome."""
        mailbox, child = self._execution.mailbox, cast("ChildWait", self._call.child)
        match command:
            case commands.Listen():
                await self._pause(command.due, Wait(mailbox, MESSAGES))
                if (now := self._execution.clock()) >= command.due:
                    await self._ask_cluster(mailbox.fetch_message)
                return events.Time(now)
            case commands.NameChild():
                return events.ChildNamed(
                    await self._ask_cluster(functools.partial(child.prepare, command.record))
                )
            case commands.StartChild():
                await self._ask_cluster(child.begin)
            case commands.AwaitChild():
                await self._pause(math.inf, child)
                await self._ask_cluster(child.poll)
                if not self._is_cancelled and (result := child.take()):
                    return events.Ended(dict(result))
        return None

    def _blocks_other_branches(self) -> bool:
        """Report whether this step blocks an event loop on which the run has other tasks, so that it cannot wait for them."""
        if asyncio._get_running_loop() is None:
            return False
        return sum(not task.done() for task in self._execution.tasks.all or asyncio.all_tasks()) > 1

    async def _check(self, *, is_interrupted: bool = False) -> None:
        """Stop if this step must not continue. During a shutdown, the steps inside of a running step continue."""
        execution = self._execution
        if execution.draining.done() and (is_interrupted or not self._outer):
            # Stopping unwinds the workflow, which may close clients that running steps still use.
            while execution.attempts and not (
                self._outer or self._journal.claim.over.done() or self._blocks_other_branches()
            ):
                await self._wait(Future(), TICK / 5)
            execution.stop()
        execution.check()

    async def _read_clock(self) -> float:
        """Return the time from which a deadline counts. It includes every jump of a test clock."""
        clock = self._execution.clock
        return await self._block(clock.read) if clock.cluster.is_test else clock()

    async def _ask_cluster(self, call: Callable[[], T]) -> T:
        return await self._block(lambda: self._execution.persist(call))

    async def _await_timer(self, due: float | None, failures: int) -> None:
        execution = self._execution
        if self._attempt and self.policy.replays:
            execution.ending.is_to_replay = True
            execution.stop()
        await self._pause(
            execution.clock() + self.policy.pause_after(failures) if due is None else due
        )
        while (
            failures and not self._is_cancelled and (take_start := self._journal.claim.take_start)
        ):
            if (again_at := await self._ask_cluster(take_start)) is None:
                await self._check()
                break
            await self._pause(again_at)

    async def _pause(self, due: float, wait: Wait | None = None) -> None:
        if self._is_cancelled:
            return
        pause = Pause(
            self.key,
            due,
            wait,
            (asyncio.get_running_loop(), self._scope) if self._is_async else None,
        )
        parking = (
            parked() if wait and self._outer else contextlib.nullcontext()
        )  # the step around this one keeps its thread
        with parking, contextlib.closing(intervals_of(self._execution, pause)) as waits:
            for seconds in waits:
                self._woken = pause.woken
                with wait.mailbox.watching(wait, pause.woken) if wait else contextlib.nullcontext():
                    await self._idle(seconds, pause.woken)
                if self._is_cancelled:
                    return
        await self._check(is_interrupted=due > self._execution.clock())

    async def _idle(self, seconds: float | None, until: Future[None]) -> None:
        await self._wait(until, seconds)

    async def _call_once(self, began: Record) -> events.Event | None:
        """Make an attempt, and classify its end by the step's policy."""
        execution, failures = self._execution, began["failures"] + 1
        if execution.trace:
            ended = await self._make_traced_attempt(execution.trace, began)
        else:
            ended = await self._make_attempt(began)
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
        return events.Ended(self._attachment() | self._outcome_of(value, error))

    async def _stop_if_interrupted(self, error: BaseException, *, is_last: bool) -> None:
        """Stop without an outcome if a shutdown may have caused an error. The next owner treats the attempt as after a crash."""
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

    async def _make_traced_attempt(self, trace: ExecutionTrace, began: Record) -> Ended | None:
        """Do what ``_make_attempt`` does, as one span."""
        name, number = self._state.op.name, began["failures"] + 1
        with trace.step(name, self.key, number, self._outer or "") as span:
            ended = await self._make_attempt(began)
            if ended is None:
                span.record("cancelled")
            else:
                span.record_error(ended[1])
            return ended

    async def _make_attempt(self, began: dict[str, Any]) -> Ended | None:
        """Call the function once. Return None if the call was stopped because the step is cancelled."""
        execution = self._execution
        with execution.attempt(self.key, self.policy.timeout or LIMIT) as self._attempt:
            ended = await self._invoke()
        attempt = self._attempt
        error = ended[1] if isinstance(ended, tuple) else None
        if attempt.scope and error is not None:
            execution.forget_cancellations(error, attempt.scope)
        if ended is None:
            return None
        if isinstance(ended, Future):  # the call has timed out, and may continue
            attempt.is_over = True
            if self.policy.once:
                ended.add_done_callback(
                    lambda late: in_thread(self._record_late, began, late.result())
                )
                execution.decide(kinds.UNKNOWN_OUTCOME, in_doubt(self.key))
            return None, TimeoutError(f"step {self.key!r} timed out after {self._timeout:g} s")
        if ended[1] is not None and not isinstance(ended[1], FAILURES):
            raise ended[1]
        if attempt.is_over and not self._is_cancelled:  # the function has swallowed Stopped
            execution.stop()
        if attempt.output and ended[1] is None:
            await self._block(stream.stream_of(self._journal).flush)
            if failure := stream.error_of(attempt):
                return None, failure
            if (
                attempt.output.error
            ):  # the step keeps its result, and readers must not take a part of its chunks for all
                attempt.output.reset()
        return ended

    def _attachment(self) -> Record:
        attached = self.policy.attach() if self.policy.attach else None
        return {} if attached is None else {"attached": attached}

    def _outcome_of(self, value: Any, error: BaseException | None) -> Record:
        """Return the recorded form of a value or an error."""
        execution = self._execution
        if error is not None:
            extras = {
                "inner": sorted(execution.errors.culprits(error)),
                STREAMED: execution.output.count,
            }
            packed = pack_error(error, keep_subclasses=self._journal.format >= 3)
            return {"error": packed, **{name: extra for name, extra in extras.items() if extra}}
        try:
            return execution.values.pack("result", value, f"the result of step {self.key!r}")
        except Invalid as refusal:
            return {"unkept": printable(refusal.detail)}

    async def _save(self, command: commands.Save) -> None:
        """Save the journal. Stop unless this process still owns the run afterwards."""
        if self._scope.shared.has_progressed:
            fire(self._execution.progressed)
        try:
            await self._block(
                functools.partial(self._commit, has_result="result" in command.record)
            )
        except Stopped:
            if command.attempt:
                is_cut_off = bool(
                    self._attempt and self._attempt.output and self._attempt.output.error
                )
                late = functools.partial(record_outcome, is_cut_off=is_cut_off)
                await self._wait(
                    in_thread(late, self._journal, self.key, command.attempt, command.record), None
                )
            raise

    def _commit(self, *, has_result: bool) -> None:
        with self._execution.saving():
            try:
                self._journal.save()
            except TooLarge:
                if not has_result:
                    raise
                self._journal.put(
                    self.key,
                    {
                        **self._state.base,
                        "unkept": f"the result of step {self.key!r} is too large for the run",
                    },
                )
                self._journal.save()
            self._journal.claim.confirm()

    def _record_late(self, began: dict[str, Any], ended: Ended) -> None:
        """Record how a call has ended after its timeout."""
        value, error = ended
        if error is not None and self._execution.may_be_shutdown(error):
            return
        if isinstance(error, Exception) or (error is None and not inspect.isawaitable(value)):
            record = record_of(
                self._state, self._attachment() | self._outcome_of(value, error), began
            )
            record_outcome(
                self._journal,
                self.key,
                began["began"],
                record,
                is_cut_off=bool(self._attempt and self._attempt.output),
            )

    def outcome(self) -> Any:
        """Return the recorded value, or raise the recorded error."""
        execution, record = self._execution, self._state.record
        if self._state.is_passed:
            return None
        if previous.get() is not None and "sleep" not in self._state.base:
            previous.set(self.key)
        if self.policy.restore and "attached" in record:
            self.policy.restore(record["attached"])
        if "result" in record:
            return execution.restore("result", record)
        error = self._error
        if error is None or message_of(error) != execution.values.unpack(
            "message", record["error"]
        ):
            error = unpack_error(
                record["error"]
            )  # the program gets the same message now as in every replay
            if self._error:
                error.__traceback__ = self._error.__traceback__
                vars(error).update(vars(self._error))
        execution.errors.note(self.key, error)
        self._scope.last_cancelled = []  # this error did not cause those cancellations
        raise error

    def _note_branch(self) -> None:
        if attempt := inside.get():
            attempt.branch = branch_of_caller()

    def _plain_call(self) -> Ended:
        self._note_branch()
        try:
            return self._call.function(*self._call.args, **self._call.kwargs), None
        except BaseException as error:
            return None, error

    async def _invoke(self) -> Ended | Future[Ended] | None:
        """Return the outcome of the call or, after a timeout, a future for that outcome."""
        if self._timeout is None:
            return (
                self._plain_call()
            )  # on the caller's thread, to which connections and transactions may be bound
        future: Future[Ended] = in_thread(self._plain_call)
        await self._wait(future, self._timeout)
        return future.result() if future.done() else future

    async def _wait(self, future: Future[Any], seconds: float | None) -> None:
        concurrent.futures.wait([future], seconds)

    async def _block(self, function: Callable[[], T]) -> T:
        return function()
