# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Runs an agent in steps, in one process at a time."""

from __future__ import annotations

import contextlib
import dataclasses
import datetime
import functools
import inspect
import logging
import secrets
from collections.abc import Awaitable, Callable, Iterable, Iterator, Mapping
from typing import Any, Generic, TypeVar, cast, overload

from .._base.errors import (
    Conflict,
    Corrupt,
    EffectUnknown,
    Fenced,
    HawserError,
    Invalid,
    NotFound,
    OwnershipLost,
    VersionGone,
    rejects_fence,
)
from .._base.errors import Done as Done
from .._base.jitter import with_jitter
from .._base.monotonic import now
from .._base.scrub import scrub, shorten
from .._base.tags import recipient_tags
from .._base.transient import is_transient as is_transient
from .._base.transient import retry_after
from .._base.version import FINISHED, AgentInfo, Version, is_finished
from .._codec import state as _state
from .._codec.schema import StateSchema, is_blank
from .._codec.unknown import UnknownFields
from .._leases.hold import Hold
from .._leases.takeover import log_loss, log_takeover
from .._store.agent import Client, Owned
from .._store.effect import Policy, Scalar
from .._store.hazards import warn_once
from .._store.message import ANSWER_TO, ANSWERS, QUESTION, Message, Messages
from .._store.resolution import ResolutionWait, unknown_effect
from .._store.step import FORGET_COMMITS, KEEP_COMMITS, Scope, current_scope, in_scope
from .._store.turn_stream import TurnStream
from .._tasks.scheduler import blocking, spawn_background
from .._tasks.waits import Flag, block, can_suspend, resolve
from .._transport.interrupt import Interrupt
from .._workers.health import HealthMonitor
from .._workers.quarantine import check_quarantine
from .._workers.step_error import report_retried_error, report_step_error
from .claim_votes import vote
from .conflicts import Change, Conflicts
from .overlap import Clash
from .prepare import Prepare
from .question import Questions
from .step_call import StepCall
from .step_commits import StepCommits
from .step_state import StepConflict, StepState
from .step_warnings import SKIPPED_COMMIT, StepWarnings
from .transact import MAX_TIMEOUT, TIMEOUT, Committed, transact
from .turn_step import TurnStep
from .votes import Voter

S = TypeVar("S")
T = TypeVar("T")
log = logging.getLogger("hawserdb")

MIN_BACKOFF, MAX_BACKOFF = 0.05, 3.0
POLL = 1.0  # seconds between two checks of the claim, or of an unknown effect, during a long wait
MAX_REASON = 64  # characters of an error in a health report; a node accepts 256 bytes
BLOCKED_VOTES = (
    "a step asks outside of turn.wait, so the agent cannot vote until the answer arrives, and its "
    "transactions may time out; write turn.wait(turn.ask, agent, question)"
)


class _Moved(Exception):
    """This process may no longer own the agent."""


class _Reclaim(Exception):
    """The claim must be released, so that an effect that began under it can be resolved."""


def require_functions(**functions: object) -> None:
    """Raise TypeError for an argument that is not callable.

    A ``check`` that is not callable would reject every version after a restart.
    """
    for name, function in functions.items():
        if function is not None and not callable(function):
            raise TypeError(f"{name}= must be a single function, not {function!r}")


def _generation(seen: str | None) -> int:
    """Return the cluster's generation from a Hawser-Seen header, or 0 if there is no header."""
    return int((seen or "0").partition(".")[0])


def _is_confirmed(hold: Hold) -> bool:
    """Ask the cluster whether a claim is valid.

    A write can be fenced before the next renewal reports the end of the claim.
    """
    holders = hold._db.call("GET", hold._path).json()["holders"]
    return any(one["fence"] == hold.fence and not one["ending"] for one in holders)


