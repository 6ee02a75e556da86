# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Finds the transactions that a step has committed, and that its repeat does not reach."""

from __future__ import annotations

import contextlib
import contextvars
from collections.abc import Iterator

from .._base.errors import Aborted, HawserError, OutcomeUnknown
from .step_warnings import SKIPPED_COMMIT, SKIPPED_UNKNOWN, StepWarnings

MAX_COMMITS = 1000  # that are remembered for one step

_current: contextvars.ContextVar[StepCommits | None] = contextvars.ContextVar(
    "hawserdb step commits", default=None
)


class StepCommits:
    """The transactions of one agent's current step, with the warning for skipping each."""

    def __init__(self, warnings: StepWarnings) -> None:
        self._warnings = warnings
        self._unsaved: dict[str, str] = {}  # of the running attempt, since its last save
        self._expected: dict[str, str] = {}  # of earlier attempts, and not reached yet

    @contextlib.contextmanager
    def attempt(self) -> Iterator[None]:
        """Record the transactions of a block, which runs a step from the saved state."""
        self._expected.update(self._unsaved)
        self._unsaved = {}
        outer = _current.get()
        _current.set(self)
        try:
            yield
        finally:
            _current.set(outer)

    def saved(self) -> None:
        """Record that a repeat would start after the transactions of the running attempt."""
        self._unsaved = {}

    def warn_of_skipped(self) -> None:
        """Report the transactions that the step's last attempt has not reached."""
        skipped, self._expected = self._expected, {}
        for txn, hazard in skipped.items():
            self._warnings.warn(hazard, txn)

    @contextlib.contextmanager
    def recording(self, txn: str) -> Iterator[None]:
        """Record the outcome of the transaction that a block runs."""
        earlier = self._expected.pop(txn, None) or self._unsaved.get(txn)
        self._record(txn, earlier or SKIPPED_UNKNOWN)  # the step may abandon the call
        try:
            yield
        except HawserError as error:
            may_have_committed = earlier or isinstance(error, OutcomeUnknown)
            if isinstance(error, Aborted) or not may_have_committed:
                self._unsaved.pop(txn, None)
            raise
        self._record(txn, SKIPPED_COMMIT)

    def _record(self, txn: str, hazard: str) -> None:
        if len(self._unsaved) + len(self._expected) < MAX_COMMITS:
            self._unsaved[txn] = hazard


def recording(txn: str | None) -> contextlib.AbstractContextManager[None]:
    """Record a transaction for the calling step, if there is one.

    A transaction without an id is ignored, because a correct repeat may skip it.
    """
    commits = _current.get()
    return commits.recording(txn) if commits and isinstance(txn, str) else contextlib.nullcontext()
