# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The records of a run's steps, and their layout in the bytes of the run's state.

A new step changes only the end of these bytes, so that a save can append it (see :mod:`.appends`).
The state has this order:

1. the fields that rarely change, such as the input and the questions
2. in ``steps``, the records of the steps that have ended
3. in ``steps``, the records of the steps that are in progress
4. all other fields

A replay needs the order of all records. If a step in progress belongs before an ended step, the
field ``positions`` lists, for each record of group 3, how many records of group 2 precede it. If
many records are in progress, they move into group 2; see :mod:`.pages`.
"""

from __future__ import annotations

import bisect
import itertools
import json
import math
import operator
from collections.abc import Iterable, Mapping, Sequence
from typing import Final, NamedTuple

from ..._engine.records import (
    Field,
    StepRecord,
    has_outcome,
    is_optional,
    is_running,
    was_cancelled,
)
from .appends import Document
from .pages import page_of, steps_in

POSITIONS: Final = "positions"
# The fields of a record that may be large and rarely change. Their encoded form is reused.
BULKY: tuple[Field, ...] = ("result", "result_types", "error", "attached")
_ABSENT = object()

_to_json = json.JSONEncoder(ensure_ascii=False, separators=(",", ":")).encode


def encode(value: Mapping[str, object] | Sequence[object] | str) -> bytes:
    """Return compact JSON."""
    return _to_json(value).encode(errors="backslashreplace")


class _Entry(NamedTuple):
    """A step's record, and its JSON in two parts, so that the large part is encoded only once."""

    place: int  # the records are ordered by this number
    record: StepRecord
    # Both parts of a loaded record are empty until the first call of RecordTable.write.
    start: bytes = b""  # a comma, the record's key, and the fields in BULKY
    rest: bytes = b""  # the record's other fields, and the closing brace


def _encoded(key: str, place: int, record: StepRecord, old: _Entry | None) -> _Entry:
    """Return the entry of a record. Reuse the large part of ``old`` if it is unchanged."""
    bulky: dict[str, object] = {name: record[name] for name in BULKY if name in record}
    is_bulk_unchanged = old is not None and all(
        old.record.get(name, _ABSENT) is record.get(name, _ABSENT) for name in BULKY
    )
    if old and old.start and is_bulk_unchanged:
        start = old.start
    else:
        start = b",\n%b:%b" % (encode(key), encode(bulky)[:-1] if bulky else b"{")
    others: Mapping[str, object] = record
    if bulky:
        others = {name: value for name, value in record.items() if name not in bulky}
    rest = (b"," if bulky and others else b"") + encode(others)[1:]
    return _Entry(place, record, start, rest)


