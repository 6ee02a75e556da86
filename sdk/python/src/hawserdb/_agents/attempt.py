# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Identifies one attempt of a transaction, and reports why an agent cannot vote in it."""

from __future__ import annotations

import json
import logging
from collections.abc import Mapping
from concurrent.futures import Future
from dataclasses import dataclass, field
from typing import Any

from .._base.monotonic import now
from .._store.agent import Owned
from .._tasks.calls import in_thread

log = logging.getLogger("hawserdb")

REPORT_INTERVAL = 1.0  # min seconds between two reports for one attempt


@dataclass(frozen=True)
class Attempt:
    """One of the transactions with an id."""

    txn: str
    begun_at: str
    number: int
    deadline_at: str = field(compare=False)

    @classmethod
    def of(cls, found: Mapping[str, Any]) -> Attempt:
        """Identify a transaction in a node's response."""
        return cls(found["txn"], found["begun_at"], found.get("attempt", 0), found["deadline_at"])

    def is_undecided_in(self, found: Mapping[str, Any]) -> bool:
        """Report whether a node's response shows this attempt, and no decision."""
        return Attempt.of(found) == self and found["state"] in ("PENDING", "PREPARED")

    def query(self) -> dict[str, Any]:
        """Return the query parameters that restrict a request to this attempt."""
        return {"txn": self.txn, "attempt": self.number}


@dataclass(frozen=True)
class _Report:
    attempt: Attempt
    reason: str
    at: float
    sending: Future[None]

    def suppresses(self, attempt: Attempt, reason: str) -> bool:
        """Report whether another report would be too early, or would add nothing."""
        if not self.sending.done():
            return True
        is_known = reason == self.reason and not self.sending.exception()
        return attempt == self.attempt and (is_known or now() - self.at < REPORT_INTERVAL)


class FailureReporter:
    """Logs the errors of prepare, and sends them to a node, which names them in a timeout.

    It sends one report at a time, in the background, and ignores failures.
    """

    def __init__(self, own: Owned) -> None:
        self._own = own
        self._last: _Report | None = None

    def report(self, attempt: Attempt, reason: str) -> None:
        """Log an error and begin to send it, unless the last report suppresses it."""
        if self._last and self._last.suppresses(attempt, reason):
            return
        log.warning(
            "agent %r: prepare failed in transaction %s, and will be retried: %s",
            self._own.name,
            attempt.txn,
            reason,
        )
        self._last = _Report(attempt, reason, now(), in_thread(self._send, attempt, reason))

    def _send(self, attempt: Attempt, reason: str) -> None:
        own, body = self._own, json.dumps({"reason": reason}).encode()
        headers = {"Hawser-Fence": own.hold.fence}
        own._db.call(
            "POST", "vote-failures/" + own.name, query=attempt.query(), headers=headers, body=body
        )