class Turn(Generic[S]):
    """The argument of a step of :meth:`Hawser.run`: the agent's state, messages and effects.

    It is valid until the step returns.
    """

    def __init__(
        self,
        own: Owned,
        state: S,
        save: Callable[[Turn[S]], Awaitable[None]],
        limit: float | None,
        ensure_version: Callable[[], None] = lambda: None,
        *,
        voter: Voter | None = None,
        conflicts: Conflicts | None = None,
    ) -> None:
        self._state = StepState(state, voter)
        conflicts = Conflicts() if conflicts is None else conflicts
        self._step = TurnStep(own, self._state, conflicts, ensure_version)
        self._scope = Scope(self._step)
        self.agent = own
        """The agent under the claim of this process."""
        self._save = save
        self._sent: list[tuple[str, bytes, Mapping[str, str]]] = []
        self._created: dict[str, tuple[str, ...]] = {}
        self._withdrawn: list[tuple[str, str]] = []
        self._questions = Questions(own, self._step, self._step.ensure_version)
        self._stream = TurnStream(own)
        own._taken = 0  # redeliver the messages that no save has consumed
        self._limit = limit
        self._announced = 0.0
        # After a failure, an effect that is still running must not set a deadline for the backoff.
        self._has_failed = False
        self.progress()

    @property
    def state(self) -> S:
        """The agent's state, for the step to change."""
        return self._state.read()

    @state.setter
    def state(self, state: S) -> None:
        self._state.assign(state)

    def now(self) -> datetime.datetime:
        """Return the cluster's time, in UTC. Use it for deadlines that the state keeps.

        A repeated step gets a later time. If the node has a test clock, the call reads that clock
        with a request.
        """
        clock = self.agent._db._clock
        seconds = clock.read() if clock.is_known else clock.recent()
        return datetime.datetime.fromtimestamp(seconds, datetime.UTC)

    def progress(self, limit: float | None = None) -> None:
        """Report that the step is making progress, so that it does not count as hung.

        Args:
            limit: The seconds that the step may take until it next reports progress.
        """
        if self._has_failed:
            return
        self._announced = limit or 0
        self.agent.hold._hang_detector.progress(limit)
        self.agent.hold.progress(limit or self._limit)

    def receive(self, *, timeout: float | None = None) -> Message | None:
        """Wait for the agent's next message.

        The save after this step consumes the message. If the step fails, it receives the message
        again.

        Args:
            timeout: The seconds to wait; by default there is no limit.

        Returns:
            The message, or None after the timeout.
        """
        with self._allow_transactions(is_receive=True), self._receiving():
            message = block(self._next_message(timeout))
        return self._consume(message)

    @contextlib.contextmanager
    def _receiving(self) -> Iterator[None]:
        with self._state.calling(), self._waiting("a message"):
            yield

    async def _next_message(self, timeout: float | None) -> Message | None:
        """Return the next message. A repeat withholds its votes unless it has to wait."""
        voter = self._state.voter
        if voter and voter.may_withhold:
            message = await self.agent._next_message(0)
            if message or timeout == 0:
                return message
        with self._step.waiting():
            return await self.agent._next_message(timeout)

    @contextlib.contextmanager
    def _waiting(self, what: str) -> Iterator[None]:
        """Suspend hang detection during a block, and report ``what`` as the reason for the wait."""
        self.agent.hold.progress(None)
        self.agent.hold.waits_for = what
        try:
            with self.agent.hold._hang_detector.waiting():
                yield
        finally:
            self.agent.hold.waits_for = ""
            self.progress()

    def wait(self, call: Callable[..., Any] | None = None, *args: Any) -> Any:
        """Allow transactions to change the state during a long call.

        The step's own changes are not saved. References into the state follow their objects. If
        the step later overwrites a transaction's change, or writes to a part that a transaction has
        removed, nothing is saved, and the step is repeated.

        Args:
            call: The function to call, which must not use the state. Without it, wait until a
                transaction has changed the state.
            *args: The arguments for ``call``.

        Returns:
            The result of ``call``.
        """
        if call:
            with self._allow_transactions(), in_scope(self._caller_scope()):
                return call(*args)
        voter, head = self._voting(), self.agent.head
        if self._step.take_wakeup():
            return None
        with self._allow_transactions(), self._awaiting_commit():
            return block(voter.await_change(head))

    @contextlib.contextmanager
    def _awaiting_commit(self) -> Iterator[None]:
        with self._state.calling(), self._step.waiting(), self._waiting("a transaction"):
            yield
        self._step.record_wakeup()

    def transact(
        self,
        payloads: Mapping[str, Any],
        *,
        timeout: float = TIMEOUT,
        id: str | None = None,  # noqa: A002
    ) -> Committed:
        """Start a transaction in which this agent may take part.

        It commits once, however often the step is repeated: a repeat with the same messages and
        payloads gets the first commit, whose ``repeated`` is true. The repeat starts from a state
        that contains the commit. If the payloads or the decision to pay can differ in a repeat,
        see "Pay from a step" in the manual.

        See :meth:`Hawser.transact` for parameters, result and errors.
        """
        with (
            StepCall(self._caller_scope()) as call,
            self._allow_transactions(),
            self._transacting() as interrupt,
        ):
            result = block(transact(self.agent._db, payloads, timeout, id, call, interrupt))
        return cast("Committed", result)

    def _caller_scope(self) -> Scope:
        """Return the caller's scope in this step. A plain thread has no context that names it."""
        scope = current_scope()
        return scope if scope and scope.step is self._step else self._scope

    @contextlib.contextmanager
    def _transacting(self) -> Iterator[Interrupt | None]:
        """Report a wait for the step's own transaction, and return the interrupt for that call."""
        voter = self._state.voter
        until_lost = voter.until_lost() if voter else contextlib.nullcontext()
        with self._state.calling(), self._waiting("a transaction"), until_lost as interrupt:
            yield interrupt

    def _voting(self) -> Voter:
        if not self._state.voter:
            raise Invalid(
                "no transaction can change this agent: "
                "pass prepare= to run(), or pass a function to wait()"
            )
        return self._state.voter

    @contextlib.contextmanager
    def _allow_transactions(self, *, is_receive: bool = False) -> Iterator[None]:
        """Allow transactions during a block."""
        self._state.begin_wait(is_receive=is_receive)
        try:
            yield
        finally:
            self._state.end_wait()
            block(self._resume())

    async def _resume(self) -> None:
        """Wait for a pending transaction's decision, and return the state to the step."""
        if self._state.voter:
            with self._waiting("a transaction"):
                await self._state.resume()

    def _consume(self, message: Message | None) -> Message | None:
        """Mark a message, if there is one, as consumed by the next save, and return it."""
        if message:
            self.agent._taken = message.number
            self._step.consumed.append(message.number)
            self._state.end_opening()
        return message

    def send(
        self, agent: str, payload: Any, *, create: bool = False, tags: Iterable[str] = ()
    ) -> None:
        """Send a message to another agent, atomically with the save after this step.

        Args:
            agent: The name of the recipient. If that agent has not started yet, the save waits for
                it.
            payload: The content of the message.
            create: Create the recipient if it does not exist. Its first step then gets the
                ``start`` state.
            tags: With ``create``, the tags of the new agent. An existing agent keeps its tags.
        """
        self._send(agent, payload, {}, create, tags)

    def _send(
        self, agent: str, payload: Any, labels: dict[str, str], create: bool, tags: Iterable[str]
    ) -> None:
        new_tags = recipient_tags(create, tags)
        self._sent.append((agent, _state.encode_payload(payload), labels))
        if create:
            self._created[agent] = tuple(dict.fromkeys(self._created.get(agent, ()) + new_tags))

    def send_question(
        self, agent: str, question: Any, *, create: bool = False, tags: Iterable[str] = ()
    ) -> str:
        """Send a question with the save after this step, and do not wait for the answer.

        The answer arrives as a message, for which :meth:`Message.answers` is true. The question has
        no timeout. It is withdrawn when this agent finishes or is deleted.

        Args:
            agent: The name of the agent to ask.
            question: The payload of the question.
            create: Create the recipient if it does not exist; see :meth:`Turn.send`.
            tags: With ``create``, the tags of the new agent.

        Returns:
            The id of the question. Keep it in the state. A repeated step gets another id, so do
            not pass it to an effect or a transaction before the save.

        Raises:
            Invalid: The agent asks itself.
        """
        if self.agent._db._name_of(agent) == self.agent.name:
            raise Invalid(f"agent {self.agent.name!r} cannot ask itself; send a message instead")
        question_id = secrets.token_hex(16)
        self._send(agent, question, {QUESTION: question_id}, create, tags)
        return question_id

    def withdraw_question(self, agent: str, id: str | None) -> None:  # noqa: A002
        """Withdraw a question, atomically with the save after this step.

        The question leaves the list of questions that wait for a person, and later answers are not
        delivered. An answer that was sent before the save still arrives.

        Args:
            agent: The name of the agent that was asked.
            id: The result of :meth:`Turn.send_question`. For None, ``""`` or an answered question,
                the call has no effect.
        """
        if id:
            self._withdrawn.append((agent, id))

    def ask(self, agent: str, question: Any, *, timeout: float | None = None) -> Message | None:
        """Send a question to another agent, and wait for the answer.

        The question is sent once. A repeated step, in this or another process, waits for the same
        answer. Each call asks its own question, also beside an equal one. The step's save withdraws
        a question without an answer. If no agent is there to answer, the step is repeated after a
        pause. For a long wait, use :meth:`Turn.send_question`.

        An agent with ``prepare`` cannot vote meanwhile, unless it asks inside :meth:`Turn.wait`.

        Args:
            agent: The name of the agent to ask.
            question: The payload of the question.
            timeout: The seconds to wait; by default there is no limit. The timeout continues if
                another process takes over. After it has expired, an equal call starts a new one.

        Returns:
            The answer, or None after the timeout.

        Raises:
            Invalid: The agent asks itself.
        """
        with self._asking():
            return block(self._questions.ask(agent, question, timeout))

    def _asking(self) -> contextlib.AbstractContextManager[None]:
        """Report a wait for an answer, and warn if that wait keeps the agent from voting."""
        if self._state.voter and not self._state.is_waiting:
            warn_once(self.agent, BLOCKED_VOTES, max_agents=1)
        return self._waiting("an answer")

    def answer(self, question: Message, payload: Any) -> None:
        """Answer a question, atomically with the save after this step.

        Nothing is delivered if the message is not a question, or if the question was withdrawn.

        Args:
            question: A message that :meth:`Turn.receive` returned.
            payload: The content of the answer.
        """
        if ANSWER_TO in question.labels:
            self._sent.append(
                (question.labels[ANSWER_TO], _state.encode_payload(payload), {ANSWERS: question.id})
            )

    def stream(self, value: Any) -> None:
        """Append a value to the agent's output stream.

        The call waits only if more than 1 MiB is unsent. The save after this step commits the
        values. If the step fails or its process dies, readers get a reset. Values that the function
        of an effect streams belong to that effect.

        Args:
            value: Any value that can be stored as JSON, such as the next piece of an answer.

        Raises:
            Invalid: The value cannot be stored as JSON.
            TooLarge: The value exceeds 64 KiB.
            OwnershipLost: This process no longer owns the agent.
            HawserError: The cluster has refused an earlier value.
        """
        self._stream.add(value).throttle()

    async def _flush(self) -> None:
        if self._stream.has_chunks:
            with self._waiting(""):
                await self._stream.flush()

    def _messages(self) -> Messages:
        """Return the messages that the next save consumes and sends."""
        return Messages(
            self._questions.settle(self._step.consumed),
            list(self._sent),
            dict(self._created),
            withdraw=list(self._withdrawn),
        )

    def _forget(self) -> None:
        """Clear the messages and questions after a save."""
        self._sent, self._created, self._withdrawn = [], {}, []
        self._questions.close()
        self._stream.saved()

    def save(self) -> None:
        """Save the state in the middle of the step.

        If the step fails later, it is repeated from this state.

        Raises:
            OwnershipLost: This process no longer owns the agent.
        """
        block(self._await_transactions())
        block(self._save_now())

    async def _await_transactions(self) -> None:
        """Vote until the transactions of other threads and tasks end, which a save would abort."""
        in_flight = self._step.in_flight.copy()
        if not in_flight:
            return
        self._state.begin_wait()
        try:
            with self._transacting(), self._step.waiting():
                for ended in in_flight:
                    await ended.wait(MAX_TIMEOUT)
        finally:
            self._state.end_wait()

    async def _save_now(self) -> None:
        with self._state.saving():
            await self._resume()
            self._state.check()
            with self._stream.saving():
                await self._flush()
                with self._waiting(""):
                    await self._save(self)

    def check(self) -> None:
        """Check that this process still owns the agent. Call it during long steps.

        Raises:
            OwnershipLost: The agent may be running in another process by now.
        """
        self.agent.check()

    @overload
    def effect(
        self,
        id: str,
        call: Callable[..., object],
        *args: Any,
        on_unknown: Policy | None = None,
        key_as: str | None = None,
        as_: type[T],
        **kwargs: Any,
    ) -> T: ...
    @overload
    def effect(
        self,
        id: str,
        call: Callable[..., Scalar],
        *args: Any,
        on_unknown: Policy | None = None,
        key_as: str | None = None,
        as_: None = None,
        **kwargs: Any,
    ) -> Scalar: ...
    @overload
    def effect(
        self,
        id: str,
        call: Callable[..., object],
        *args: Any,
        on_unknown: Policy | None = None,
        key_as: str | None = None,
        as_: object = None,
        **kwargs: Any,
    ) -> Any: ...
    def effect(
        self,
        id: str,  # noqa: A002
        call: Callable[..., Any],
        *args: Any,
        on_unknown: Policy | None = None,
        key_as: str | None = None,
        as_: Any = None,
        **kwargs: Any,
    ) -> Any:
        """Make an external call once for all repetitions of the step.

        See :meth:`Agent.effect` for parameters, result and errors. Unless ``run`` has a
        ``step_limit``, an effect in flight counts as a hang only after 10 minutes or more.
        """
        with self._effect():
            return self.agent.effect(
                id, call, *args, on_unknown=on_unknown, key_as=key_as, as_=as_, **kwargs
            )

    @contextlib.contextmanager
    def _effect(self) -> Iterator[None]:
        """Count the start and the end of an effect as progress.

        A longer limit that was announced lasts until the end.
        """
        self._state.act()
        self._renew()
        try:
            with in_scope(self._caller_scope()):
                yield
        finally:
            if self.agent.hold._hang_detector.has_effects:
                self._renew()
            else:
                self.progress()

    def _renew(self) -> None:
        if not self._has_failed:
            self.agent.hold.progress(self._limit and max(self._limit, self._announced))


