# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Carries the votes in memory of all agents of a client, through ``POST /v1/votes``.

api/hawser/v1/voting.proto describes the protocol. Each voter has a :class:`Mailbox`, which gets the
leader's messages, and messages about the connection.
"""

from __future__ import annotations

import collections
import contextvars
import json
import math
import os
import secrets
import threading
import weakref
from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass, field
from typing import Literal, NamedTuple, TypedDict

from .._base.errors import HawserError
from .._base.jitter import with_jitter
from .._base.monotonic import now
from .._base.scrub import scrub
from .._transport.connection import Connection
from .._transport.http import FIRST_ATTEMPT, MAX_BACKOFF, MIN_BACKOFF
from .._transport.interrupt import Interrupt
from .prepare import log
from .vote_mail import Ballot, LeaderMail, Offer, OpenVote, Response

WAIT = 2.0  # seconds for which a node holds a request
LINGER = 0.03  # max seconds for which a request waits for the answers to the last asks
PROBE_INTERVAL = 5.0  # seconds between two requests to a cluster that has only stored votes
STABLE = 10.0  # seconds after which the end of a session counts as a first failure
MAX_FAILURES = 5  # that lengthen the backoff and the timeout
MAX_BODY = 256 << 10  # bytes of the messages in one request
LANES = 2  # the requests in flight, each on its own thread

_ATTACH = 0  # stands for the first attach among the numbers of asks


@dataclass(eq=False)
class Link:
    """One session at the leader. The lock of its exchange guards it."""

    id: str = field(default_factory=lambda: secrets.token_hex(16))
    opened_at: float = field(default_factory=now)
    sent: int = 0  # the number of the last request
    handled: int = 0  # the number of the last request whose response was delivered
    interrupts: set[Interrupt] = field(default_factory=set)  # of the requests in flight
    outbox: collections.deque[str] = field(default_factory=collections.deque)
    is_urgent: bool = False  # whether the outbox needs a request of its own
    # The asks for whose answers the next request waits, and the end of that wait.
    awaited: set[int] = field(default_factory=set)
    linger_until: float = -math.inf
    detached: set[str] = field(default_factory=set)  # prefixes, whose asks may still arrive

    def linger(self, asks: Iterable[int]) -> None:
        """Let the next request wait briefly for the answers to asks."""
        if not self.awaited:
            self.linger_until = now() + LINGER
        self.awaited.update(asks)

    def delay(self) -> float:
        """Return the seconds until the next request is due."""
        may_overtake = self.is_urgent and self.handled > 0
        if self.sent > self.handled and not may_overtake:
            return math.inf
        return self.linger_until - now() if self.awaited else 0

    def take_body(self) -> bytes:
        """Remove the messages of the next request from the outbox, and return its body."""
        taken, size = [], 0
        while self.outbox and size < MAX_BODY:
            taken.append(self.outbox.popleft())
            size += len(taken[-1])
        self.is_urgent = bool(self.outbox)
        self.awaited.clear()
        return f'{{"messages":[{",".join(taken)}]}}'.encode()


class LinkMail(TypedDict):
    """Reports a change of the session.

    - ``opened``: the session ``link`` has begun. The voter must attach.
    - ``closed``: the session has ended, and its asks are void.
    - ``unsupported``: the cluster has only stored votes, until the next ``opened``.
    """

    type: Literal["opened", "closed", "unsupported"]
    link: Link | None


class ErrorMail(TypedDict):
    """Reports that the cluster permanently refuses a session."""

    type: Literal["error"]
    error: Exception


type Mail = LeaderMail | LinkMail | ErrorMail

_CLOSED: LinkMail = {"type": "closed", "link": None}
_UNSUPPORTED: LinkMail = {"type": "unsupported", "link": None}


class _Request(NamedTuple):
    link: Link
    sequence: int
    body: bytes
    interrupt: Interrupt


class Mailbox:
    """Connects a claim, or without a fence a served prefix, to the session of its client.

    ``on_mail`` is called under a lock when messages have arrived.
    """

    def __init__(self, db: Connection, name: str, fence: str, on_mail: Callable[[], None]) -> None:
        self.db = db
        self.name = name
        self.fence = fence
        self._on_mail = on_mail
        self._responses: collections.deque[list[Mail]] = collections.deque()
        self._exchange = _exchange_of(db)

    def open(self) -> None:
        """Begin to receive messages."""
        if not self._exchange.add(self):
            self._exchange = _Exchange()
            self._exchange.add(self)

    def close(self, *, has_asks: bool) -> None:
        """Detach the voter. With ``has_asks``, the leader learns of that at once."""
        self._exchange.remove(self, is_urgent=has_asks)

    def has_mail(self) -> bool:
        """Report whether :meth:`take` would return a message."""
        return bool(self._responses)

    def take(self) -> list[Mail]:
        """Return the messages that have arrived. They never end in the middle of a response."""
        taken = []
        while self._responses:
            taken += self._responses.popleft()
        return taken

    def put(self, messages: list[Mail]) -> None:
        """Add the voter's part of a response."""
        self._responses.append(messages)
        self._on_mail()

    def attach(self, link: Link, votes: Sequence[OpenVote] = ()) -> None:
        """Offer the voter's votes in a session, with its undecided ones from earlier sessions."""
        offer: Offer = {"type": "attach", "open": votes} if votes else {"type": "attach"}
        self._exchange.send(self, link, self.encode(offer), _ATTACH)

    def send(self, link: Link, ballot: Ballot) -> None:
        """Send a ballot, unless its session has ended."""
        self._exchange.send(self, link, self.encode(ballot), ballot["ask"])

    def defer(self, link: Link, asks: Iterable[int]) -> None:
        """Report that no request should wait for the answers to some asks."""
        self._exchange.defer(link, asks)

    def encode(self, message: Offer | Ballot) -> str:
        """Encode a message, by default about the voter's own name."""
        fence = {"fence": self.fence} if self.fence else {}
        return json.dumps({"agent": self.name, **fence, **message}, separators=(",", ":"))


