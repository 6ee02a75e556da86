# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Runs the steps and votes of one due agent, for :meth:`Hawser.serve`."""

from __future__ import annotations

import contextlib
import dataclasses
import datetime
import functools
import math
from collections.abc import Callable, Mapping
from typing import Any, TypeVar

from .._base.errors import HawserError, Invalid, Unavailable, VoteNo
from .._base.jitter import with_jitter
from .._base.monotonic import now
from .._base.version import FINISHED, Version, is_finished
from .._base.wake import QUEUE, WAKE, finite_seconds, millis
from .._leases.takeover import log_takeover
from .._store.agent import Owned
from .._store.message import ANSWERS, MAX_PAGE, NO_MESSAGES, Message, Messages
from .._store.step import KEEP_COMMITS
from .._tasks.scheduler import spawn_background
from .._tasks.waits import can_suspend
from .._workers.health import HealthMonitor
from .._workers.queue import CONCURRENCY, LIMIT, LISTEN, RATE, TOPIC, Grant
from .claim_votes import vote
from .conflicts import Conflicts
from .full_inbox import InboxWait, Slot
from .kept_states import MAX_GRANTED, KeptStates
from .prepare import Prepare
from .question import MAX_CONSUMED
from .run import Runner, Turn, log
from .step_state import StepConflict
from .stored_votes import StoredVotes
from .votes import Voter

S = TypeVar("S")

MIN_DELAY, MAX_DELAY = 0.5, 60.0  # seconds before a step is retried
# Seconds after which a claim starts no further step, so that a busy agent does not starve the
# others.
TIME_SLICE = 1.0
# The messages that come with a claim, which may end after one step. Each further page is twice as
# long as its predecessor.
FIRST_PAGE = 4
KEPT_LABELS = (QUEUE, TOPIC, LISTEN, LIMIT, CONCURRENCY, RATE)
# A save in the middle of a step keeps the agent due with the wake time 0. This label then holds the
# real wake time, or "none".
UNFINISHED = "hawser.unfinished"
# Marks an unfinished step that a message has caused. The step is repeated before the wake time is
# handled.
UNFINISHED_MESSAGE = "hawser.unfinished-message"
# The number of consecutive claims that saved without finishing any work. Saves reset the cluster's
# own count of failures.
RETRIES = "hawser.retries"
# The labels that a stored vote copies from the previous version.
VOTED_LABELS = (*KEPT_LABELS, WAKE, UNFINISHED, UNFINISHED_MESSAGE, RETRIES)


def retry_delay(failures: int) -> float:
    """Return the seconds before the next attempt, after a number of earlier failures."""
    return with_jitter(min(MIN_DELAY * 2 ** min(failures, 10), MAX_DELAY))


def _number(label: str | None) -> float | None:
    """Parse a numeric label. Like the cluster, ignore a malformed one."""
    try:
        number = float(label or "")
    except ValueError:
        return None
    return number if math.isfinite(number) else None


def _precedes(message: Message, wake: float) -> bool:
    """Report whether a message arrived before a wake time.

    Both times are on the cluster's clock.
    """
    return message.sent_at.timestamp() < wake / 1000


def _voted_labels(labels: Mapping[str, str]) -> dict[str, str]:
    return {name: labels[name] for name in VOTED_LABELS if name in labels}


def _refuse_as_finished(*_: object) -> None:
    raise VoteNo("the agent has finished")


