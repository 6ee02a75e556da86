# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Logs why an agent moved to another process, in both processes."""

from __future__ import annotations

import contextlib
import logging
from typing import Any

from ._lease import hang
from .errors import HawserError
from .hold import Hold

log = logging.getLogger("hawserdb")

TIMEOUT = 2.0  # seconds for each lookup: a log line must not hold up the agent


def log_loss(hold: Hold, reason: str) -> None:
    """Log the loss of a claim at once. A step that hangs never notices the loss."""
    problem = "" if "no progress" in reason else hang(hold._pulse.silence)
    log.warning("this process has lost agent %r: %s", hold.name, "; ".join(filter(None, (reason, problem))))


def log_takeover(hold: Hold) -> None:
    """Log why the previous owner lost the agent, unless that owner released it."""
    if hold._epoch <= 1 or not hold.lease:
        return
    with contextlib.suppress(HawserError):
        for holder in hold._db.call("GET", hold._path, timeout=TIMEOUT).json()["holders"]:
            moment = _first_owner_change(hold, since=holder["since"])
            if moment and moment["kind"] == "TAKEN_OVER":  # the claim was lost before the grant
                moment = _first_owner_change(hold, since=moment["since"], until=holder["since"])
            if moment:
                log.warning("this process takes over agent %r: %s", hold.name, moment["text"])


def _first_owner_change(hold: Hold, **span: str) -> Any:
    """Return the first loss or takeover of the agent in the cluster's history, or None."""
    moments = hold._db.call("GET", "cluster/history", query={"agent": hold.name, **span}, timeout=TIMEOUT).json()["moments"]
    return next((moment for moment in moments if moment["kind"] in ("CLAIM_LOST", "TAKEN_OVER")), None)
