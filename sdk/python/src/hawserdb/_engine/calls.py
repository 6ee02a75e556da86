# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Finds the record of a step or a child in format 4, and the records that a new call may replace.

A call without a key is identified by its function, its arguments and its *state*: a digest of the
simple values in the objects that it uses. The *owner* is the same digest for only the function's
closure and self. See operation.Origin.
"""

from __future__ import annotations

import collections
import itertools
from collections.abc import Container, Iterator
from typing import NamedTuple

from .journal import short_digest
from .labels import ANY, Owners, label_of
from .operation import Operation, Spelling
from .program import TaskView
from .records import (
    Records,
    StepRecord,
    has_open_attempt,
    has_outcome,
    is_keyless_call,
    is_on_side_branch,
    is_once,
    is_optional,
    is_settled,
    settled_keys,
    was_cancelled,
)
from .scope import Scope

MAX_COMPARED = 100  # the max number of records that one call is compared with
# The max number of records that are compared with older versions of the arguments' classes. Each
# such comparison is slow.
MAX_MATCHED = 10

Index = tuple[str, ...]
"""The name of a lookup table, such as "args", followed by the values to look up."""


class Doubt(NamedTuple):
    """The unused records that may be a new call as it was before the code changed."""

    keys: list[str]
    # If the first record may belong to this very call, this text describes how the two differ.
    difference: str = ""


class _Distance(NamedTuple):
    """How a record differs from a call. The record with the smallest tuple is the best match."""

    has_other_owner: bool
    has_other_state: bool
    has_other_branch: bool
    has_other_anchor: bool


class _Tables:
    """The lookup tables for the records of steps and children."""

    def __init__(self, scope: Scope, records: Records, unused: Container[str]) -> None:
        # The keys of the unused records under each index, in the order of the keys' numbers.
        self.free: dict[Index, dict[str, None]] = collections.defaultdict(dict)
        self._indexes: dict[str, list[Index]] = {}  # the indexes that list each unused record
        self.numbers: dict[str, int] = {}  # the number in each record's key
        # The full names of the recorded functions, by short name and by the step before the call.
        self.functions: dict[Index, dict[str, None]] = collections.defaultdict(dict)
        # The recorded digests of object state (Origin.state), by (function, arguments) and by
        # (function, arguments, Origin.owner).
        self.states: dict[Index, set[str]] = collections.defaultdict(set)
        # By the full name of a recorded function, the digests of the other full names that ended in
        # the same short name. If a.check and b.check both existed, a.check did not move to b.check.
        self.others: dict[str, set[str]] = collections.defaultdict(set)
        # The keys of all records, used or not, by previous step, function, arguments, and whether a
        # concurrent task or thread made the call.
        self.by_anchor: dict[tuple[str, str, str, bool], list[str]] = collections.defaultdict(list)
        self.side_anchors = {
            short_digest(key) for key, record in records.items() if is_on_side_branch(record)
        }
        self.owners = Owners()
        self.recorded_branches = {label_of(record) for record in scope.records.values()}
        self.portable: dict[str, str] = {}  # each function's name as all Python versions spell it
        self.by_portable: dict[Spelling, Spelling] = {}
        for number, name, key in sorted((*scope.parse_key(key), key) for key in records):
            self.numbers[key] = number
            self._add(key, name, records[key])
            if key in unused:
                self._indexes[key] = _indexes_of(name, records[key])
                for index in self._indexes[key]:
                    self.free[index][key] = None

    def _add(self, key: str, name: str, record: StepRecord) -> None:
        """Enter a record into the tables that also list used records.

        ``name`` is the short name in the record's key.
        """
        function = record["fn"]
        anchor = record.get("anchor", "")
        args = record["args"].partition(" ")[0]
        owner, state = _state_of(record)
        self.functions["name", name][function] = None
        self.functions["anchor", anchor][function] = None
        self.others[function].update(record.get("others", ()))
        self.states[function, args].add(state)
        self.states[function, args, owner].add(state)
        self.by_anchor[anchor, function, record["args"], is_on_side_branch(record)].append(key)
        self.owners.add(identity_of_call(record), label_of(record))
        spelling = _spelling_of(record)
        portable = Spelling(*record.get("portable", spelling))
        self.by_portable.setdefault(portable, spelling)
        self.portable[function] = portable.function

    def take(self, key: str) -> None:
        """Remove a record from the indexes of unused records."""
        for index in self._indexes.pop(key, ()):
            self.free[index].pop(key, None)


class Calls:
    """Indexes the records of steps and children that this replay has not used."""

    def __init__(self, scope: Scope, records: Records, stale_handlers: Container[str]) -> None:
        self._scope = scope
        self._program = scope.shared.program
        self._records = records
        self._stale_handlers = stale_handlers
        self._unused = set(records)
        self._built_tables: _Tables | None = None
        self._reached_states: set[str] = set()  # the state digests of this replay's calls so far
        # The functions whose records must not go to a call that is only similar, because a task
        # that is still queued, for example behind a semaphore, may match them exactly.
        self._reserved_functions: set[str] = set()
        self._called: set[str] = set()  # the functions that this replay has reached
        # The labels of the tasks and threads that have reached an operation in this replay.
        self._active_branches: set[str] = set()
        self._spellings = {_spelling_of(record) for record in records.values()}
        # The keys of the recorded calls that may have had an effect. If a new call may be a changed
        # form of such a call, a person must agree before the new call runs.
        self._binding = {
            key
            for key in settled_keys(scope.records)
            if key in records and _is_binding(records[key])
        }

    @property
    def _tables(self) -> _Tables:
        """The lookup tables, built at the first use.

        A replay of unchanged code does not need them if every call has a key.
        """
        if self._built_tables is None:
            self._built_tables = _Tables(self._scope, self._records, self._unused)
        return self._built_tables

    def note_reached(self, op: Operation) -> None:
        """Record that the workflow has reached an operation.

        If another Python version has recorded the call, ``op`` gets the recorded names and digests.
        """
        spelling = op.spelling
        portable = op.portable or spelling
        is_unknown_call = not op.is_wait and spelling not in self._spellings
        if is_unknown_call and portable in self._tables.by_portable:
            recorded = self._tables.by_portable[portable]
            op.function = recorded.function
            op.origin = op.origin._replace(owner=recorded.owner, state=recorded.state)
            op.portable = portable
        self._called.add(op.function)
        self._active_branches.add(op.branch.label)

    def take(self, key: str) -> None:
        """Mark a record as used, so that no other call gets it."""
        self._unused.discard(key)
        if self._built_tables:
            self._built_tables.take(key)

    def excuse(self, key: str) -> None:
        """Record that a person lets new calls run instead of the recorded call ``key``."""
        self._binding.discard(key)

    def binding(self) -> list[str]:
        """Return the keys of the unused records that the workflow was expected to reach."""
        return sorted(
            key for key in self._unused & self._binding if key not in self._stale_handlers
        )

    def after(self, anchor: str, tasks: TaskView | None) -> Iterator[str]:
        """Yield the keys of the unused records that follow the step with the digest ``anchor``.

        Leave out the records that a queued task, such as one behind a semaphore, may still need.
        """
        for key in self._find("anchor", anchor):
            record = self._records[key]
            is_still_called = self._has_same_code(key) or record["fn"] in self._called
            may_be_queued = is_on_side_branch(record) and is_still_called
            if not (may_be_queued and tasks and tasks.has_queued_tasks):
                yield key

    def pop_unfinished(self, anchor: str) -> list[str]:
        """Return the keys of the unreached, repeatable steps that changed code may have dropped.

        These steps were running, or they awaited a retry and follow the step with the digest
        ``anchor``, as the new call does. Each key is returned only once.
        """
        if not self._unused:
            return []
        free = self._tables.free
        return [*free.pop(("began",), ()), *free.pop(("ready", anchor), ())]

    def _find(self, *index: str) -> Iterator[str]:
        keys = self._tables.free.get(index, ()) if self._unused else ()
        return itertools.islice(keys, MAX_COMPARED)

    def own(self, op: Operation, anchor: str) -> str:
        """Return the key of the record that matches a keyless call, or "" if that is uncertain.

        A replay does not run recorded steps, so it skips their changes to objects such as ``self``.
        The digest of an object's state therefore identifies only the first call on that object.
        """
        equal = self._first_equal(op, self._names_of(op), op.origin.state)
        successor = self._successor(op, anchor)
        is_first_call_on_object = op.origin.state not in self._reached_states
        self._reached_states.add(op.origin.state)
        if successor and not (equal and is_first_call_on_object):
            _, successor_state = _state_of(self._records[successor])
            if successor_state not in self._reached_states:
                return successor
        key = equal or self.similar(op, anchor, None)
        if not key or self._is_foreign(op, key):
            return ""
        owner, state = _state_of(self._records[key])
        if state == op.origin.state:
            return key
        is_only_candidate = owner == op.origin.owner and not self._has_twins(op, key)
        return key if is_only_candidate else ""

    def _is_foreign(self, op: Operation, key: str) -> bool:
        """Report whether a record was written by another task or thread than that of ``op``."""
        return label_of(self._records[key]) not in (op.branch.label, ANY)

    def _is_reserved(self, op: Operation, key: str, *, is_idle: bool) -> bool:
        """Report whether a call must leave a record to the task or thread that wrote it.

        Once the workflow is idle, a task that has no records at all also leaves the record to a
        writer that has not reached any operation yet, such as a task behind a semaphore.
        """
        record = self._records[key]
        if self._tables.owners.is_reserved(identity_of_call(record), label_of(record), op.branch):
            return True
        is_new_branch = op.branch.label not in self._tables.recorded_branches
        return is_idle and is_new_branch and self._awaits_its_branch(op, key)

    def _awaits_its_branch(self, op: Operation, key: str) -> bool:
        """Report whether the task that wrote a record is running, but has reached no operation yet.

        The workflow's source file must also be unchanged.
        """
        record = self._records[key]
        label = label_of(record)
        return (
            is_on_side_branch(record)
            and label in op.branch.running
            and label not in self._active_branches
            and self._has_same_code(key)
        )

    def _successor(self, op: Operation, anchor: str) -> str:
        """Return the key of the only equal call that was recorded after the same previous step.

        ``anchor`` is that step's digest. Return an empty string if there is no single such unused
        record, or if the workflow's source file has changed.
        """
        keys = self._tables.by_anchor.get((anchor, op.function, op.args, op.is_side), [])
        if len(keys) != 1:
            return ""
        key = keys[0]
        is_free = key in self._unused
        if not (is_free and self._has_same_code(key)) or self._is_foreign(op, key):
            return ""
        is_anchor_in_branch = anchor in self._tables.side_anchors or not op.is_side
        return key if is_keyless_call(self._records[key]) and is_anchor_in_branch else ""

    def similar(self, op: Operation, anchor: str, tasks: TaskView | None) -> str:
        """Return the key of a record that differs from a call only in its task or object state.

        An object may hold a counter, so another state can still mean the same call. It does not if
        the workflow's file has changed too, or if tasks that are still queued may need the record.
        """
        distances = {
            key: self._distance(op, anchor, key) for key in self._equal(op, self._names_of(op))
        }
        candidates = [
            key
            for key, distance in distances.items()
            if not distance.has_other_owner or self._has_same_code(key)
        ]
        available = (
            key for key in candidates if not self._is_reserved(op, key, is_idle=bool(tasks))
        )
        key = min(available, key=distances.__getitem__, default="")
        if not key or not distances[key].has_other_state:
            return key
        if is_on_side_branch(self._records[key]) and self._has_twins(op, key):
            if tasks and tasks.has_queued_tasks:
                self._reserved_functions.add(op.function)
            if op.function in self._reserved_functions:
                return ""
        return key

    def _distance(self, op: Operation, anchor: str, key: str) -> _Distance:
        record = self._records[key]
        owner, state = _state_of(record)
        return _Distance(
            has_other_owner=owner != op.origin.owner,
            has_other_state=state != op.origin.state,
            has_other_branch=self._is_foreign(op, key),
            has_other_anchor=record.get("anchor", "") != anchor,
        )

    def _has_twins(self, op: Operation, key: str) -> bool:
        """Report whether another record differs from this one only in the state of its objects.

        If the record has the same closure and self as the call, only records with these count.
        """
        record = self._records[key]
        index = record["fn"], record["args"].partition(" ")[0]
        owner, _ = _state_of(record)
        states = self._tables.states[(*index, owner) if owner == op.origin.owner else index]
        return len(states) > 1

    def _has_same_code(self, key: str) -> bool:
        return self._records[key].get("code") == self._program.digest

    def _vanished(self, op: Operation, *index: str) -> list[str]:
        """Return the full names of the recorded functions that the code no longer contains."""
        exists = self._program.has_function
        names = (name for name in self._tables.functions.get(index, ()) if name != op.function)
        portable = self._tables.portable
        return [name for name in names if not (exists(name) or exists(portable[name]))]

    def _former_names(self, op: Operation) -> list[str]:
        """Return the full names that a call's function may have had before a deploy moved it.

        A function that existed at the same time as the call's function is a different function.
        """
        return [
            name
            for name in self._vanished(op, "name", op.name)
            if short_digest(op.function) not in self._tables.others[name]
        ]

    def _names_of(self, op: Operation) -> list[str]:
        """Return the full name of a call's function, and its former name if it has surely moved."""
        former = self._former_names(op)
        namesakes = (name for name in op.origin.namesakes if name != op.function)
        is_moved = len(former) == 1 and all(
            short_digest(name) in self._tables.others[former[0]] for name in namesakes
        )
        return [op.function, *former] if is_moved else [op.function]

    def _first_equal(self, op: Operation, functions: list[str], state: str) -> str:
        """Return the key of the first unused record of an equal call from the same task or thread.

        If there is none, use a record that is not tied to any task or thread.
        """
        calls = _calls_of(op, functions)
        for label in (op.branch.label, ANY):
            found = (self._find("branch", label, *call, state) for call in calls)
            firsts = (
                next((key for key in keys if _shares_digest(op, self._records[key])), "")
                for keys in found
            )
            if key := min(filter(None, firsts), key=self._tables.numbers.__getitem__, default=""):
                return key
        return ""

    def _equal(self, op: Operation, functions: list[str]) -> list[str]:
        """Return the unused records of ``functions`` with a call's short name and arguments."""
        found: set[str] = set()
        for call in _calls_of(op, functions):
            found.update(self._find("call", *call))
            # Each lookup is bounded, so look for the likeliest records separately.
            found.update(self._find("state", *call, op.origin.state))
            found.update(self._find("branch", op.branch.label, *call))
        if equal := [key for key in found if _shares_digest(op, self._records[key])]:
            return sorted(equal, key=self._tables.numbers.__getitem__)
        others = itertools.islice(self._with_name(op, functions), MAX_MATCHED)
        return [key for key in others if op.has_args_of(self._records[key], self._program)]

    def _with_name(self, op: Operation, functions: list[str]) -> Iterator[str]:
        """Yield the keys of the unused records of ``functions`` that have a call's short name."""
        for function in functions:
            yield from self._find("name", op.name, function)

    def doubt(self, op: Operation, anchor: str) -> Doubt | None:
        """Return the unused records that may be a new call in older code, if there are any."""
        if not (op.function and self._unused):
            return None
        if not op.has_key and (doubt := self._changed_call(op)):
            return doubt
        indexes: list[Index] = [("args", op.function, digest) for digest in op.args.split(" ")]
        vanished = self._vanished(op, "anchor", anchor)
        indexes += [("anchor", anchor, name) for name in vanished if name]
        indexes += [("once",)] if op.once else []
        found = {key for index in indexes for key in self._tables.free.get(index, ())}
        keys = sorted(key for key in found if self._may_replace(op, key))
        return Doubt(keys) if keys else None

    def _changed_call(self, op: Operation) -> Doubt | None:
        """Return a record of the same function that may belong to a new call without a key."""
        functions = [op.function, *self._former_names(op)]
        identity = op.function, op.args.partition(" ")[0], op.origin.state
        for key in self._equal(op, functions):
            if self._may_replace(op, key):
                is_identical = identity_of_call(self._records[key]) == identity
                difference = "another branch" if is_identical else "another object or module"
                return Doubt([key], difference)
        for key in self._with_name(op, functions):
            if self._may_replace(op, key):
                return Doubt([key], "other arguments")
        return None

    def _may_replace(self, op: Operation, key: str) -> bool:
        if key not in self._binding:
            return False
        if key in self._stale_handlers:  # only a call in the same error handler can replace it
            return set(self._records[key]["handles"]).issubset(op.handles)
        return True


