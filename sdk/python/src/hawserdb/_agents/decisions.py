# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Waits for the decisions of transactions, with one request per transaction and client.

One of a transaction's voters watches it, and the others wait for that voter. The watcher needs no
request while the client's own call of transact waits for the same decision.
"""

from __future__ import annotations

import contextlib
import math
import os
import threading
import weakref
from collections.abc import Callable, Iterator
from dataclasses import dataclass, field

from .._base.errors import HawserError, NotFound
from .._base.monotonic import now
from .._tasks.waits import Notifier, Wait
from .._transport.connection import Connection
from .._transport.interrupt import Interrupt
from .attempt import Attempt

MAX_WAIT = 5.0  # seconds for one wait; a frozen node is noticed only afterwards
MIN_POLL, MAX_POLL = 0.005, 0.25  # seconds between two polls, if the node cannot wait
POLL_PERIOD = 10.0  # seconds for which a client polls after a node has refused a wait


@dataclass(eq=False)
class Decision:
    """The decision of one transaction, for which a client's voters and callers wait."""

    is_made: bool = False
    has_caller: bool = False  # whether a call of transact waits at a node
    has_watcher: bool = False
    users: int = 0
    pause: float = MIN_POLL  # before the next poll
    changed: Notifier = field(default_factory=Notifier)

    async def wait_for(
        self, condition: Callable[[], bool], end: float, interrupt: Interrupt
    ) -> None:
        """Wait for a condition, the decision, the time ``end`` or the interrupt."""
        while True:
            wait = Wait(end - now())
            self.changed.add(wait)  # before the check, so that no notification is missed
            try:
                if condition() or self.is_made or wait.timeout <= 0 or interrupt.fired.is_set():
                    return
                with interrupt.ending(wait):
                    await wait
            finally:
                self.changed.discard(wait)


class Decisions:
    """The decisions for which one client waits."""

    def __init__(self) -> None:
        self.pid = os.getpid()
        # Guards the users and the watcher of each decision. The garbage collector may close a
        # waiting coroutine at any time.
        self._lock = threading.RLock()
        self._open: dict[tuple[str, str], Decision] = {}  # by the id and the deadline
        self._polls_until = -math.inf

    @contextlib.contextmanager
    def _using(self, txn: str, deadline: str) -> Iterator[Decision]:
        with self._lock:
            decision = self._open.setdefault((txn, deadline), Decision())
            decision.users += 1
        try:
            yield decision
        finally:
            with self._lock:
                decision.users -= 1
                if not decision.users:
                    del self._open[txn, deadline]

    @contextlib.contextmanager
    def calling(self, txn: str, deadline: str) -> Iterator[None]:
        """Pass the result of a block, which begins a transaction, to the client's voters."""
        with self._using(txn, deadline) as decision:
            decision.has_caller = True
            try:
                yield
            except HawserError as error:
                if error.code == "txn_aborted":
                    decision.is_made = True
                raise
            else:
                decision.is_made = True
            finally:
                decision.has_caller = False
                decision.changed.notify()

    async def wait(
        self, db: Connection, attempt: Attempt, end: float, interrupt: Interrupt
    ) -> bool:
        """Wait for a decision, the time ``end`` or the interrupt. Report whether it is decided."""
        with self._using(attempt.txn, attempt.deadline_at) as decision:
            # The last voter needs no wait, so a node's limit on waits cannot delay it.
            if decision.is_made or not is_undecided(db, attempt):
                return True
            while not decision.is_made and now() < end and not interrupt.fired.is_set():
                with self._lock:
                    is_watched, decision.has_watcher = decision.has_watcher, True
                if is_watched:
                    await decision.wait_for(lambda: not decision.has_watcher, end, interrupt)
                    continue
                try:
                    await self._watch(db, attempt, decision, min(end, now() + MAX_WAIT), interrupt)
                finally:
                    decision.has_watcher = False
                    decision.changed.notify()
            return decision.is_made

    async def _watch(
        self, db: Connection, attempt: Attempt, decision: Decision, end: float, interrupt: Interrupt
    ) -> None:
        """Wait once, until the time ``end`` at most, and record a decision."""
        if decision.has_caller:
            await decision.wait_for(lambda: not decision.has_caller, end, interrupt)
        else:
            if now() >= self._polls_until:
                has_answer = await self._wait_at_node(db, attempt, decision, end, interrupt)
                if has_answer and now() >= end:
                    return
            await decision.wait_for(lambda: False, min(end, now() + decision.pause), interrupt)
            decision.pause = min(2 * decision.pause, MAX_POLL)
        if not (decision.is_made or interrupt.fired.is_set() or is_undecided(db, attempt)):
            decision.is_made = True

    async def _wait_at_node(
        self, db: Connection, attempt: Attempt, decision: Decision, end: float, interrupt: Interrupt
    ) -> bool:
        """Make one waiting request, record a decision, and report whether a node has answered."""
        millis = max(math.ceil(1000 * (end - now())), 1)
        try:
            answer = await db._request(
                "GET",
                "transactions/" + attempt.txn,
                query={"wait_ms": millis, "attempt": attempt.number},
                wait=millis / 1000,
                interrupt=interrupt,
                retries=False,  # the poll that follows an error finds a working node sooner
            )
        except HawserError as error:
            if error.code == "overloaded":  # the node has too many waits
                self._polls_until = now() + POLL_PERIOD
            return False
        if not attempt.is_undecided_in(answer.json()):
            decision.is_made = True
        return True


# The transport identifies its client, because a subclass of the client may have no hash.
_clients: weakref.WeakKeyDictionary[object, Decisions] = weakref.WeakKeyDictionary()


def decisions_of(db: Connection) -> Decisions:
    """Return the decisions for which a client waits in this process."""
    found = _clients.get(db._transport) or _clients.setdefault(db._transport, Decisions())
    if found.pid != os.getpid():  # the watchers are threads of the parent process
        found = _clients[db._transport] = Decisions()
    return found


def is_undecided(db: Connection, attempt: Attempt) -> bool:
    """Ask a node whether an attempt still waits for its decision."""
    try:
        return attempt.is_undecided_in(db.call("GET", "transactions/" + attempt.txn).json())
    except NotFound:
        return False
