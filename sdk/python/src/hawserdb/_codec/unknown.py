# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Keeps the stored fields that a state's class lacks, because another build may need them.

A field is unknown if decoding and encoding the state drops it. The field belongs to its object, and
a save adds it to that object's successor: the same instance, or else an equal copy that
cannot be another record. docs/reference/run.md has the rules.
"""

from __future__ import annotations

import collections
import dataclasses
import enum
import json
from collections.abc import Callable, Iterable, Iterator
from typing import Any

from .._base.errors import HawserError, Invalid
from . import state as _state
from .plain import ENCODING_ERRORS, to_json

Path = tuple[str | int, ...]
_EQUAL = "the step moved or removed one of several equal objects"
_REPLACED = "the step replaced its object, or removed that object and added a similar one"


@dataclasses.dataclass(eq=False)
class _Object:
    """A JSON object of an encoded state."""

    path: Path
    value: dict[str, Any]
    instance: Any
    """The Python object that was encoded, or None if a serializer hides it."""
    text: str
    tree: list[_Object] = dataclasses.field(default_factory=list)
    """This object and all objects in it, in the order of the JSON."""
    parent: _Object | None = None
    """The innermost object around this one."""
    unknown: dict[str, Any] = dataclasses.field(default_factory=dict)

    @property
    def slot(self) -> Path:
        """The path without list indexes."""
        return tuple(0 if isinstance(step, int) else step for step in self.path)


class UnknownFields:
    """The unknown fields of one decoded state of the class ``kind``.

    It is true if there are any.
    """

    def __init__(self, kind: Any) -> None:
        self._kind = kind
        self._objects: list[_Object] = []

    def __bool__(self) -> bool:
        return bool(self._objects)

    def find(self, stored: bytes, state: Any) -> None:
        """Record the fields of ``stored`` that ``state`` lacks.

        Call it before the program changes the state.
        """
        self._objects = []
        if self._kind is None:
            return
        try:
            dump = getattr(state, "model_dump_json", None)
            if dump and dump().encode() == stored:
                return
            data = to_json(state)
            if data == stored:
                return
        except ENCODING_ERRORS:
            return  # the save reports the error, unless the step replaces the value
        known = json.loads(data)
        found = dict(_compare(json.loads(stored), known, state, (), is_in_model=False))
        if found:
            objects = _objects(known, state, ())
            for each in objects:
                each.unknown = found.get(each.path, {})
            self._objects = objects

    def add(self, data: bytes, state: Any) -> bytes:
        """Return ``data``, the JSON of ``state``, with the unknown fields.

        Raise HawserError if their place is ambiguous.
        """
        if not self._objects:
            return data
        root = json.loads(data)
        fields = collections.defaultdict[tuple[Path, str], list[tuple[dict[str, Any], Any]]](list)
        for new, old in _Matcher(self._objects, _objects(root, state, ())).match().items():
            for name in old.unknown:
                if name not in new.value:
                    fields[new.slot, name].append((new.value, old.unknown[name]))

        def with_fields(groups: Iterable[tuple[Path, str]]) -> bytes:
            added = [
                (target, group[1], value) for group in groups for target, value in fields[group]
            ]
            for target, name, value in added:
                target[name] = value
            merged = json.dumps(root, ensure_ascii=False, separators=(",", ":")).encode(
                errors="backslashreplace"
            )
            for target, name, _ in added:
                del target[name]
            return merged

        # A validator may read a field under a former name. That field is not unknown, and would
        # override the step's value.
        merged, expected = with_fields(fields), self._decoded(data)
        if expected is None or self._decoded(merged) == expected:
            return merged
        ignored = [
            group for group in fields if self._decoded(with_fields([group])) in (expected, None)
        ]
        if self._decoded(data) != expected:
            # The class adds a time or a random value, so the comparisons show nothing.
            return merged
        merged = with_fields(ignored)
        if self._decoded(merged) != expected:
            raise _ambiguous(*ignored[0], "the changed state does not decode with it")
        return merged

    def _decoded(self, data: bytes) -> bytes | None:
        """Return the JSON of the state that ``data`` decodes to, or None if it does not decode."""
        try:
            return _state.encode(_state.decode(data, _state.JSON, self._kind))[0]
        except Invalid:
            return None


def _ambiguous(path: Path, name: str, reason: str) -> HawserError:
    field = "".join(f"[{step}]" if isinstance(step, int) else f".{step}" for step in (*path, name))
    return HawserError(
        f"cannot keep the field state{field}, which this build does not know: {reason}; "
        "nothing was saved; "
        "run a build that knows the field, or remove the field with a migration",
        code="schema",
    )


def _members(instance: Any, value: Any) -> dict[Any, Any]:
    """Return the parts of a Python object by their keys or indexes in ``value``, its JSON.

    A part may be missing.
    """
    if getattr(type(instance), "__pydantic_root_model__", False):
        return _members(instance.root, value)
    if isinstance(value, list):
        is_encoded = isinstance(instance, (list, tuple, collections.deque)) and len(
            instance
        ) == len(value)
        return dict(enumerate(instance)) if is_encoded else {}
    if isinstance(instance, dict):
        return {
            str(key.value if isinstance(key, enum.Enum) else key): item
            for key, item in instance.items()
        }
    if dataclasses.is_dataclass(instance):
        return {
            field.name: getattr(instance, field.name, None)
            for field in dataclasses.fields(instance)
        }
    # A computed field of a model creates a new object.
    members: dict[str, Any] = getattr(instance, "__dict__", {})
    if getattr(type(instance), "model_config", {}).get("serialize_by_alias"):
        return {
            field.serialization_alias or name: members.get(name)
            for name, field in type(instance).model_fields.items()
        }
    return members


def _objects(value: Any, instance: Any, path: Path) -> list[_Object]:
    """Return the objects in the JSON value of an instance.

    Each object precedes the objects in it.
    """
    found = [_Object(path, value, instance, json.dumps(value))] if isinstance(value, dict) else []
    members = _members(instance, value)
    for key, item in (
        value.items()
        if isinstance(value, dict)
        else enumerate(value)
        if isinstance(value, list)
        else ()
    ):
        if isinstance(item, (dict, list)):
            found += _objects(item, members.get(key), (*path, key))
    if isinstance(value, dict):
        found[0].tree = found
        for inner in found[1:]:
            inner.parent = inner.parent or found[0]
    return found


def _compare(
    stored: Any, known: Any, instance: Any, path: Path, *, is_in_model: bool
) -> Iterator[tuple[Path, dict[str, Any]]]:
    """Yield the path and the unknown fields of each object in ``known`` that has any."""
    pairs: Iterable[tuple[str | int, Any, Any]] = ()
    if stored == known:
        return
    if isinstance(stored, dict) and isinstance(known, dict):
        # In a model, a dict may be a TypedDict.
        is_in_model = is_in_model or hasattr(instance, "model_dump")
        unknown = {name: value for name, value in stored.items() if name not in known}
        if unknown and (is_in_model or not isinstance(instance, dict)):
            yield path, unknown
        # Another writer may have stored a field under its alias.
        fields = getattr(type(instance), "model_fields", {})
        by_name = stored | {
            name: stored[field.alias] for name, field in fields.items() if field.alias in unknown
        }
        pairs = [(name, by_name[name], value) for name, value in known.items() if name in by_name]
    elif isinstance(stored, list) and isinstance(known, list):
        pairs = zip(range(len(known)), _sources(stored, known, path), known, strict=False)
    members = _members(instance, known)
    for key, before, after in pairs:
        yield from _compare(before, after, members.get(key), (*path, key), is_in_model=is_in_model)


def _sources(stored: list[Any], known: list[Any], path: Path) -> list[Any]:
    """Return the stored item for each decoded item; a validator may sort or filter a list."""

    def agree(before: Any, after: dict[str, Any]) -> bool:
        return isinstance(before, dict) and all(
            isinstance(v, (dict, list)) or before.get(k, v) == v for k, v in after.items()
        )

    rest, sources = list(stored), []
    for item in known:
        index = (
            next((i for i, other in enumerate(rest) if agree(other, item)), None)
            if isinstance(item, dict)
            else None
        )
        if index is None:
            break
        sources.append(rest.pop(index))
    else:
        return sources
    if len(stored) == len(known):
        return stored
    before, after = (
        {name for item in items if isinstance(item, dict) for name in item}
        for items in (stored, known)
    )
    if after and before - after:
        raise _ambiguous(
            (*path, 0),
            min(before - after),
            "decoding changes both the length and the items of its list",
        )
    return []


class _Matcher:
    """Pairs the objects of a state before and after a step."""

    def __init__(self, olds: list[_Object], news: list[_Object]) -> None:
        self._olds, self._news = olds, news
        # An instance that occurs twice in the state identifies no position.
        counts = collections.Counter(id(old.instance) for old in olds)
        by_id = {
            id(old.instance): old
            for old in olds
            if old.instance is not None and counts[id(old.instance)] == 1
        }
        self._source = {new: by_id[id(new.instance)] for new in news if id(new.instance) in by_id}
        if news and not news[0].path and not olds[0].path:  # the state itself may be replaced
            self._source.setdefault(news[0], olds[0])
        self._identical = set(self._source.values())
        self._taken = set(self._identical)
        # The outermost objects that only their equality has paired.
        self._copies: list[tuple[_Object, _Object]] = []

    def match(self) -> dict[_Object, _Object]:
        """Return the predecessor of each new object that has one.

        Raise HawserError if an unknown field might be misplaced.
        """
        self._pair_equal(lambda each: (each.slot, each.text))
        self._pair_equal(_content)
        added = [new for new in self._news if new not in self._source]
        slots, names = {new.slot for new in added}, {name for new in added for name in new.value}
        for old in self._olds:
            if old not in self._taken and (old.slot in slots or not names.isdisjoint(old.value)):
                self._check(old, _REPLACED)
        self._check_copies(added)
        return self._source

    def _check(self, old: _Object, reason: str) -> None:
        """Raise HawserError if an object contains an unknown field that no instance locates."""
        for each in old.tree:
            if each.unknown and each not in self._identical:
                raise _ambiguous(each.path, next(iter(each.unknown)), reason)

    def _is_free(self, each: _Object) -> bool:
        return each not in self._taken and each not in self._source

    def _pair_equal(self, key: Callable[[_Object], object]) -> None:
        for before, after in _groups(self._olds, self._news, key, self._is_free):
            by_path = {new.path: new for new in after}
            variants = {repr([each.unknown for each in old.tree]) for old in before}
            if all(old.path in by_path for old in before):
                after = [by_path[old.path] for old in before]
            elif len(after) > len(before) or len(variants) > 1:
                for old in before:
                    self._check(old, _EQUAL)
            for old, new in zip(before, after, strict=False):
                for inner_old, inner_new in zip(old.tree, new.tree, strict=True):
                    self._source.setdefault(inner_new, inner_old)
                self._taken.update(old.tree)
                self._copies.append((old, new))

    def _check_copies(self, added: list[_Object]) -> None:
        """Check each equal object that may be another record, and not a copy."""
        old_paths = {old.path for old in self._olds}
        uncopied_slots = {old.slot for old in self._identical}
        twins = {_content(new): new.slot for new in added}
        for old, new in self._copies:
            if twins.get(_content(old), old.slot) != old.slot:
                self._check(old, _EQUAL)
            place = self._former_path(new)
            if place == old.path:
                continue
            is_occupied = place and isinstance(place[-1], str) and place in old_paths
            if place is None or is_occupied or not uncopied_slots.isdisjoint((old.slot, new.slot)):
                self._check(old, _REPLACED)

    def _former_path(self, new: _Object) -> Path | None:
        """Return the path that an object's place had before the step, or None in a new record."""
        if new.parent is None:
            return new.path
        home = self._source.get(new.parent)
        return home.path + new.path[len(new.parent.path) :] if home else None


def _content(each: _Object) -> tuple[type, str]:
    return type(each.instance), each.text


def _groups(
    olds: list[_Object],
    news: list[_Object],
    key: Callable[[_Object], object],
    is_free: Callable[[_Object], bool],
) -> Iterator[tuple[list[_Object], list[_Object]]]:
    """Yield the old and the new objects that are still free, for each key that has both.

    Outer objects come first.
    """
    groups = collections.defaultdict[object, tuple[list[_Object], list[_Object]]](lambda: ([], []))
    for index, objects in enumerate((olds, news)):
        for each in sorted(filter(is_free, objects), key=lambda each: -len(each.text)):
            groups[key(each)][index].append(each)
    for group in groups.values():
        before, after = (list(filter(is_free, objects)) for objects in group)
        if before and after:
            yield before, after
