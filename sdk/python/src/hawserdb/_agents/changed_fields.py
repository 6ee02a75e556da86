# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Finds the fields that both a transaction and a waiting step have changed."""

from __future__ import annotations

from typing import Any

from .parts import ABSENT

Path = tuple[str | int, ...]


class ChangedFields:
    """The values that transactions have given to the fields of a step's decoded state."""

    def __init__(self) -> None:
        self._values: dict[Path, Any] = {}

    def __bool__(self) -> bool:
        return bool(self._values)

    def add(self, before: Any, after: Any) -> None:
        """Record the changes that transactions have made during one wait."""
        self._values = {path: _shape(value_at(after, path)) for path in self._values}
        self._compare((), before, after)

    def _compare(self, path: Path, before: Any, after: Any) -> None:
        if _shape(before) != _shape(after):
            self._values[path] = _shape(after)
        if before == after or not isinstance(after, (dict, list)):
            return
        for key in dict.fromkeys([*_keys(before), *_keys(after)]):
            self._compare((*path, key), value_at(before, (key,)), value_at(after, (key,)))

    def changed_in(self, state: Any) -> Path | None:
        """Return the path of a recorded field that has another value in ``state``, or None."""
        for path, value in self._values.items():
            if _shape(value_at(state, path)) != value:
                return path
        return None


def changed_again(before: Any, after: Any, now: Any, path: Path = ()) -> Path | None:
    """Return the path of a number or text that differs in each of three states, or None.

    Items that were added or removed do not count, because lists and dicts are changed in place.
    """
    if not isinstance(after, (dict, list)):
        return path if before != after != now else None
    states = before, after, now
    has_moved = isinstance(after, list) and len({len(_keys(state)) for state in states}) > 1
    if before == after or has_moved:
        return None
    for key in _keys(after):
        old, new, last = (value_at(state, (key,)) for state in states)
        found = None if ABSENT in (old, last) else changed_again(old, new, last, (*path, key))
        if found:
            return found
    return None


def _shape(value: Any) -> Any:
    """Return a scalar, or the type of a container, whose items have paths of their own."""
    return type(value) if isinstance(value, (dict, list)) else value


def _keys(value: Any) -> Any:
    if isinstance(value, list):
        return range(len(value))
    return value.keys() if isinstance(value, dict) else ()


def value_at(value: Any, path: Path) -> Any:
    """Return the part of a JSON value at a path, or ABSENT."""
    for key in path:
        value = value[key] if key in _keys(value) else ABSENT
    return value
