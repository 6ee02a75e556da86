# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Detects in-place changes of states without encoding or copying them.

A snapshot holds a reference to every object in the values. The values are unchanged if each
container and instance still contains the identical objects in the same order, because all other
objects are immutable. Equality would not be enough: 1, 1.0 and True are equal, and so are 0.0 and
-0.0, and dicts whose keys differ in order, but their JSON differs.

A snapshot also knows how many references its objects have from each other and from the snapshot.
Any further reference shows that other code can still change them.
"""

from __future__ import annotations

import dataclasses
import datetime
import enum
import itertools
import operator
import sys
import types
import uuid
import weakref
from collections.abc import Iterable
from typing import Any, NamedTuple

from .computed import count_remembered
from .per_class import per_class
from .plain import is_record

MAX_DEPTH = 64  # ends the walk of a circular value

_CONTAINERS = frozenset({dict, list, tuple, set, frozenset})
_NATIVE = frozenset({dict, list, tuple, str, int, float, bool, type(None)})
_IMMUTABLE = {bytes, datetime.datetime, datetime.date, datetime.time, datetime.timedelta, uuid.UUID}
_OPTIONAL = ("__pydantic_extra__", "__pydantic_private__")
_EMPTY = ()  # the whole process shares this object
_flatten = itertools.chain.from_iterable
_dict_of = operator.attrgetter("__dict__")


@per_class
def _attributes_of(cls: Any) -> tuple[str, ...] | None:
    """Return the attributes that hold all contents of an instance, or None if they are unknown.

    An immutable value has none.
    """
    is_decimal = (cls.__module__, cls.__name__) == ("decimal", "Decimal")  # a slow import
    if cls in _IMMUTABLE or is_decimal or issubclass(cls, enum.Enum):
        return ()
    if not hasattr(cls, "__dataclass_fields__"):
        is_model = hasattr(cls, "__pydantic_fields__")
        return ("__dict__", "__pydantic_fields_set__", *_OPTIONAL) if is_model else None
    members = {name: member for base in cls.__mro__[::-1] for name, member in vars(base).items()}
    slots = [name for name, one in members.items() if isinstance(one, types.MemberDescriptorType)]
    has_descriptors = any(
        field.name not in slots and hasattr(members.get(field.name), "__get__")
        for field in dataclasses.fields(cls)
    )
    if has_descriptors or not is_record(cls):
        return None
    return (*slots, *(["__dict__"] if "__dict__" in members else []))


class _Instances(NamedTuple):
    """Instances of one class that have the same attributes, with a column of values for each.

    Columns are faster to check than one dict per instance, because they need no iterators.
    """

    cls: type
    objects: list[Any]
    slots: dict[str, list[Any]]
    entries: dict[str, list[Any]] | None
    """The columns for the keys of ``__dict__``, or None if the class has none."""

    def columns(self) -> list[list[Any]]:
        return [*self.slots.values(), *(self.entries or {}).values()]

    def is_current(self) -> bool:
        cls, objects, slots, entries = self
        if operator.countOf(map(type, objects), cls) != len(objects):
            return False
        try:
            for name, values in slots.items():
                if not are_identical(map(operator.attrgetter(name), objects), values):
                    return False
            if entries is None:
                return True
            dicts = list(map(_dict_of, objects))
            for name, values in entries.items():
                if not are_identical(map(operator.itemgetter(name), dicts), values):
                    return False
        except AttributeError, KeyError:  # an attribute was deleted
            return False
        return sum(map(len, dicts)) == len(entries) * len(dicts)

    def join(self, other: _Instances) -> _Instances:
        slots = {name: values + other.slots[name] for name, values in self.slots.items()}
        entries = self.entries
        if entries and other.entries:
            entries = {name: values + other.entries[name] for name, values in entries.items()}
        return _Instances(self.cls, self.objects + other.objects, slots, entries)


def _instances(level: list[Any], classes: Iterable[type]) -> list[_Instances] | None:
    """Return the mutable instances of some classes, or None if their changes cannot be detected."""
    found = []
    for cls in classes:
        names = _attributes_of(cls)
        if names is None:
            return None
        if not names:
            continue
        by_keys: dict[tuple[str, ...] | None, list[Any]] = {}
        for value in {id(value): value for value in level if type(value) is cls}.values():
            keys = tuple(value.__dict__) if "__dict__" in names else None
            by_keys.setdefault(keys, []).append(value)
        try:
            found += [_group(objects, names, keys) for keys, objects in by_keys.items()]
        except AttributeError, KeyError:  # a slot is empty, or another thread has deleted a key
            return None
    return found


def _group(objects: list[Any], names: tuple[str, ...], keys: tuple[str, ...] | None) -> _Instances:
    """Read the slots among ``names``, and the ``keys`` of each ``__dict__``."""
    slots = {
        name: list(map(operator.attrgetter(name), objects)) for name in names if name != "__dict__"
    }
    for name in _OPTIONAL:  # a model gets these from its constructor, or never
        if name in slots and all(value is None for value in slots[name]):
            del slots[name]
    entries = None if keys is None else {key: [o.__dict__[key] for o in objects] for key in keys}
    return _Instances(type(objects[0]), objects, slots, entries)


def _merge(groups: Iterable[_Instances]) -> list[_Instances]:
    """Join the groups that have the same class and attributes."""
    merged: dict[object, _Instances] = {}
    for group in groups:
        key = (group.cls, tuple(group.slots), tuple(group.entries or ()))
        merged[key] = merged[key].join(group) if key in merged else group
    return list(merged.values())


def _has_exact_counts() -> bool:
    """Report whether reference counts are exact, and stay the same during a built-in call."""
    return sys.implementation.name == "cpython" and sys._is_gil_enabled()


def are_identical(these: Iterable[object], those: Iterable[object]) -> bool:
    """Report whether two iterables of the same length yield the same objects."""
    return all(map(operator.is_, these, those, strict=False))


class Snapshot(NamedTuple):
    """The contents of all containers within some values, at one moment."""

    containers: list[Any]
    lengths: list[int]
    """The length of each container."""
    members: list[Any]
    """The keys of the dicts and the items of the other containers."""
    dicts: list[dict[str, Any]]
    values: list[Any]
    """The values of the dicts."""
    instances: list[_Instances]
    is_native: bool
    """Whether the json module can encode the values without conversion."""
    roots: int
    """The number of containers and instances among the values themselves."""

    @classmethod
    def take(cls, level: list[Any]) -> Snapshot | None:
        """Return a snapshot of the values in a list.

        Return None if they contain an object whose changes a snapshot cannot detect.
        """
        containers: list[Any] = []
        members: list[Any] = []
        dicts: list[dict[str, Any]] = []
        values: list[Any] = []
        instances: list[_Instances] = []
        is_native, roots = True, 0
        for depth in range(MAX_DEPTH):
            kinds = set(map(type, level))
            groups = _instances(level, kinds - _NATIVE - _CONTAINERS)
            if groups is None:
                return None
            is_native = is_native and kinds <= _NATIVE
            if not groups and kinds.isdisjoint(_CONTAINERS):
                lengths = list(map(len, containers))
                # Another thread may have resized a container.
                if sum(lengths) != len(members):
                    return None
                merged = _merge(instances)
                return cls(containers, lengths, members, dicts, values, merged, is_native, roots)
            found = {id(value): value for value in level if type(value) in _CONTAINERS}
            found.pop(id(_EMPTY), None)
            mappings = [value for value in found.values() if type(value) is dict]
            sequences = [value for value in found.values() if type(value) is not dict]
            if depth == 0:
                roots = len(found) + sum(len(group.objects) for group in groups)
            keys, children, items = (
                list(_flatten(mappings)),
                list(_flatten(map(dict.values, mappings))),
                list(_flatten(sequences)),
            )
            has_text_keys = set(map(type, keys)) <= {str}
            is_native = is_native and has_text_keys
            instances += groups
            containers += mappings + sequences
            members += keys + items
            dicts += mappings
            values += children
            level = children + items + ([] if has_text_keys else keys)
            level += _flatten(column for group in groups for column in group.columns())
        return None

    def is_current(self) -> bool:
        """Report whether the values are unchanged since the snapshot was taken."""
        if self.containers and not (
            list(map(len, self.containers)) == self.lengths
            and are_identical(_flatten(self.containers), self.members)
            and are_identical(_flatten(map(dict.values, self.dicts)), self.values)
        ):
            return False
        return all(map(_Instances.is_current, self.instances))

    def is_exclusive(self) -> bool:
        """Report whether only the snapshot and one list of its values refer to its objects.

        If :meth:`is_current` is true afterwards, no other code has changed them or ever can.
        """
        if not _has_exact_counts():
            return False
        objects = [group.objects for group in self.instances]
        with_dicts = [group.objects for group in self.instances if group.entries is not None]
        count = len(self.containers) + sum(map(len, objects))
        # An object has references from its parent, from the copy of the parent's contents, from the
        # list of its kind, and from the call that counts. The list of the values has no copy.
        expected = 4 * count - self.roots + len(self.dicts)
        expected += 2 * sum(map(len, with_dicts))  # a __dict__ has its instance and the call
        expected += sum(count_remembered(group.cls, group.objects) for group in self.instances)
        # The sum runs no Python code, so no other thread can move a reference in the meantime.
        references = itertools.chain(
            map(sys.getrefcount, itertools.chain(self.containers, *objects)),
            map(sys.getrefcount, map(_dict_of, _flatten(with_dicts))),
            map(weakref.getweakrefcount, itertools.chain(self.containers, *objects)),
        )
        try:
            return sum(references) == expected
        except AttributeError:  # the class of an instance has changed
            return False

    def classes(self) -> set[type]:
        """Return the classes of the instances."""
        return {group.cls for group in self.instances}

    def join(self, other: Snapshot) -> Snapshot:
        """Return a snapshot of the values of both snapshots."""
        return Snapshot(
            self.containers + other.containers,
            self.lengths + other.lengths,
            self.members + other.members,
            self.dicts + other.dicts,
            self.values + other.values,
            _merge(self.instances + other.instances),
            self.is_native and other.is_native,
            self.roots + other.roots,
        )

    def references(self) -> int:
        """Return the number of references that the snapshot holds."""
        columns = sum(len(each.objects) * (1 + len(each.columns())) for each in self.instances)
        contents = len(self.members) + len(self.dicts) + len(self.values)
        return 2 * len(self.containers) + contents + columns