class ServeTurn(Turn[S]):
    """The argument of a step of :meth:`Hawser.serve`: a :class:`Turn` with a wake time."""

    woke: bool = False
    """Whether the agent's wake time has come. The save after this step clears that wake time."""
    _wake: float | None  # the next wake time, in ms since 1970

    def sleep_until(self, time: datetime.datetime | float | None) -> None:
        """Set the time of the agent's next step, and replace any earlier wake time.

        It is saved with this step. The call returns at once. Messages still cause steps before that
        time.

        Args:
            time: A ``datetime``, or seconds since 1970. None cancels the wake time.

        Raises:
            Invalid: ``time`` is not a time.
        """
        if isinstance(time, datetime.datetime):
            time = time.timestamp()
        self._wake = (
            None
            if time is None
            else millis(finite_seconds(time, "a datetime, seconds since 1970 or None"))
        )

    def sleep_for(self, duration: datetime.timedelta | float) -> None:
        """Set the wake time relative to :meth:`Turn.now`. See :meth:`ServeTurn.sleep_until`.

        Args:
            duration: A ``timedelta``, or seconds.

        Raises:
            Invalid: ``duration`` is not a duration.
        """
        if isinstance(duration, datetime.timedelta):
            duration = duration.total_seconds()
        seconds = finite_seconds(duration, "a timedelta or seconds")
        self.sleep_until(self.now().timestamp() + seconds)

    def receive(self, *, timeout: float | None = None) -> Message | None:
        """Return the agent's next message, which the save after this step consumes.

        Args:
            timeout: The seconds to wait for a message. By default the call does not wait.

        Returns:
            The message. None if the inbox is empty, or if the step has taken the 100 messages that
            one save can consume. Without a timeout also None if the message arrived after the wake
            time, whose step comes first.
        """
        return None if self._is_full() else super().receive(timeout=timeout or 0)

    def _voting(self) -> Voter:
        raise Invalid("a step of serve() cannot wait for a transaction: pass a function to wait()")

    def _is_full(self) -> bool:
        return len(self._step.consumed) >= MAX_CONSUMED

    def _receives_at_once(self) -> bool:
        """Report whether :meth:`receive` needs neither a request nor a wait for the voter."""
        own = self.agent
        is_known = isinstance(own, _DueAgent) and own._first_unread(own._taken) is not None
        return self._is_full() or (is_known and not self._state.voter)


class _DueAgent(Owned):
    """An owned agent that reads the messages of its grant without a request."""

    def __init__(self, grant: Grant) -> None:
        super().__init__(grant.own._db, grant.own.hold)
        self._cache.is_running = True
        self._unread = grant.messages  # the oldest messages of the inbox
        self._has_more = grant.has_more_messages  # whether further messages are known to exist
        self._page = FIRST_PAGE
        # Returns the wake time that later messages wait for.
        self._next_wake: Callable[[], float | None] = lambda: None

    async def _next_message(self, timeout: float | None) -> Message | None:
        message, wake = await super()._next_message(timeout), self._next_wake()
        return (
            message if timeout or not message or wake is None or _precedes(message, wake) else None
        )

    def _may_search(self, base: bytes) -> bool:
        return len(base) > MAX_GRANTED or super()._may_search(base)

    async def _await_inbox(self, after: int, wait: float, **options: Any) -> list[Message]:
        if options.get("only_answers"):
            return await super()._await_inbox(after, wait, **options)
        self.check()
        if known := [message for message in self._unread if message.number > after]:
            return known
        limit = min(2 * self._page, MAX_PAGE)
        page = await super()._await_inbox(after, wait, **{**options, "limit": limit})
        self._has_more = len(page) == limit
        if page:
            last = self._unread[-1].number if self._unread else 0
            self._unread = self._unread + [message for message in page if message.number > last]
            self._page = limit
        return page

    def _save_encoded(
        self, data: bytes, content_type: str, *, messages: Messages = NO_MESSAGES, **options: Any
    ) -> Version:
        version = super()._save_encoded(data, content_type, messages=messages, **options)
        self._unread = [
            message for message in self._unread if message.number not in messages.consume
        ]
        return version

    def _first_unread(self, after: int = 0) -> Message | None:
        """Return the oldest known message after a number that is not an answer."""
        return next((m for m in self._unread if m.number > after and ANSWERS not in m.labels), None)

    async def _read_first(self) -> Message | None:
        """Read the inbox up to its oldest message that is not an answer, and return it."""
        while not (first := self._first_unread()):
            if not await self._await_inbox(self._unread[-1].number if self._unread else 0, 0):
                break
        return first


