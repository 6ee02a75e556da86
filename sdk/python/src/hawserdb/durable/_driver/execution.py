# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""An *execution*: one call of a workflow's function in this process.

A run has a new execution after each crash, suspension or retry. Each replays the run's journal.
"""

from __future__ import annotations

import asyncio
import concurrent.futures
import contextlib
import contextvars
import functools
import math
import os
import threading
from collections.abc import Callable, Iterator, Mapping, Sequence
from concurrent.futures import Future
from dataclasses import dataclass, field
from typing import Any, NoReturn, TypeVar

from ..._base.errors import HawserError, Invalid, OwnershipLost
from ..._base.monotonic import now
from ..._base.tracing import ExecutionTrace
from ..._codec.values import printable
from ..._engine import events, kinds
from ..._engine.journal import name_of_question
from ..._engine.labels import MAIN, Branch
from ..._engine.operation import Deadline
from ..._engine.scope import Scope
from ..._engine.state import has_answer
from ..._store.stream_writer import Halves, Output, encode_chunk
from .._concurrency.futures import fire
from .._concurrency.parking import WorkerSlot
from .._concurrency.tasks import Tasks
from .._concurrency.timers import Timers
from .._journal.claim import MAX_PAUSE, log
from .._journal.failure import members_of
from .._journal.journal import (
    AT_ONCE,
    OPEN,
    WAITING,
    Journal,
    answer_of,
    failure_question,
    values_of,
)
from ..handle import handle_as_none
from ..stopped import Stopped
from .branch_labels import BranchLabels
from .clock import Clock
from .mailbox import Mailbox
from .pauses import Pauses
from .policy import is_final
from .replay import Replay
from .step_errors import StepErrors

T = TypeVar("T")

LIMIT = 3600.0  # seconds after which an attempt of a step without a timeout counts as hung
CLEANUP = "(cancel)"  # the key under which the cleanup steps of a cancelled run are recorded


@dataclass(eq=False)
class Host:
    """What the worker, or the caller of ``run()``, provides to an execution."""

    # The seconds by which a shutdown signal may arrive later than an error that it caused.
    signal_delay: float = 0.0
    # Returns the seconds for which other runs have blocked this run's event loop.
    lag: Callable[[], float] = lambda: 0.0
    # Executes a child run in this process. It is None in a worker, whose children are queued.
    run_child: Callable[[Any, str], None] | None = None
    # Reports whether other runs are waiting for this run's thread.
    is_blocking_others: Callable[[], bool] = lambda: False
    # The event loop of the workflow's tasks, or None if the loop belongs to the application.
    loop: asyncio.AbstractEventLoop | None = None


@dataclass(eq=False)
class Ending:
    """How an execution ends, and what will continue its run."""

    has_ended: bool = False  # the workflow's function has returned or failed
    is_stopped: bool = False  # Stopped was raised before the workflow's function ended
    has_raised_stopped: bool = False  # Stopped was raised, perhaps only in a leftover task
    is_waiting: bool = False  # the run waits for a person to answer a question
    is_abandoned: bool = False  # the run was given up while the workflow or a step was running
    is_to_replay: bool = False  # the workflow must be called again before a step is retried
    wake: float = math.inf  # the cluster's time at which the suspended run continues
    # The sources that the suspended run waits for: its inbox, or children. Each has the value of
    # Mailbox.count at the run's last poll, and a change of that count continues the run.
    awaited: dict[str, int] = field(default_factory=dict)
    # The error that stopped the execution, if the caller of the run is to receive it.
    error: Exception | None = None


@dataclass(eq=False)
class WorkflowOutput:
    """The state of the output that a workflow streams outside of its steps."""

    count: int = 0  # the number of values streamed so far
    halves: Halves = field(default_factory=Halves)  # rejoins surrogate pairs split between strings
    # The chunks that announce open questions and are not in the stream yet, by question id. The
    # journal's lock guards them.
    unannounced: dict[str, bytes] = field(default_factory=dict)


@dataclass(eq=False)
class Attempt:
    """One call of a step's function."""

    execution: Execution
    key: str  # the key of the step's record
    began: float  # the start, by Execution.now
    due: float  # the end of the attempt's time limit, by Execution.now
    branch: object = None  # the task or thread that executes the function
    scope: Scope | None = None  # the engine's state for steps that the function calls itself
    # The attempt has timed out or was cancelled, or a step or question inside it raised Stopped.
    is_over: bool = False
    is_slow: bool = False  # the monitor has logged the attempt as slow
    overdue: int = 0  # the number of the monitor's checks since ``due``
    output: Output | None = None  # the chunks that the attempt has streamed
    halves: Halves = field(default_factory=Halves)  # rejoins surrogate pairs split between strings

    @functools.cached_property
    def labels(self) -> BranchLabels:
        """The labels of the tasks and threads that the function has started."""
        return BranchLabels()


