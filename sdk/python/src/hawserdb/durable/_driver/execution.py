# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""One call of a workflow in this process, and the state that its steps share."""

from __future__ import annotations

import asyncio
import concurrent.futures
import contextlib
import contextvars
import functools
import math
import os
import sys
import threading
from collections.abc import Callable, Generator, Iterator, Sequence
from concurrent.futures import Future
from dataclasses import dataclass, field
from typing import Any, NoReturn, TypeVar

from ..._base.errors import HawserError, Invalid, OwnershipLost
from ..._base.monotonic import now
from ..._codec.values import printable
from ..._engine import kinds
from ..._engine.journal import drop_fields, name_of_question
from ..._engine.labels import MAIN, Branch
from ..._engine.operation import Deadline
from ..._engine.scope import Scope
from ..._store.stream_writer import Halves, Output, encode_chunk
from ..._transport.clock import ClusterClock
from .._concurrency.futures import fire
from .._concurrency.tasks import Awaits, Tasks
from .._concurrency.timers import Timers
from .._journal.claim import MAX_PAUSE, log
from .._journal.failure import members_of
from .._journal.journal import AT_ONCE, OPEN, WAITING, Journal, failure_question, values_of
from ..handle import handle_as_none
from ..stopped import Stopped
from .branch_labels import BranchLabels
from .mailbox import MESSAGES, Mailbox, Wait
from .pauses import Pause, Pauses
from .policy import MAX_CAUSES, is_final
from .replay import Replay
from .stay import MAX_FOR_TASKS, Stay

T = TypeVar("T")

TICK = 0.25  # seconds between two checks of the claim and the attempts
LIMIT = 3600.0  # seconds for an attempt without a timeout
SHORT, LONG = (
    1.0,
    60.0,
)  # seconds; a run always keeps its thread for a SHORT pause, and may keep it for a LONG one
CLEANUP = "(cancel)"  # the scope of the cleanup steps


class Clock:
    """The cluster's time in seconds since 1970. For tests it skips the time for which a run only waits."""

    def __init__(self, cluster: ClusterClock, *, skips: bool = False) -> None:
        self.cluster, self.skips, self._skipped = cluster, skips, 0.0
        self.tick = TICK / 10 if skips else TICK

    def __call__(self) -> float:
        """Return the time."""
        return self.cluster() + self._skipped

    def read(self) -> float:
        """Return the time from which a new deadline counts. The call makes a request if the node has a test clock."""
        return self.cluster.read() + self._skipped

    def skip_to(self, moment: float) -> None:
        """Advance the clock to a time, unless that time has passed."""
        self._skipped += max(moment - self(), 0)


@dataclass(eq=False)
class Attempt:
    """One call of a step's function."""

    execution: Execution
    key: str
    began: float
    due: float
    branch: object = None  # the task or thread that executes the function
    scope: Scope | None = None  # of the attempt's inner steps
    is_over: bool = (
        False  # the attempt timed out or was cancelled, or an inner step or question stopped
    )
    is_slow: bool = False
    overdue: int = 0
    output: Output | None = None  # the chunks that the attempt has streamed
    halves: Halves = field(default_factory=Halves)

    @functools.cached_property
    def labels(self) -> BranchLabels:
        """The labels of the tasks and threads that the function has started."""
        return BranchLabels()


inside: contextvars.ContextVar[Attempt | None] = contextvars.ContextVar(
    "hawserdb attempt", default=None
)
previous: contextvars.ContextVar[str | None] = contextvars.ContextVar(
    "hawserdb previous", default=None
)
"""The last step or question of the caller's branch. It is None on threads of a pool, which serve any branch."""


@contextlib.contextmanager
def setting(variable: contextvars.ContextVar[T], value: T) -> Iterator[None]:
    """Set a context variable for the duration of a block."""
    token = variable.set(value)
    try:
        yield
    finally:
        variable.reset(token)


