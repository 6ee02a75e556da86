# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The equal operations of unnumbered branches, whose outcomes a replay can only hand out in the order of arrival."""

from __future__ import annotations

import collections
from collections.abc import Hashable, Mapping, Sequence

from .calls import identity_of_call
from .journal import Record, Records, only
from .labels import UNNUMBERED, label_of
from .waits import identity_of

OUTCOME = ("result", "error", "child", "answer")


def exchange_question(name: str) -> str:
    """Return the question whether unnumbered branches may get the outcomes of equal operations in their order of arrival."""
    branches = "Branches that a replay cannot tell apart"
    return (
        f"{branches} have made equal calls of {name!r}, and may get each other's results. Continue?"
    )


def is_ambiguous(records: Sequence[Mapping[str, object]]) -> bool:
    """Report whether records of unnumbered branches belong to several branches, and have different outcomes."""
    outcomes = [only(record, *OUTCOME) for record in records]
    return len({record["branch"] for record in records}) > 1 and any(
        each != outcomes[0] for each in outcomes
    )


class Exchanges:
    """Groups the steps, children and receives of the unnumbered branches in one scope."""

    def __init__(self, records: Records) -> None:
        self._records = records
        self._groups: dict[Hashable, list[str]] = collections.defaultdict(list)
        for key, record in records.items():
            is_sleep = not record.keys() & {"fn", "receives"}
            if "branch" in record and label_of(record) == UNNUMBERED and not is_sleep:
                self._groups[_identity_of(key, record)].append(key)

    def pop_ambiguous(self, key: str, *, is_settled: bool) -> list[str]:
        """Return the equal operations whose outcomes unnumbered branches may exchange with that of a record.

        If a person has allowed that, the operations ``is_settled``, and are not returned again.
        """
        identity = _identity_of(key, self._records[key])
        keys = self._groups.get(identity, [])
        if not is_ambiguous([self._records[each] for each in keys]):
            keys = []
        if is_settled or not keys:
            self._groups.pop(identity, None)
        return keys


def _identity_of(key: str, record: Record) -> Hashable:
    if "call" in record:
        return identity_of_call(record)
    if "wait" in record:
        return identity_of(record)
    return key.rpartition(" #")[0] if "repeat" in record else key