inside: contextvars.ContextVar[Attempt | None] = contextvars.ContextVar(
    "hawserdb attempt", default=None
)
"""The attempt whose function the caller is executing, or None outside of steps."""
previous: contextvars.ContextVar[str | None] = contextvars.ContextVar(
    "hawserdb previous", default=None
)
"""The key of the last step or question that the caller's task or thread has passed.

It is None on the threads of a pool, which execute calls for many branches of a workflow.
"""


@contextlib.contextmanager
def setting(variable: contextvars.ContextVar[T], value: T) -> Iterator[None]:
    """Set a context variable for the duration of a block."""
    token = variable.set(value)
    try:
        yield
    finally:
        variable.reset(token)


class Execution:
    """The state that all steps and questions of one execution share. Any thread may use it."""

    def __init__(self, journal: Journal) -> None:
        self.journal = journal
        self.id = journal.claim.own.name.partition("/")[2]
        # The pid must not be an attribute of Run. If a decorated step's closure contains the Run,
        # its plain attributes become part of the step's identity, which must survive a restart.
        self.pid = os.getpid()
        self.values = values_of(journal.format, handle_as_none)
        self.host = Host()
        self.ending = Ending()
        self.output = WorkflowOutput()
        self.trace: ExecutionTrace | None = None
        """The spans of this execution, if the application has a tracer."""

        self.draining: Future[None] = Future()
        """Done when the process shuts down. Running steps finish, and no others begin."""
        self.closed: Future[None] = Future()
        """Done when the execution has ended or stopped, so that no more steps begin."""
        self.progressed: Future[None] = Future()
        """Done when the run has passed the place where its last process died."""

        self.mailbox = Mailbox(journal)
        self.clock = Clock(journal.clock)
        self.timers = Timers(journal.about, journal.steps().values(), self.now)
        self.tasks = Tasks()
        self.branch: object = None  # the task or thread that executes the workflow's function
        self.labels = BranchLabels()  # for the tasks and threads that it starts outside of steps
        self.replay = Replay(journal, self.now)
        shared = self.replay.shared
        self.running = shared.running  # the keys of the steps in progress
        self.cancelled = shared.cancelled  # the keys of the steps that asyncio has cancelled

        self.lock = threading.Condition()  # guards the attributes below
        self.errors = StepErrors(self.lock, lambda: shared.count)
        self.attempts: set[Attempt] = set()
        self.pauses = Pauses()
        self.slot = WorkerSlot()
        self._claim_due = math.inf  # the last time that was passed to Claim.limit

    def now(self) -> float:
        """Return the monotonic time by which this run's attempts time out."""
        return now() - self.host.lag()

    def scope(self) -> Scope:
        """Return the scope to which a step or question of the caller belongs."""
        attempt = inside.get()
        if not attempt or attempt.execution is not self:
            return self.replay.root
        if attempt.is_over:
            raise Stopped
        with self.lock:
            attempt.scope = attempt.scope or self.replay.open_scope(attempt.key)
        return attempt.scope

    def is_side(self, branch: object) -> bool:
        """Report whether a task or thread runs beside the enclosing step or workflow function."""
        attempt = inside.get()
        return branch != (attempt.branch if attempt and attempt.execution is self else self.branch)

    def labels_of_caller(self) -> BranchLabels:
        """Return the labels of the branches in the caller's scope."""
        attempt = inside.get()
        return attempt.labels if attempt and attempt.execution is self else self.labels

    def branch_of(self, *, is_side: bool) -> Branch:
        """Return the engine's description of the caller's task or thread."""
        labels = self.labels_of_caller()
        name = labels.of_caller(is_side=is_side) if is_side or labels.unordered else MAIN
        return Branch(name, labels, labels.ended)

    def may_be_shutdown(self, error: BaseException) -> bool:
        """Report whether a shutdown may have caused an error.

        The call blocks briefly, because the shutdown's signal may arrive after the error.
        """
        if is_final(error):
            return False
        return bool(concurrent.futures.wait([self.draining], self.host.signal_delay).done)

    def forget_cancellations(self, error: BaseException | None, scope: Scope | None = None) -> None:
        """Let a retry repeat the steps that were cancelled because a workflow or step failed.

        A task group, for example, cancels its other steps when one fails. A cancellation by a
        timeout that the program has handled stays recorded.
        """
        has_caused_cancellations = (
            not isinstance(error, Exception)
            or members_of(error)
            or self.errors.culprits(error) - self.cancelled
        )
        if has_caused_cancellations:
            self.replay.feed(scope or self.replay.root, events.ScopeFailed())

    def stop(self, error: Exception | None = None) -> NoReturn:
        """End the execution by raising Stopped. No more steps begin, even in ``finally`` blocks."""
        ending = self.ending
        ending.has_raised_stopped = True
        # A step that is still running after the workflow has returned cannot change its result.
        if not ending.has_ended:
            ending.is_stopped = True
            ending.error = ending.error or error
        fire(self.closed)
        attempt = inside.get()
        if attempt and attempt.execution is self:
            attempt.is_over = True
        raise Stopped

    @contextlib.contextmanager
    def saving(self) -> Iterator[None]:
        """Give up the run and stop if a save in the block fails."""
        try:
            yield
        except HawserError as error:
            self.journal.claim.close()
            self.stop(None if isinstance(error, OwnershipLost) else error)

    def persist(self, call: Callable[[], T]) -> T:
        """Make a call to the cluster, and repeat it during an outage until the execution ends."""
        while True:
            try:
                return call()
            except HawserError as error:
                if isinstance(error, OwnershipLost) or self.journal.claim.over.done():
                    self.stop()
                if error.retry == "never" and error.code not in ("storage_full", "busy"):
                    raise
                if self.draining.done():
                    self.stop()
                log.warning("run %r cannot reach the cluster, retrying shortly: %s", self.id, error)
            concurrent.futures.wait([self.journal.claim.over], MAX_PAUSE)
            self.check()

    def check(self) -> None:
        """Raise Stopped if the execution has ended, or this process has lost the run."""
        if self.closed.done() or self.journal.claim.over.done():
            self.stop()

    def is_ending(self) -> bool:
        """Report whether the execution has ended, or the process shuts down."""
        return self.closed.done() or self.draining.done() or self.journal.claim.over.done()

    def is_caller_leaving(self) -> bool:
        """Report whether ``run()`` or ``run_async()`` was interrupted before the workflow ended."""
        return bool(self.host.run_child) and self.draining.done() and not self.ending.has_ended

    def note_left(self) -> None:
        """Record that a step is no longer running."""
        with self.lock:
            self.pauses.transitions += 1
            self.lock.notify_all()

    def ask(
        self,
        kind: str,
        question: str,
        choices: Sequence[Any] = (),
        error: Exception | None = None,
        *,
        deadline: Deadline | None = None,
        default: Any = None,
        reason: str | None = None,
        missing: Sequence[str] = (),
    ) -> Any:
        """Return the answer to a question, or stop the execution until there is an answer.

        After the deadline that the question got when it was first asked, the answer is ``default``.
        The record of a new question stores ``kind``, ``reason`` and ``missing``.
        """
        question = printable(question)
        offered = [answer_of(self.values.pack("answer", choice, "a choice")) for choice in choices]
        fallback = answer_of(self.values.pack("answer", default, "the default"))
        answers = [choice["answer"] for choice in offered]
        found = self.journal.ask(kind, question, answers, reason=reason, missing=missing)
        due = math.inf
        if not has_answer(found) and deadline:
            # A question that was withdrawn and is asked again keeps its first deadline.
            earlier = self.journal.about.get("asked", {}).get(name_of_question(question), {})
            until = found.get("until", earlier.get("until"))
            due = deadline(self.clock.read()) if until is None else until
            is_late = self.clock.skips or self.clock() >= due
            found = self.journal.note(
                question, {"kind": kind, **fallback} if is_late else {**found, "until": due}
            )
            if self.clock.skips:
                self.clock.skip_to(due)
        if not has_answer(found):
            with self.lock:
                self.ending.is_waiting = True
                self.ending.wake = min(self.ending.wake, due)
            self.stop(error)
        # An offered choice has its type recorded, which a person's answer lacks.
        chosen = (choice for choice in offered if choice["answer"] == found["answer"])
        return self.restore("answer", next(chosen, found))

    def decide(
        self,
        kind: str,
        question: str,
        choices: Sequence[str] = (),
        error: Exception | None = None,
        *,
        reason: str | None = None,
        missing: Sequence[str] = (),
    ) -> Any:
        """Return a person's answer and delete it, so that the question can be asked again."""
        decision = self.ask(kind, question, choices, error, reason=reason, missing=missing)
        self.journal.forget(question)
        return decision

    def restore(self, name: str, kept: Mapping[str, object]) -> Any:
        """Decode a recorded value. If that is impossible, fail the run as ``fail`` does."""
        try:
            return self.values.unpack(name, kept)
        except Invalid as cause:
            self.fail(Invalid(f"a recorded {name}{cause.detail}"))

    def fail(self, error: Exception) -> NoReturn:
        """Fail the run with an error that the workflow cannot catch.

        The run continues when a person gives the answer ``again``.
        """
        reason = printable(str(error))
        self.ask(kinds.FAILED, failure_question(reason), ["again"], error, reason=reason)
        raise AssertionError(
            "unreachable: resume clears the answer to a failure before it calls the workflow"
        )

    @contextlib.contextmanager
    def attempt(self, key: str, limit: float) -> Iterator[Attempt]:
        """Register an attempt for the duration of a block."""
        began = self.now()
        attempt = Attempt(self, key, began, began + limit)
        self._toggle(attempt)
        try:
            with self.journal.claim.running.attempt():
                outer, before = inside.set(attempt), previous.set("")
                try:
                    yield attempt
                finally:
                    previous.reset(before)
                    inside.reset(outer)
        finally:
            self._toggle(attempt)
            if attempt.output:
                rest = attempt.halves.end()
                if rest:
                    attempt.output.add(encode_chunk(rest))
                attempt.output.is_closed = True

    def _toggle(self, attempt: Attempt) -> None:
        """Add an attempt that begins, or remove an attempt that has ended."""
        with self.lock:
            self.attempts ^= {attempt}
            self.slot.park(is_parked=False)
            self.limit_claim()

    def limit_claim(self) -> None:
        """Let the claim expire at the earliest time limit of the running attempts.

        Another worker can then take the run even if an attempt hangs while it holds the GIL. The
        caller holds ``self.lock``.
        """
        moment = self.now()
        earliest = min((attempt.due for attempt in self.attempts), default=moment + LIMIT)
        due = earliest + self.host.lag()
        # An extension by less than 0.1 % is skipped, so most short steps set no new limit.
        is_close_enough = 0 <= due - self._claim_due < (due - moment) / 1000
        if not is_close_enough:
            self._claim_due = due
            self.journal.claim.limit(due)

    def hand_over(self) -> None:
        """Abandon the run so that another worker takes it at once, even with an open question.

        The next owner treats the unfinished steps as it does after a crash.
        """
        if self.ending.is_waiting:
            self.abandon(WAITING, AT_ONCE)
        else:
            self.abandon(OPEN)

    def abandon(self, status: str, wake: float = math.inf) -> None:
        """Give up the run while its code is still running, without counting that as a crash."""
        fire(self.closed)
        self.ending.is_abandoned = True
        self.journal.about["starts"] = 0
        try:
            self.journal.save(status, wake)
        finally:
            self.journal.claim.close()
