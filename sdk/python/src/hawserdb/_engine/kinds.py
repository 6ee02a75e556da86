# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The kinds of a run's questions. Code acts on the fields of a question's record, and never on its text."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from .._base.old_texts import failure_reason, question_kind
from .._base.old_texts import names_missing as text_names_missing

PROGRAM = "program"  # the workflow has called run.ask
FAILED = "failed"  # the workflow has raised an error, which the field "reason" describes
CRASHED = "crashed"  # the run keeps killing its workers; it has the field "reason" too
UNKNOWN_OUTCOME = "unknown_outcome"  # a step may have had its effect
MISMATCH = "mismatch"  # a record may belong to another call
CHANGED = "changed"  # the code differs from the records; the field "missing" may list steps that it has not reached
CONTEXT = "context"  # a repeated tool may have changed its agent's context twice
LASTING = ("kind", "missing")  # the fields that stay with the answer, also in gateway/answer.go
MISMATCH_ADVICE = (
    "If the code has not changed, the likely cause is a load or another read outside of a step: "
    "it returns newer data in a replay. Move that read into a step."
)


def kind_of(question: str, record: Mapping[str, Any]) -> str:
    """Return the kind of a question. It may be empty if an old release has asked or answered the question."""
    return record.get("kind") or question_kind(question, record)


def is_failure(question: str, record: Mapping[str, Any]) -> bool:
    """Report whether a question asks whether to retry the run."""
    return kind_of(question, record) in (FAILED, CRASHED)


def open_failure(questions: Mapping[str, Mapping[str, Any]]) -> str:
    """Return the open question that asks whether to retry the run, or an empty string."""
    return next(
        (
            text
            for text, record in questions.items()
            if "answer" not in record and is_failure(text, record)
        ),
        "",
    )


def advice_for(questions: Mapping[str, Mapping[str, Any]]) -> str:
    """Return the likely cause of the open questions, or an empty string. The text of a question is its key, and must not change."""
    return (
        MISMATCH_ADVICE
        if any("answer" not in one and one.get("kind") == MISMATCH for one in questions.values())
        else ""
    )


def reason_of(question: str, record: Mapping[str, Any]) -> str:
    """Return why a run has failed, given its open question."""
    return str(record["reason"]) if "kind" in record else failure_reason(question)


def names_missing(question: str, record: Mapping[str, Any], keys: list[str]) -> bool:
    """Report whether a question asks whether a new step may run in place of the steps with these keys."""
    return record.get("missing") == keys if "kind" in record else text_names_missing(question, keys)
