# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Finds the record of a sleep or a receive (a *wait*) in a replay of storage format 4.

A wait without a key is identified by its anchor (the step before it), its kind and its duration.
This module also finds the recorded waits that a deploy may have changed into a new wait.
"""

from __future__ import annotations

import collections
import itertools
import math
from collections.abc import Container, Iterable, Iterator

from .labels import ANY, UNNUMBERED, Owners, label_of
from .operation import Deadline, Kind, Operation
from .records import (
    Records,
    StepRecord,
    has_message,
    is_keyless_wait,
    is_on_side_branch,
    is_optional,
    is_receive,
)
from .scope import Scope

# The max number of records after the same step that a sleep or receive is compared with.
MAX_COMPARED = 100

Identity = tuple[object, ...]
"""A lookup key for sleeps and receives, usually (previous step's digest, kind, deadline)."""


def field_of(op: Operation) -> tuple[str, float | None, bool]:
    """Return the value of StepRecord.wait for a sleep or a receive."""
    if op.deadline is None:
        return op.kind.value, None, False
    return op.kind.value, op.deadline.seconds, op.deadline.is_time


def identity_of(record: StepRecord) -> Identity:
    """Return the previous step's digest, the kind and the duration of a sleep or receive."""
    return record.get("anchor", ""), *record["wait"]


def deadline_of(record: StepRecord) -> Deadline:
    """Return the duration or the end time that the workflow gave a recorded wait."""
    _, seconds, is_time = record["wait"]
    return Deadline(math.inf if seconds is None else seconds, is_time)


def _indexes_of(record: StepRecord) -> list[Identity]:
    """Return the four lookup keys of a recorded sleep or receive.

    They are its identity with and without the duration, each with and without the label of its
    task.
    """
    identity, label = identity_of(record), label_of(record)
    return [identity, identity[:2], (label, identity), (label, identity[:2])]


def _is_keyed_wait(record: StepRecord) -> bool:
    return "since" in record and "place" in record and not is_keyless_wait(record)


def _anchor_and_kind(record: StepRecord) -> Identity:
    return record.get("anchor", ""), "receive" if is_receive(record) else "sleep"


class Waits:
    """Indexes the records of the sleeps and receives that this replay has not used."""

    def __init__(self, scope: Scope, records: Records, stale_handlers: Container[str]) -> None:
        self._program = scope.shared.program
        self._stale_handlers = stale_handlers
        self._excused = {key for key, record in records.items() if is_optional(record)}
        # The unused records of sleeps and receives to which the workflow gave a key. The second
        # table lists their keys by previous step and kind.
        self._keyed = {key: record for key, record in records.items() if _is_keyed_wait(record)}
        self._keyed_by_anchor: dict[Identity, dict[str, None]] = collections.defaultdict(dict)
        for key, record in self._keyed.items():
            self._keyed_by_anchor[_anchor_and_kind(record)][key] = None
        # The unused records of sleeps and receives to which the workflow gave no key. `_free` lists
        # their generated keys under each result of `_indexes_of`.
        self._records = {key: record for key, record in records.items() if is_keyless_wait(record)}
        self._free: dict[Identity, dict[str, None]] = collections.defaultdict(dict)
        self._owners = Owners()
        waits = self._records | self._keyed
        self._by_place = sorted((record["place"], key) for key, record in waits.items())

        def number_of(key: str) -> tuple[int, str]:
            kind, _, _ = records[key]["wait"]
            return scope.parse_key(key, is_sleep=kind == "sleep")

        for key in sorted(self._records, key=number_of):
            self._owners.add(identity_of(records[key]), label_of(records[key]))
            for index in _indexes_of(records[key]):
                self._free[index][key] = None

    def take(self, key: str) -> None:
        """Mark a record as used, so that no other wait gets it."""
        if record := self._records.pop(key, None):
            for index in _indexes_of(record):
                del self._free[index][key]
        elif record := self._keyed.pop(key, None):
            del self._keyed_by_anchor[_anchor_and_kind(record)][key]

    def excuse(self, key: str) -> None:
        """Record that a person lets new sleeps or receives run instead of a recorded one."""
        self._excused.add(key)

    def is_binding(self, key: str) -> bool:
        """Report whether a record is unused, and no person has allowed the run to skip it."""
        return self._is_free(key) and key not in self._excused

    def any_after(self, place: int) -> bool:
        """Report whether an unused record of a wait has a field "place" greater than ``place``."""
        while self._by_place and not self._is_free(self._by_place[-1][1]):
            self._by_place.pop()
        return bool(self._by_place) and self._by_place[-1][0] > place

    def _is_free(self, key: str) -> bool:
        return key in self._records or key in self._keyed

    def own(self, op: Operation, identity: Identity) -> str:
        """Return the key of the record that matches a keyless sleep or receive, or else "".

        While the workflow's file is unchanged, a receive takes the first message that was recorded
        after the same previous step, whatever its timeout. Matching by timeout would be wrong,
        because a timeout that is computed at run time could equal that of a later receive.
        """
        for label in (op.branch.label, ANY):
            key = self._first(op, (label, identity[:2]))
            first = self._records.get(key, {})
            if has_message(first) and self._has_same_code(first):
                return key
            if keys := self._free.get((label, identity)):
                return next(iter(keys))
        for key in itertools.islice(self._free.get(identity, ()), MAX_COMPARED):
            if not self._owners.is_reserved(identity, label_of(self._records[key]), op.branch):
                return key
        return ""

    def similar(self, op: Operation, identity: Identity, anchors: Iterable[str], place: int) -> str:
        """Return the key of the first unused record similar to a sleep or receive, or else "".

        A record is similar if it follows the same step. It is also similar if it has the same
        duration, follows a step whose digest is in ``anchors``, and comes after ``place``.
        """
        found = [self._first(op, identity[:2])]
        if self.any_after(place):
            found += [self._first(op, (anchor, *identity[1:]), place) for anchor in anchors]
        return min(filter(None, found), key=lambda key: self._records[key]["place"], default="")

    def replaceable(self, op: Operation, anchors: Iterable[str], place: int) -> list[str]:
        """Return the keys of the unused records that may be a new sleep or receive in older code.

        Only records after the position ``place`` count. A deploy may have changed both the previous
        step and the duration of such an operation, or its key. Call this only during the event
        Reached, when the driver can find the source file that calls the operation.
        """
        if not self.any_after(place):
            return []
        may_be_keyless = not (op.has_key and op.kind is Kind.RECEIVE)
        found: dict[str, StepRecord] = {}
        for anchor in anchors:
            index = anchor, op.kind.value
            if may_be_keyless:
                found |= {key: self._records[key] for key in self._find(op, index, place)}
            found |= {key: self._keyed[key] for key in self._find_keyed(op, index, place)}
        keys = [
            key
            for key, record in found.items()
            if self.is_binding(key) and not self._is_another_wait(op, record)
        ]
        return sorted(keys, key=lambda key: (found[key]["place"], key))

    def _is_another_wait(self, op: Operation, record: StepRecord) -> bool:
        """Report whether a record is from another task, or from another line that still exists."""
        label = label_of(record)
        is_foreign = is_on_side_branch(record) and (label != op.branch.label or label == UNNUMBERED)
        if is_foreign and (label in op.branch.running or self._has_same_code(record)):
            return True
        line = record.get("line", op.line)
        return line != op.line and self._program.has_line(line)

    def _has_same_code(self, record: StepRecord) -> bool:
        return record.get("code") == self._program.digest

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
            if not self._has_same_code(record) and self._is_ahead(op, key, record, place):
                yield key

    def _is_ahead(self, op: Operation, key: str, record: StepRecord, place: int) -> bool:
        """Report whether a record comes after ``place``, and may belong to the code calling ``op``.

        A record from the handler of an error that a retry has erased counts only if ``op`` is
        called while the errors of the same steps are handled.
        """
        if record["place"] <= place:
            return False
        return key not in self._stale_handlers or set(record["handles"]).issubset(op.handles)
