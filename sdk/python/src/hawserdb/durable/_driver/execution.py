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
from ..._engine.commands import Ask
from ..._engine.journal import is_answered, name_of_question
from ..._engine.labels import MAIN, Branch
from ..._engine.operation import Deadline
from ..._engine.scope import Scope
from ..._engine.state import has_answer
from ..._store.stream_writer import Halves, Output, encode_chunk
from .._concurrency.futures import Latch, fire
from .._concurrency.parking import WorkerSlot
from .._concurrency.tasks import Tasks
from .._concurrency.threads import Threads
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
from .branch_labels import BranchLabels, warn_of_divergence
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

    # A shutdown can make a step fail before this process receives the shutdown's signal. This is
    # the max number of seconds by which the signal may follow such an error.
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
    """How this call of the workflow has ended, and which event will make the run continue."""

    has_ended: bool = False  # the workflow's function has returned or failed
    has_exited: bool = False  # the workflow's function has returned, failed or raised Stopped
    is_stopped: bool = False  # Stopped was raised before the workflow's function ended
    has_raised_stopped: bool = False  # Stopped was raised, perhaps only in a leftover task
    is_waiting: bool = False  # the run waits for a person to answer a question
    # This process gave up the run while the workflow or a step was still running.
    is_abandoned: bool = False
    # A step needs a retry, but its function can be called only once. The runner replays the
    # workflow, which passes a new function to the step.
    is_to_replay: bool = False
    wake: float = math.inf  # the cluster's time at which the suspended run continues
    # What the suspended run waits for: the ids of child runs, or "" for its messages. Each key maps
    # to the value of Mailbox.count at the last check. The run continues when that count changes.
    awaited: dict[str, int] = field(default_factory=dict)
    # The error that stopped the execution, if it must be raised to the code that executes the run.
    error: Exception | None = None


@dataclass(eq=False)
class WorkflowOutput:
    """The state of the output that a workflow streams outside of its steps."""

    count: int = 0  # the number of values streamed so far
    halves: Halves = field(default_factory=Halves)  # rejoins surrogate pairs split between strings
    # The encoded stream events for unanswered questions that have not been written to the run's
    # output stream yet, by question id. The journal's lock guards the dict.
    unannounced: dict[str, bytes] = field(default_factory=dict)


@dataclass(eq=False)
class Attempt:
    """One call of a step's function."""

    execution: Execution
    key: str  # the key of the step's record
    began: float  # the start, by Execution.now
    due: float  # the end of the attempt's time limit, by Execution.now
    branch: object = None  # the task or thread that executes the function
    scope: Scope | None = None  # the replay engine's state for steps nested in this step
    # The attempt has timed out or was cancelled, or a step or question inside it raised Stopped.
    is_over: bool = False
    has_timed_out: bool = False
    is_slow: bool = False  # the monitor thread has logged the attempt as slow
    overdue: int = 0  # how many checks of the monitor thread have found the attempt past ``due``
    output: Output | None = None  # the chunks that the attempt has streamed
    halves: Halves = field(default_factory=Halves)  # rejoins surrogate pairs split between strings

    @functools.cached_property
    def labels(self) -> BranchLabels:
        """The labels of the tasks and threads that the function has started."""
        return BranchLabels()

    @property
    def is_cut_off(self) -> bool:
        """Whether a timeout has ended the function, or its wait for one of its branches."""
        return self.has_timed_out or bool(self.labels.branch(MAIN).abandoned)

    @property
    def has_returned(self) -> bool:
        """Whether the step's function has ended by itself, without a timeout or a stop."""
        return self not in self.execution.attempts and not self.is_over


inside: contextvars.ContextVar[Attempt | None] = contextvars.ContextVar(
    "hawserdb attempt", default=None
)
"""The step attempt in which the current code is running, or None outside of steps."""
previous: contextvars.ContextVar[str | None] = contextvars.ContextVar(
    "hawserdb previous", default=None
)
"""The key of the last step or question that the current task or thread has completed.

It is None on the threads of a pool, because such a thread executes unrelated calls in turn.
"""