class DueRunner(Runner[S]):
    """Runs steps under one claim that :meth:`Hawser.serve` has got from the queue."""

    def __init__(
        self,
        grant: Grant,
        step: Callable[[Any], object],
        slot: Slot,
        conflicts: Conflicts,
        states: KeptStates,
        *,
        start: S,
        limit: float | None,
        schema: str,
        migrations: Mapping[str, Callable[[Any], Any]],
        check: Callable[[Any], object] | None,
        prepare: Prepare | None,
        stored_votes: bool,
    ) -> None:
        grant.own = self._own = own = _DueAgent(grant)
        # An agent has no standby, so only the limit ends a hang.
        health = HealthMonitor(own, failover=False, limit=limit)
        options: dict[str, Any] = {"check": check, "prepare": prepare, "health": health}
        super().__init__(
            own._db,
            own.name,
            step,
            start,
            own.hold.ttl,
            False,
            limit,
            lambda _: False,
            schema,
            migrations,
            stored_votes=stored_votes,
            **options,
        )
        self._grant, self._clock, self._hold = grant, own._db._clock, own.hold
        labels = grant.version.labels
        self._kept = {name: labels[name] for name in KEPT_LABELS if name in labels}
        self._wake = _number(labels.get(UNFINISHED, labels.get(WAKE)))
        self._is_unfinished, self._is_in_message = (
            UNFINISHED in labels,
            UNFINISHED_MESSAGE in labels,
        )
        self._slot, self._states = slot, states
        self._has_waited = False  # whether a save has waited for an inbox
        self._conflicts = conflicts
        conflicts.claim(own._last_save)
        self._handled = -math.inf  # the last wake time that a step has handled under this claim
        # No unread message is older than this time. Such a grant shows that the inbox was empty
        # after the wake time.
        is_empty = grant.reason == "wake" and not (
            grant.failures or grant.messages or grant.has_more_messages or self._is_unfinished
        )
        self._empty_until = self._wake if is_empty and self._wake is not None else -math.inf
        self.retries = max(int(_number(labels.get(RETRIES)) or 0), 0)

    async def vote(self, may_wait: Callable[[], bool]) -> None:
        """Run one round of stored votes, and no step. See :meth:`StoredVotes.vote_on_demand`."""
        own, version = self._own, self._grant.version
        own.hold.progress(self._limit)
        if self._prepare and not is_finished(version):
            self._saved, prepare = await self._restore(own, version), self._prepare
        else:
            self._saved, prepare = self._initial, _refuse_as_finished
        await StoredVotes(self._new_voter(own, prepare)).vote_on_demand(may_wait, self._limit)

    def _new_voter(self, own: Owned, prepare: Prepare) -> Voter:
        voter = super()._new_voter(own, prepare)
        voter.labels = _voted_labels(self._grant.version.labels)
        return voter

    async def serve(self) -> float | None:
        """Run steps while the agent has work.

        Return the seconds to postpone the agent, or None. Raise the error of a step.
        """
        own, failures = self._own, self._grant.failures
        if self._grant.reason == "expired" and failures > 1:
            # A step that keeps hanging or crashing must not stay first in line.
            return retry_delay(failures - 2)
        own.hold._report = self._report
        self._health.monitor(own.hold)
        if self._grant.reason == "expired":
            log_takeover(own.hold)
        with self._health.running(is_scheduled=await can_suspend()):
            own.hold.progress(self._limit)  # the program's check and migrations can hang too
            self._saved = await self._restore(own, self._grant.version)
            own.hold.progress(None)
            if self._prepare:
                self._voter = self._new_voter(own, self._prepare)
                voting = vote(self._voter, is_served=True, is_stored=self._stores_votes)
                spawn_background(voting, "hawserdb votes", is_scheduled=await can_suspend())
            end = None
            while not self._slot.is_stopped() and (end is None or now() < end):
                end = end or now() + TIME_SLICE
                if own._has_more and self._kept.get(LISTEN) != "false":
                    await own._read_first()
                woke, first = await self._is_wake_next(), self._first_message()
                if not (woke or first or self._is_unfinished):
                    await self._drop_answers()
                    break
                if await self._take_turn(woke, None if woke or self._is_unfinished else first):
                    break
                if first and self.retries:
                    return self._defer_message(first.number)
                if self._has_waited:  # other agents may have taken the slot
                    break
        return None

    def keep_state(self) -> None:
        """Pass the claim's last version on to the agent's next claim in this worker."""
        self._states.keep_claim(self._own.name, self._own._cache)

    def _first_message(self) -> Message | None:
        return None if self._kept.get(LISTEN) == "false" else self._own._first_unread()

    async def _is_wake_next(self) -> bool:
        """Report whether the wake time has come, and no message has arrived before it.

        The next step then handles the wake time.
        """
        wake, first = self._wake, self._first_message()
        if wake is None or (self._is_unfinished and self._is_in_message):
            return False
        if wake > 1000 * self._clock() and (not first or _precedes(first, wake)):
            return False
        if self.retries:
            # The step for the wake time is unfinished, or the last step has left its message
            # unread.
            return True
        if not first and wake > self._empty_until and self._kept.get(LISTEN) != "false":
            first = await self._own._read_first()
            self._empty_until = self._empty_until if first else wake
        # A wake time that never advances must not starve the messages.
        return not first or (wake > self._handled and not _precedes(first, wake))

    async def _take_turn(self, woke: bool, cause: Message | None) -> bool:
        """Run and save a step, and report whether the claim has no further step.

        ``cause`` is the message that alone caused the step.
        """
        own, wake = self._own, self._wake
        while True:
            await self._between_steps(own, None)
            # A save in the middle of the step may have replaced the wake time that has come.
            turn = self._new_turn(woke and self._wake == wake)
            try:
                done = await self._run_turn(turn)
                break
            except StepConflict as conflict:
                await self._await_repeat(own, turn, conflict.clash)
            own.check()
            if self._slot.is_stopped():
                return True
        self._commits.warn_of_skipped()
        is_ignored = (
            cause and cause is own._first_unread() and cause.number not in turn._step.consumed
        )
        retries = self.retries + 1 if is_ignored else 0
        await self._save(
            own,
            turn,
            {**self._labels(turn._wake, retries), **({FINISHED: "true"} if done else {})},
            is_last=True,
        )
        turn._state.release(functools.partial(self._state_schema.decode, self._saved))
        self._wake, self._is_unfinished, self.retries = turn._wake, False, retries
        return done

    def _new_turn(self, woke: bool) -> ServeTurn[S]:
        own = self._own
        turn: ServeTurn[S] = ServeTurn(
            own,
            self._begin_attempt(own),
            functools.partial(self._save_unfinished, self.retries + 1),
            self._limit,
            voter=self._voter,
            conflicts=self._conflicts,
        )
        turn.woke, turn._wake = woke, None if woke else self._wake
        turn._questions.waiting = self._slot.free
        # A failed step would be repeated, with all of its calls, until the events expire.
        turn._stream.drops_if_full = True
        if woke and self._wake is not None:
            self._handled = self._wake
            self._clock.observe(self._wake, -math.inf)  # a later message can precede the estimate
        pending = turn._wake if turn._wake is not None and turn._wake > self._handled else None
        own._next_wake = lambda: pending if turn._wake == pending else None
        return turn

    async def _run_turn(self, turn: ServeTurn[S]) -> bool:
        own = self._own
        try:
            with self._health.pulse.stepping(is_retry=False), self._commits.attempt():
                return await self._run_step(turn)
        finally:
            # An effect that the step has left running must not set a deadline.
            turn._has_failed = True
            # Breaks the reference cycle, so that the state is freed at once.
            own._next_wake = lambda: None
            own.hold.progress(None)

    async def _pause_for_repeat(self, own: Owned) -> None:
        """Back off under the claim. Other agents may use the slot meanwhile."""
        with contextlib.ExitStack() as stack:
            with contextlib.suppress(Unavailable):
                stack.enter_context(self._slot.free())
            await super()._pause_for_repeat(own)

    async def _save(
        self, own: Owned, turn: Turn[S], labels: dict[str, str], *, is_last: bool = False
    ) -> None:
        await super()._save(own, turn, labels, is_last=is_last)
        if self._voter:
            self._voter.labels = _voted_labels(labels)

    async def _write(
        self,
        own: Owned,
        data: bytes,
        content_type: str,
        labels: dict[str, str],
        messages: Messages,
        commits: Mapping[str, str] = KEEP_COMMITS,
    ) -> None:
        """Save, and keep the claim and the result while a recipient's inbox is full."""
        if not messages.send:
            await super()._write(own, data, content_type, labels, messages, commits)
            return
        messages = dataclasses.replace(messages, waits_for_inbox=False)
        recipients = [own._db._name_of(to) for to, _, _ in messages.send]
        is_last = UNFINISHED not in labels
        with InboxWait(own, self._slot, recipients, self._voter, is_last=is_last) as wait:
            await wait.let_others_go_first()
            while True:
                try:
                    await super()._write(own, data, content_type, labels, messages, commits)
                except HawserError as error:
                    if error.reason_code != "inbox_full":
                        wait.pass_turn()
                        raise
                    await wait.pause(error)
                else:
                    wait.pass_turn()
                    self._has_waited |= wait.has_waited
                    return

    async def _save_unfinished(self, retries: int, turn: Any) -> None:
        """Save in the middle of a step.

        The step must be repeated after a failure, although its message may be consumed.
        """
        wake = self._wake if turn._wake is None and turn.woke else turn._wake
        labels = {
            UNFINISHED: "none" if wake is None else f"{wake:.0f}",
            **({} if turn.woke else {UNFINISHED_MESSAGE: "true"}),
        }
        await self._save(self._own, turn, {**self._labels(0, retries), **labels})
        self._wake = wake  # for a repeat under this claim

    def _labels(self, wake: float | None, retries: int) -> dict[str, str]:
        return {
            **self._kept,
            **({} if wake is None else {WAKE: f"{wake:.0f}"}),
            **({RETRIES: str(retries)} if retries else {}),
        }

    def _defer_message(self, number: int) -> float:
        """Return the delay for a message that a step did not receive.

        The delay ends at the wake time.
        """
        log.warning(
            "the step of agent %r did not receive message %d, and will run again later",
            self._own.name,
            number,
        )
        delay = retry_delay(self.retries - 1)
        return delay if self._wake is None else min(delay, self._wake / 1000 - self._clock())

    async def _drop_answers(self) -> None:
        """Consume late answers. No step receives them, so they would keep the agent due."""
        late = [message.number for message in self._own._unread if ANSWERS in message.labels][
            :MAX_CONSUMED
        ]
        if late:
            await self._write(
                self._own,
                self._saved,
                self._content_type,
                self._labels(self._wake, 0),
                Messages(late),
            )

    async def _read(self, own: Owned, version: Version) -> bytes:
        if version.number != own.head:
            return await super()._read(own, version)
        kept = self._states.take(own.name)
        base = kept.held() if kept and kept.data else None
        if kept and kept.cache:
            own._cache = kept.cache
        if base and base.sha256 == version.sha256:
            own._at(own.head, own._seen or "", base.data, version.schema, version.labels)
            return base.data

        def follow(data: bytes, _: str) -> bytes:
            own._cache.follow(data)
            return data

        return await self._grant.fetch(follow, base)

    def _decode_own(self, own: Owned, data: bytes) -> S:
        own._cache.forget_shared()  # an earlier step or the check may have kept a part
        return super()._decode_own(own, data)

    async def _back_off(self, error: Exception, own: Owned | None = None) -> None:
        raise error  # the agent waits in the queue instead, where it needs no thread
