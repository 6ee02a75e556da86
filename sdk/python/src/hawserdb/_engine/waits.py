# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The free records of sleeps and receives without a key: which one belongs to a wait, and which one it may borrow.

These fields of format 4 identify a wait:

    wait    its kind, and its duration or its end; null for a receive without a timeout
    since   the cluster's time at which it began
    lent    another wait has borrowed the record while it was in progress
"""

from __future__ import annotations

import collections
import itertools
import math
from collections.abc import Container, Iterable

from .journal import Record, Records
from .operation import Deadline, Operation
from .scope import Scope

MAX_COMPARED = 100  # records after one anchor that a wait is compared with

Identity = tuple[object, ...]


def field_of(op: Operation) -> list[object]:
    """Return the field "wait" of an operation."""
    return [op.kind.value, *(op.deadline or (None, False))]


def identity_of(record: Record) -> Identity:
    """Return the anchor, the kind and the duration of a wait."""
    return record.get("anchor", ""), *record["wait"]


def deadline_of(record: Record) -> Deadline:
    """Return the deadline for which the program asked when it recorded a wait."""
    _, seconds, is_time = record["wait"]
    return Deadline(math.inf if seconds is None else seconds, is_time)


def has_message(record: Record) -> bool:
    """Report whether a receive has ended with a message."""
    return "receives" in record and "result" in record and "timed_out" not in record


class Waits:
    """Indexes the records of waits without a key that this replay has not taken."""

    def __init__(self, scope: Scope, records: Records, dormant: Container[str]) -> None:
        self._records, self._dormant, self._code = dict(records), dormant, scope.shared.code.digest
        self._free: dict[Identity, dict[str, None]] = collections.defaultdict(dict)  # also by only the anchor and the kind
        self._by_place = sorted(records, key=lambda key: records[key]["place"])
        for key in sorted(records, key=lambda key: scope.parse_key(key, is_sleep=records[key]["wait"][0] == "sleep")):
            identity = identity_of(records[key])
            self._free[identity][key] = self._free[identity[:2]][key] = None

    def take(self, key: str) -> None:
        """Record that a record is no longer free."""
        if record := self._records.pop(key, None):
            del self._free[identity_of(record)][key], self._free[identity_of(record)[:2]][key]

    def any_after(self, place: int) -> bool:
        """Report whether a free wait comes after a place."""
        while self._by_place and self._by_place[-1] not in self._records:
            self._by_place.pop()
        return bool(self._by_place) and self._records[self._by_place[-1]]["place"] > place

    def own(self, op: Operation, identity: Identity) -> str:
        """Return the record of a wait, or an empty string.

        While the workflow's file is unchanged, a receive passes no recorded message with its anchor, because a computed
        timeout may equal that of a later receive.
        """
        first = self._records.get(key := self._first(op, identity[:2]), {})
        if has_message(first) and first.get("code") == self._code:
            return key
        return next(iter(self._free.get(identity, ())), "")

    def lender(self, op: Operation, identity: Identity, anchors: Iterable[str], place: int) -> str:
        """Return the first free wait after a place with the same duration and one of some anchors, or with the same anchor."""
        keys = (self._first(op, (anchor, *identity[1:]), place) for anchor in anchors) if self.any_after(place) else ()
        found = filter(None, [self._first(op, identity[:2]), *keys])
        return min(found, key=lambda key: self._records[key]["place"], default="")

    def _first(self, op: Operation, index: Identity, place: int = 0) -> str:
        for key in itertools.islice(self._free.get(index, ()), MAX_COMPARED):
            record = self._records[key]
            if record["place"] > place and (key not in self._dormant or set(record["handles"]).issubset(op.handles)):
                return key
        return ""
