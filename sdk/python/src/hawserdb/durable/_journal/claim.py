# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The ownership of a run, which outlasts an outage of the cluster."""

from __future__ import annotations

import logging
import math
import random
import threading
from collections.abc import Callable, Mapping, Sequence
from concurrent.futures import Future, wait

from ..._base.errors import Busy, Conflict, Fenced, HawserError, OwnershipLost
from ..._base.monotonic import now
from ..._base.version import Version
from ..._client.client import client_of
from ..._leases.hold import Hold
from ..._store.agent import Owned
from ..._store.message import NO_MESSAGES, Messages
from .._concurrency.futures import fire
from .appends import Appender, Document
from .running import RunningSteps

MIN_PAUSE, MAX_PAUSE = 0.05, 0.5
BEGIN_WINDOW = 0.1
"""Seconds after the sending of a successful save in which a step may begin without another save.

A step never begins after ``cancel`` has returned, because ``cancel`` gets the claim only when the owner has released it or
its TTL has passed. This limit only stops an owner soon whose claim an operator has revoked.
"""
log = logging.getLogger("hawserdb")


class Claim:
    """Saves a run. When the claim lapses, it claims the run again, and continues if no other process has saved meanwhile.

    That is safe because a process calls only steps that may be repeated until it has saved.
    """

    def __init__(self, own: Owned) -> None:
        self.hawser = client_of(own._db)
        self.own = own
        own._saves_often = True
        self.tags: Sequence[str] = (own.hold._grant.get("version") or {}).get("tags", ())
        """The run's tags, which its children inherit."""
        self.over: Future[None] = Future()
        """Done when this process has given up the run."""
        self.linger = math.inf
        """Seconds for which a save waits for the cluster."""
        self.proved_at = -math.inf
        """When the last successful save, or the request for the claim, was sent. This process owned the run after that."""
        self.can_end_lease = False
        """Whether the nodes are known to support a save that also ends the claim."""
        self.running = RunningSteps()
        """Counts the attempts in progress, which keep the run's slot if this process loses the run."""
        self.take_start: Callable[[], float | None] | None = None
        """Set if the run has a rate. Call it before each retry of a step; it blocks for up to a second. It returns None if
        the retry may begin, or else the cluster's time at which to call it again."""
        self.gives_way = False
        """Whether the run has a slot that its children may need, so that it must not wait for them in its process."""
        self._labels: Mapping[str, str] | None = None  # of the last save
        self._lock = threading.Lock()  # one save or new claim at a time
        self._sent = ""  # the SHA-256 of the last state that was sent
        self._appender = Appender()
        self._due = math.inf

    def save(
        self,
        data: Document,
        labels: Mapping[str, str],
        messages: Messages = NO_MESSAGES,
        *,
        is_last: bool = False,
    ) -> None:
        """Save a state, however long the cluster is unavailable. Raise OwnershipLost if another process has taken the run.

        With ``is_last``, the same request gives up the run if the nodes support that.
        """
        with self._lock:
            self._sent, sent_at, own = data.digest().hex(), now(), self.own
            ends_lease = is_last and self.can_end_lease
            own._claim_headers = {"Hawser-End-Lease": own.hold.lease} if ends_lease else {}
            self._retry(data, labels, messages)
            self.proved_at, self._labels = sent_at, labels
        if ends_lease:
            own.hold._ended_lease = (
                own.hold.lease
            )  # if the run was claimed again meanwhile, close ends the new lease
            self.close()

    def is_fresh(self) -> bool:
        """Report whether this process surely owns the run, and has claimed or saved it within BEGIN_WINDOW."""
        return (
            not self.over.done()
            and self.own.hold.left > 0
            and now() < self.proved_at + BEGIN_WINDOW
        )

    def confirm(self) -> None:
        """Return when this process surely owns the run, or raise OwnershipLost."""
        if self.over.done() or self.own.hold.left <= 0:
            with self._lock:
                self._retry(None, {}, NO_MESSAGES)

    def limit(self, due: float) -> None:
        """Stop renewing the claim one TTL after ``due``, even if this process then hangs with the interpreter lock."""
        self._due = due
        self.own.hold.progress(None if due == math.inf else max(due - now(), 0) + self.own.hold.ttl)

    def close(self) -> None:
        """Give up the run."""
        fire(self.over)
        self.own.hold.release()

    def _retry(self, data: Document | None, labels: Mapping[str, str], messages: Messages) -> None:
        """Retry until this process owns the run and has saved the data, if there is any."""
        pause, is_fenced, began = MIN_PAUSE, False, now()
        while not self.over.done():
            try:
                if is_fenced or self.own.hold.left <= 0:
                    self._reclaim()
                    is_fenced = False
                if data is not None and not self.over.done():
                    self._write(data, labels, messages)
                    return
                if self.own.hold.left > 0:
                    return
            except (Fenced, OwnershipLost, Conflict):
                is_fenced = True
            except HawserError as error:
                if (
                    error.retry == "never" and error.code not in ("storage_full", "busy")
                ) or now() >= began + self.linger:
                    raise
                log.warning("cannot save run %r, retrying shortly: %s", self.own.name, error)
            wait([self.over], pause * random.uniform(0.5, 1))  # noqa: S311
            pause = min(2 * pause, MAX_PAUSE)
        raise OwnershipLost(f"{self.own.name!r} is no longer owned by this process")

    def _write(self, data: Document, labels: Mapping[str, str], messages: Messages) -> None:
        """Save a state, without the messages that are gone or cannot be delivered. A parent also polls its children."""
        try:
            self._appender.save(self.own, data, labels, messages)
        except HawserError as error:
            if (
                error.code == "message_gone"
                and (present := self._in_inbox(messages.consume)) != messages.consume
            ):
                self._write(data, labels, Messages(present, messages.send))
            elif messages.send and (
                error.code in ("not_found", "permission_denied")
                or error.reason_code == "inbox_full"
            ):
                log.warning(
                    "%r cannot notify its parent, which will notice the end later: %s",
                    self.own.name,
                    error,
                )
                self._write(data, labels, Messages(messages.consume))
            else:
                raise

    def _in_inbox(self, numbers: Sequence[int]) -> list[int]:
        """Return the numbers of those messages that are still in the inbox."""
        present = [min(numbers) - 1]
        while present[-1] < max(numbers) and (page := self.own._inbox(present[-1], 0)):
            present += [message.number for message in page]
        return [number for number in numbers if number in present]

    def _reclaim(self) -> None:
        """Claim the run again if no other process has changed it. Otherwise give it up.

        Another owner is no reason to give up: it may be an earlier lease of this process, or a worker that saves nothing.
        """
        old = self.own
        hold = Hold(old._db, "claims", old.name, old.hold.ttl, {"priority": 1})
        try:
            try:
                hold._wait(now() + MIN_PAUSE)  # unlike _acquire, this keeps the place in the queue
            except Busy:  # the owner is usually the old lease; this process is next in the queue, so no worker gets in between
                self._keep_slot()
                old.hold.release()
                if not self._is_untouched(old.show().version):
                    return self.close()
                hold._acquire(hold.ttl)
            version = hold._grant.get("version")
            if not self._is_untouched(Version.of(version) if version else None):
                self._keep_slot()
                return self.close()
            self.own = Owned(old._db, hold)
            self.own._saves_often = True
            self.limit(self._due)
            self.running.unmark()
        finally:
            (hold if self.own is old or self.over.done() else old.hold).release()

    def _keep_slot(self) -> None:
        granted = (self.own.hold._grant.get("version") or {}).get("labels") or {}
        self.running.mark(self.own, granted if self._labels is None else self._labels, self._due)

    def _is_untouched(self, newest: Version | None) -> bool:
        """Report whether the newest version is the last one that this process saved, whether or not the save was confirmed."""
        head = self.own.head
        return newest is not None and (
            newest.number == head or (newest.parent, newest.sha256) == (head, self._sent)
        )
