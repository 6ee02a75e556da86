# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The kinds of a run's questions. Code acts on a question's kind and fields, never on its text."""

from __future__ import annotations

from .._base.old_texts import failure_reason, question_kind
from .._base.old_texts import names_missing as text_names_missing
from .state import Question, Questions, has_answer

PROGRAM = "program"  # the workflow has called run.ask
FAILED = "failed"  # the workflow has raised an error, which the field "reason" describes
CRASHED = "crashed"  # the run keeps killing its workers; it has the field "reason" too
UNKNOWN_OUTCOME = "unknown_outcome"  # it is unknown whether a step has had its side effect
MISMATCH = "mismatch"  # a recorded step may belong to a different call than the current call
CHANGED = "changed"  # the code differs from the records; the field "missing" may list their keys
CONTEXT = "context"  # a repeated tool call may have changed an agent framework's context twice
MISMATCH_ADVICE = (
    "If the code has not changed, the likely cause is a load or another read outside of a step: "
    "it returns newer data in a replay. Move that read into a step."
)


def kind_of(text: str, question: Question) -> str:
    """Return the kind of a question, which may be empty if it was stored without one."""
    return question.get("kind") or question_kind(text, question)


def answered(stored: Question, answer: Question) -> Question:
    """Return the record that replaces an open question when it gets the fields of an answer.

    gateway/answer.go keeps the same fields of the question.
    """
    kept: Question = {}
    if "kind" in stored:
        kept["kind"] = stored["kind"]
    if "missing" in stored:
        kept["missing"] = stored["missing"]
    return kept | answer


def is_failure(text: str, question: Question) -> bool:
    """Report whether a question asks whether to retry the run."""
    return kind_of(text, question) in (FAILED, CRASHED)


def open_failure(questions: Questions) -> str:
    """Return the text of the open question whether to retry the run, or an empty string."""
    for text, question in questions.items():
        if not has_answer(question) and is_failure(text, question):
            return text
    return ""


def advice_for(questions: Questions) -> str:
    """Return the likely cause of the open questions, or an empty string.

    The advice cannot be part of a question's text, because that text is a stored key.
    """
    open_kinds = {each.get("kind") for each in questions.values() if not has_answer(each)}
    return MISMATCH_ADVICE if MISMATCH in open_kinds else ""


def reason_of(text: str, stored: Question) -> str:
    """Return why a run has failed, given the open question whether to retry it."""
    return str(stored["reason"]) if "kind" in stored else failure_reason(text)


def names_missing(text: str, stored: Question, keys: list[str]) -> bool:
    """Report whether a question asks whether a new step may replace the steps with these keys."""
    return stored.get("missing") == keys if "kind" in stored else text_names_missing(text, keys)