class Runner(Generic[S]):
    """One call of :meth:`Hawser.run`. The module _tasks.waits describes how its coroutines run."""

    def __init__(
        self,
        db: Client,
        name: str,
        step: Callable[[Turn[S]], object],
        start: S,
        ttl: float,
        once: bool,
        limit: float | None,
        transient: Callable[[Exception], bool],
        schema: str,
        migrations: Mapping[str, Callable[[Any], Any]],
        *,
        check: Callable[[Any], object] | None = None,
        prepare: Prepare | None = None,
        stored_votes: bool = False,
        health: HealthMonitor | None = None,
        wait_for_resolution: bool = False,
    ) -> None:
        require_functions(check=check, prepare=prepare)
        for what, function in (("the step", step), ("check", check), ("prepare", prepare)):
            if inspect.iscoroutinefunction(function):
                raise TypeError(f"{what} is a coroutine function; use AsyncHawser.run")
        self._agent, self._step, self._ttl, self._once, self._limit = (
            db.agent(name),
            step,
            ttl,
            once,
            limit,
        )
        self._transient, self._wait_for_resolution = transient, wait_for_resolution
        self._health = health or HealthMonitor(self._agent, limit=limit)
        self._schema, self._migrations = schema, migrations
        self._steps, self._last_error = 0, ""
        self._initial, self._content_type = _state.encode_state(start)
        self._state_schema, self._prepare = (
            StateSchema(self._content_type, _state.kind_of(start), schema, check),
            prepare,
        )
        self._stores_votes = stored_votes
        # None if the restored state had no unknown fields.
        self._unknown: UnknownFields | None = None
        # The restored state and its decoded form, until a step gets it.
        self._restored: tuple[bytes, S] | None = None
        self._pause = MIN_BACKOFF
        self._hold: Hold | None = None
        self._voter: Voter | None = None
        self._warnings = StepWarnings(self._agent.name)
        self._commits = StepCommits(self._warnings)
        self._conflicts = Conflicts()
        self._last_owned: Owned | None = None
        self._stopped = Flag()
        self._generation = 0  # the cluster's generation, or 0 while it is unknown

    async def run(self) -> S:
        """Run steps, or wait while another process runs them, until the agent is done."""
        with self._health.running(is_scheduled=await can_suspend()):
            return await self._run()

    async def _run(self) -> S:
        try:
            answer = self._agent._db.call("GET", "agents/" + self._agent.name)
            self._since, self._generation = (
                AgentInfo.of(answer.json()).head,
                _generation(answer.headers.get("Hawser-Seen")),
            )
        except NotFound:
            self._since = 0
        while True:
            self._hold = Hold(self._agent._db, "claims", self._agent.name, self._ttl, {})
            self._hold._report = self._report
            self._hold._log_loss = functools.partial(log_loss, self._hold)
            self._health.monitor(self._hold)
            if self._stopped.is_set:
                raise OwnershipLost(f"{self._agent.name!r} is no longer being run")
            try:
                await self._hold._await_ownership(None)
                try:
                    return await self._work(Owned(self._agent._db, self._hold))
                finally:
                    self._hold.release()
                    if self._last_owned:
                        self._last_owned._cache.clear()  # the program may keep the handle
            except _Reclaim:
                log.info(
                    "claiming agent %r again so that its effect can be resolved", self._agent.name
                )
            except _Moved as moved:
                if not self._stopped.is_set:
                    log.warning("waiting to claim the agent again: %s", moved)
            except HawserError as error:
                if not self._transient(error):
                    raise
                await self._back_off(error)

    def _report(self) -> dict[str, Any]:
        """Return the agent's health report, which `hawser agent health` shows."""
        waits_for = (self._hold.waits_for if self._hold else "") or self._last_error
        return {
            "steps": self._steps,
            "waiting": bool(waits_for),
            "waits_for": waits_for,
            **self._warnings.report(),
            **self._health.report(),
        }

    def stop(self) -> None:
        """Stop :meth:`run`: release the agent, or stop waiting for it."""
        self._stopped.set()
        if self._hold:
            self._hold.release()

    async def _work(self, own: Owned) -> S:
        """Run steps for as long as this process owns the agent."""
        self._check_cluster(own)
        check_quarantine(own)
        log_takeover(own.hold)
        if self._last_owned and self._last_owned.head != own.head:
            self._commits = StepCommits(self._warnings)  # another owner may have completed the step
        self._conflicts.claim(own._last_save)
        self._last_owned = own
        own._cache.is_running = True
        newest = Version.of(own.hold._grant["version"]) if own.head else None
        self._unknown = None
        self._saved = await self._restore(own, newest) if newest else self._initial
        if newest and self._is_finished(newest):
            return self._decode()
        detector = self._health.pulse
        detector.own(*own.hold._epochs())
        if self._prepare:
            await self._ensure_version(own)
            self._voter = self._new_voter(own, self._prepare)
            voting = vote(self._voter, is_served=False, is_stored=self._stores_votes)
            spawn_background(voting, "hawserdb votes", is_scheduled=await can_suspend())
        while True:
            await self._between_steps(own, None)
            save = functools.partial(self._save, own, labels={})
            turn = Turn(
                own,
                self._begin_attempt(own),
                save,
                self._limit,
                lambda: block(self._ensure_version(own)),
                voter=self._voter,
                conflicts=self._conflicts,
            )
            try:
                with detector.stepping(is_retry=bool(self._last_error)), self._commits.attempt():
                    done = await self._run_step(turn)
            except StepConflict as conflict:
                await self._await_repeat(own, turn, conflict.clash)
                self._check(own)
                continue
            except Exception as error:
                self._check(own)  # the loss of the claim may have caused the error
                if rejects_fence(error) and not _is_confirmed(own.hold):
                    raise _Moved(error.detail) from error
                turn._has_failed = True
                turn._stream.reset()
                own.hold.progress(None)  # step_limit does not apply to the pause
                unknown = unknown_effect(error)  # such an effect is listed without a report
                if unknown and self._wait_for_resolution:
                    await self._between_steps(
                        own, functools.partial(self._await_resolution, own, unknown)
                    )
                elif self._transient(error):
                    if not unknown:
                        report_retried_error(own, error)
                    await self._between_steps(own, functools.partial(self._back_off, error, own))
                else:
                    if not unknown:
                        report_step_error(own, error)
                    self._commits.warn_of_skipped()
                    raise
                self._check(own)
                continue
            finally:
                own.hold.progress(None)
            self._commits.warn_of_skipped()
            try:
                await self._save(own, turn, {FINISHED: "true"} if done else {}, is_last=True)
            except HawserError as error:
                report_step_error(own, error)
                raise
            detector.saved()
            if done:
                return self._decode()

    def _new_voter(self, own: Owned, prepare: Prepare) -> Voter:
        return Voter(own, self._saved, self._state_schema, prepare, self._unknown)

    def _check_cluster(self, own: Owned) -> None:
        """Refuse to restart from the initial state if a new local cluster has replaced the old."""
        generation = _generation(own.hold._seen)
        is_new_cluster = generation and self._generation not in (0, generation)
        if is_new_cluster and not own.head and own._db._transport.is_local:
            raise HawserError(
                f"agent {own.name!r}: the cluster was replaced (`hawser dev` keeps no "
                "data without --data-dir); "
                "restart the program to use the new cluster",
                code="wrong_cluster",
            )
        self._generation = generation

    def _begin_attempt(self, own: Owned) -> S:
        """Return the state for a new attempt of a step."""
        withholding = self._conflicts.begin_attempt()
        if self._voter:
            self._voter.withhold(withholding)
        return self._state_for_step(own)

    async def _run_step(self, turn: Turn[S]) -> bool:
        """Run a step, and report whether it was the last. Raise StepConflict to repeat it."""
        state = turn._state
        try:
            try:
                with in_scope(turn._scope):
                    done = await resolve(self._step(turn)) is Done  # returned instead of raised
            except Done:
                done = True
            await turn._await_transactions()
            with state.saving():
                await turn._resume()  # the step may have left a wait unfinished
                state.check()
                state.end()
            turn._stream.close()
            await turn._flush()
            return done
        except BaseException as error:
            turn._step.has_failed = True
            # The step may have replaced or wrapped the exception of its conflict.
            if state.conflict and isinstance(error, (Exception, BaseExceptionGroup)):
                raise StepConflict(state.conflict) from None
            raise
        finally:
            turn._stream.close()
            state.end()

    async def _await_repeat(self, own: Owned, turn: Turn[S], clash: Clash) -> None:
        """Discard an attempt that conflicts with a commit, and back off if it was a repeat."""
        turn._has_failed = True
        turn._stream.reset()
        own.hold.progress(None)
        own._cache.forget_objects()  # the attempt may have left work running that changes them
        if not self._conflicts.record(clash):
            log.info("agent %r repeats its step: %s", own.name, clash.text)
            return
        log.warning("agent %r will repeat its step again shortly: %s", own.name, clash.text)
        await self._between_steps(own, functools.partial(self._pause_for_repeat, own))

    async def _pause_for_repeat(self, own: Owned) -> None:
        await self._sleep(self._next_pause(), own)

    async def _between_steps(
        self, own: Owned, pause: Callable[[], Awaitable[object]] | None
    ) -> None:
        """Call ``pause`` while transactions may change the saved state."""
        if not self._voter:
            if pause:
                await pause()
            return
        own.hold.progress(None)
        try:
            self._saved = await self._voter.between_steps(pause)
        except OwnershipLost as lost:
            raise _Moved(lost.detail) from lost

    async def _restore(self, own: Owned, newest: Version) -> bytes:
        """Return the newest state.

        If it is damaged or fails the check, roll the agent back to the newest usable version.
        """
        if is_blank(newest):
            return self._initial
        try:
            return await self._load(own, newest)
        except (Corrupt, Invalid) as error:
            bad = error
        for version in own.versions():
            if version.number == newest.number or is_blank(version):
                continue
            try:
                data = await self._load(own, version)
            except Corrupt, Invalid, VersionGone:
                continue
            log.error(
                "rolling back agent %r from version %d to %d: %s",
                own.name,
                newest.number,
                version.number,
                scrub(str(bad)),
            )
            own.pin(newest.number)  # keep the unusable version for inspection
            own.head = newest.number
            restored = own.rollback(version.number)
            if version.schema == self._schema:  # otherwise a migration has changed the data
                own._at(restored.number, own._seen, data, restored.schema, restored.labels)
            return data
        raise Corrupt(f"agent {own.name!r} has no usable version; nothing was written") from bad

    async def _load(self, own: Owned, version: Version) -> bytes:
        """Load a version, and return its migrated data. See :meth:`StateSchema.restore`."""
        stored = await self._read(own, version)
        is_own = self._content_type == _state.JSON and own._cache.has_encoded(
            stored, self._state_schema.kind
        )
        decode_own = functools.partial(self._decode_own, own, stored) if is_own else None
        with blocking() if version.schema != self._schema else contextlib.nullcontext():
            data, state, unknown = self._state_schema.restore(
                own.name, version, stored, self._migrations, decode_own
            )
        self._unknown, self._restored = (
            unknown or None,
            None if self._state_schema.check else (data, state),
        )
        return data

    async def _read(self, own: Owned, version: Version) -> bytes:
        query = {} if version.number == own.head else {"version": version.number}
        interrupt = Interrupt(now)
        own.hold._on_end.append(interrupt.abort)
        try:
            self._check(own)
            return await own._fetch(lambda data, _: data, query, interrupt=interrupt)
        except HawserError:
            self._check(own)  # the end of the claim may have caused the error
            raise
        finally:
            own.hold._on_end.remove(interrupt.abort)

    def _check(self, own: Owned) -> None:
        try:
            own.check()
        except OwnershipLost as lost:
            raise _Moved(lost.detail) from lost

    def _decode(self) -> S:
        """Return the saved state, as any other process would restore it."""
        state: S = self._state_schema.decode(self._saved)
        return state

    def _decode_own(self, own: Owned, data: bytes) -> S:
        """Decode a JSON state. If the handle has encoded it last, reuse its unchanged items."""
        state: S = own._cache.decode(data, self._state_schema.kind)
        return state

    def _state_for_step(self, own: Owned) -> S:
        """Return the saved state.

        A large JSON state reuses the unchanged items of the previous step's state.
        """
        restored, self._restored = self._restored, None
        if restored and restored[0] is self._saved:
            return restored[1]
        # A failed step may have left work running that still changes its items.
        if self._content_type == _state.JSON and not self._last_error:
            state = self._decode_own(own, self._saved)
        else:
            own._cache.forget_objects()
            state = self._decode()
        if self._unknown is not None:
            self._unknown.find(self._saved, state)
        return state

    def _is_finished(self, newest: Version) -> bool:
        """Report whether a step has finished the agent since this process began to wait.

        With ``once``, an earlier finish counts too.
        """
        is_later = (newest.resumes or newest.number) > self._since
        return is_finished(newest) and (self._once or is_later)

    async def _ensure_version(self, own: Owned) -> None:
        """Save the initial state as the first version, if the agent has none.

        An agent without a version disappears with its process, and answers to it would be dropped.
        """
        if not own.head:
            await self._write(own, self._initial, self._content_type, {}, Messages())
            self._conflicts.record_unchanged(own._last_save)

    async def _save(
        self, own: Owned, turn: Turn[S], labels: dict[str, str], *, is_last: bool = False
    ) -> None:
        """Save the state and messages of a step. If the save fails, the turn keeps its messages."""
        state = turn._state.value
        data, content_type = own._cache.encode(state, self._state_schema.kind)
        if self._unknown and content_type == _state.JSON:
            data = self._unknown.add(data, state)
        labels = labels | turn._stream.labels()
        # The voter's copy has the commits during the step's waits.
        change = Change(self._voter.saved if self._voter else self._saved, data, content_type)
        messages = turn._messages()
        with turn._step.saving(is_last=is_last, is_changed=data != change.before) as keeps_commits:
            commits = KEEP_COMMITS if keeps_commits else FORGET_COMMITS
            await self._write(own, data, content_type, labels, messages, commits)
            if keeps_commits:
                self._conflicts.record_unchanged(own._last_save)
            elif is_last:
                for txn in self._conflicts.record_end(own._last_save, change):
                    self._warnings.warn(SKIPPED_COMMIT, txn)
            else:
                self._conflicts.record_save(own._last_save, change)
        self._saved, self._pause = data, MIN_BACKOFF
        self._commits.saved()
        if self._voter:
            self._voter.saved = data
        self._steps, self._last_error = self._steps + 1, ""
        turn._forget()

    async def _write(
        self,
        own: Owned,
        data: bytes,
        content_type: str,
        labels: dict[str, str],
        messages: Messages,
        commits: Mapping[str, str] = KEEP_COMMITS,
    ) -> None:
        """Retry a save until it succeeds, fails permanently, or the claim is lost."""
        while True:
            try:
                own._save_encoded(
                    data,
                    content_type,
                    labels=labels,
                    schema=self._schema,
                    messages=messages,
                    commits=commits,
                )
            except Fenced as fenced:
                raise _Moved(fenced.detail) from fenced
            except NotFound as error:
                self._check(own)
                others = [
                    sent
                    for sent in messages.send
                    if ANSWERS not in sent[2] or sent[0] != error.agent
                ]
                if len(others) < len(messages.send):
                    # Drop the answers to an agent that no longer exists.
                    messages = dataclasses.replace(messages, send=others)
                elif error.agent and self._transient(error):
                    await self._back_off(error)
                else:
                    raise
            except HawserError as error:
                self._check(own)
                if error.code == "wrong_generation":
                    # The claim belongs to an earlier generation of the cluster.
                    raise _Moved(error.detail) from error
                if isinstance(error, Conflict) and error.version and error.version.txn:
                    own.hold._lose(
                        f"version {error.head}, which a previous owner voted for, "
                        "must be loaded first"
                    )
                    self._check(own)
                if error.retry == "never" and error.code != "txn_locked":
                    raise
                await self._back_off(error)
            else:
                return

    async def _back_off(self, error: Exception, own: Owned | None = None) -> None:
        """Wait before a retry.

        The backoff grows until a step is saved, and is at least the delay that a service requests.
        """
        requested = retry_after(error)
        when = f"in {requested:.0f} s" if requested > MAX_BACKOFF else "shortly"
        message = scrub(str(error))  # it becomes a part of the health report
        log.warning("agent %r will retry %s: %s", self._agent.name, when, message)
        reason = (
            f"no agent {error.agent}" if isinstance(error, NotFound) and error.agent else message
        )
        self._last_error = shorten(reason, MAX_REASON) or type(error).__name__
        await self._sleep(max(self._next_pause(), requested), own)

    def _next_pause(self) -> float:
        pause, self._pause = self._pause, min(2 * self._pause, MAX_BACKOFF)
        return with_jitter(pause)

    async def _sleep(self, seconds: float, own: Owned | None) -> bool:
        """Wait, and report whether the time passed without a stop or the loss of the claim."""
        end, logged = now() + seconds, now()
        while not await self._stopped.wait(max(min(end - now(), POLL), 0)):
            if own and own.hold._reason:
                break
            if now() >= end:
                return True
            if own and not own.hold.lease and now() - logged > MAX_BACKOFF:
                # `hawser agent run` treats a lack of output as a hang.
                log.warning("agent %r will retry in %.0f s", own.name, end - now())
                logged = now()
        return False

    async def _await_resolution(self, own: Owned, unknown: EffectUnknown) -> None:
        """Wait until an effect with an unknown outcome is resolved, or until the claim ends."""
        log.warning("agent %r is waiting for an effect to be resolved: %s", own.name, unknown)
        wait = ResolutionWait(own, unknown)
        self._last_error = shorten(wait.reason, MAX_REASON)
        pause = self._next_pause()
        while await self._sleep(pause, own) and wait.is_open():
            if wait.needs_release:
                raise _Reclaim
            pause = POLL
