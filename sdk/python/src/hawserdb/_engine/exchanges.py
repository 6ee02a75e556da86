# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Finds equal operations of tasks or threads that a replay cannot distinguish.

Such *unnumbered* branches get their recorded outcomes in their order of arrival, so they may get
each other's outcomes. So may the equal model requests of parallel agents with one key.
"""

from __future__ import annotations

import collections
from collections.abc import Hashable, Sequence

from .calls import identity_of_call
from .labels import ANY, UNNUMBERED, label_of
from .operation import Operation
from .records import (
    Records,
    StepRecord,
    has_outcome,
    is_keyless_call,
    is_keyless_wait,
    is_receive,
    only,
)
from .waits import identity_of


def exchange_question(name: str) -> str:
    """Return the question whether parallel tasks may get each other's results of equal calls."""
    return (
        f"Branches that a replay cannot tell apart have made equal calls of {name!r}, "
        "and may get each other's results. Continue?"
    )


def is_ambiguous(branches: Sequence[str], outcomes: Sequence[object]) -> bool:
    """Report whether several tasks or threads made equal calls, and got different outcomes."""
    return len(set(branches)) > 1 and any(each != outcomes[0] for each in outcomes)


class Exchanges:
    """Groups the equal steps, children and receives of indistinguishable tasks and threads."""

    def __init__(self, records: Records) -> None:
        self._records = records
        self._groups: dict[Hashable, list[str]] = collections.defaultdict(list)
        for key, record in records.items():
            is_sleep = "fn" not in record and not is_receive(record)
            if label_of(record) == UNNUMBERED and not is_sleep:
                self._groups[_identity_of(key, record)].append(key)

    def pop_ambiguous(self, key: str, *, is_allowed: bool) -> list[str]:
        """Return the keys of the records whose outcomes may be mixed up with that of ``key``.

        With ``is_allowed``, a person has accepted that, and later calls do not return those keys.
        """
        identity = _identity_of(key, self._records[key])
        keys = self._groups.get(identity, [])
        records = [self._records[each] for each in keys]
        branches = [record["branch"] for record in records]
        outcomes = [only(record, "result", "error", "child") for record in records]
        if not is_ambiguous(branches, outcomes):
            keys = []
        if is_allowed or not keys:
            self._groups.pop(identity, None)
        return keys


class EqualRequests:
    """Detects that an agent gets the model's response that a parallel agent has recorded."""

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
        self._foreign: set[str] = set()  # the outcomes that went to a task other than their writer

    def exchanged(self, key: str, op: Operation) -> str:
        """Note that ``op`` uses a key. If equal requests swap outcomes, return their first key."""
        record = self._records.get(key, {})
        is_foreign = bool(record) and label_of(record) not in (op.branch.label, ANY)
        if is_foreign and key in self._contested:
            return self._contested[key]
        if not has_outcome(record):
            return op.equal_request if op.equal_request in self._foreign else ""
        if is_foreign:
            self._foreign.add(key)
        return ""


def _identity_of(key: str, record: StepRecord) -> Hashable:
    if is_keyless_call(record):
        return identity_of_call(record)
    if is_keyless_wait(record):
        return identity_of(record)
    return key.rpartition(" #")[0] if "repeat" in record else key
