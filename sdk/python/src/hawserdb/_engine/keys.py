# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Finds the record for each use of a key, in format 4. A workflow may use a key several times.

The uses of a key are numbered in their order of arrival: ``status``, ``status #2``. In a replay,
parallel tasks or threads (*branches*) may arrive in another order, so a record is reserved for the
branch that wrote it.
"""

from __future__ import annotations

import collections
import itertools
from collections.abc import Container
from typing import NamedTuple

from .labels import ANY, UNNUMBERED, Branch, label_of
from .operation import Operation
from .records import Records, has_outcome
from .scope import Scope, numbered

MAX_COMPARED = 100  # the max number of records that one use of a key is compared with


class Choice(NamedTuple):
    """The record that one use of a key should get."""

    name: str  # the record's numbered key, or empty if the use is new
    # If false, wait first, because the task or thread that wrote the record may still need it.
    is_certain: bool = True


class Loan(NamedTuple):
    """A record whose outcome a replay gave to another task or thread than the one that wrote it."""

    name: str  # the record's numbered key
    borrower: Branch


class _Uses:
    """The recorded uses of one key."""

    def __init__(self, labels: dict[str, str], taken: Container[str]) -> None:
        """``labels`` maps each record's numbered key, in order, to its task's or thread's label."""
        self.free = {name: label for name, label in labels.items() if name not in taken}
        self.by_label: dict[str, collections.deque[str]] = {}
        for name, label in labels.items():
            self.by_label.setdefault(label, collections.deque()).append(name)
        self.has_several_branches = len(self.by_label.keys() - {ANY}) > 1
        self.waiting: set[str] = set()  # the labels of the tasks and threads that wait for a record


class Keys:
    """Numbers the repeated uses of step keys in a workflow, or inside of one step."""

    def __init__(self, scope: Scope, records: Records, stale_handlers: Container[str]) -> None:
        self._scope = scope
        self._records = records
        self._stale_handlers = stale_handlers
        # For each of the workflow's keys, the numbered keys of the records of its later uses.
        self._repeats: dict[str, list[str]] = collections.defaultdict(list)
        for name, record in records.items():
            if "repeat" in record:
                self._repeats[name.rpartition(" #")[0]].append(name)
        self._uses: dict[str, _Uses] = {}  # built on demand, and only for keys that have records
        # For each key, the number of its newest use without a record, or else of its first use, and
        # the label of the task or thread that made that use.
        self._newest: dict[str, tuple[int, str]] = {}
        # The records that went to a task or thread other than their writer, by key and by the
        # writer's label.
        self._loans: dict[tuple[str, str], Loan] = {}

    def reach(self, key: str, op: Operation) -> str:
        """Count a use of a key, and return the numbered key of its record.

        Return an empty string if another task or thread may still need that record.
        """
        scope = self._scope
        count, first_args = scope.seen.get(key, (0, op.args))
        if first_args != op.args or (count and op.once):
            raise scope.key_conflict(key)
        is_unused = not count and key not in self._uses and key not in scope.shared.running
        if is_unused and self._owns_first_use(key, op.branch):  # the common case needs no index
            scope.seen[key] = 1, op.args
            self._newest[key] = 1, op.branch.label
            return key
        name, is_certain = self._first_free(key) if op.is_exclusive else self.choose(key, op.branch)
        # An earlier attempt of the outer step may have left an operation with this key running.
        is_left_running = (name if count else key) in scope.shared.running
        if is_left_running or (not name and self._overlaps(key, op)):
            raise scope.key_conflict(key)
        scope.seen[key] = count + 1, op.args
        if not is_certain:
            self._uses[key].waiting.add(op.branch.label)
            return ""
        return self.take(key, op, name)

    def _owns_first_use(self, key: str, branch: Branch) -> bool:
        """Report whether a key is new, or the task or thread may use the key's first record."""
        if record := self._records.get(key):
            return label_of(record) in (branch.label, ANY)
        return key not in self._repeats

    def _overlaps(self, key: str, op: Operation) -> bool:
        """Report whether the newest use of a key is in progress, and must not run beside ``op``."""
        number, label = self._newest.get(key, (0, ""))
        shared = self._scope.shared
        name = numbered(key, number)
        is_new = number and name not in self._records
        is_in_progress = name in shared.running and name not in shared.cancelled
        if not (is_new and is_in_progress):
            return False
        is_distinguishable = label != op.branch.label and UNNUMBERED not in (label, op.branch.label)
        return op.is_exclusive or not is_distinguishable

    def _first_free(self, key: str) -> Choice:
        """Return the next unused record of a key that a framework adapter has chosen.

        It does not matter which task wrote the record, because a framework chooses the task.
        """
        uses = self._uses_of(key)
        return Choice(next(iter(uses.free), "") if uses else "")

    def choose(self, key: str, branch: Branch) -> Choice:
        """Return the first unused record of a key that no other task or thread will need.

        A deploy may change the labels that identify tasks. So ``branch`` skips the record of
        another running task in favour of its own record only if the workflow's file is unchanged.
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
            if own and (is_reserved or name in self._stale_handlers):
                return Choice(own)
            if owner in branch.ended:
                return Choice(name)
            if not (is_reserved or owner in uses.waiting):
                return Choice(own if own and has_same_code else name, is_certain=False)
        return Choice(own)

    def take(self, key: str, op: Operation, name: str) -> str:
        """Give a use of a key the record ``name`` or a new number. Return the numbered key."""
        if uses := self._uses.get(key):
            uses.waiting.discard(op.branch.label)
        if not (uses and name):
            return self._new_name(key, op)
        owner = uses.free.pop(name)
        is_foreign = owner not in (op.branch.label, ANY) and has_outcome(self._records[name])
        may_start_later = (
            owner not in op.branch.ended and not op.is_exclusive and self._has_same_code(name)
        )
        if is_foreign and (owner in op.branch.running or may_start_later):
            self._loans[key, owner] = Loan(name, op.branch)
        return name

    def pop_loan(self, key: str, branch: Branch) -> Loan | None:
        """Return and forget the note that another task took ``branch``'s record for a key."""
        return self._loans.pop((key, branch.label), None) if self._loans else None

    def _uses_of(self, key: str) -> _Uses | None:
        """Return the recorded uses of a key, or None if the key has no records."""
        if key not in self._uses and (key in self._records or key in self._repeats):
            # A record may lack the flag "repeat", so consecutive numbers count without it.
            candidates = (numbered(key, number) for number in itertools.count(1))
            consecutive = itertools.takewhile(self._records.__contains__, candidates)
            names = {*consecutive, *self._repeats.get(key, ())}
            by_number = sorted(names, key=lambda name: (len(name), name))
            labels = {name: self._owner_of(key, name) for name in by_number}
            self._uses[key] = _Uses(labels, self._scope.reached)
        return self._uses.get(key)

    def _owner_of(self, key: str, name: str) -> str:
        record = self._records[name]
        return label_of(record) if name == key or "repeat" in record else ANY

    def _has_same_code(self, name: str) -> bool:
        return bool(name) and self._records[name].get("code") == self._scope.shared.program.digest

    def _new_name(self, key: str, op: Operation) -> str:
        number = self._newest.get(key, (0, ""))[0] + 1
        free = self._uses[key].free if key in self._uses else {}
        while (name := numbered(key, number)) in self._scope.reached or name in free:
            number += 1
        self._newest[key] = number, op.branch.label
        return name
