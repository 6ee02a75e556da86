# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Votes in the leader's memory for the agents of a served prefix that have no owner."""

from __future__ import annotations

import collections
import dataclasses
import math
import threading
from collections.abc import Callable, Mapping
from concurrent.futures import Future
from typing import Any

from .._base.errors import Corrupt, Invalid, OwnershipLost, from_problem
from .._base.monotonic import now
from .._base.version import Version
from .._codec import state as _state
from .._codec.schema import Format, StateSchema, is_blank
from .._store.agent import Client, HeldVersion
from .._store.reader import read_as_step
from .._tasks.calls import in_thread
from .._tasks.scheduler import blocking, spawn_background
from .._tasks.waits import Notifier, block
from .._workers.queue import PAUSE, TEMPORARY
from .kept_states import KeptStates
from .prepare import Preparer, States, log
from .run import Runner
from .vote_chain import Ask, Base, Chain, Member
from .vote_mail import ChainMail
from .vote_session import Link, Mail, Mailbox


class ServedVotes:
    """Answers the asks for one prefix, for up to ``concurrency`` agents at a time.

    ``options`` are those of :class:`DueRunner`. ``use_stored`` is called with whether the cluster
    has only stored votes.
    """

    def __init__(
        self,
        db: Client,
        prefix: str,
        concurrency: int,
        ttl: float,
        use_stored: Callable[[bool], None],
        is_scheduled: bool,
        states: KeptStates,
        options: Mapping[str, Any],
    ) -> None:
        self._db = db
        self._concurrency = concurrency
        self._use_stored = use_stored
        self._is_scheduled = is_scheduled
        self._states = states  # also keeps the idle agents
        self._loader = _Loader(db, ttl, options)
        self._preparer = Preparer(self._loader.state_schema, options["prepare"])
        self._has_news = Notifier()
        self._mailbox = Mailbox(db, prefix, "", self._has_news.notify)
        self._is_stopped = False
        self._attaches_at = math.inf  # when a refused attach is repeated
        self._changed = threading.Condition()  # guards the fields below
        self._link: Link | None = None
        self._active: dict[str, Member] = {}  # the agents with asks or open votes
        self._queue: collections.deque[Member] = collections.deque()  # agents that need a slot
        self._answering = 0  # the agents that have a slot
        self._slots = 0  # the running calls of _answer_queued

    def run(self) -> None:
        """Vote until :meth:`stop`. Raise the error if the cluster permanently refuses that."""
        try:
            self._mailbox.open()
            while not self._is_stopped:
                for message in self._mailbox.take():
                    self._handle(message)
                self._start_slots()
                if self._link and now() >= self._attaches_at:
                    self._attaches_at = math.inf
                    self._mailbox.attach(self._link)
                timeout = self._attaches_at - now()
                block(self._has_news.wait_for(self._has_work, timeout))
        finally:
            self.stop()

    def _has_work(self) -> bool:
        return self._is_stopped or self._mailbox.has_mail()

    def stop(self) -> None:
        """Withdraw the undecided votes, so that another worker is asked."""
        self._is_stopped = True
        self._mailbox.close(has_asks=True)
        self._has_news.notify()

    def join(self, timeout: float) -> None:
        """Wait up to ``timeout`` seconds for the calls of prepare that are still running."""
        with self._changed:
            self._changed.wait_for(lambda: not self._slots, timeout)

    def _handle(self, message: Mail) -> None:
        match message["type"]:
            case "ask" | "done" | "void":
                with self._changed:
                    self._pass_on(message)
            case "refused" if message["code"] in TEMPORARY:
                log.warning(
                    "cannot vote under %r, retrying: %s", message["agent"], message["detail"]
                )
                self._attaches_at = now() + PAUSE
            case "refused":
                raise from_problem(message)
            case "error":
                raise message["error"]
            case "opened" | "closed" | "unsupported":
                with self._changed:
                    self._link = message["link"]
                    self._active.clear()
                    self._queue.clear()
                self._attaches_at = -math.inf if self._link else math.inf
                self._use_stored(message["type"] == "unsupported")

    def _pass_on(self, message: ChainMail) -> None:
        name = message["agent"]
        member = self._active.get(name)
        if not member and self._link and message["type"] == "ask":
            kept = self._states.get(name)
            member = kept.member if kept else None
            if not member or member.link is not self._link:
                member = Member(name, self._link, Chain(self._mailbox, name, self._preparer))
            self._active[name] = member
        if member and member.held is not None:
            member.held.append(message)
        elif member:
            member.handle(message)
            self._place(member)

    def _place(self, member: Member) -> None:
        """Queue an agent that can answer an ask, and keep an agent that has nothing open."""
        chain = member.chain
        if chain.can_answer():
            member.held = []
            self._queue.append(member)
        elif chain.asks or chain.votes:
            chain.defer()
        else:
            self._states.keep_member(self._active.pop(member.name))

    def _start_slots(self) -> None:
        with self._changed:
            missing = min(self._answering + len(self._queue), self._concurrency) - self._slots
        for _ in range(missing):
            with self._changed:
                self._slots += 1
            spawn_background(
                self._answer_queued(), "hawserdb votes", is_scheduled=self._is_scheduled
            )

    async def _answer_queued(self) -> None:
        member = None
        with blocking():  # prepare may depend on other agents of this process
            while member := self._next_member(member):
                try:
                    self._answer(member)
                except BaseException as error:  # not even sys.exit() may stop the other agents
                    if member.chain.asks and not self._is_stopped:
                        member.chain.fail("the vote", error)

    def _next_member(self, previous: Member | None) -> Member | None:
        """Return the next agent that can answer an ask, or free the caller's slot."""
        with self._changed:
            if previous:
                self._answering -= 1
                self._catch_up(previous)
            while self._queue and not self._is_stopped:
                member = self._queue.popleft()
                if not member.held:
                    self._answering += 1
                    return member
                self._catch_up(member, is_first=True)
            self._slots -= 1
            self._changed.notify_all()
            return None

    def _catch_up(self, member: Member, *, is_first: bool = False) -> None:
        """Handle an agent's held messages. With ``is_first``, it keeps its place in the queue."""
        if member.link is not self._link:
            return
        held, member.held = member.held or [], None
        for message in held:
            member.handle(message)
        self._place(member)
        if is_first and member.held is not None:
            self._queue.rotate(1)

    def _answer(self, member: Member) -> None:
        ask, base = member.chain.asks[0], member.base
        if not base or (ask.head > base.number and not member.chain.votes):
            kept = self._states.get(member.name)
            held = kept.held() if kept and kept.data else None
            base = member.base = self._loader.load(member.name, ask, held)
        member.chain.answer(base, self._check)

    def _check(self) -> None:
        if self._is_stopped:
            raise OwnershipLost("serve has stopped")


