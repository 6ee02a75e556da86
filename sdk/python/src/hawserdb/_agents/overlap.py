# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Finds the writes of a step that conflict with the commits during its waits."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

from .._store.hazards import CHANGED_AGAIN
from .changed_fields import ChangedFields
from .parts import Part, parts_of
from .step_warnings import LOST_WRITE, StepWarnings

# The waits of one step whose replaced parts are watched. A step with more is a loop, which most
# likely holds references from its start or from its latest iterations.
MAX_WAITS = 32
MAX_AUTHORS = 100_000  # paths


class Overlap:
    """Tracks the commits during the waits of one step. ``plain`` decodes to JSON values."""

    def __init__(self, warnings: StepWarnings, plain: Callable[[bytes], Any]) -> None:
        self._warnings = warnings
        self._plain = plain
        self._fields = ChangedFields()
        self._authors: dict[str, str] = {}  # the last transaction that changed anything in a path
        self._waits: list[list[tuple[Part, str]]] = []  # the replaced parts, and their transactions

    def commit(self, txn: str, before: bytes, after: bytes) -> None:
        """Record that a transaction has changed the state of the waiting step."""
        if len(self._authors) > MAX_AUTHORS:
            self._authors.clear()
        changed = ChangedFields()
        changed.add(self._plain(before), self._plain(after))
        self._authors[""] = txn
        for path in changed.paths():
            self._authors.update(dict.fromkeys(_outward(path), txn))

    def resume(self, before: bytes, after: bytes, held: dict[int, Part], state: Any) -> None:
        """Record the end of a wait. ``held`` has the parts from before it."""
        self._check_fields(before)
        self._fields.add(self._plain(before), self._plain(after))
        reached = parts_of(state)
        replaced = [part for key, part in held.items() if key not in reached]
        if replaced:
            self._waits.append([(part, self._author_of(part.path)) for part in replaced])
        if len(self._waits) > MAX_WAITS:
            del self._waits[MAX_WAITS // 2]

    def check(self, state: Any, data: bytes) -> None:
        """Warn of the conflicts in a state that the step has saved as ``data``."""
        changed = [(part, txn) for wait in self._waits for part, txn in wait if part.has_changed()]
        reached = parts_of(state) if changed else {}
        for part, txn in changed:
            if id(part.value) not in reached:  # otherwise the step has put the part back
                self._warnings.warn(LOST_WRITE, txn, part.path)
        self._check_fields(data)

    def _check_fields(self, data: bytes) -> None:
        if self._fields and (path := self._fields.changed_in(self._plain(data))):
            self._warnings.warn(CHANGED_AGAIN, self._author_of(path), path)

    def _author_of(self, path: str) -> str:
        known = (self._authors[outer] for outer in _outward(path) if outer in self._authors)
        return next(known, "unknown")


def _outward(path: str) -> list[str]:
    """Return a path and the paths that contain it, longest first."""
    keys = path.split("/")
    return ["/".join(keys[:length]) for length in range(len(keys), 0, -1)]