def attempt_for_thread(context: contextvars.Context) -> Attempt | None:
    """Return the value of ``inside`` for work that code in ``context`` passes to another thread.

    A replay skips the threads of a finished step. If their records were outside of that step, the
    threads of a later step would take them.
    """
    attempt = context.get(inside)
    return attempt if attempt and attempt.execution.nests_threads else None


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

        self.draining: Future[None] = Latch()
        """Done when the process shuts down. Running steps finish, and no others begin."""
        self.closed = Latch()
        """Done when the execution has ended or stopped, so that no more steps begin."""
        self.progressed = Latch()
        """Done when the run has got further than it was when its previous process crashed."""

        self.mailbox = Mailbox(journal)
        self.clock = Clock(journal.clock)
        self.timers = Timers(journal.about, journal.steps().values(), self.now)
        self.tasks = Tasks()
        self.threads = Threads()
        self.branch: object = None  # the task or thread that executes the workflow's function
        # For the tasks and threads that the workflow starts outside of steps.
        self.labels = BranchLabels()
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

    @property
    def nests_threads(self) -> bool:
        """Whether a thread's operations are recorded in the step for which the thread works."""
        return self.journal.about.get("nests_threads", False)

    def attempt_of_caller(self) -> Attempt | None:
        """Return the attempt of this run that encloses the current code, or None.

        A thread without the run's context leaves its step when that step returns, because later
        steps may share the thread.
        """
        attempt = inside.get()
        if not attempt or attempt.execution is not self:
            return None
        return None if attempt.has_returned and previous.get() is None else attempt

    def scope(self) -> Scope:
        """Return the replay engine's state for the steps that the current code calls.

        The workflow's function has one such Scope, and each attempt of a step has another Scope for
        the steps nested in it.
        """
        attempt = self.attempt_of_caller()
        if not attempt:
            return self.replay.root
        if attempt.is_over:
            raise Stopped
        return self.scope_of(attempt)

    def scope_of(self, attempt: Attempt) -> Scope:
        """Return the replay engine's state for the steps that are nested in an attempt."""
        with self.lock:
            attempt.scope = attempt.scope or self.replay.open_scope(attempt.key)
        return attempt.scope

    def is_side(self, branch: object) -> bool:
        """Report whether the task or thread ``branch`` runs concurrently with the main code.

        The main code is the function of the current step or, outside of steps, of the workflow.
        """
        return branch != (self.attempt_of_caller() or self).branch

    def labels_of_caller(self) -> BranchLabels:
        """Return the labels of the tasks and threads of the current step, or else the workflow."""
        return (self.attempt_of_caller() or self).labels

    def branch_of(self, *, is_side: bool) -> Branch:
        """Describe the current task or thread for the replay engine."""
        labels = self.labels_of_caller()
        name = labels.of_caller(is_side=is_side) if is_side or labels.unordered else MAIN
        return labels.branch(name)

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
        if attempt := self.attempt_of_caller():
            attempt.is_over = True
        raise Stopped

    @contextlib.contextmanager
    def saving(self) -> Iterator[None]:
        """If a save in the block fails, give up ownership of the run and raise Stopped."""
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
        """Raise Stopped if the execution has ended, or this process no longer owns the run."""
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
        """Return a person's answer to a question. Without an answer, raise Stopped to wait for it.

        The deadline is fixed when the question is first asked. After it, the answer is ``default``.
        The journal record of a new question stores ``kind``, ``reason`` and ``missing``.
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
        # A person's answer is plain JSON. If it equals one of the offered choices, decode that
        # choice instead, because the choice also records its Python type.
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

    def ask_for_engine(self, ask: Ask) -> Any:
        """Return a person's answer to the engine's question, or raise Stopped to wait for it."""
        is_open = not (self.journal.is_copy or is_answered(self.journal, ask.question))
        if ask.is_divergence and is_open:
            warn_of_divergence(self.id, ask.question)
        refusal = Invalid(ask.refusal) if ask.refusal else None
        return self.decide(ask.kind, ask.question, ask.choices, refusal, missing=ask.missing)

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
        """Create an Attempt of a step, and track it as running for the duration of a ``with``."""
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
        """Make this process's ownership of the run expire at the earliest attempt's time limit.

        Another worker can then take over the run even if a step hangs while it holds the GIL. Call
        this method with ``self.lock`` held.
        """
        moment = self.now()
        earliest = min((attempt.due for attempt in self.attempts), default=moment + LIMIT)
        due = earliest + self.host.lag()
        # Skip an update that would extend the remaining time by less than 0.1 %, so that most short
        # steps need not set a new expiry time.
        is_close_enough = 0 <= due - self._claim_due < (due - moment) / 1000
        if not is_close_enough:
            self._claim_due = due
            self.journal.claim.limit(due)

    def hand_over(self) -> None:
        """Give up the run so that another worker takes it at once, even if it awaits an answer.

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
