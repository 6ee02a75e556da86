# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Logs why an agent moved to another process, in both processes."""

from __future__ import annotations

import contextlib
import datetime
import logging
import math
import os
import threading
import weakref
from typing import Any

from .._base.errors import HawserError
from .._base.monotonic import now
from .._base.version import moment as parse_time
from .hold import STALLED, Hold
from .lease import hang

log = logging.getLogger("hawserdb")

TIMEOUT = 2.0  # seconds per lookup; logging must not delay the agent
# A problem within this time before an owner's last renewal explains the owner's silence.
LOOKBACK = datetime.timedelta(seconds=10)
# A lookup scans the cluster's history, which grows with each takeover. A client therefore runs at
# most MAX_LOOKUPS at once. It skips its lookups for the rest of a period of LOOKUP_PERIOD seconds
# after MAX_LOOKUPS have found a loss, or after MAX_LOOKUPS have failed.
MAX_LOOKUPS, LOOKUP_PERIOD = 64, 10.0
NOT_LOOKED_UP = (
    "not looked up, because this process takes over many agents at once; "
    "the previous owner may have released this one"
)


def log_loss(hold: Hold, reason: str) -> None:
    """Log the loss of a claim at once. A step that hangs never notices the loss."""
    problem = "" if reason == STALLED else hang(hold._hang_detector.silence)
    log.warning(
        "this process lost ownership of agent %r: %s",
        hold.name,
        "; ".join(filter(None, (reason, problem))),
    )


def log_takeover(hold: Hold) -> None:
    """Log why the previous owner lost the agent, unless that owner released it."""
    epoch, _ = hold._epochs()
    if epoch <= 1 or not hold.lease:
        return
    lookups = _lookups.get(hold._db._transport)
    if not lookups or lookups.pid != os.getpid():  # a fork does not copy the running lookups
        lookups = _lookups[hold._db._transport] = _Lookups()
    if cause := lookups.cause(hold):
        log.warning(
            "this process is taking over agent %r, and continues from its last save; "
            "if you did not stop the previous owner, check its log. Cause: %s",
            hold.name,
            cause,
        )


class _Lookups:
    """Limits the lookups of one client. A race between threads only changes the count a little."""

    def __init__(self) -> None:
        self.pid = os.getpid()
        self._since, self._losses, self._failures = -math.inf, 0, 0
        self._running = threading.Semaphore(MAX_LOOKUPS)

    def cause(self, hold: Hold) -> str:
        """Return the cause of a takeover, or "" after a release or while lookups fail."""
        with self._running:
            if now() - self._since >= LOOKUP_PERIOD:
                self._since, self._losses, self._failures = now(), 0, 0
            if self._losses >= MAX_LOOKUPS:
                return NOT_LOOKED_UP
            if self._failures >= MAX_LOOKUPS:
                return ""
            try:
                cause = _previous_loss(hold)
            except HawserError:
                self._failures += 1
                return ""
            if cause:
                self._losses += 1
            return cause


# The transport identifies its client, because a subclass of the client may have no hash.
_lookups: weakref.WeakKeyDictionary[object, _Lookups] = weakref.WeakKeyDictionary()


def _previous_loss(hold: Hold) -> str:
    """Return why the previous owner lost the agent, or "" if that owner released it."""
    for holder in hold._db.call("GET", hold._path, timeout=TIMEOUT).json()["holders"]:
        event = _first_owner_change(hold, since=holder["since"])
        if event and event["kind"] == "TAKEN_OVER":  # the claim was lost before the grant
            event = _first_owner_change(hold, since=event["since"], until=holder["since"])
        if event:
            return f"{event['text']}{_last_problem(hold, event)}"
    return ""


def follows_expired_claim(hold: Hold) -> bool:
    """Report whether the previous owner's claim has expired without a save.

    Only an expiry between the agent's newest version and this claim counts.
    """
    version = hold._grant.get("version")
    epoch, saved = hold._epochs()
    # The grant and the end of a claim each add 1 to the epoch, so most claims need no request.
    if not version or epoch <= saved + 2:
        return False
    with contextlib.suppress(HawserError):
        return any(
            event.get("reason") == "expired"
            for event in _history(hold, since=version["created_at"])
        )
    return False


def _last_problem(hold: Hold, loss: Any) -> str:
    """Return a clause with the problem that an owner reported before its lease expired, or ""."""
    if loss.get("reason") != "expired" or not loss.get("since"):
        return ""
    with contextlib.suppress(HawserError):
        events = _history(
            hold, since=(parse_time(loss["since"]) - LOOKBACK).isoformat(), until=loss["time"]
        )
        changes = [
            m
            for m in events
            if m["kind"] in ("UNHEALTHY", "HEALTHY") and m.get("instance") == loss.get("instance")
        ]
        if changes and changes[-1]["kind"] == "UNHEALTHY":
            return f"; before that, {changes[-1]['text']}"
    return ""


def _first_owner_change(hold: Hold, **span: str) -> Any:
    """Return the first loss or takeover of the agent in the cluster's history, or None."""
    return next(
        (
            event
            for event in _history(hold, **span)
            if event["kind"] in ("CLAIM_LOST", "TAKEN_OVER")
        ),
        None,
    )


def _history(hold: Hold, **span: str) -> Any:
    return hold._db.call(
        "GET", "cluster/history", query={"agent": hold.name, **span}, timeout=TIMEOUT
    ).json()["moments"]
