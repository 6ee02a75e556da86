# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Votes in the leader's memory for an agent that this process owns."""

from __future__ import annotations

import functools
import hashlib
import math

from .._base.errors import OwnershipLost, from_problem
from .._base.version import moment
from .._tasks.scheduler import blocking
from .._tasks.waits import Notifier, Wait
from .stored_votes import StoredVotes
from .vote_chain import Base, Chain
from .vote_session import Link, LinkMail, Mail, Mailbox
from .votes import Voter


async def vote(voter: Voter, *, is_served: bool, is_stored: bool) -> None:
    """Vote until the claim ends. Store the votes if ``is_stored``, or if the cluster needs it."""
    if is_stored:
        await StoredVotes(voter).run(is_served=is_served)
    else:
        await ClaimVotes(voter).run(is_served=is_served)


class ClaimVotes:
    """Answers the asks of one claim in rounds, between which its steps run.

    A round holds the states from its first answer until no vote is open.
    """

    def __init__(self, voter: Voter) -> None:
        self._voter = voter
        self._own = own = voter.own
        self._has_news = Notifier()
        self._mailbox = Mailbox(own._db, own.name, own.hold.fence, self._has_news.notify)
        self._chain = Chain(self._mailbox, own.name, voter.preparer)
        self._link: Link | None = None
        self._is_supported = True
        self._is_ready = False  # whether the first step has no further asks to wait for
        self._is_in_round = False
        self._result_at = ""  # the cluster's time at the round's last done or void
        # The highest attempt that belongs to a round for which a step waits. An attempt is at most
        # the time of its transaction's arrival, in microseconds.
        self._cutoff = math.inf

    async def run(self, *, is_served: bool) -> None:
        """Vote until the claim ends."""
        self._own.hold._on_end.append(self._has_news.notify)
        try:
            self._mailbox.open()
            while True:
                await self._vote_in_memory()
                stored = StoredVotes(self._voter)
                await stored.run(is_served=is_served, should_end=self._mailbox.has_mail)
                self._is_supported = True
        except BaseException as error:  # the step must not wait for a voter that has ended
            self._voter.fail(error)
        finally:
            self._mailbox.close(has_asks=bool(self._chain.asks or self._chain.votes))
            self._own.hold._on_end.remove(self._has_news.notify)

    async def _vote_in_memory(self) -> None:
        """Vote until the cluster turns out to have only stored votes."""
        while self._is_supported:
            wait = Wait()
            self._has_news.add(wait)  # before the checks, so that no notification is missed
            if self._chain.asks:
                self._voter.changed.add(wait)
            try:
                self._voter.check()
                wait.timeout = self._advance()
                if wait.timeout:
                    self._chain.defer()
                    await wait
            finally:
                self._has_news.discard(wait)
                self._voter.changed.discard(wait)

    def _advance(self) -> float:
        """Take one action and return 0, or return the max seconds to wait for a change."""
        voter, chain = self._voter, self._chain
        if messages := self._mailbox.take():
            for message in messages:
                self._handle(message)
            self._update_cutoff()
            return 0
        self._update_cutoff()
        if chain.can_answer() and chain.asks[0].request.attempt <= self._cutoff:
            if delay := voter.begin_round():
                return delay
            self._is_in_round = True
            self._answer()
            return 0
        if voter.is_wanted and self._is_ready and not chain.votes:
            self._is_in_round = False
            self._result_at = ""
            self._cutoff = math.inf
            voter.end_round(is_wanted=bool(chain.asks))
            return 0
        return math.inf

    def _update_cutoff(self) -> None:
        """Leave newer transactions for the next round once a step waits, so neither starves."""
        if not self._voter.is_closing:
            self._cutoff = math.inf
        elif self._result_at and self._cutoff == math.inf:
            self._cutoff = 1e6 * moment(self._result_at).timestamp()

    def _answer(self) -> None:
        own, voter = self._own, self._voter
        if not self._chain.votes:
            voter.require_head(self._chain.asks[0].head)
        is_stored = own.head != own.hold._grant["head"] or self._is_grant_stored
        with blocking():  # prepare may depend on other agents of this process
            self._chain.answer(Base(own.head, voter.states(), is_stored), own.check)

    @functools.cached_property
    def _is_grant_stored(self) -> bool:
        """Whether the saved state is that of the claim's first version, without a migration."""
        version = self._own.hold._grant.get("version") or {}
        return hashlib.sha256(self._voter.saved).hexdigest() == version.get("sha256")

    def _handle(self, message: Mail) -> None:
        voter, chain = self._voter, self._chain
        match message["type"]:
            case "ask" | "done" | "void" if self._link:
                if self._is_in_round and message["type"] != "ask":
                    self._result_at = message["machine_time"]
                states = chain.handle(self._link, message)
                if states and message["type"] == "done":
                    voter.commit(states, message["version"], message["seen"], voter.own._known.wake)
            case "ready":
                self._is_ready = True
                if not chain.votes:
                    voter.require_head(message.get("head", 0))
            case "refused":
                raise from_problem(message)
            case "error":
                raise message["error"]
            case "opened" | "closed" | "unsupported":
                self._change_link(message)

    def _change_link(self, message: LinkMail) -> None:
        chain = self._chain
        chain.asks.clear()
        self._link = message["link"]
        self._is_supported = message["type"] != "unsupported"
        if self._link:
            self._mailbox.attach(self._link, chain.open_votes())
            return
        self._is_ready = True  # an outage of the session must not stop the steps
        if chain.votes and not self._is_supported:
            raise OwnershipLost("the cluster cannot report the outcome of the agent's votes")
