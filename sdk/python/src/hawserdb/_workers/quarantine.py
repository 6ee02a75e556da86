# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Checks whether a claimed agent is quarantined, before a program starts it."""

from __future__ import annotations

import hashlib
import shlex

from .._base.errors import HawserError
from .._store.agent import Owned

RECORDS = "recovery/"  # the name prefix of the agents that store recovery records
MAX_NAME = 512  # bytes of an agent's name


def may_be_quarantined(own: Owned) -> bool:
    """Return False if the node has confirmed with the grant that the agent is not quarantined.

    The claim of ``hawser agent run`` contains no answer.
    """
    return own.hold._grant.get("quarantined") is not False


def check_quarantine(own: Owned) -> None:
    """Raise an error with the code ``quarantined`` if the agent must not be started."""
    if not may_be_quarantined(own):
        return
    reason = _read_reason(own)
    if reason is None:
        return
    words = ["hawser", "agent", "unquarantine", "--reason", "TEXT"]
    if own._db.namespace != "default":
        words += ["--namespace", own._db.namespace]
    if own.name.startswith("-"):
        words.append("--")
    command = shlex.join([*words, own.name])
    raise HawserError(
        f"agent {own.name!r} is quarantined: {reason}; lift the quarantine with `{command}`",
        code="quarantined",
    )


def _read_reason(own: Owned) -> str | None:
    """Return the reason for the agent's quarantine, or None if it has none."""
    try:
        record = own._db.call("GET", "state/" + _record_name(own.name)).json()
    except HawserError as error:
        if error.code == "not_found":
            return None
        if error.code != "permission_denied":
            raise
        # A role for a prefix does not cover a record whose name is a hash.
        is_quarantined = own.hold._grant.get("quarantined")
        return "this identity cannot read the reason" if is_quarantined else None
    except ValueError:
        return None  # a program stores other data under that name
    if isinstance(record, dict) and record.get("quarantined") is True:
        return str(record.get("reason", ""))
    return None


def _record_name(name: str) -> str:
    if len((RECORDS + name).encode()) <= MAX_NAME:
        return RECORDS + name
    return f"{RECORDS}~{hashlib.sha256(name.encode()).hexdigest()}"
