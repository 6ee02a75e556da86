# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Prepares the journal of a run for its next execution."""

from __future__ import annotations

from . import kinds
from .journal import STREAMED, Journal, drop_fields, is_answered, name_of_question, only

IDENTITY = (
    "args",
    "lead",
    "in",
    "origin",
    "fn",
    "call",
    "repeat",
    "state",
    "portable",
    "others",
    "code",
)
LOCATION = ("anchor", "place", "side", "branch", "wait", "line")


def reopen(journal: Journal, *, retry: bool) -> None:
    """Forget the failure of a run. With ``retry``, or after an answer, also forget the errors that ended the run."""
    failures = [
        text
        for text, record in journal.questions.items()
        if kinds.kind_of(text, record) == kinds.FAILED
    ]
    is_allowed = any(is_answered(journal, text) for text in failures)
    for text in [*failures, *(text for text in journal.questions if _is_about_code(journal, text))]:
        journal.forget(text)
    keys = journal.about.pop("failed", [])
    while keys and (is_allowed or retry):
        drop_fields(journal, key := keys.pop(), "cancelled")
        record = journal.step(key) or {}
        if "error" in record and (is_allowed or "once" not in record):
            journal.put(
                key,
                only(record, *IDENTITY, *LOCATION, "child", "started")
                | ({"again": True} if "child" in record else {}),
            )
            keys += record.get("inner", ())
            if (
                STREAMED in journal.about
            ):  # the workflow may stream other values after the step than it did after the error
                journal.about[STREAMED] = min(journal.about[STREAMED], record.get(STREAMED, 0))


def _is_about_code(journal: Journal, question: str) -> bool:
    """Report whether an open question is about code that differs from the records. The next code may match them again."""
    if is_answered(journal, question) or name_of_question(question) in journal.about.get(
        "asked", ()
    ):
        return False
    kind = kinds.kind_of(question, journal.questions[question])
    return kind == kinds.CHANGED or (kind == kinds.MISMATCH and journal.format >= 4)
