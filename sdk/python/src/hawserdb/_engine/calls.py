# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The free records of steps and children: which one belongs to a call, and which ones a new call may replace.

These fields of format 4 identify a call:

    fn      the full name of the function or the workflow
    call    the program gave no key, so the function and the arguments are the identity
    state   two digests of simple values: in the closure and self, and also in arguments that are compared only by class
    others  digests of the other decorated functions that had the same short name
    code    the digest of the workflow's file, where a rule needs it
    portable    the fields fn and state as all releases of Python spell them, if the name of a lambda makes that differ
"""

from __future__ import annotations

import collections
import itertools
from collections.abc import Container, Iterator
from typing import NamedTuple

from .journal import Record, Records, has_outcome, settled, short_digest
from .labels import ANY, Owners, label_of
from .operation import Operation, Program, Spelling
from .scope import Scope

MAX_COMPARED = 100  # records that one call is compared with
MAX_MATCHED = (
    10  # records that are tried with older versions of the arguments' classes, which is slow
)

Index = tuple[str, ...]


class Doubt(NamedTuple):
    """The free records that a new call may replace."""

    keys: list[str]
    difference: str = ""  # set if the call may be the first of these records itself


class Calls:
    """Indexes the records of steps and children that this replay has not taken."""

    def __init__(self, scope: Scope, records: Records, dormant: Container[str]) -> None:
        self._code, self._records, self._dormant = scope.shared.code, records, dormant
        self._free: dict[Index, dict[str, None]] = collections.defaultdict(
            dict
        )  # each in the order of the keys' numbers
        self._indexes: dict[str, list[Index]] = {}
        self._numbers: dict[str, int] = {}
        self._functions: dict[Index, dict[str, None]] = collections.defaultdict(
            dict
        )  # by short name, and by anchor
        self._states: dict[Index, set[str]] = collections.defaultdict(
            set
        )  # by function and arguments, and also by owner
        self._others: dict[str, set[str]] = collections.defaultdict(
            set
        )  # the field "others", by function
        self._by_anchor: dict[tuple[object, ...], list[str]] = collections.defaultdict(
            list
        )  # also those that are taken
        self._side_anchors = {
            short_digest(key) for key, record in records.items() if "side" in record
        }
        self._presented: set[str] = set()  # the states of the calls that this replay has reached
        self._reordered: set[str] = (
            set()
        )  # the functions whose calls this replay has left to queued tasks
        self._called: set[str] = set()  # the functions that this replay has reached
        self._owners = Owners()
        self._recorded_branches = {label_of(record) for record in scope.records.values()}
        self._active_branches: set[str] = (
            set()
        )  # the branches that have reached an operation in this replay
        self._portable: dict[str, str] = {}  # the portable name of each function
        self._spellings = {_spelling_of(record) for record in records.values()}
        self._by_portable: dict[Spelling, Spelling] = {}
        self._binding = {
            key for key in settled(scope.records) if key in records and _is_binding(records[key])
        }
        for number, name, key in sorted((*scope.parse_key(key), key) for key in records):
            self._numbers[key], self._indexes[key] = (
                number,
                [*self._indexes_of(name, record := records[key])],
            )
            self._by_anchor[
                record.get("anchor", ""), record["fn"], record["args"], "side" in record
            ].append(key)
            for index in self._indexes[key]:
                self._free[index][key] = None
            self._owners.add(identity_of_call(record), label_of(record))
            portable = Spelling(*record.get("portable", _spelling_of(record)))
            self._by_portable.setdefault(portable, _spelling_of(record))
            self._portable[record["fn"]] = portable.function

    def _indexes_of(self, name: str, record: Record) -> Iterator[Index]:
        function, anchor, digests = (
            record.get("fn", ""),
            record.get("anchor", ""),
            record["args"].split(" "),
        )
        self._functions["name", name][function] = self._functions["anchor", anchor][function] = None
        self._others[function].update(record.get("others", ()))
        owner, state = _state_of(record)
        self._states[function, digests[0]].add(state)
        self._states[function, digests[0], owner].add(state)
        yield from [("name", name, function), ("anchor", anchor), ("anchor", anchor, function)]
        for digest in digests:
            call, label = (name, function, digest), label_of(record)
            yield from [("args", function, digest), ("call", *call), ("state", *call, state)]
            yield from [("branch", label, *call), ("branch", label, *call, state)]
        yield from [("once",)] if "once" in record else []
        if not (has_outcome(record) or record.keys() & {"once", "unkept", "child", "cancelled"}):
            yield ("began",) if "began" in record else ("ready", anchor)

    def note_reached(self, op: Operation) -> None:
        """Record that the program has reached an operation. A call adopts the spelling that another Python has recorded."""
        spelling = op.spelling
        portable = op.portable or spelling
        if spelling not in self._spellings and portable in self._by_portable:
            function, owner, state = self._by_portable[portable]
            op.function, op.origin, op.portable = (
                function,
                op.origin._replace(owner=owner, state=state),
                portable,
            )
        self._called.add(op.function)
        self._active_branches.add(op.branch.label)

    def take(self, key: str) -> None:
        """Record that a record is no longer free."""
        for index in self._indexes.pop(key, ()):
            self._free[index].pop(key, None)

    def excuse(self, key: str) -> None:
        """Record that a person allows new calls to replace a record."""
        self._binding.discard(key)

    def binding(self) -> list[str]:
        """Return the free records that the program was expected to reach."""
        return sorted(
            key for key in self._indexes if key in self._binding and key not in self._dormant
        )

    def after(self, anchor: str, program: Program | None) -> Iterator[str]:
        """Yield the free records with an anchor, except those that the queued tasks of an idle ``program`` may own."""
        for key in self._find("anchor", anchor):
            record = self._records[key]
            is_in_use = "side" in record and (
                self._has_same_code(key) or record["fn"] in self._called
            )
            if not (is_in_use and program and program.has_queued_tasks):
                yield key

    def pop_unfinished(self, anchor: str) -> list[str]:
        """Return, once, the free steps that may be repeated, and that were running, or were due for an attempt after an anchor."""
        return [*self._free.pop(("began",), ()), *self._free.pop(("ready", anchor), ())]

    def _find(self, *index: str) -> Iterator[str]:
        return itertools.islice(self._free.get(index, ()), MAX_COMPARED)

    def own(self, op: Operation, anchor: str) -> str:
        """Return the record that belongs to a call without a key, or an empty string if that is not certain yet.

        A replay skips the changes that steps made to an object, so the state identifies only the object's first call.
        """
        key, successor = (
            self._first_equal(op, self._names_of(op), op.origin.state),
            self._successor(op, anchor),
        )
        is_first = op.origin.state not in self._presented
        self._presented.add(op.origin.state)
        if (
            successor
            and not (key and is_first)
            and _state_of(self._records[successor])[1] not in self._presented
        ):
            return successor
        key = key or self.similar(op, anchor, None)
        if not key or self._is_foreign(op, key):
            return ""
        owner, state = _state_of(self._records[key])
        return (
            key
            if state == op.origin.state
            or (owner == op.origin.owner and not self._has_twins(op, key))
            else ""
        )

    def _is_foreign(self, op: Operation, key: str) -> bool:
        """Report whether another branch has recorded a call."""
        return label_of(self._records[key]) not in (op.branch.label, ANY)

    def _is_reserved(self, op: Operation, key: str, *, is_idle: bool) -> bool:
        """Report whether a call must leave a record to the branch that has recorded it.

        A branch without any record also leaves it to a branch that has not begun yet, as behind a semaphore.
        """
        record = self._records[key]
        if self._owners.is_reserved(identity_of_call(record), label_of(record), op.branch):
            return True
        return (
            is_idle
            and op.branch.label not in self._recorded_branches
            and self._awaits_its_branch(op, key)
        )

    def _awaits_its_branch(self, op: Operation, key: str) -> bool:
        """Report whether unchanged code has started the branch of a record, and that branch has not reached any operation."""
        record = self._records[key]
        label = label_of(record)
        return (
            "side" in record
            and label in op.branch.running
            and label not in self._active_branches
            and self._has_same_code(key)
        )

    def _successor(self, op: Operation, anchor: str) -> str:
        """Return the only equal call that unchanged code has recorded after an anchor of the caller's own branch."""
        keys = self._by_anchor.get((anchor, op.function, op.args, op.is_side), [])
        if (
            len(keys) != 1
            or keys[0] not in self._indexes
            or not self._has_same_code(keys[0])
            or self._is_foreign(op, keys[0])
        ):
            return ""
        return (
            keys[0]
            if "call" in self._records[keys[0]] and (anchor in self._side_anchors or not op.is_side)
            else ""
        )

    def similar(self, op: Operation, anchor: str, program: Program | None) -> str:
        """Return a record that differs from a call only in its branch, or in its objects' state, which may hold a counter.

        Another state means another call if the workflow's file has changed too, or if queued tasks may own such records.
        """

        def rank(key: str) -> tuple[bool, ...]:
            owner, state = _state_of(self._records[key])
            has_other_anchor = self._records[key].get("anchor", "") != anchor
            return (
                owner != op.origin.owner,
                state != op.origin.state,
                self._is_foreign(op, key),
                has_other_anchor,
            )

        keys = [
            key
            for key in self._equal(op, self._names_of(op))
            if not rank(key)[0] or self._has_same_code(key)
        ]
        key = min(
            (key for key in keys if not self._is_reserved(op, key, is_idle=bool(program))),
            key=rank,
            default="",
        )
        if key and rank(key)[1] and "side" in self._records[key] and self._has_twins(op, key):
            if program and program.has_queued_tasks:
                self._reordered.add(op.function)
            if op.function in self._reordered:
                return ""
        return key

    def _has_twins(self, op: Operation, key: str) -> bool:
        """Report whether only the state of their objects distinguishes a record from another one that may be a call's.

        If the record has the call's owner, the records of other owners are not the call's.
        """
        record = self._records[key]
        index, owner = (
            (record.get("fn", ""), record["args"].partition(" ")[0]),
            _state_of(record)[0],
        )
        return len(self._states[(*index, owner) if owner == op.origin.owner else index]) > 1

    def _has_same_code(self, key: str) -> bool:
        return self._records[key].get("code") == self._code.digest

    def _vanished(self, op: Operation, *index: str) -> list[str]:
        """Return the recorded functions that the code no longer has."""
        names = (name for name in self._functions.get(index, ()) if name != op.function)
        return [
            name
            for name in names
            if not (self._code.has_function(name) or self._code.has_function(self._portable[name]))
        ]

    def _former_names(self, op: Operation) -> list[str]:
        """Return the vanished functions that a call's function may be. It is none that it has existed beside."""
        return [
            name
            for name in self._vanished(op, "name", op.name)
            if short_digest(op.function) not in self._others[name]
        ]

    def _names_of(self, op: Operation) -> list[str]:
        """Return the full name of a call's function, and its name before a move, unless other moves are possible too."""
        former = self._former_names(op)
        rivals = (name for name in op.origin.namesakes if name != op.function)
        is_moved = len(former) == 1 and all(
            short_digest(name) in self._others[former[0]] for name in rivals
        )
        return [op.function, *(former if is_moved else ())]

    def _first_equal(self, op: Operation, functions: list[str], state: str) -> str:
        """Return the first equal call that the caller's branch has recorded, or else that any branch may take."""
        calls = [
            (op.name, function, digest) for function in functions for digest in op.args.split(" ")
        ]
        for label in (op.branch.label, ANY):
            found = (self._find("branch", label, *call, state) for call in calls)
            firsts = (
                next((key for key in keys if _shares_digest(op, self._records[key])), "")
                for keys in found
            )
            if key := min(filter(None, firsts), key=self._numbers.__getitem__, default=""):
                return key
        return ""

    def _equal(self, op: Operation, functions: list[str]) -> list[str]:
        """Return the free records of some functions with a call's short name and arguments."""
        found: set[str] = set()
        for call in (
            (op.name, name, digest) for name in functions for digest in op.args.split(" ")
        ):
            found.update(
                self._find("call", *call)
            )  # among very many records, this may miss the likeliest ones
            found.update(
                self._find("state", *call, op.origin.state),
                self._find("branch", op.branch.label, *call),
            )
        if equal := [key for key in found if _shares_digest(op, self._records[key])]:
            return sorted(equal, key=self._numbers.__getitem__)
        others = itertools.islice(
            (key for name in functions for key in self._find("name", op.name, name)), MAX_MATCHED
        )
        return [key for key in others if op.has_args_of(self._records[key])]

    def doubt(self, op: Operation, anchor: str) -> Doubt | None:
        """Return the records that a new call may replace, if there are any."""
        if not (op.function and self._indexes):
            return None

        def may_replace(key: str) -> bool:
            if key not in self._binding:
                return False
            return key not in self._dormant or set(self._records[key]["handles"]).issubset(
                op.handles
            )

        if not op.has_key:
            functions = [op.function, *self._former_names(op)]
            if keys := [*filter(may_replace, self._equal(op, functions))]:
                is_twin = identity_of_call(self._records[keys[0]]) == (
                    op.function,
                    op.args.partition(" ")[0],
                    op.origin.state,
                )
                return Doubt(keys[:1], "another branch" if is_twin else "another object or module")
            key = next(
                filter(
                    may_replace,
                    (key for name in functions for key in self._find("name", op.name, name)),
                ),
                "",
            )
            if key:
                return Doubt([key], "other arguments")
        indexes: list[Index] = [("args", op.function, digest) for digest in op.args.split(" ")]
        indexes += [
            ("anchor", anchor, name) for name in self._vanished(op, "anchor", anchor) if name
        ]
        indexes += [("once",)] if op.once else []
        keys = sorted(
            {key for index in indexes for key in self._free.get(index, ()) if may_replace(key)}
        )
        return Doubt(keys) if keys else None


def _state_of(record: Record) -> tuple[str, str]:
    owner, state = record.get("state", ("", ""))
    return owner, state


def identity_of_call(record: Record) -> Index:
    """Return the function, the arguments and the state of the objects of a call without a key."""
    return record["fn"], record["args"].partition(" ")[0], _state_of(record)[1]


def _spelling_of(record: Record) -> Spelling:
    return Spelling(record["fn"], *_state_of(record))


def _shares_digest(op: Operation, record: Record) -> bool:
    """Report whether the arguments are equal, apart from fields with defaults that one side lacks."""
    ours, theirs = op.args.split(" "), record["args"].split(" ")
    return ours[0] in theirs or theirs[0] in ours


def _is_binding(record: Record) -> bool:
    """Report whether a settled record may have had an effect that a new call must not repeat."""
    was_stopped = "cancelled" in record and not (
        has_outcome(record) or {"once", "began"} <= record.keys()
    )
    return not (was_stopped or "optional" in record)
