# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Answers the leader's asks for one agent, and keeps the votes until they are decided."""

from __future__ import annotations

import base64
import collections
import hashlib
import secrets
from collections.abc import Callable
from dataclasses import dataclass
from typing import NamedTuple

from .._base.errors import HawserError
from .._base.monotonic import now
from .._codec import delta as _delta
from .._store.message import payload_of
from .prepare import NextStates, Preparer, States, TxnRequest, failure_text, log, reason_against
from .vote_mail import AskMail, Ballot, BallotKind, ChainMail, OpenVote, Vote
from .vote_session import Link, Mailbox

# In bytes: the limit of a state or a patch in a message, and the range of states that get a patch.
MAX_INLINE = 64 << 10
MIN_PATCHED, MAX_PATCHED = 1 << 10, 8 << 20
MAX_OPEN_BYTES = 32 << 20  # of the states in one agent's open votes
# The failures after which an answer has the whole state, because the node may reject the patch.
MAX_PATCH_FAILURES = 2


class Ask(NamedTuple):
    """A request for a vote."""

    link: Link
    number: int
    request: TxnRequest
    head: int
    schema: str
    """The schema of version ``head``, for an agent without an owner."""
    needs_whole: bool


class Base(NamedTuple):
    """An agent's newest version."""

    number: int
    states: States
    is_stored: bool
    """Whether the cluster has exactly the saved state, which is not so after a migration."""


@dataclass
class _Vote:
    ask: Ask
    states: NextStates | None  # None for a no
    is_last: bool  # whether no further vote may rest on this one
    # Whether the leader has rebuilt the state from the latest patch, and can apply another to it.
    is_patched: bool = False


