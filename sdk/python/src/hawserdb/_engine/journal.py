# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The engine's access to the stored state of a run, and the names and texts of questions."""

from __future__ import annotations

import hashlib
from typing import Final, Protocol

from .records import Field, StepRecord, without
from .state import AskedEntry, Question, RunState, has_answer

KEEP_OR_AGAIN = ("keep", "again")
STREAMED: Final = "streamed"  # the name of a field of both RunState and StepRecord
MAX_SHOWN = 3  # the max number of step keys in the text of a question


class JournalView(Protocol):
    """The state of a run in memory. The engine changes it, and the command Save stores it."""

    id: str
    format: int
    about: RunState
    questions: dict[str, Question]

    @property
    def needs_cleanup(self) -> bool:
        """Whether the run was cancelled, and its cleanup steps have not all ended."""

    def step(self, key: str) -> StepRecord | None:
        """Return the record with a key, or None if there is no such record."""

    def steps(self) -> dict[str, StepRecord]:
        """Return all records, in the order in which their operations ended."""

    def steps_inside(self, outer: str) -> dict[str, StepRecord]:
        """Return, in order, the records that are needed to replay the inside of step ``outer``."""

    def put(
        self, key: str, step: StepRecord, *, last: bool = False, is_minor: bool = False
    ) -> None:
        """Add or replace a record. With ``last``, the record moves to the end of the order.

        With ``is_minor``, the next step may begin before this change is saved.
        """

    def forget(self, question: str) -> None:
        """Remove a question and its answer."""

    def note_asked(self, name: str, fields: AskedEntry) -> None:
        """Add fields to the entry of a question in ``about["asked"]``."""


def drop_fields(journal: JournalView, key: str, *names: Field) -> None:
    """Remove the named fields from the record with a key, if the record exists."""
    record = journal.step(key)
    if record and record.keys() & set(names):
        journal.put(key, without(record, *names))


def add_fields(journal: JournalView, key: str, fields: StepRecord) -> None:
    """Set fields in the record with a key, and keep its other fields."""
    journal.put(key, (journal.step(key) or {}) | fields)


def is_answered(journal: JournalView, question: str) -> bool:
    """Report whether the question with a text exists and has an answer."""
    return has_answer(journal.questions.get(question, {}))


def questions_by_step(journal: JournalView) -> dict[str, dict[str, str]]:
    """Return the texts of the program's questions, by the enclosing step and by short name."""
    asked = journal.about.get("asked", {})
    found: dict[str, dict[str, str]] = {}
    for text in journal.questions:
        name = name_of_question(text)
        if name in asked:
            found.setdefault(asked[name].get("step", ""), {})[name] = text
    return found


def short_digest(text: str) -> str:
    """Return an eight-character digest of a text, for use in a record."""
    return hashlib.sha256(text.encode(errors="replace")).hexdigest()[:8]


def name_of_question(text: str) -> str:
    """Return the short name by which records refer to the question with a text."""
    return "? " + short_digest(text)


def in_doubt(key: str) -> str:
    """Return the text of the question about a step whose attempt has an unknown outcome."""
    return (
        f"Step {key!r} began, and nobody knows whether it happened. "
        "Answer with its result, or: again"
    )


def recorded_with(key: str, difference: str = "other arguments") -> str:
    """Return the text of the question about a record that may belong to another call."""
    return f"Step {key!r} was recorded with {difference}. Keep its result, or run it again?"
