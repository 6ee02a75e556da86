# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The records of operations with a key: which one belongs to each use of a key that the program repeats.

The uses of a key are numbered in their order of arrival: ``status``, ``status #2``. Parallel branches may arrive in
another order in a replay, so a record waits for the branch that has recorded it. This field of format 4 supports that:

    repeat  the number in the key is not part of the program's key; 0.4.0 did not record that
"""

from __future__ import annotations

import collections
import itertools
from collections.abc import Container
from typing import NamedTuple

from .journal import Records, has_outcome
from .labels import ANY, UNNUMBERED, Branch, label_of
from .operation import Operation
from .scope import Scope

MAX_COMPARED = 100  # records that one use is compared with


class Choice(NamedTuple):
    """The record for a use of a key. The name is empty for a new use."""

    name: str
    is_certain: bool = True  # otherwise another branch should first have time to take a record


class Loan(NamedTuple):
    """A record whose outcome has gone to another branch."""

    name: str
    borrower: Branch


class _Uses:
    """The recorded uses of one key."""

    def __init__(self, labels: dict[str, str], taken: Container[str]) -> None:
        """``labels`` has the label of each record, in the order of their numbers."""
        self.free = {name: label for name, label in labels.items() if name not in taken}
        self.by_label: dict[str, collections.deque[str]] = {}
        for name, label in labels.items():
            self.by_label.setdefault(label, collections.deque()).append(name)
        self.has_several_branches = len(self.by_label.keys() - {ANY}) > 1
        self.waiting: set[str] = set()  # the branches whose choice is not certain yet


class Keys:
    """Numbers the uses of the keys in one scope."""

    def __init__(self, scope: Scope, records: Records, dormant: Container[str]) -> None:
        self._scope, self._records, self._dormant = scope, records, dormant
        self._repeats: dict[str, list[str]] = collections.defaultdict(
            list
        )  # the records with the field "repeat", by key
        for name, record in records.items():
            if "repeat" in record:
                self._repeats[name.rpartition(" #")[0]].append(name)
        self._uses: dict[str, _Uses] = {}  # only for keys that have records
        self._newest: dict[
            str, tuple[int, str]
        ] = {}  # the number and the label of the first or the last new use of each key
        self._loans: dict[tuple[str, str], Loan] = {}  # by the key and the label of the record

    def reach(self, key: str, op: Operation) -> str:
        """Count a use of a key, and return the name of its record. Return an empty string if that is not certain yet."""
        scope = self._scope
        count, first = scope.seen.get(key, (0, op.args))
        if first != op.args or (count and op.once):
            raise scope.key_conflict(key)
        if (
            not count and key not in self._uses and key not in scope.shared.running
        ):  # the common case needs no index
            record = self._records.get(key)
            is_first = (
                label_of(record) in (op.branch.label, ANY) if record else key not in self._repeats
            )
            if is_first:
                scope.seen[key], self._newest[key] = (1, op.args), (1, op.branch.label)
                return key
        name, is_certain = self._first_free(key) if op.is_exclusive else self.choose(key, op.branch)
        is_left_running = (
            name if count else key
        ) in scope.shared.running  # by an earlier attempt of the step around it
        if is_left_running or (not name and self._overlaps(key, op)):
            raise scope.key_conflict(key)
        scope.seen[key] = count + 1, op.args
        if not is_certain:
            self._uses[key].waiting.add(op.branch.label)
            return ""
        return self.take(key, op, name)

    def _overlaps(self, key: str, op: Operation) -> bool:
        """Report whether the last new use of a key is in progress, and the two uses must not run in parallel."""
        number, label = self._newest.get(key, (0, ""))
        shared, name = self._scope.shared, _numbered(key, number)
        if (
            not number
            or name in self._records
            or name not in shared.running
            or name in shared.cancelled
        ):
            return False
        return op.is_exclusive or label == op.branch.label or UNNUMBERED in (label, op.branch.label)

    def _first_free(self, key: str) -> Choice:
        """Return the next record of an adapter's key. Labels do not count, because approval rules shift a framework's tasks."""
        uses = self._uses_of(key)
        return Choice(next(iter(uses.free), "") if uses else "")

    def choose(self, key: str, branch: Branch) -> Choice:
        """Return the first free record that no other branch will take.

        A deploy may shift the positions of branches, so a label alone lets a use pass an earlier record only in unchanged code.
        """
        if not (uses := self._uses_of(key)):
            return Choice("")
        names = uses.by_label.get(branch.label)
        while names and names[0] not in uses.free:
            names.popleft()
        own = names[0] if names else ""
        for name, owner in itertools.islice(uses.free.items(), MAX_COMPARED):
            if owner in (branch.label, ANY):
                return Choice(name)
            has_same_code = self._has_same_code(name) or self._has_same_code(own)
            is_reserved = has_same_code and uses.has_several_branches and owner in branch.running
            if own and (is_reserved or name in self._dormant):
                return Choice(own)
            if owner in branch.ended:
                return Choice(name)
            if not (is_reserved or owner in uses.waiting):
                return Choice(own if own and has_same_code else name, is_certain=False)
        return Choice(own)

    def take(self, key: str, op: Operation, name: str) -> str:
        """Give a use the record with a name, or else a new number. Return the name of its record."""
        if uses := self._uses.get(key):
            uses.waiting.discard(op.branch.label)
        if not (uses and name):
            return self._new_name(key, op)
        owner = uses.free.pop(name)
        is_foreign = owner not in (op.branch.label, ANY) and has_outcome(self._records[name])
        may_come = (
            owner not in op.branch.ended and not op.is_exclusive and self._has_same_code(name)
        )
        if is_foreign and (owner in op.branch.running or may_come):
            self._loans[key, owner] = Loan(name, op.branch)
        return name

    def pop_loan(self, key: str, branch: Branch) -> Loan | None:
        """Return, once, a record of a branch that another branch has taken."""
        return self._loans.pop((key, branch.label), None) if self._loans else None

    def _uses_of(self, key: str) -> _Uses | None:
        if key not in self._uses and (key in self._records or key in self._repeats):
            unmarked = itertools.takewhile(
                self._records.__contains__,
                (_numbered(key, number) for number in itertools.count(1)),
            )
            names = sorted(
                {*unmarked, *self._repeats.get(key, ())}, key=lambda name: (len(name), name)
            )
            self._uses[key] = _Uses(
                {name: self._owner_of(key, name) for name in names}, self._scope.reached
            )
        return self._uses.get(key)

    def _owner_of(self, key: str, name: str) -> str:
        record = self._records[name]
        return label_of(record) if name == key or "repeat" in record else ANY

    def _has_same_code(self, name: str) -> bool:
        return bool(name) and self._records[name].get("code") == self._scope.shared.code.digest

    def _new_name(self, key: str, op: Operation) -> str:
        number = self._newest.get(key, (0, ""))[0] + 1
        free = self._uses[key].free if key in self._uses else {}
        while (name := _numbered(key, number)) in self._scope.reached or name in free:
            number += 1
        self._newest[key] = number, op.branch.label
        return name


def _numbered(key: str, number: int) -> str:
    return f"{key} #{number}" if number > 1 else key
