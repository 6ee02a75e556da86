# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Finds the writes of a step that conflict with the commits during its waits."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any, NamedTuple

from .changed_fields import ChangedFields
from .parts import ABSENT, Keys, Part, content_of, is_same, parts_of, path_of

# The replaced parts that one step watches. A step with more is a loop, which most likely holds
# references from its start or from its latest iterations.
MAX_WATCHED = 100_000


class Clash(NamedTuple):
    """A write of a step that conflicts with a commit."""

    keys: Keys
    text: str


class Overlap:
    """Tracks the commits during the waits of one step. ``plain`` decodes to JSON values."""

    def __init__(self, plain: Callable[[bytes], Any]) -> None:
        self._plain = plain
        self._fields = ChangedFields()
        # The keys that commits have changed in each kept part, which a path misses after a move.
        self._kept: dict[int, tuple[Part, set[Any]]] = {}
        self._replaced: list[Part] = []

    def __bool__(self) -> bool:
        return bool(self._fields or self._kept or self._replaced)

    def watch_replaced(self, held: dict[int, Part], reached: dict[int, Part]) -> None:
        """Record the parts that have lost a place. The arguments surround a wait."""
        self._replaced += [part for part in held.values() if _has_lost_place(part, reached)]
        excess = len(self._replaced) - MAX_WATCHED
        if excess > 0:
            del self._replaced[MAX_WATCHED // 2 : MAX_WATCHED // 2 + excess]

    def watch_fields(
        self, before: bytes, after: bytes, held: dict[int, Part], reached: dict[int, Part]
    ) -> None:
        """Record the values that the commits of a wait have written."""
        self._fields.add(self._plain(before), self._plain(after))
        kept = {}
        for key in held.keys() & reached.keys():
            part = reached[key]
            changed = {
                *held[key].changed_keys(),
                *(self._kept[key][1] if key in self._kept else ()),
            }
            if changed := {name for name in changed if content_of(part.content.get(name)) is None}:
                kept[key] = part, changed
        self._kept = kept

    def conflict(self, state: Any, data: bytes) -> Clash | None:
        """Describe a conflict in the step's state, whose encoding is ``data``, if there is one."""
        changed = [part for part in self._replaced if part.changed_keys()]
        reached = parts_of(state) if changed else {}
        for part in changed:
            if _has_lost_place(part, reached):  # otherwise the step has put the part back
                path = path_of(part.keys)
                text = f"the step wrote to {path!r}, which a transaction had replaced or removed"
                return Clash(part.keys, text)
        keys = self._changed_keys(data)
        return None if keys is None else overwritten(keys)

    def _changed_keys(self, data: bytes) -> Keys | None:
        keys = self._fields.changed_in(self._plain(data)) if self._fields else None
        if keys is not None:
            return keys
        for part, names in self._kept.values():
            now = content_of(part.value) or {}
            for name in names:
                value, committed = now.get(name, ABSENT), part.content.get(name, ABSENT)
                if not (is_same(value, committed) or value == committed):
                    return (*part.keys, name)
        return None


def overwritten(keys: Keys) -> Clash:
    """Describe the conflict of a step that has changed a committed value."""
    text = f"the step changed {path_of(keys)!r}, which a transaction had changed during its wait"
    return Clash(keys, text)


def _has_lost_place(part: Part, reached: dict[int, Part]) -> bool:
    now = reached.get(id(part.value))
    return now is None or now.places < part.places