class _Exchange:
    """Keeps one session open while it has a mailbox. It never retries a request."""

    def __init__(self) -> None:
        self.pid = os.getpid()
        self._changed = threading.Condition()  # guards the fields below
        self._claims: dict[tuple[str, str], Mailbox] = {}  # by name and fence
        self._prefixes: dict[tuple[str, str], Mailbox] = {}
        self._lanes = 0
        self._link: Link | None = None
        self._status: Mail | None = None  # the last message about the connection
        self._failures = 0
        self._opens_at = -math.inf  # the earliest time for the next session

    def _table_of(self, mailbox: Mailbox) -> dict[tuple[str, str], Mailbox]:
        return self._claims if mailbox.fence else self._prefixes

    def _has(self, mailbox: Mailbox) -> bool:
        return self._table_of(mailbox).get((mailbox.name, mailbox.fence)) is mailbox

    def add(self, mailbox: Mailbox) -> bool:
        """Add a mailbox. Refuse a prefix that overlaps another, because a done names no prefix."""
        with self._changed:
            if not mailbox.fence and self._overlaps(mailbox.name):
                return False
            if not self._lanes and now() >= self._opens_at:
                self._status = None
            self._table_of(mailbox)[mailbox.name, mailbox.fence] = mailbox
            if self._status:
                mailbox.put([self._status])
            missing, self._lanes = LANES - self._lanes, LANES
            self._changed.notify_all()
        for started in range(missing):
            args = (self._run_lane, mailbox.db)
            lane = threading.Thread(
                target=contextvars.Context().run, args=args, name="hawserdb votes", daemon=True
            )
            try:
                lane.start()
            except RuntimeError:  # the process has reached its thread limit
                with self._changed:
                    self._lanes -= missing - started
                raise
        return True

    def _overlaps(self, prefix: str) -> bool:
        others = [name for name, _ in self._prefixes]
        others += self._link.detached if self._link else ()
        return any(_covers(other, prefix) or _covers(prefix, other) for other in others)

    def remove(self, mailbox: Mailbox, *, is_urgent: bool) -> None:
        """Remove a mailbox. The session ends with the last one."""
        with self._changed:
            if not self._has(mailbox):
                return
            del self._table_of(mailbox)[mailbox.name, mailbox.fence]
            link = self._link
            if not (self._claims or self._prefixes):
                self._end_link()
                self._failures = 0
                if self._status is not _UNSUPPORTED:
                    self._status = None
                self._changed.notify_all()
            elif link:
                link.outbox.append(mailbox.encode({"type": "detach"}))
                if not mailbox.fence:
                    link.detached.add(mailbox.name)
                if is_urgent:
                    link.is_urgent = True
                    self._changed.notify_all()

    def send(self, mailbox: Mailbox, link: Link, message: str, ask: int) -> None:
        """Queue a message, which answers ``ask``."""
        with self._changed:
            if link is self._link and self._has(mailbox):
                link.outbox.append(message)
                link.is_urgent = True
                link.awaited.discard(ask)
                self._changed.notify_all()

    def defer(self, link: Link, asks: Iterable[int]) -> None:
        """Stop waiting for the answers to some asks."""
        with self._changed:
            if link.awaited:
                link.awaited.difference_update(asks)
                self._changed.notify_all()

    def _run_lane(self, db: Connection) -> None:
        while request := self._next_request():
            wait = WAIT if request.sequence > 1 else 0
            query = {
                "session": request.link.id,
                "sequence": request.sequence,
                "wait_ms": int(1000 * wait),
            }
            try:
                answer = db.call(
                    "POST",
                    "votes",
                    query=query,
                    headers={"Hawser-Instance": db.instance},
                    body=request.body,
                    wait=wait,
                    attempt=FIRST_ATTEMPT * max(self._failures, 1),  # the node may only be slow
                    interrupt=request.interrupt,
                    retries=False,
                )
                self._deliver(request, answer.json())
            except Exception as error:
                self._fail(request, error)

    def _next_request(self) -> _Request | None:
        """Wait until a request is due. Return None once there is no mailbox."""
        with self._changed:
            while self._claims or self._prefixes:
                delay = self._link.delay() if self._link else self._opens_at - now()
                if delay > 0:
                    self._changed.wait(None if delay == math.inf else delay)
                    continue
                link = self._link = self._link or Link()
                link.sent += 1
                request = _Request(link, link.sent, link.take_body(), Interrupt(now))
                link.interrupts.add(request.interrupt)
                return request
            self._lanes -= 1
            return None

    def _deliver(self, request: _Request, response: Response) -> None:
        """Pass a response to the mailboxes, after the response to the previous request."""
        link = request.link
        with self._changed:
            link.interrupts.discard(request.interrupt)
            while link is self._link and link.handled + 1 < request.sequence:
                self._changed.wait()
            if link is not self._link:
                return
            link.handled = request.sequence
            if now() - link.opened_at > STABLE:
                self._failures = 0
            if request.sequence == 1:
                link.linger([_ATTACH])
                self._announce({"type": "opened", "link": link})
            parts: dict[Mailbox, list[Mail]] = {}
            for message in response["messages"] or ():
                message["machine_time"] = response["machine_time"]
                if mailbox := self._recipient_of(message):
                    parts.setdefault(mailbox, []).append(message)
            for mailbox, part in parts.items():
                link.linger(message["ask"] for message in part if message["type"] == "ask")
                mailbox.put(part)
            self._changed.notify_all()

    def _recipient_of(self, message: LeaderMail) -> Mailbox | None:
        agent = message["agent"]
        if fence := message.get("fence"):
            return self._claims.get((agent, fence))
        return next((one for one in self._prefixes.values() if _covers(one.name, agent)), None)

    def _fail(self, request: _Request, error: Exception) -> None:
        """End the session of a failed request, and schedule the next session."""
        link = request.link
        with self._changed:
            if link is not self._link:
                return
            self._end_link()
            self._changed.notify_all()
            code = error.code if isinstance(error, HawserError) else ""
            if code == "unimplemented":
                self._opens_at = now() + PROBE_INTERVAL
                self._announce(_UNSUPPORTED)
                return
            earlier = self._failures
            self._failures = min(earlier + 1, MAX_FAILURES)
            self._opens_at = now() + with_jitter(min(MIN_BACKOFF * 2**earlier, MAX_BACKOFF))
            is_final = isinstance(error, HawserError) and error.retry == "never"
            if is_final and request.sequence == 1 and code != "request_expired":
                self._announce({"type": "error", "error": error})
                self._status = None
            elif self._status is not _UNSUPPORTED:
                self._announce(_CLOSED)
        if earlier == 1:  # one failure is usual when the leader changes
            log.warning("this process will retry voting shortly: %s", scrub(str(error)))

    def _end_link(self) -> None:
        link, self._link = self._link, None
        for interrupt in link.interrupts if link else ():
            interrupt.abort()

    def _announce(self, status: Mail) -> None:
        if status is not self._status:
            self._status = status
            for mailbox in (*self._claims.values(), *self._prefixes.values()):
                mailbox.put([status])


def _covers(prefix: str, name: str) -> bool:
    return name == prefix or name.startswith(prefix + "/")


# By transport and namespace. A subclass of the client may have no hash.
_exchanges: weakref.WeakKeyDictionary[object, dict[str, _Exchange]] = weakref.WeakKeyDictionary()


def _exchange_of(db: Connection) -> _Exchange:
    namespaces = _exchanges.setdefault(db._transport, {})
    found = namespaces.get(db.namespace) or namespaces.setdefault(db.namespace, _Exchange())
    if found.pid != os.getpid():  # the lanes are threads of the parent process
        found = namespaces[db.namespace] = _Exchange()
    return found
