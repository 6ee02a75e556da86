# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The labels of branches, which distinguish the equal operations of parallel tasks and threads.

The driver derives a label from the place where the workflow has started the branch, such as its
position in the input of ``gather``. Records and questions store the label in the field "branch".
"""

from __future__ import annotations

import collections
from collections.abc import Container, Hashable, Iterable
from typing import NamedTuple

from .records import Location, is_on_side_branch

MAIN = ""  # the label of the task or thread that executes the workflow's or the step's function
# The label of all tasks and threads that a replay cannot identify by where they were started, such
# as plain threads. Their names begin with this character, and the rest of a name is valid in only
# one execution.
UNNUMBERED = "?"
ANY = "*"  # the label of a record that any task or thread may use, or that has no label


class Branch(NamedTuple):
    """The task or thread that has reached an operation or a question."""

    name: str = MAIN  # the value for the field "branch" of a record
    # The labels of the running tasks and threads of the same workflow or outer step.
    running: Container[str] = (MAIN,)
    ended: Container[str] = ()  # the labels of those tasks and threads that have ended
    within: tuple[str, ...] = ()  # as in Location.within
    follows: str = ""  # the key of the scope's last outcome when this task or thread was started
    input: str = ""  # as in Location.input
    # The labels of the pool calls, and the names of the answers, without which this branch
    # continues after a timeout.
    abandoned: frozenset[str] = frozenset()

    @property
    def label(self) -> str:
        """The branch's name, or UNNUMBERED if a replay cannot reproduce that name."""
        return UNNUMBERED if self.name.startswith(UNNUMBERED) else self.name

    @property
    def lineage(self) -> tuple[str, ...]:
        """The names of the branch and of its known ancestors."""
        return self.name, *self.within, MAIN

    def has_written(self, location: Location) -> bool:
        """Report whether it is certain that this task or thread has written a record."""
        return self.label == label_of(location) != UNNUMBERED

    def is_displaced(self, location: Location, equals: Iterable[Location]) -> bool:
        """Report whether this branch's input belongs to one of ``equals``, and not to a record.

        The record is then another item's, even if it has the label of this branch.
        """
        if not self.input or location.get("input", self.input) == self.input:
            return False
        return any(each.get("input") == self.input for each in equals)

    def must_relabel(self, location: Location) -> bool:
        """Report whether a record that this task or thread uses must be updated with its label."""
        return self.label not in (UNNUMBERED, label_of(location))


class Undelivered(NamedTuple):
    """An answer, or a step that contains one, that another branch may still pass on."""

    name: str  # as in Branch.abandoned
    lead: int  # as in Location.lead
    is_reached: bool  # that branch has got the answer in this replay


def label_of(location: Location) -> str:
    """Return the label of the task or thread that has recorded an operation or a question."""
    if "branch" in location:
        return Branch(location["branch"]).label
    return ANY if is_on_side_branch(location) else MAIN


class Owners:
    """For each group of equal operations, the labels of the tasks or threads that recorded one."""

    def __init__(self) -> None:
        self._labels: dict[Hashable, set[str]] = collections.defaultdict(set)

    def add(self, identity: Hashable, label: str) -> None:
        """Note that the task or thread ``label`` has recorded an operation with ``identity``."""
        if label != ANY:
            self._labels[identity].add(label)

    def is_reserved(self, identity: Hashable, label: str, caller: Branch) -> bool:
        """Report whether ``caller`` must leave a record to its writer, the task ``label``.

        That is so if the writer is running, and several tasks or threads recorded equal operations.
        """
        return (
            label != caller.label
            and len(self._labels.get(identity, ())) > 1
            and label in caller.running
        )
