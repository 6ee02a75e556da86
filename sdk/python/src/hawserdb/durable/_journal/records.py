# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The records of a run's steps, and their place in the bytes of its state.

A new step changes only the end of these bytes, so that a save can append it (see :mod:`.appends`). The state has this order:

1. the fields that rarely change, such as the input and the questions
2. in ``steps``, the records of the steps that have ended
3. in ``steps``, the records of the steps that are in progress
4. all other fields

A replay needs the order of all records. If a step in progress belongs before an ended step, the field ``positions``
lists, for each record of group 3, how many records of group 2 precede it. Many records in progress move into group 2;
see :mod:`.pages`.
"""

from __future__ import annotations

import bisect
import itertools
import json
import math
import operator
from collections.abc import Iterable, Mapping, Sequence
from typing import Any, NamedTuple

from ..._engine.journal import Record
from .appends import Document
from .pages import page_of, steps_in

POSITIONS = "positions"
BULKY = (
    "result",
    "result_types",
    "error",
    "attached",
)  # the fields of a record that may be large, and rarely change

_to_json = json.JSONEncoder(ensure_ascii=False, separators=(",", ":")).encode


def encode(value: Mapping[str, Any] | Sequence[Any] | str) -> bytes:
    """Return compact JSON."""
    return _to_json(value).encode(errors="backslashreplace")


class _Entry(NamedTuple):
    place: int  # orders the records
    record: Record
    start: bytes  # a comma, the key and the bulky fields
    rest: bytes  # the other fields and the closing brace


class Records:
    """The records of a run's steps, in order. The caller holds the journal's lock, except for ``get``."""

    def __init__(
        self, stored: Mapping[str, Record], positions: Sequence[int], *, may_reorder: bool
    ) -> None:
        """Load the records. Without ``may_reorder`` they are stored in their order, as workers of earlier releases expect."""
        self._may_reorder = may_reorder
        self._entries: dict[str, _Entry] = {}
        self._order: dict[
            str, None
        ] = {}  # separate from _entries, so that get finds a record while it moves
        self._places = itertools.count()
        self._in_progress: set[str] = set()
        self._paged: set[str] = set()  # the records in progress whose newest form is in a page
        self._pages: set[str] = set()
        self._inner: dict[str, set[str]] = {}  # the keys of the steps inside of each step
        self.running: dict[str, Record] = {}
        """The records of the attempts that have begun and are not cancelled."""
        self._written: list[int] = []  # the places of the ended records in the document
        self._stale = math.inf  # the document is outdated from this place on
        keys = [*stored]
        ended = max(len(keys) - len(positions), 0)
        for position, key in zip(reversed(positions), reversed(keys[ended:]), strict=False):
            keys.insert(
                min(position, ended), key
            )  # no record is lost, even if a person has edited the state
        for key, record in steps_in({key: stored[key] for key in keys[: len(stored)]}).items():
            self.put(key, record)

    def get(self, key: str) -> Record | None:
        """Return the record of a step."""
        entry = self._entries.get(key)
        return entry.record if entry else None

    def all(self) -> dict[str, Record]:
        """Return all records, in order."""
        return {key: self._entries[key].record for key in self._order if key not in self._pages}

    def inside(self, outer: str) -> dict[str, Record]:
        """Return in order the records of the steps inside of a step, at any depth, and those of the errors that they handled."""
        found, pending = set[str](), [outer]
        while pending:
            inner = self._inner.get(pending.pop(), set()) - found
            found |= inner
            pending += inner
        found |= {
            failed
            for key in found
            for failed in self._entries[key].record.get("handles", ())
            if failed in self._entries
        }
        return {
            key: self._entries[key].record
            for key in sorted(found, key=lambda key: self._entries[key].place)
        }

    def put(self, key: str, record: Record, *, last: bool = False) -> None:
        """Add or replace a record. With ``last`` it moves to the end."""
        old = self._entries.get(key)
        bulky = {name: record[name] for name in BULKY if name in record}
        if old and all(old.record.get(name, BULKY) is record.get(name, BULKY) for name in BULKY):
            start = old.start
        else:
            start = b",\n%b:%b" % (encode(key), encode(bulky)[:-1] if bulky else b"{")
        others = (
            {name: value for name, value in record.items() if name not in bulky}
            if bulky
            else record
        )
        rest = (b"," if bulky and others else b"") + encode(others)[1:]
        self._set(
            key, _Entry(old.place if old and not last else next(self._places), record, start, rest)
        )
        if "in" in record:
            self._inner.setdefault(record["in"], set()).add(key)
        if "began" in record and "cancelled" not in record:
            self.running[key] = record
        else:
            self.running.pop(key, None)

    def move_to_end(self, keys: Iterable[str]) -> None:
        """Move the records of some steps to the end."""
        for key in keys:
            if entry := self._entries.get(key):
                self._set(key, entry._replace(place=next(self._places)))

    def count_in_progress(self) -> int:
        """Return the number of records that each save repeats."""
        return len(self._in_progress)

    def add_page(self, children: Mapping[str, int | None]) -> None:
        """Move the records in progress into a page."""
        keys = sorted(self._in_progress, key=lambda key: self._entries[key].place)
        name, page = page_of(
            len(self._pages) + 1, {key: self._entries[key].record for key in keys}, children
        )
        self._paged.update(keys)
        self._in_progress = set()
        self._pages.add(name)
        self.put(name, page)

    def _set(self, key: str, entry: _Entry) -> None:
        old = self._entries.get(key)
        if key in self._paged:
            self._paged.remove(key)
        elif old and key not in self._in_progress:
            self._stale = min(self._stale, old.place)
        if old and old.place != entry.place:
            del self._order[key]
        self._entries[key], self._order[key] = entry, None
        if self._may_reorder and entry.record.keys().isdisjoint(
            ("result", "error", "cancelled", "optional")
        ):
            self._in_progress.add(key)
        else:
            self._in_progress.discard(key)
            self._stale = min(self._stale, entry.place)

    def write(self, document: Document, first: bytes | None, last: bytes) -> None:
        """Update the document that the earlier calls have written.

        ``first`` is a JSON object with the fields before the steps, or None if they have not changed. ``last`` is one
        with the fields after the steps.
        """
        stale = -1 if first else self._stale
        newest = ((key, self._entries[key]) for key in reversed(self._order))
        changed = itertools.takewhile(lambda item: item[1].place >= stale, newest)
        ended = [
            entry
            for key, entry in changed
            if key not in self._in_progress and key not in self._paged
        ][::-1]
        kept = bisect.bisect_left(self._written, stale)
        self._written[kept:] = [entry.place for entry in ended]
        self._stale = math.inf
        in_progress = sorted(
            (self._entries[key] for key in self._in_progress), key=operator.attrgetter("place")
        )
        parts = [part for entry in (*ended, *in_progress) for part in (entry.start, entry.rest)]
        if parts and not kept:
            parts[0] = parts[0][1:]
        parts.append(b"}")
        if in_progress and self._written and in_progress[0].place < self._written[-1]:
            positions = [bisect.bisect_left(self._written, entry.place) for entry in in_progress]
            parts.append(b',"%b":%b' % (POSITIONS.encode(), encode(positions)))
        parts.append(b"}" if last == b"{}" else b"," + last[1:])
        if first:
            document.replace(0, [first[:-1] + b',"steps":{', *parts])
        else:
            document.replace(1 + 2 * kept, parts)
