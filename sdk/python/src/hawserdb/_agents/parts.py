# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Finds and patches the parts of a state: the containers and objects that a step can hold.

``prepare`` changes a copy of the step's state. The origins record where the parts of that copy have
gone, so the step's references can follow their objects.
"""

from __future__ import annotations

import collections
import dataclasses
from collections.abc import Iterator
from typing import Any

from .._base.errors import Invalid
from .._codec import computed as _computed
from .._codec import state as _state

Keys = tuple[Any, ...]
Origins = dict[Keys, Keys]
"""The place that each part of a changed state had before the change. New parts have no entry."""

ABSENT = object()
_SCALARS = (str, int, float, bytes, type(None))
_COLLECTIONS = (list, tuple, set, collections.deque)
_EXTRA = "model_extra"  # the read-only property with the undeclared fields of a pydantic model


@dataclasses.dataclass
class Part:
    """A container or an object in a state."""

    value: Any
    keys: Keys
    content: dict[Any, Any]
    """A shallow copy, because a replaced part can share inner parts with the new state."""
    places: int = 1
    """The number of paths that lead to the part."""

    def changed_keys(self) -> list[Any]:
        """Compare the part with its copy: scalars by value, and inner parts by identity."""
        now = content_of(self.value) or {}
        return [
            key
            for key in self.content | now
            if not is_same(now.get(key, ABSENT), self.content.get(key, ABSENT))
        ]


def path_of(keys: Keys) -> str:
    """Return a place as text."""
    return "/" + "/".join(map(str, keys))


def is_same(a: Any, b: Any) -> bool:
    """Report whether two values are one object, or equal scalars."""
    return a is b or (isinstance(a, _SCALARS) and type(a) is type(b) and a == b)


def content_of(value: Any) -> dict[Any, Any] | None:
    """Return the items or fields of a part, or None if the value is no part."""
    if isinstance(value, _SCALARS):
        return None
    if isinstance(value, dict):
        return dict(value)
    if isinstance(value, _COLLECTIONS):
        return dict(enumerate(value))
    if dataclasses.is_dataclass(value):
        return {field.name: getattr(value, field.name, None) for field in dataclasses.fields(value)}
    if not _state.kind_of(value):
        return None
    content = dict(vars(value))
    if getattr(value, _EXTRA, None) is not None:
        content[_EXTRA] = getattr(value, _EXTRA)
    return content


def _walk(value: Any, keys: Keys = (), ancestors: tuple[int, ...] = ()) -> Iterator[Part]:
    """Yield a part for each place. A field that a model does not encode may form a cycle."""
    content = content_of(value)
    if content is None or id(value) in ancestors:
        return
    yield Part(value, keys, content)
    ancestors += (id(value),)
    for key, item in content.items():
        if not isinstance(item, _SCALARS):
            yield from _walk(item, (*keys, key), ancestors)


def parts_of(state: Any) -> dict[int, Part]:
    """Return the parts of a state by their ``id``."""
    found: dict[int, Part] = {}
    for part in _walk(state):
        if found.setdefault(id(part.value), part) is not part:
            found[id(part.value)].places += 1
    return found


def origins_of(state: Any, before: dict[int, Part]) -> Origins:
    """Return the former place of each part of a state that is among the parts ``before``.

    A part that is in several places has its origin in one of them: its former place, if possible.
    """
    places: dict[int, Keys] = {}
    for part in _walk(state):
        old = before.get(id(part.value))
        if old and (id(part.value) not in places or part.keys == old.keys):
            places[id(part.value)] = part.keys
    return {keys: before[key].keys for key, keys in places.items()}


def is_in_order(stored: Any, encoded: Any) -> bool:
    """Compare the JSON of a state with the JSON of its decoded form, for items that have moved.

    Fields that only one of them has do not count, and neither do lists of scalars, such as sets.
    """
    if isinstance(stored, dict) and isinstance(encoded, dict):
        return all(is_in_order(stored[key], encoded[key]) for key in stored.keys() & encoded.keys())
    if isinstance(stored, list) and isinstance(encoded, list):
        if all(isinstance(item, _SCALARS) for item in stored):
            return True
        return len(stored) == len(encoded) and all(
            map(_has_same_values, stored, encoded, strict=True)
        )
    return True


def _has_same_values(a: Any, b: Any) -> bool:
    if isinstance(a, dict) and isinstance(b, dict):
        return all(_has_same_values(a[key], b[key]) for key in a.keys() & b.keys())
    if isinstance(a, list) and isinstance(b, list):
        return len(a) == len(b) and all(map(_has_same_values, a, b, strict=True))
    return bool(a == b)


def compose(first: Origins, second: Origins) -> Origins:
    """Return the origins of two consecutive changes."""
    return {keys: first[middle] for keys, middle in second.items() if middle in first}


def patch(old: Any, new: Any, origins: Origins) -> Any:
    """Return ``new``, built from the parts of ``old`` that ``origins`` lists.

    The state itself is always kept. Without any origin, as after a deep copy, its unchanged items
    are kept too.
    """
    return _Patch(old, origins).apply(new)


class _Patch:
    """One call of :func:`patch`."""

    def __init__(self, old: Any, origins: Origins) -> None:
        self._old = old
        self._has_origins = bool(origins)
        self._origins = {keys: was for keys, was in origins.items() if keys and was} | {(): ()}
        self._destinations = {was: keys for keys, was in self._origins.items()}
        self._parts = {part.keys: part for part in _walk(old)}
        self._places = collections.Counter(id(part.value) for part in self._parts.values())
        self._refills: list[tuple[Any, dict[Any, Any]]] = []

    def apply(self, new: Any) -> Any:
        state = self._merge(new, (), self._old)
        for target, items in self._refills:  # only now, because the comparisons need the old state
            _refill(target, items)
        for target, _ in self._refills:
            _computed.remember(target)
        return state

    def _merge(self, new: Any, keys: Keys, previous: Any) -> Any:
        """Return the value for a place. ``previous`` is the item that its parent has had there."""
        content = content_of(new)
        if content is None:
            # A date, for example, is decoded as a string.
            is_converted = not isinstance(previous, _SCALARS) and content_of(previous) is None
            return previous if is_converted and _is_alike(previous, new) else new
        if keys and not self._has_origins:
            return previous if _is_alike(previous, new) else new
        part = self._parts.get(self._origins[keys]) if keys in self._origins else None
        if part and self._can_refill(part.value, new):
            target, before = part.value, part.content
        elif part and self._is_unchanged(part, new, keys):
            return part.value
        else:
            target, before = new, {}
        items = {
            key: self._merge(item, (*keys, key), before.get(key)) for key, item in content.items()
        }
        if type(target) is tuple:
            return tuple(items.values())
        if not isinstance(target, (tuple, set)):
            self._refills.append((target, items))
        return target

    def _can_refill(self, old: Any, new: Any) -> bool:
        """Report whether a part can become a value. A shared part would change in other places."""
        is_mutable = not isinstance(old, (tuple, set))
        return is_mutable and type(old) is type(new) and self._places[id(old)] == 1

    def _is_unchanged(self, part: Part, new: Any, keys: Keys) -> bool:
        """Report whether a part is stored like a value, and no inner part has gone elsewhere."""
        for inner in _walk(part.value):
            place = keys + inner.keys
            if self._destinations.get(part.keys + inner.keys, place) != place:
                return False
        return _is_alike(part.value, new)


def _refill(target: Any, items: dict[Any, Any]) -> None:
    if isinstance(target, dict):
        target.clear()
        target.update(items)
    elif isinstance(target, (list, collections.deque)):
        target.clear()
        target.extend(items.values())
    else:
        for name, item in items.items():
            is_extra = name == _EXTRA and not dataclasses.is_dataclass(target)
            object.__setattr__(target, "__pydantic_extra__" if is_extra else name, item)


def _is_equal(old: Any, new: Any) -> bool:
    """Compare two values, including the fields that their ``__eq__`` ignores."""
    if old != new or isinstance(old, bool) != isinstance(new, bool):
        return False
    if isinstance(old, set):  # equal sets can differ in their order
        return True
    before = content_of(old) or {}
    after = content_of(new) or {}
    keys = (before.keys() & after.keys()).difference(_computed.computed_fields(type(old)))
    return all(_is_equal(before[key], after[key]) for key in keys)


def _is_alike(old: Any, new: Any) -> bool:
    """Report whether two values are stored alike, such as an object and its dict."""
    if _is_equal(old, new):
        return True
    if isinstance(old, _SCALARS):
        return False
    try:
        return _state.encode(old) == _state.encode(new)
    except Invalid:  # only the enclosing model can encode the value
        return False
