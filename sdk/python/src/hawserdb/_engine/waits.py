# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The free records of sleeps and receives: which one belongs to a wait without a key, and which one it may borrow.

These fields of format 4 identify a wait. A wait with a key has only ``since`` and ``line``.

    wait    its kind, and its duration or its end; null for a receive without a timeout
    since   the cluster's time at which it began
    lent    another wait has borrowed the record while it was in progress
    line    a digest of its source line; 0.4.0 did not record that
"""

from __future__ import annotations

import collections
import itertools
import math
from collections.abc import Container, Iterable, Iterator

from .journal import Record, Records
from .labels import ANY, UNNUMBERED, Owners, label_of
from .operation import Deadline, Kind, Operation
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


def _indexes_of(record: Record) -> list[Identity]:
    """Return the identity of a wait, and only its anchor and its kind; each also with the label of its branch."""
    identity, label = identity_of(record), label_of(record)
    return [identity, identity[:2], (label, identity), (label, identity[:2])]


def _is_keyed_wait(record: Record) -> bool:
    return "since" in record and "place" in record and "wait" not in record


def _anchor_and_kind(record: Record) -> Identity:
    return record.get("anchor", ""), "receive" if "receives" in record else "sleep"


def has_message(record: Record) -> bool:
    """Report whether a receive has ended with a message."""
    return "receives" in record and "result" in record and "timed_out" not in record


class Waits:
    """Indexes the records of waits that this replay has not taken."""

    def __init__(self, scope: Scope, records: Records, dormant: Container[str]) -> None:
        self._excused = {key for key, record in records.items() if "optional" in record}
        self._keyed = {key: record for key, record in records.items() if _is_keyed_wait(record)}
        self._keyed_by_anchor: dict[Identity, dict[str, None]] = collections.defaultdict(dict)
        for key, record in self._keyed.items():
            self._keyed_by_anchor[_anchor_and_kind(record)][key] = None
        records = {key: record for key, record in records.items() if "wait" in record}
        self._records, self._dormant, self._code, self._owners = (
            records,
            dormant,
            scope.shared.code,
            Owners(),
        )
        self._free: dict[Identity, dict[str, None]] = collections.defaultdict(dict)
        self._by_place = sorted(
            (record["place"], key) for key, record in (records | self._keyed).items()
        )
        for key in sorted(
            records,
            key=lambda key: scope.parse_key(key, is_sleep=records[key]["wait"][0] == "sleep"),
        ):
            self._owners.add(identity_of(records[key]), label_of(records[key]))
            for index in _indexes_of(records[key]):
                self._free[index][key] = None

    def take(self, key: str) -> None:
        """Record that a record is no longer free."""
        if record := self._records.pop(key, None):
            for index in _indexes_of(record):
                del self._free[index][key]
        elif record := self._keyed.pop(key, None):
            del self._keyed_by_anchor[_anchor_and_kind(record)][key]

    def excuse(self, key: str) -> None:
        """Record that a person allows new waits to replace a record."""
        self._excused.add(key)

    def is_binding(self, key: str) -> bool:
        """Report whether a record is free, and no person has allowed new waits to replace it."""
        return self._is_free(key) and key not in self._excused

    def any_after(self, place: int) -> bool:
        """Report whether a free wait comes after a place."""
        while self._by_place and not self._is_free(self._by_place[-1][1]):
            self._by_place.pop()
        return bool(self._by_place) and self._by_place[-1][0] > place

    def _is_free(self, key: str) -> bool:
        return key in self._records or key in self._keyed

    def own(self, op: Operation, identity: Identity) -> str:
        """Return the record of a wait, or an empty string.

        While the workflow's file is unchanged, a receive passes no recorded message with its anchor, because a computed
        timeout may equal that of a later receive.
        """
        for label in (op.branch.label, ANY):
            first = self._records.get(key := self._first(op, (label, identity[:2])), {})
            if has_message(first) and first.get("code") == self._code.digest:
                return key
            if keys := self._free.get((label, identity)):
                return next(iter(keys))
        others = itertools.islice(self._free.get(identity, ()), MAX_COMPARED)
        return next(
            (
                key
                for key in others
                if not self._owners.is_reserved(identity, label_of(self._records[key]), op.branch)
            ),
            "",
        )

    def lender(self, op: Operation, identity: Identity, anchors: Iterable[str], place: int) -> str:
        """Return the first free wait after a place with the same duration and one of some anchors, or with the same anchor."""
        keys = (
            (self._first(op, (anchor, *identity[1:]), place) for anchor in anchors)
            if self.any_after(place)
            else ()
        )
        found = filter(None, [self._first(op, identity[:2]), *keys])
        return min(found, key=lambda key: self._records[key]["place"], default="")

    def replaceable(self, op: Operation, anchors: Iterable[str], place: int) -> list[str]:
        """Return the free waits after a place that a new wait may be, with another anchor and duration, or with another key.

        The engine must be applying the event Reached, because only then does the driver know the caller's source file.
        """
        if not self.any_after(place):
            return []
        may_be_keyless = not (op.has_key and op.kind is Kind.RECEIVE)
        found: dict[str, Record] = {}
        for anchor in anchors:
            index = anchor, op.kind.value
            found |= {
                key: self._records[key] for key in self._find(op, index, place) if may_be_keyless
            }
            found |= {key: self._keyed[key] for key in self._find_keyed(op, index, place)}
        keys = [
            key
            for key, record in found.items()
            if self.is_binding(key) and not self._is_another_wait(op, record)
        ]
        return sorted(keys, key=lambda key: (found[key]["place"], key))

    def _is_another_wait(self, op: Operation, record: Record) -> bool:
        """Report whether a record belongs to another branch, or to another source line that the program still has."""
        label = label_of(record)
        is_foreign = "side" in record and (label != op.branch.label or label == UNNUMBERED)
        if is_foreign and (label in op.branch.running or record.get("code") == self._code.digest):
            return True
        return record.get("line", op.line) != op.line and self._code.has_line(record["line"])

    def _first(self, op: Operation, index: Identity, place: int = 0) -> str:
        return next(self._find(op, index, place), "")

    def _find(self, op: Operation, index: Identity, place: int) -> Iterator[str]:
        for key in itertools.islice(self._free.get(index, ()), MAX_COMPARED):
            if self._is_ahead(op, key, self._records[key], place):
                yield key

    def _find_keyed(self, op: Operation, index: Identity, place: int) -> Iterator[str]:
        """Yield the waits whose keys a deploy may have renamed or removed."""
        for key in itertools.islice(self._keyed_by_anchor.get(index, ()), MAX_COMPARED):
            record = self._keyed[key]
            if record.get("code") != self._code.digest and self._is_ahead(op, key, record, place):
                yield key

    def _is_ahead(self, op: Operation, key: str, record: Record, place: int) -> bool:
        return record["place"] > place and (
            key not in self._dormant or set(record["handles"]).issubset(op.handles)
        )
