# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Finds the fields that both a transaction and a waiting step have changed."""

from __future__ import annotations

from typing import Any

_ABSENT = object()
Path = tuple[str | int, ...]


class ChangedFields:
    """The values that transactions have given to the fields of a step's decoded state."""

    def __init__(self) -> None:
        self._values: dict[Path, Any] = {}

    def __bool__(self) -> bool:
        return bool(self._values)

    def add(self, before: Any, after: Any) -> None:
        """Record the changes that transactions have made during one wait."""
        # A field may have gained fields of its own, which the comparison then records.
        kept = ((path, _value_at(after, path)) for path in self._values)
        self._values = {path: value for path, value in kept if not _keys(value)}
        self._compare((), before, after)

    def _compare(self, path: Path, before: Any, after: Any) -> None:
        if before == after:
            return
        if not isinstance(after, (dict, list)):
            self._values[path] = after
            return
        for key in dict.fromkeys([*_keys(before), *_keys(after)]):
            self._compare((*path, key), _value_at(before, (key,)), _value_at(after, (key,)))

    def changed_in(self, state: Any) -> str | None:
        """Return the path of a recorded field that has another value in ``state``, or None."""
        for path, value in self._values.items():
            if _value_at(state, path) != value:
                return _text_of(path)
        return None

    def paths(self) -> list[str]:
        """Return the paths of the recorded fields."""
        return [_text_of(path) for path in self._values]


def _text_of(path: Path) -> str:
    return "/" + "/".join(map(str, path))


def _keys(value: Any) -> Any:
    if isinstance(value, list):
        return range(len(value))
    return value.keys() if isinstance(value, dict) else ()


def _value_at(value: Any, path: Path) -> Any:
    for key in path:
        value = value[key] if key in _keys(value) else _ABSENT
    return value