class RecordTable:
    """The records of a run's steps, in order, each with its encoded form.

    Hold the lock ``Journal.changing`` while calling any method except ``get``.
    """

    def __init__(
        self, stored: Mapping[str, StepRecord], positions: Sequence[int], *, may_reorder: bool
    ) -> None:
        """Load the stored fields ``steps`` and ``positions``.

        With ``may_reorder``, records in progress are stored last. Formats 1 and 2 have no field
        ``positions``, from which to restore the order.
        """
        self._may_reorder = may_reorder
        self._entries: dict[str, _Entry] = {}
        # The keys in order. Moving a key deletes and reinserts it. This dict is separate from
        # _entries, so that get, which takes no lock, still finds the record during the move.
        self._order: dict[str, None] = {}
        self._places = itertools.count()
        self._in_progress: set[str] = set()  # the keys of the records that every save repeats
        # The keys of the unfinished records that were moved into a page: a batch of records that is
        # stored once instead of in every save (see pages.py).
        self._paged: set[str] = set()
        self._pages: set[str] = set()  # the keys of the pages themselves
        self._inner: dict[str, set[str]] = {}  # for each step, the keys of the steps inside of it
        self.running: dict[str, StepRecord] = {}
        """The records of the attempts that have begun and are not cancelled."""
        # The sort positions (_Entry.place) of the ended steps' records that are already written
        # into the document.
        self._written: list[int] = []
        # The records from this sort position on have changed since the last call of write.
        self._stale = math.inf
        keys = [*stored]
        ended = max(len(keys) - len(positions), 0)
        for position, key in zip(reversed(positions), reversed(keys[ended:]), strict=False):
            # min() keeps the index in range, so that no record is lost even if a person has edited
            # the stored positions.
            keys.insert(min(position, ended), key)
        for key, record in steps_in({key: stored[key] for key in keys[: len(stored)]}).items():
            self._insert(key, _Entry(next(self._places), record))
        # The deploy check never writes, so the loaded records are encoded at the first write.
        self._is_encoded = False

    def get(self, key: str) -> StepRecord | None:
        """Return the record of a step."""
        entry = self._entries.get(key)
        return entry.record if entry else None

    def all(self) -> dict[str, StepRecord]:
        """Return all records, in order."""
        return {key: self._entries[key].record for key in self._order if key not in self._pages}

    def inside(self, outer: str) -> dict[str, StepRecord]:
        """Return, in order, the records of the steps nested at any depth in the step ``outer``.

        The result also contains the failed steps whose errors these nested steps were handling.
        """
        found: set[str] = set()
        pending = [outer]
        while pending:
            inner = self._inner.get(pending.pop(), set()) - found
            found |= inner
            pending += inner
        handled = {
            failed for key in found for failed in self._entries[key].record.get("handles", ())
        }
        found.update(key for key in handled if key in self._entries)
        return self._in_order(found)

    def _in_order(self, keys: Iterable[str]) -> dict[str, StepRecord]:
        ordered = sorted(keys, key=lambda key: self._entries[key].place)
        return {key: self._entries[key].record for key in ordered}

    def put(self, key: str, record: StepRecord, *, last: bool = False) -> None:
        """Add or replace a record. With ``last``, the record moves to the end."""
        old = self._entries.get(key)
        place = old.place if old and not last else next(self._places)
        self._insert(key, _encoded(key, place, record, old))

    def _insert(self, key: str, entry: _Entry) -> None:
        record = entry.record
        self._set(key, entry)
        if "in" in record:
            self._inner.setdefault(record["in"], set()).add(key)
        if is_running(record):
            self.running[key] = record
        else:
            self.running.pop(key, None)

    def move_to_end(self, keys: Iterable[str]) -> None:
        """Move the records of some steps to the end."""
        for key in keys:
            if entry := self._entries.get(key):
                self._set(key, entry._replace(place=next(self._places)))

    def count_in_progress(self) -> int:
        """Return the number of unfinished records, which every save has to repeat."""
        return len(self._in_progress)

    def add_page(self, children: Mapping[str, int | None]) -> None:
        """Move the unfinished records into a page, a batch that later saves need not repeat."""
        records = self._in_order(self._in_progress)
        name, page = page_of(len(self._pages) + 1, records, children)
        self._paged.update(records)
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
        self._entries[key] = entry
        self._order[key] = None
        record = entry.record
        has_ended = has_outcome(record) or was_cancelled(record) or is_optional(record)
        if self._may_reorder and not has_ended:
            self._in_progress.add(key)
        else:
            self._in_progress.discard(key)
            self._stale = min(self._stale, entry.place)

    def _encode_loaded(self) -> None:
        for key, entry in self._entries.items():
            if not entry.start:
                self._entries[key] = _encoded(key, entry.place, entry.record, None)
        self._is_encoded = True

    def write(self, document: Document, first: bytes | None, last: bytes) -> None:
        """Update the bytes of the state in ``document``, which only this method may change.

        ``first`` is a JSON object with the fields before the steps, or None if they are unchanged.
        ``last`` is a JSON object with the fields after the steps.
        """
        if not self._is_encoded:
            self._encode_loaded()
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
            parts[0] = parts[0][1:]  # the first record has no comma before it
        parts.append(b"}")
        is_reordered = in_progress and self._written and in_progress[0].place < self._written[-1]
        if is_reordered:
            positions = [bisect.bisect_left(self._written, entry.place) for entry in in_progress]
            parts.append(b',"%b":%b' % (POSITIONS.encode(), encode(positions)))
        parts.append(b"}" if last == b"{}" else b"," + last[1:])
        if first:
            document.replace(0, [first[:-1] + b',"steps":{', *parts])
        else:
            # The document has one part for the first fields, and two parts for each record.
            document.replace(1 + 2 * kept, parts)
