# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Prepares the journal of a run for its next execution."""

from __future__ import annotations

from . import kinds
from .expected import waive
from .journal import STREAMED, JournalView, drop_fields, is_answered, name_of_question, short_digest
from .records import Field, StepRecord, has_child, has_failed, is_once, only
from .state import has_streamed

# The fields that the record of a failed operation keeps when the run is retried.
KEPT_FOR_RETRY: tuple[Field, ...] = (
    "args", "lead", "in", "origin", "fn", "call", "repeat", "state", "portable", "others", "code",
    "anchor", "place", "side", "branch", "wait", "line", "child", "started", "equal_request",
    "within", "follows", "revision", "sources", "collected", "shifted", "agent", "input",
)  # fmt: skip


def reopen(journal: JournalView, *, retry: bool) -> None:
    """Remove the question about a run's failure, and the open questions about changed code.

    With ``retry``, or if a person has answered the first question, also remove the errors of the
    steps that failed the run. Only a person's answer removes the error of a step with ``once``.
    """
    failures = [
        text
        for text, question in journal.questions.items()
        if kinds.kind_of(text, question) == kinds.FAILED
    ]
    about_code = [text for text in journal.questions if _is_about_code(journal, text)]
    is_allowed = any(is_answered(journal, text) for text in failures)
    for text in failures + about_code:
        journal.forget(text)
    keys = journal.about.pop("failed", [])
    retried: set[str] = set()
    while keys and (is_allowed or retry):
        key = keys.pop()
        drop_fields(journal, key, "cancelled")
        record = journal.step(key) or {}
        if has_failed(record) and (is_allowed or not is_once(record)):
            _remove_error(journal, key, record)
            keys += record.get("inner", ())
            retried.add(key)
    if retried and journal.format >= 4:
        _waive_consequences(journal, retried)


def _waive_consequences(journal: JournalView, retried: set[str]) -> None:
    """Let a replay skip the steps inside of retried steps, and everything after their errors."""
    later: set[str] = set()  # the digests of the keys from the first error on
    for key, record in journal.steps().items():
        if later or key in retried:
            later.add(short_digest(key))
        if later or record.get("in") in retried:
            waive(journal, key)
    for name, entry in journal.about.get("asked", {}).items():
        if entry.get("follows", entry.get("anchor")) in later:
            waive(journal, name)


def _remove_error(journal: JournalView, key: str, record: StepRecord) -> None:
    kept = only(record, *KEPT_FOR_RETRY)
    if has_child(record):
        kept["again"] = True
    journal.put(key, kept)
    # Reset the count of streamed values to its value at the error. After a successful retry, the
    # workflow may stream different values, which must not be skipped as already sent.
    if has_streamed(journal.about):
        journal.about[STREAMED] = min(journal.about[STREAMED], record.get(STREAMED, 0))


def _is_about_code(journal: JournalView, question: str) -> bool:
    """Report whether an open question is about code that differs from the records.

    The next execution may have code that matches the records again.
    """
    is_workflows_own = name_of_question(question) in journal.about.get("asked", ())
    if is_answered(journal, question) or is_workflows_own:
        return False
    kind = kinds.kind_of(question, journal.questions[question])
    return kind == kinds.CHANGED or (kind == kinds.MISMATCH and journal.format >= 4)