class Execution:
    """The state that the steps and questions of one call of a workflow share, on any thread."""

    def __init__(self, journal: Journal) -> None:
        self.journal, self.id = journal, journal.claim.own.name.partition("/")[2]
        self.pid = (
            os.getpid()
        )  # not in Run, whose simple attributes identify the decorated steps that capture it
        self.values = values_of(journal.format, handle_as_none)
        self.lock = threading.Condition()  # guards the collections below
        self.streamed = 0  # the number of values that the program has streamed outside of steps
        self.halves = Halves()  # of the strings outside of steps
        self.unannounced: dict[
            str, bytes
        ] = {}  # the chunks of open questions, by id; the journal's lock guards them
        self.draining: Future[None] = Future()
        """Done when the process shuts down. Running steps finish, and no others begin."""
        self.signal_delay = (
            0.0  # seconds by which a shutdown may become known after an error that it caused
        )
        self.lag: Callable[[], float] = lambda: (
            0.0
        )  # seconds for which other runs have blocked this one
        self.closed: Future[None] = Future()
        """Done when no more steps begin."""
        self.progressed: Future[None] = Future()
        """Done when the run has passed the place where its last process died."""
        self.has_ended = False  # the workflow has returned or failed
        self.is_stopped = False  # Stopped was raised before the workflow ended
        self.has_raised_stopped = (
            False  # Stopped was raised at any time, even in an abandoned branch
        )
        self.is_waiting = False  # the run waits for a person
        self.wake = math.inf  # when the run is to continue by itself
        self.mailbox = Mailbox(journal)
        self.awaited: dict[
            str, int
        ] = {}  # the sources that continue the suspended run, each with its count
        self.run_child: Callable[[Any, str], None] | None = (
            None  # executes a child in this process, if there is no worker
        )
        self.clock = Clock(journal.clock)
        self.is_blocking_others: Callable[[], bool] = lambda: (
            False
        )  # whether other runs need this run's thread
        self.is_abandoned = False  # the run was given up while the workflow or a step was running
        self.is_to_replay = False  # the next attempt of a step needs a new execution
        self.error: Exception | None = None
        """The reason why the execution stopped, if the caller of the run needs to know it."""
        self.timers = Timers(journal.about, journal.steps().values(), self.now)
        self.tasks = Tasks()
        self.loop: asyncio.AbstractEventLoop | None = (
            None  # the loop of these tasks, unless it is an application's
        )
        self.branch: object = None  # the task or thread that executes the workflow's function
        self.labels = BranchLabels()  # of the other tasks and threads outside of steps
        self.replay = Replay(journal, self.now)
        self.running, self.cancelled = self.replay.shared.running, self.replay.shared.cancelled
        # by id: each error, and the steps that raised it with the number of steps that had been reached
        self._raised: dict[int, tuple[BaseException, dict[str, int]]] = {}
        self.attempts: set[Attempt] = set()
        self._claim_due = math.inf
        self.stay = Stay()
        self._pauses = Pauses()
        self._idle = (
            -1,
            0.0,
        )  # the transitions at the last check at which all steps were pausing, and when that was first seen

    def now(self) -> float:
        """Return the monotonic time by which this run's attempts time out."""
        return now() - self.lag()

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
        """Report whether the caller's task or thread differs from that of the function around it."""
        attempt = inside.get()
        return branch != (attempt.branch if attempt and attempt.execution is self else self.branch)

    def labels_of_caller(self) -> BranchLabels:
        """Return the labels of the branches in the caller's scope."""
        attempt = inside.get()
        return attempt.labels if attempt and attempt.execution is self else self.labels

    def branch_of(self, *, is_side: bool) -> Branch:
        """Return the caller's branch."""
        labels = self.labels_of_caller()
        return Branch(
            labels.of_caller(is_side=is_side) if is_side or labels.unordered else MAIN,
            labels,
            labels.ended,
        )

    def may_be_shutdown(self, error: BaseException) -> bool:
        """Report whether a shutdown may have caused an error. The call blocks briefly, because the signal may still arrive."""
        return not is_final(error) and bool(
            concurrent.futures.wait([self.draining], self.signal_delay).done
        )

    def forget_cancellations(self, error: BaseException | None, scope: Scope | None = None) -> None:
        """Forget the cancellations that the error of a scope has caused, as in a task group, so that a retry runs those steps.

        The cancellation by a timeout that the program has handled stays recorded.
        """
        if (
            not isinstance(error, Exception)
            or members_of(error)
            or self.culprits(error) - self.cancelled
        ):
            for key in (scope or self.replay.root).last_cancelled:
                drop_fields(self.journal, key, "cancelled")

    def stop(self, error: Exception | None = None) -> NoReturn:
        """End the execution. No more steps begin, even if the program catches this or has a finally block."""
        self.has_raised_stopped = True
        if not self.has_ended:  # a step that the workflow has left behind does not change its end
            self.is_stopped, self.error = True, self.error or error
        fire(self.closed)
        if (attempt := inside.get()) and attempt.execution is self:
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
        """Stop if no more steps are to begin."""
        if self.closed.done() or self.journal.claim.over.done():
            self.stop()

    def is_ending(self) -> bool:
        """Report whether the execution has ended, or the process shuts down."""
        return self.closed.done() or self.draining.done() or self.journal.claim.over.done()

    def is_caller_leaving(self) -> bool:
        """Report whether the call of ``run()`` or ``run_async`` has been interrupted before the end of the workflow."""
        return bool(self.run_child) and self.draining.done() and not self.has_ended

    def note_left(self) -> None:
        """Record that a step is no longer running."""
        with self.lock:
            self._pauses.transitions += 1
            self.lock.notify_all()

    def pause(self, pause: Pause) -> Generator[float | None, None, None]:
        """Yield the seconds for which a step is to wait for ``pause.woken``, until its time, a shutdown or a ready wait.

        Stop if the run is idle for long.
        """
        with self.lock:
            self._pauses.add(pause)
        try:
            while (left := pause.due - self.clock()) > 0 and not (
                pause.wait and pause.wait.is_ready()
            ):
                self.check()
                if self.draining.done():
                    return
                with self.lock:
                    pause.woken = Future()
                    if polls := self._pauses.polls(pause):
                        self._suspend_if_idle()
                        self._pauses.wake_due(self.clock())
                self.clock.cluster.poll()
                yield min(left, self.clock.tick) if polls else left if left < math.inf else None
            self.check()
        finally:
            with self.lock:
                self._pauses.remove(pause)

    def _suspend_if_idle(self) -> None:
        pauses, transitions = self._pauses.by_key, self._pauses.transitions
        is_idle = len(self.running) == len(pauses)
        if self.clock.skips and not is_idle:  # a test also skips the pauses inside of steps
            is_idle = all(
                any(key.startswith(f"{one} / ") for key in pauses)
                for one in self.running.copy() - pauses.keys()
            )
        if not is_idle or transitions != self._idle[0]:
            self._idle = transitions if is_idle else -1, now()
        elif now() - self._idle[1] >= self.clock.tick / 2:
            self._suspend(min(pause.due for pause in pauses.values()))

    def _suspend(self, wake: float) -> None:
        """Suspend the run until a time, a message or the end of a child, if its thread justifies the cost of a replay."""
        since = self.clock()
        left = min(wake - since, self.timers.seconds_left())
        wake = min(wake, since + left)
        waits = [pause.wait for pause in self._pauses.by_key.values() if pause.wait]
        if any(
            not self.mailbox.has_read or wait.is_ready() for wait in waits
        ):  # an unread message may end a wait
            return
        if self.clock.skips and wake < math.inf and all(wait.source == MESSAGES for wait in waits):
            self.timers.suspend(since, wake)
            self.clock.skip_to(wake)
        elif (
            waits and self.run_child and not self.journal.claim.gives_way
        ):  # the caller of the run blocks anyway
            return
        elif left > LONG or (left > SHORT and (waits or self.is_blocking_others())):
            if self._stays(waits):
                return
            self.timers.suspend(since, wake)
            self.wake = min(self.wake, wake)
            self.awaited |= {wait.source: wait.seen for wait in waits}
            self.stop()

    def _stays(self, waits: list[Wait]) -> bool:
        """Report whether a run that could be suspended stays, for a task that can still continue or to save replays."""
        idle, has_children = now() - self._idle[1], any(wait.source != MESSAGES for wait in waits)
        tasks = (
            set(self.tasks.waits())
            if self.loop and self.loop is asyncio._get_running_loop()
            else set()
        )
        polls = bool(waits) and Awaits.SLEEP in tasks and self.timers.has_transient()
        if Awaits.OUTSIDE in tasks or polls:
            self.stay.park(is_parked=True)
            if idle < MAX_FOR_TASKS and (Awaits.OUTSIDE in tasks or not self._must_give_way()):
                return True
            log.warning(
                "run %r leaves its worker and stops a task that waits outside of steps; move that wait into a step",
                self.id,
            )
        elif waits and idle < self.stay.to_save_replays(
            self.replay.shared.count + self.streamed, has_children=has_children
        ):
            self.stay.park(is_parked=has_children)
            return not self._must_give_way()
        return False

    def _must_give_way(self) -> bool:
        return self.journal.claim.gives_way or self.is_blocking_others()

    def ask(
        self,
        kind: str,
        question: str,
        choices: Sequence[Any] = (),
        error: Exception | None = None,
        *,
        deadline: Deadline | None = None,
        default: Any = None,
        **fields: Any,
    ) -> Any:
        """Return the answer to a question, or stop until there is one. After the first ``deadline``, it is ``default``.

        The record of a new question stores ``kind`` and ``fields``.
        """
        question = printable(question)
        offered = [self.values.pack("answer", choice, "a choice") for choice in choices]
        fallback = self.values.pack("answer", default, "the default")
        found = self.journal.ask(kind, question, [choice["answer"] for choice in offered], **fields)
        due = math.inf
        if "answer" not in found and deadline:
            known = (
                self.journal.about.get("asked", {}).get(name_of_question(question), {}) | found
            )  # it may have been withdrawn
            due = known["until"] if "until" in known else deadline(self.clock.read())
            is_late = self.clock.skips or self.clock() >= due
            found = self.journal.note(
                question, {"kind": kind, **fallback} if is_late else {**found, "until": due}
            )
            if self.clock.skips:
                self.clock.skip_to(due)
        if "answer" not in found:
            with self.lock:
                self.is_waiting, self.wake = True, min(self.wake, due)
            self.stop(error)
        return self.restore(
            "answer",
            next((choice for choice in offered if choice["answer"] == found["answer"]), found),
        )

    def decide(
        self,
        kind: str,
        question: str,
        choices: Sequence[str] = (),
        error: Exception | None = None,
        **fields: Any,
    ) -> Any:
        """Ask a person, and return the answer. The answer is then forgotten, so the question can be asked again."""
        decision = self.ask(kind, question, choices, error, **fields)
        self.journal.forget(question)
        return decision

    def restore(self, name: str, kept: dict[str, Any]) -> Any:
        """Return a recorded value. If it cannot be restored, the run fails with an error that the workflow cannot catch."""
        try:
            return self.values.unpack(name, kept)
        except Invalid as cause:
            self.fail(Invalid(f"a recorded {name}{cause.detail}"))

    def fail(self, error: Exception) -> NoReturn:
        """Fail the run with an error that the workflow cannot catch. The run continues after the answer ``again``."""
        reason = printable(str(error))
        self.ask(kinds.FAILED, failure_question(reason), ["again"], error, reason=reason)
        raise AssertionError(
            "unreachable: resume clears the answer to a failure before it calls the workflow"
        )

    def note_error(self, key: str, error: BaseException) -> None:
        """Note that a step raises an error. The members of a group count too, because ``except*`` makes new groups."""
        with self.lock:
            self._raised.setdefault(id(error), (error, {}))[1][key] = self.replay.shared.count
        for member in members_of(error):
            self.note_error(key, member)

    def culprits(
        self, error: BaseException | None, *, is_sure: bool = True, depth: int = 0
    ) -> set[str]:
        """Return the steps that have raised an error, one of its members, or its cause.

        The context of an error counts as its cause unless the program has reached another step in between.
        """
        if error is None or depth > MAX_CAUSES:
            return set()
        if id(error) in self._raised:
            counts = self._raised[id(error)][1].copy()
            return set(counts) if is_sure or self.replay.shared.count in counts.values() else set()
        found = {
            key
            for member in members_of(error)
            for key in self.culprits(member, is_sure=is_sure, depth=depth + 1)
        }
        cause = error.__cause__
        return found or self.culprits(
            cause or error.__context__, is_sure=is_sure and cause is not None, depth=depth + 1
        )

    def handled(self) -> list[str]:
        """Return the steps whose errors the caller is handling in an ``except`` or ``finally`` block."""
        found: set[str] = set()
        error = sys.exc_info()[1]
        for _ in range(MAX_CAUSES):
            if error is None:
                break
            found |= self.culprits(error)
            error = error.__context__
        return sorted(found)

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
                if rest := attempt.halves.end():
                    attempt.output.add(encode_chunk(rest))
                attempt.output.is_closed = True

    def _toggle(self, attempt: Attempt) -> None:
        with self.lock:
            self.attempts ^= {attempt}
            self.stay.park(is_parked=False)
            self.limit_claim()

    def limit_claim(self) -> None:
        """Make the claim expire if an attempt hangs with the interpreter lock. The caller holds the lock."""
        moment = self.now()
        due = min((attempt.due for attempt in self.attempts), default=moment + LIMIT) + self.lag()
        if (
            not 0 <= due - self._claim_due < (due - moment) / 1000
        ):  # most short steps need no new limit
            self._claim_due = due
            self.journal.claim.limit(due)

    def hand_over(self) -> None:
        """Abandon the run and leave it due, even if it has an open question. The next owner treats its steps as after a crash."""
        if self.is_waiting:
            self.abandon(WAITING, AT_ONCE)
        else:
            self.abandon(OPEN)

    def abandon(self, status: str, wake: float = math.inf) -> None:
        """Give up the run, although the workflow or a step is still running. That does not count as a crash."""
        fire(self.closed)
        self.is_abandoned = True
        self.journal.about["starts"] = 0
        try:
            self.journal.save(status, wake)
        finally:
            self.journal.claim.close()
