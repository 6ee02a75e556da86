# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Warns if a repeated step has skipped a commit.

A correct step can look the same, so nothing fails.
"""

from __future__ import annotations

import logging

from .._base.scrub import scrub

log = logging.getLogger("hawserdb")

SKIPPED_COMMIT = (
    "a repeated step did not reach a transaction that its earlier attempt committed; "
    'the commit remains; see "Pay from a step" in the manual'
)
SKIPPED_UNKNOWN = (
    "a repeated step did not reach a transaction that its earlier attempt may have committed; "
    'look it up with `hawser txn show`, and see "Pay from a step" in the manual'
)
MAX_REPORTED = 4  # warnings in a health report
MAX_BYTES = 256  # of each


class StepWarnings:
    """The warnings about one agent's steps."""

    def __init__(self, agent: str) -> None:
        self._agent = agent
        self._newest: list[str] = []

    def warn(self, hazard: str, txn: str) -> None:
        """Log a hazard, and add it to the agent's health."""
        subject = f"transaction {txn}"
        log.warning("agent %r: %s (%s)", self._agent, hazard, subject)
        problem = hazard.partition(";")[0]
        text = scrub(f"{problem} ({subject})").encode()[:MAX_BYTES].decode(errors="ignore")
        self._newest = [*self._newest, text][-MAX_REPORTED:]

    def report(self) -> dict[str, list[str]]:
        """Return the fields for a health report."""
        return {"warnings": self._newest} if self._newest else {}
