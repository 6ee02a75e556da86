# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Detects that branches may get each other's outcomes of equal operations.

That can happen if a replay cannot distinguish the branches, or if their labels or their order
have changed. This is the third invariant of docs/reference/replay.md.
"""

from __future__ import annotations

import collections
import functools
from collections.abc import Hashable, Iterator, Sequence

from .calls import identity_of_call
from .journal import short_digest
from .labels import ANY, UNNUMBERED, label_of
from .operation import Kind, Operation
from .records import (
    Records,
    StepRecord,
    has_outcome,
    is_keyless_call,
    is_keyless_wait,
    only,
)
from .waits import identity_of

MAX_MIDDLEWARE = 16  # the max depth of the nested tasks that _labels_of_writer considers


def exchange_question(name: str) -> str:
    """Return the question whether parallel tasks may get each other's results of equal calls."""
    return (
        f"Branches that a replay cannot tell apart have made equal calls of {name!r}, "
        "and may get each other's results. Continue?"
    )


def is_ambiguous(branches: Sequence[str], outcomes: Sequence[object]) -> bool:
    """Report whether several tasks or threads made equal calls, and got different outcomes."""
    return len(set(branches)) > 1 and any(each != outcomes[0] for each in outcomes)


class _Group:
    """The records of equal operations."""

    def __init__(self) -> None:
        self.records: dict[str, StepRecord] = {}
        self.takers: set[str] = set()  # the branches that have got a record without proof

    @functools.cached_property
    def has_different_outcomes(self) -> bool:
        outcomes = [only(record, "result", "error", "child") for record in self.records.values()]
        return any(each != outcomes[0] for each in outcomes)

    @functools.cached_property
    def writers(self) -> set[str]:
        return {record.get("branch", label_of(record)) for record in self.records.values()}


class Exchanges:
    """Groups the equal steps, children and receives of a scope."""

    def __init__(self, records: Records) -> None:
        self._records = records
        self.allowed: set[str] = set()
        """The records that a person lets branches take in their order of arrival."""

    @functools.cached_property
    def _groups(self) -> dict[Hashable, _Group]:
        groups: dict[Hashable, _Group] = collections.defaultdict(_Group)
        for key, record in self._records.items():
            groups[_identity_of(key, record)].records[key] = record
            if is_keyless_call(record):
                groups[identity_of_call(record)[:-1]].records[key] = record
        return groups

    def _equals_of(self, key: str) -> Iterator[StepRecord]:
        """Yield the records of a record's group. Most replays never need the groups."""
        yield from self._groups[_identity_of(key, self._records[key])].records.values()

    def ambiguous(self, key: str, op: Operation) -> list[str]:
        """Note that ``op`` takes a record, and return the records that it may be mixed up with."""
        record = self._records.get(key)
        if not record or "agent" in record or op.kind is Kind.SLEEP:
            return []
        equals = self._equals_of(key)
        if op.branch.has_written(record) and not op.branch.is_displaced(record, equals):
            return []
        if key in self.allowed or record.get("branch") == ANY:
            return []
        identity = _identity_of(key, record)
        if is_keyless_call(record) and identity_of_call(record)[-1] != op.origin.state:
            identity = identity_of_call(record)[:-1]  # the objects do not distinguish the calls
        group = self._groups[identity]
        group.takers.add(op.branch.name)
        writers = group.writers
        if op.branch.label == label_of(record) == UNNUMBERED:  # other branches keep their records
            writers = {name for name in writers if name.startswith(UNNUMBERED)}
        has_several_branches = len(writers) > 1 or len(group.takers) > 1
        return [*group.records] if has_several_branches and group.has_different_outcomes else []


class EqualRequests:
    """Detects that an agent gets the model's response that a parallel agent has recorded.

    This can happen only with records that name no call of an agent.
    """

    def __init__(self, records: Records) -> None:
        self._records = records
        groups: dict[str, list[str]] = {}
        for key, record in records.items():
            if (first := record.get("equal_request", "")) in records:
                groups.setdefault(first, [first]).append(key)
        # For each record of a group with different outcomes, the group's first key.
        self._contested: dict[str, str] = {}
        for first, keys in groups.items():
            outcomes = [only(records[key], "result", "error") for key in keys]
            if is_ambiguous(keys, outcomes):
                self._contested |= dict.fromkeys(keys, first)
        # The outcomes that went to a task other than their writer, by writer and arguments.
        self._foreign: dict[tuple[str, str], str] = {}

    def exchanged(self, key: str, op: Operation) -> str:
        """Note that ``op`` uses a key. If equal requests swap outcomes, return their first key."""
        record = self._records.get(key, {})
        if "agent" in record or not (record or self._foreign):
            return ""
        own = _labels_of_writer(op.branch.label)
        is_foreign = bool(record) and label_of(record) not in (*own, ANY)
        if is_foreign and key in self._contested:
            return self._contested[key]
        if not has_outcome(record):
            taken = (self._foreign.pop((label, op.args), "") for label in own)
            return next(filter(None, taken), "")
        if is_foreign:
            self._foreign[label_of(record), op.args] = key
        return ""


def _labels_of_writer(label: str) -> list[str]:
    """Return the labels under which a branch may have recorded the request of an agent.

    With LangSmith before 0.19 and Python before 3.14, LangChain calls each middleware in a nested
    task. Such a task has a label from BranchLabels, and a replay on newer ones does not start it.
    """
    labels = [label]
    for hook in ("awrap_model_call", "awrap_tool_call"):
        nested = label
        for _ in range(MAX_MIDDLEWARE):
            nested = short_digest(f"{nested} {hook}") + ".0"
            labels.append(nested)
    return labels


def _identity_of(key: str, record: StepRecord) -> Hashable:
    if is_keyless_call(record):
        return identity_of_call(record)
    if is_keyless_wait(record):
        return identity_of(record)
    name, mark, number = key.rpartition(" #")
    may_be_repeat = "repeat" in record or label_of(record) == ANY  # no label means no flag
    return (name if may_be_repeat and mark and number.isdigit() else key), record["args"]