def _indexes_of(name: str, record: StepRecord) -> list[Index]:
    """Return the indexes under which a call can look up a record."""
    function = record["fn"]
    anchor = record.get("anchor", "")
    label = label_of(record)
    _, state = _state_of(record)
    indexes: list[Index] = [
        ("name", name, function),
        ("anchor", anchor),
        ("anchor", anchor, function),
    ]
    for digest in record["args"].split(" "):
        call = name, function, digest
        indexes += [
            ("args", function, digest),
            ("call", *call),
            ("state", *call, state),
            ("branch", label, *call),
            ("branch", label, *call, state),
        ]
    if is_once(record):
        indexes.append(("once",))
    if not is_settled(record):
        indexes.append(("began",) if has_open_attempt(record) else ("ready", anchor))
    return indexes


def _calls_of(op: Operation, functions: list[str]) -> list[Index]:
    """Return each short name, full name and argument digest with which a call may be recorded."""
    return [(op.name, function, digest) for function in functions for digest in op.args.split(" ")]


def _state_of(record: StepRecord) -> tuple[str, str]:
    """Return the digests Origin.owner and Origin.state of a recorded call."""
    owner, state = record.get("state", ("", ""))
    return owner, state


def identity_of_call(record: StepRecord) -> Index:
    """Return the function, the argument digest and the state digest of a recorded call."""
    _, state = _state_of(record)
    return record["fn"], record["args"].partition(" ")[0], state


def _spelling_of(record: StepRecord) -> Spelling:
    return Spelling(record["fn"], *_state_of(record))


def _shares_digest(op: Operation, record: StepRecord) -> bool:
    """Report whether the arguments are equal, ignoring new dataclass fields with defaults."""
    ours = op.args.split(" ")
    theirs = record["args"].split(" ")
    return ours[0] in theirs or theirs[0] in ours


def _is_binding(record: StepRecord) -> bool:
    """Report whether a recorded call may have had an effect that a new call must not repeat."""
    may_have_happened = has_outcome(record) or (is_once(record) and has_open_attempt(record))
    was_stopped = was_cancelled(record) and not may_have_happened
    return not (was_stopped or is_optional(record))
