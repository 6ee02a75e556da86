# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Recognizes the texts of releases up to 0.3.0.

Their errors have no reason codes, and their questions have no kinds. The texts are those of the
releases, so never change or add one for a current message.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any

_REASONS = (
    ("overloaded", "inbox is full", "inbox_full"),
    ("invalid", "would leave a gap after message", "sequence_gap"),
    ("invalid", 'no parameter "create"', "feature_level"),
)
_FAILED = "The run has failed: "


def reason_code(code: str, detail: str) -> str:
    """Return the reason code of an old node's error if this package acts on it, or ""."""
    return next(
        (reason for known, text, reason in _REASONS if known == code and text in detail), ""
    )


def question_kind(question: str, record: Mapping[str, Any]) -> str:
    """Return the kind of a question that an old release has asked or answered.

    Return an empty string unless workers act on that kind.
    """
    choices = [record["answer"]] if "answer" in record else record.get("choices")
    if choices == ["again"] and question.startswith(_FAILED):
        return "failed"
    if choices == ["again"] and question.startswith("The run was set aside: "):
        return "crashed"
    if question.startswith("The program has changed"):
        return "changed"
    return "mismatch" if choices == ["keep", "again"] else ""


def failure_reason(question: str) -> str:
    """Return the error in the question of a failed run."""
    return question.removeprefix(_FAILED).removesuffix(". Try it again?")


def names_missing(question: str, keys: Sequence[str]) -> bool:
    """Report whether a question asks to run a new step in place of the steps with these keys."""
    return question.endswith(f", and has not come to {', '.join(map(repr, keys))}. Continue?")