class _Loader:
    """Loads the states of unclaimed agents as their steps would get them."""

    def __init__(self, db: Client, ttl: float, options: Mapping[str, Any]) -> None:
        self._db = db
        self._ttl = ttl
        self._start = options["start"]
        self._migrations = options["migrations"]
        self._limit: float | None = options["limit"]
        self._initial, content_type = _state.encode_state(self._start)
        self._check = check = options["check"]
        self.state_schema = StateSchema(
            content_type, _state.kind_of(self._start), options["schema"], None
        )
        if check:  # a hung check must not keep its slot
            self.state_schema = dataclasses.replace(
                self.state_schema, check=lambda state: in_thread(check, state).result(self._limit)
            )

    def load(self, name: str, ask: Ask, held: HeldVersion | None) -> Base:
        """Load the version that an ask names, or only its changes since ``held``.

        If it is damaged or fails the check, roll the agent back and raise the error. The leader
        then asks again.
        """
        is_migrated = ask.schema != self.state_schema.schema
        try:
            reading: Future[Base] = in_thread(self._read, name, ask, held, is_here=not is_migrated)
            return reading.result(self._limit)
        except Corrupt, Invalid:
            in_thread(self._roll_back, name).result(self._limit)
            raise

    def _read(self, name: str, ask: Ask, held: HeldVersion | None) -> Base:
        agent = self._db.agent(name)
        stored, content_type = agent._load(lambda *found: found, version=ask.head, base=held)
        if not stored:
            newest = agent.show().version
            if not newest or newest.number != ask.head:
                raise OwnershipLost(f"version {ask.head} is no longer the newest")
            if is_blank(newest):
                return Base(ask.head, States(self._initial, self._initial, False), is_stored=False)
        version = Format(ask.head, ask.schema, content_type)
        data, _, unknown = self.state_schema.restore(name, version, stored, self._migrations)
        return Base(ask.head, States(data, data, bool(unknown)), is_stored=data is stored)

    def _roll_back(self, name: str) -> None:
        """Claim an agent, and roll it back to its newest usable version.

        A claim withdraws the ask, so that a failure would not reach the transaction. The search for
        that version therefore comes first.
        """
        agent, schema = self._db.agent(name), self.state_schema.schema
        read_as_step(agent, self._start, schema, self._migrations, self._check)
        runner = Runner(
            self._db,
            name,
            lambda _: None,
            self._start,
            self._ttl,
            False,
            self._limit,
            lambda _: False,
            schema,
            self._migrations,
            check=self._check,
        )
        with agent.claim(ttl=self._ttl, timeout=0) as own:
            own.hold.progress(self._limit)
            if newest := own.hold._grant.get("version"):
                block(runner._restore(own, Version.of(newest)))
