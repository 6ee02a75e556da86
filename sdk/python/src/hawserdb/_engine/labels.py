# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The labels of branches, which distinguish equal operations of parallel tasks and threads.

The driver derives a label from the place where the program has started the branch, such as a position in the input of
``gather``. The field ``branch`` of a record or a question has the label, unless that is MAIN.
"""

from __future__ import annotations

import collections
from collections.abc import Container, Hashable, Mapping
from typing import Any, NamedTuple

from .journal import Record

MAIN = ""  # the task or thread of the scope's function
UNNUMBERED = (
    "?"  # begins the label of a branch without a position; the rest is valid in only one execution
)
ANY = "*"  # stands for the label in a record of 0.4.0, which any branch may take


class Branch(NamedTuple):
    """The branch that has reached an operation or a question."""

    name: str = MAIN  # as in the field "branch"
    running: Container[str] = (
        MAIN,
    )  # the labels of the scope's branches that have been started and have not ended
    ended: Container[str] = ()  # the labels of those that have ended

    @property
    def label(self) -> str:
        """The label, which is the same for all unnumbered branches."""
        return UNNUMBERED if self.name.startswith(UNNUMBERED) else self.name

    def claim(self, record: Mapping[str, Any]) -> Record:
        """Return the field that makes a record of another branch a record of this branch, or no field."""
        return {} if self.label in (UNNUMBERED, label_of(record)) else {"branch": self.name}


def label_of(record: Mapping[str, Any]) -> str:
    """Return the label of the branch that has recorded an operation or a question."""
    return Branch(record.get("branch", ANY if "side" in record else MAIN)).label


class Owners:
    """The branches that have recorded each identity."""

    def __init__(self) -> None:
        self._labels: dict[Hashable, set[str]] = collections.defaultdict(set)

    def add(self, identity: Hashable, label: str) -> None:
        """Note that a branch has a record with an identity."""
        if label != ANY:
            self._labels[identity].add(label)

    def is_reserved(self, identity: Hashable, label: str, caller: Branch) -> bool:
        """Report whether a record must stay with its branch, because that branch runs and only labels tell its records apart."""
        return (
            label != caller.label
            and len(self._labels.get(identity, ())) > 1
            and label in caller.running
        )
