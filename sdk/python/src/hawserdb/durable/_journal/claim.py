# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The claim on a run: an expiring lease that makes this process the run's only writer.

If the claim expires during an outage of the cluster, the process tries to get it back.
"""

from __future__ import annotations

import logging
import math
import threading
from collections.abc import Callable, Mapping, Sequence
from concurrent.futures import wait

from ..._base.errors import Busy, Conflict, HawserError, OwnershipLost, rejects_fence
from ..._base.jitter import with_jitter
from ..._base.monotonic import now
from ..._base.version import Version
from ..._client.client import client_of
from ..._leases.hold import Hold
from ..._store.agent import Owned
from ..._store.message import NO_MESSAGES, Messages
from ..._store.step import KEEP_COMMITS
from .._concurrency.futures import Latch, fire
from .appends import Appender, Document
from .running import RunningSteps

MIN_PAUSE, MAX_PAUSE = 0.05, 0.5
BEGIN_WINDOW = 0.1
"""For this many seconds after a successful save was sent, a step may begin without another save.

The limit ensures that the owning process stops soon after an operator has revoked its claim.
``durable.cancel`` does not depend on the limit, because it takes over the run only after the
owner's claim was released or has expired.
"""
log = logging.getLogger("hawserdb")


class Claim:
    """Saves a run. After a claim expires, it reclaims the run, unless another process has saved.

    That is safe, because a step that must not be repeated begins only after a successful save.
    """

    def __init__(self, own: Owned) -> None:
        self.hawser = client_of(own._db)
        self.own = own
        own._saves_often = True
        granted = own.hold._grant.get("version") or {}
        self.tags: Sequence[str] = granted.get("tags", ())
        """The run's tags, which its children inherit."""
        self.over = Latch()
        """Done when this process has given up the run."""
        self.linger = math.inf
        """The max seconds for which a save waits for an unavailable cluster."""
        self.proved_at = -math.inf
        """The monotonic time at which the last request that proved the ownership was sent."""
        self.can_end_lease = False
        """Whether the nodes are known to support releasing the run in the request that saves it."""
        self.running = RunningSteps()
        """Counts the step calls that are executing in this process.

        They count towards the workflow's concurrency limit even after this process has lost the
        run.
        """
        self.take_start: Callable[[], float | None] | None = None
        """Asks the run's rate limit for permission to retry a step; None without a rate limit.

        Call it before each retry; it blocks for up to a second. It returns None if the retry may
        begin, or else the time, on the cluster's clock, at which to call it again.
        """
        self.gives_way = False
        """Whether the run must be suspended and released while it waits for its child runs.

        Otherwise it would keep its slot in a concurrency limit, which the children may need.
        """
        self._labels: Mapping[str, str] | None = None  # the labels of the last save
        self._lock = threading.Lock()  # allows only one save or new claim at a time
        self._sent = ""  # the SHA-256 of the last state that was sent
        self._commits = KEEP_COMMITS  # the headers of that save
        self._saved: str = granted.get("sha256", "")  # the SHA-256 of the state at own.head
        self._appender = Appender()
        self._due = math.inf

    def save(
        self,
        data: Document,
        labels: Mapping[str, str],
        messages: Messages = NO_MESSAGES,
        *,
        is_last: bool = False,
        commits: Mapping[str, str] = KEEP_COMMITS,
    ) -> None:
        """Save a state, and retry during an outage for up to ``linger`` seconds.

        Raise OwnershipLost if another process has taken the run. With ``is_last``, the same request
        gives up the run, if the nodes support that. ``commits`` are the headers that keep or forget
        the commits of the run's steps.
        """
        with self._lock:
            self._sent, self._commits = data.digest().hex(), commits
            sent_at, own = now(), self.own
            ends_lease = is_last and self.can_end_lease
            own._claim_headers = {"Hawser-End-Lease": own.hold.lease} if ends_lease else {}
            self._retry(data, labels, messages)
            self.proved_at, self._labels, self._saved = sent_at, labels, self._sent
        if ends_lease:
            # Note that the save has ended this lease, so that it is not released twice. If the save
            # had to claim the run again, it got a new lease, which close releases.
            own.hold._ended_lease = own.hold.lease
            self.close()

    def is_fresh(self) -> bool:
        """Report whether the cluster has confirmed this process's ownership within BEGIN_WINDOW."""
        return (
            not self.over.done()
            and self.own.hold.left > 0
            and now() < self.proved_at + BEGIN_WINDOW
        )

    @property
    def is_certain(self) -> bool:
        """Whether this process surely owns the run."""
        return not self.over.done() and self.own.hold.left > 0

    def confirm(self) -> None:
        """Return when this process surely owns the run, or raise OwnershipLost."""
        if not self.is_certain:
            with self._lock:
                self._retry(None, {}, NO_MESSAGES)

    def limit(self, due: float) -> None:
        """Stop renewing the claim one TTL after the monotonic time ``due``.

        Another process can then take over a run whose step hangs, even if the step holds the GIL.
        """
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
            except HawserError as error:
                is_permanent = error.retry == "never" and error.code not in ("storage_full", "busy")
                if isinstance(error, OwnershipLost | Conflict) or rejects_fence(error):
                    is_fenced = True
                elif is_permanent or now() >= began + self.linger:
                    raise
                else:
                    log.warning("cannot save run %r, retrying shortly: %s", self.own.name, error)
            wait([self.over], with_jitter(pause))
            pause = min(2 * pause, MAX_PAUSE)
        raise OwnershipLost(f"{self.own.name!r} is no longer owned by this process")

    def _write(self, data: Document, labels: Mapping[str, str], messages: Messages) -> None:
        """Save a state, and in the same request consume and send ``messages``.

        If a message to consume is already gone, or a message cannot be delivered, save without it.
        A parent run that misses the message about its child's end still learns of it by polling.
        """
        try:
            self._appender.save(self.own, data, labels, messages, self._commits)
        except HawserError as error:
            present = messages.consume
            if error.code == "message_gone":
                present = self._in_inbox(messages.consume)
            is_undeliverable = (
                error.code in ("not_found", "permission_denied")
                or error.reason_code == "inbox_full"
            )
            if present != messages.consume:
                self._write(data, labels, Messages(present, messages.send))
            elif messages.send and is_undeliverable:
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
        """Claim the run again if no other process has saved it. Otherwise give the run up.

        The run is not given up merely because it has another owner. That owner may be an earlier
        lease of this process, or a worker that saves nothing.
        """
        old = self.own
        hold = Hold(old._db, "claims", old.name, old.hold.ttl, {"priority": 1})
        try:
            try:
                hold._wait(now() + MIN_PAUSE)  # unlike _acquire, this keeps the place in the queue
            except Busy:
                # The owner is usually this process's old lease. This process is next in the claim's
                # queue, so no worker can take the run when that lease is released.
                self._keep_slot()
                old.hold.release()
                if not self._is_untouched(old.show().version):
                    return self.close()
                hold._acquire(hold.ttl)
            version = hold._grant.get("version")
            if not self._is_untouched(Version.of(version) if version else None):
                self._keep_slot()
                return self.close()
            self.own, self._saved = Owned(old._db, hold), hold._grant["version"]["sha256"]
            self.own._saves_often = True
            self.limit(self._due)
            self.running.unmark()
        finally:
            (hold if self.own is old or self.over.done() else old.hold).release()

    def _keep_slot(self) -> None:
        granted = (self.own.hold._grant.get("version") or {}).get("labels") or {}
        self.running.mark(self.own, granted if self._labels is None else self._labels, self._due)

    def _is_untouched(self, newest: Version | None) -> bool:
        """Report whether the newest version is this process's last save, confirmed or not.

        The number is no proof, because a cluster that was restored from an older archive reuses it.
        """
        head = self.own.head
        return newest is not None and (
            (newest.number, newest.sha256) == (head, self._saved)
            or (newest.parent, newest.sha256) == (head, self._sent)
        )
