# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The journal as the engine sees it, and the fields of its records.

A record describes one operation. These fields are common to all formats:

    args        the digest of the arguments, and after spaces the digests for older versions of their classes
    in          the key of the step around it
    lead        the seconds that the program needed to reach it
    handles     the steps whose errors the program was handling there
    began       identifies the attempt in progress
    next        the cluster's time of the next attempt, or of the end of a wait
    result      the outcome, or else ``error``; ``unkept`` explains a result that could not be stored
    unseen      the program has not received the outcome yet
    after       the last operation that the program had reached when it received the outcome, with its lead
    at          the time of the outcome on the clock of the run's asyncio timers
    cancelled   asyncio cancelled the caller, when the scope had this age in seconds
    optional    a person has allowed the run to continue without it
"""

from __future__ import annotations

import hashlib
from collections.abc import Mapping
from typing import Any, Protocol

Record = dict[str, Any]
Records = Mapping[str, Record]

KEEP_OR_AGAIN = ("keep", "again")
STREAMED = "streamed"  # the field of a run that has streamed: the number of values that it has streamed outside of steps
TIMED = "timed"  # marks an attempt that has a timeout
MAX_SHOWN = 3  # keys in a question


class Journal(Protocol):
    """The state of a run in memory. The engine changes it, and the command Save stores it."""

    id: str
    format: int
    about: dict[str, Any]
    questions: dict[str, dict[str, Any]]

    @property
    def needs_cleanup(self) -> bool:
        """Whether the run was cancelled, and its cleanup steps have not all ended."""

    def step(self, key: str) -> Record | None:
        """Return a record."""

    def steps(self) -> dict[str, Record]:
        """Return all records, in the order in which their operations ended."""

    def steps_inside(self, outer: str) -> dict[str, Record]:
        """Return the records that a replay of the operations inside of a step needs, in order."""

    def put(self, key: str, step: Record, *, last: bool = False, is_minor: bool = False) -> None:
        """Replace a record. With ``last`` it moves to the end."""

    def forget(self, question: str) -> None:
        """Remove a question."""

    def note_asked(self, name: str, fields: Record) -> None:
        """Add fields to the entry of a question in ``about["asked"]``."""


def has_outcome(record: Mapping[str, Any]) -> bool:
    """Report whether an operation has ended."""
    return "result" in record or "error" in record


def without(record: Mapping[str, Any], *names: str) -> Record:
    """Return a copy of a record without some fields."""
    return {name: value for name, value in record.items() if name not in names}


def only(record: Mapping[str, Any], *names: str) -> Record:
    """Return those of some fields that a record has."""
    return {name: record[name] for name in names if name in record}


def drop_fields(journal: Journal, key: str, *names: str) -> None:
    """Remove some fields from a record."""
    if (record := journal.step(key)) and record.keys() & set(names):
        journal.put(key, without(record, *names))


def add_fields(journal: Journal, key: str, **fields: Any) -> None:
    """Add some fields to a record."""
    journal.put(key, {**(journal.step(key) or {}), **fields})


def is_answered(journal: Journal, question: str) -> bool:
    """Report whether a question has an answer."""
    return "answer" in journal.questions.get(question, {})


def settled(records: Records) -> set[str]:
    """Return the steps that must not be called again under another key, and the steps around them."""
    found: set[str] = set()
    for key, record in records.items():
        if (
            has_outcome(record)
            or record.keys() & {"once", "unkept", "cancelled", "child"}
            or record.get("began") is True
        ):
            step: Any = key
            while step in records and step not in found:
                found.add(step)
                step = records[step].get("in")
    return found


def is_dormant(record: Record, records: Records) -> bool:
    """Report whether an operation has handled an error that a retry has forgotten, so that a replay may not reach it."""
    return any(
        not records.get(failed, {}).keys() & {"error", "cancelled"}
        for failed in record.get("handles", ())
    )


def short_digest(text: str) -> str:
    """Return an eight-character digest of a text, for use in a record."""
    return hashlib.sha256(text.encode(errors="replace")).hexdigest()[:8]


def name_of_question(text: str) -> str:
    """Return the name by which records refer to a question."""
    return "? " + short_digest(text)


def in_doubt(key: str) -> str:
    """Return the question about a step whose attempt has an unknown outcome."""
    return f"Step {key!r} began, and nobody knows whether it happened. Answer with its result, or: again"


def recorded_with(key: str, difference: str = "other arguments") -> str:
    """Return the question about a record that may belong to another call."""
    return f"Step {key!r} was recorded with {difference}. Keep its result, or run it again?"