class Chain:
    """The unanswered asks and the open votes of one agent. One thread uses it at a time.

    Each vote rests on the state that the previous votes would leave.
    """

    def __init__(self, mailbox: Mailbox, agent: str, preparer: Preparer) -> None:
        self._mailbox = mailbox
        self._agent = agent
        self._preparer = preparer
        self.asks: collections.deque[Ask] = collections.deque()
        self.votes: collections.deque[_Vote] = collections.deque()
        self._logged = ("", 0, "")  # the transaction, attempt and reason of the last failure

    def open_votes(self) -> list[OpenVote]:
        """Describe the open votes for an attach."""
        asks = (vote.ask for vote in self.votes)
        return [{"ask": a.number, "txn": a.request.id, "attempt": a.request.attempt} for a in asks]

    def handle(self, link: Link, message: ChainMail) -> NextStates | None:
        """Handle an ask, a done or a void. Return the states of a vote that has committed."""
        number = message["ask"]
        if message["type"] == "ask":
            self.asks.append(self._ask_of(link, message))
        elif message["type"] == "void":
            self._drop_asks(number)
            while self.votes and self.votes[-1].ask.number >= number:
                self.votes.pop()
                for vote in self.votes:
                    vote.is_patched = False
        elif self.votes and self.votes[0].ask.number == number:
            states = self.votes.popleft().states
            return states if message.get("committed") else None
        return None

    def _ask_of(self, link: Link, message: AskMail) -> Ask:
        payload = payload_of(message, "payload")
        return Ask(
            link,
            message["ask"],
            TxnRequest(message["txn"], payload, message.get("attempt", 0), agent=self._agent),
            message.get("head", 0),
            message.get("schema", ""),
            message.get("whole", False) or message.get("failures", 0) >= MAX_PATCH_FAILURES,
        )

    def _drop_asks(self, first: int) -> None:
        while self.asks and self.asks[-1].number >= first:
            ask = self.asks.pop()
            self._mailbox.defer(ask.link, [ask.number])

    def defer(self) -> None:
        """Report that the asks must wait, so that they delay no other votes."""
        if self.asks:
            self._mailbox.defer(self.asks[0].link, (ask.number for ask in self.asks))

    def _last_yes(self) -> _Vote | None:
        return next((vote for vote in reversed(self.votes) if vote.states), None)

    def can_answer(self) -> bool:
        """Report whether there is an ask that need not wait for the decision of an open vote."""
        if not self.asks or (self.votes and self.votes[-1].is_last):
            return False
        last = self._last_yes()
        if not (last and last.states):
            return True
        size = len(last.states.saved)
        return (last.is_patched or size <= MAX_INLINE) and size * len(self.votes) < MAX_OPEN_BYTES

    def answer(self, base: Base, check: Callable[[], None]) -> None:
        """Answer the first ask. ``check`` raises if the voter's end may explain an error."""
        ask, began = self.asks[0], now()
        number = base.number + sum(vote.states is not None for vote in self.votes)
        states, can_patch = base.states, base.is_stored
        if (last := self._last_yes()) and last.states:
            states = states._replace(saved=last.states.saved, unsaved=last.states.unsaved)
            can_patch = last.is_patched
        vote = _Vote(ask, None, is_last=not base.number or states.unsaved != states.saved)
        try:
            vote.states = self._preparer.apply(ask.request, states)
        except Exception as error:
            check()
            reason = reason_against(error, self._agent)
            if reason is None:
                self.fail("prepare", error, now() - began)
                return
            self.votes.append(vote)
            self._send(self.asks.popleft(), "no", now() - began, {"base": number, "reason": reason})
            return
        self.asks.popleft()
        self.votes.append(vote)
        state = vote.states.saved
        content = self._content_of(
            state, states.saved if can_patch and not ask.needs_whole else b""
        )
        vote.is_patched = "patch_base64" in content
        if content:
            self._send(ask, "yes", now() - began, {"base": number, **content})
        else:
            self._upload(ask, number, state)

    def _content_of(self, state: bytes, base: bytes) -> Vote:
        """Return the fields that carry a state, or none if it is too large for a message."""
        state_schema = self._preparer.state_schema
        content: Vote = {"schema": state_schema.schema, "content_type": state_schema.content_type}
        if len(base) >= MIN_PATCHED and max(len(base), len(state)) <= MAX_PATCHED:
            patch = _delta.encode(base, state)
            if patch is not None and len(patch) <= MAX_INLINE:
                content["sha256"] = hashlib.sha256(state).hexdigest()
                return {**content, "patch_base64": base64.b64encode(patch).decode()}
        if len(state) <= MAX_INLINE:
            return {**content, "state_base64": base64.b64encode(state).decode()}
        return {}

    def _upload(self, ask: Ask, base: int, state: bytes) -> None:
        """Vote yes in a request of its own.

        After an error the vote stays open, because it may have arrived. The leader then ignores the
        failure, and otherwise it withdraws the ask.
        """
        db, fence = self._mailbox.db, self._mailbox.fence
        self._mailbox.defer(ask.link, [ask.number])
        self.defer()
        headers = {
            **self._preparer.headers(),
            "Hawser-Instance": db.instance,
            "Idempotency-Key": secrets.token_hex(16),
            **({"If-Match": f'"{base}"'} if base else {"If-None-Match": "*"}),
            **({"Hawser-Fence": fence} if fence else {}),
        }
        query = {"txn": ask.request.id, "session": ask.link.id, "ask": ask.number}
        try:
            db.call(
                "PUT", "votes/" + self._agent, query=query, headers=headers, body=state, write=True
            )
        except HawserError as error:
            if error.code != "refused":  # otherwise the ask has ended
                self._report(ask, "the upload of its state", error, 0)

    def fail(self, action: str, error: BaseException, took: float = 0) -> None:
        """Answer the first ask with a failure. The leader withdraws all asks, and asks again."""
        self._report(self.asks.popleft(), action, error, took)
        self._drop_asks(0)

    def _report(self, ask: Ask, action: str, error: BaseException, took: float) -> None:
        request, reason = ask.request, failure_text(error)
        if self._logged != (request.id, request.attempt, reason):
            self._logged = request.id, request.attempt, reason
            log.warning(
                "agent %r: %s failed in transaction %s, and will be retried: %s",
                self._agent,
                action,
                request.id,
                reason,
            )
        self._send(ask, "failed", took, {"reason": reason})

    def _send(self, ask: Ask, kind: BallotKind, took: float, vote: Vote) -> None:
        ballot: Ballot = {
            **vote,
            "type": kind,
            "agent": self._agent,
            "ask": ask.number,
            "took_ms": round(1000 * took, 3),
        }
        self._mailbox.send(ask.link, ballot)


class Member:
    """The part of one unclaimed agent in a session."""

    def __init__(self, name: str, link: Link, chain: Chain) -> None:
        self.name = name
        self.link = link
        self.chain = chain
        self.base: Base | None = None
        self.held: list[ChainMail] | None = None
        """The messages that wait while the agent is queued or answers an ask. Otherwise None."""

    def handle(self, message: ChainMail) -> None:
        """Handle an ask, a done or a void."""
        states = self.chain.handle(self.link, message)
        if states and self.base and message["type"] == "done":
            committed = self.base.states._replace(saved=states.saved, unsaved=states.saved)
            self.base = Base(message["version"], committed, is_stored=True)
