# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Matches the steps that a program runs with those that are recorded."""

from __future__ import annotations

import collections
import threading
from collections.abc import Collection, Mapping
from concurrent.futures import Future
from typing import Any

from ..hold import now
from .claim import fire
from .journal import has_outcome, is_old_record

GRACE = 3.0  # seconds that a recorded step may come up later than it did the first time
MOST_GAP = 0.5  # seconds between two calls of turn that count as waiting; a longer gap means that the process stood still
MOST_LEAD = 60  # the longest lead that is recorded, so that a changed program asks soon


def settled(records: Mapping[str, Mapping[str, Any]]) -> set[str]:
    """Return the steps that must not be called again under another key, and the steps around them."""
    found: set[str] = set()
    for key, record in records.items():
        if has_outcome(record) or "once" in record or "unkept" in record or record.get("began") is True:
            step: Any = key
            while step in records and step not in found:
                found.add(step)
                step = records[step].get("in")
    return found


class Replay:
    """The steps of one call of the workflow, or of one attempt of a step that has steps of its own.

    Recorded steps take turns in the order in which they ended, so parallel branches see what they saw
    the first time. All other steps come after them. A recorded step that does not come up loses its
    turn and is missing: the program has changed, and a new step may be that step under another key.

    A record says when its step has to come up:

    in        the step around it
    lead      the seconds after the begin of the execution at which the step came up
    handles   the steps whose errors it handled; it has no turn while one of these errors is forgotten
    optional  it has no turn, because a person has accepted that it is missing
    """

    def __init__(self, records: Mapping[str, Mapping[str, Any]], outer: str) -> None:
        self.began = self._looked = now()
        self._idle = 0.0  # seconds since the last turn, without those in which the process stood still
        self.seen: dict[str, tuple[int, str]] = {}
        """How often each key has come up, and the digest of its arguments."""
        self.asked: collections.Counter[str] = collections.Counter()
        self.sleeps = 0
        self._missing: set[str] = set()
        kept = settled(records)
        expected = {
            key: record
            for key, record in records.items()
            if record.get("in", "") == outer and key in kept and "optional" not in record
        }
        self._handlers = {
            key: set(record["handles"])
            for key, record in expected.items()
            if any("error" not in records.get(failed, {}) for failed in record.get("handles", ()))
        }
        self._due = collections.OrderedDict(
            (key, GRACE + record.get("lead", GRACE)) for key, record in expected.items() if key not in self._handlers
        )
        self.ordered = frozenset(self._due)
        """The recorded steps that have a turn."""
        self._old = {key for key in self._due if is_old_record(records[key])}
        self._passed: set[str] = set()  # have had their turn, or lost it
        self._waiting: dict[str, Future[None]] = {}
        self._lock = threading.Lock()

    def is_in_old_part(self) -> bool:
        """Report whether steps of commit bc06c10a are still to come. Until then a repeated key means the first step, as it did."""
        return bool(self._old)

    def replaced_by(self, handles: Collection[str]) -> list[str]:
        """Return the recorded steps of which a new step may be a renamed copy. ``handles`` is as in the new step's record."""
        with self._lock:
            skipped = {key for key, failed in self._handlers.items() if failed.issubset(handles) and key not in self.seen}
            return sorted(self._missing | skipped)

    def accept(self, keys: Collection[str]) -> None:
        """Note that a person has accepted that steps are missing."""
        with self._lock:
            self._missing.difference_update(keys)
            self._handlers = {key: failed for key, failed in self._handlers.items() if key not in keys}

    def turn(self, key: str) -> Future[None] | None:
        """Return None if a step may go on. Else return what to wait for, for a moment, before asking again."""
        with self._lock:
            self._missing.discard(key)
            if key in self._passed:
                return None
            self._idle, self._looked = self._idle + min(now() - self._looked, MOST_GAP), now()
            while self._due and (first := next(iter(self._due))) != key:
                if first in self._waiting or self._idle < self._due[first]:
                    return self._waiting.setdefault(key, Future())
                self._missing.add(first)
                self._pass(first)
            self._waiting.pop(key, None)
            if self._due:
                self._idle = 0
                self._pass(key)
            return None

    def leave(self, key: str) -> None:
        """Note that a step has ended or was cancelled, so that no other step waits for its turn."""
        with self._lock:
            self._waiting.pop(key, None)
            if key in self._due:
                self._pass(key)

    def _pass(self, key: str) -> None:
        del self._due[key]
        self._passed.add(key)
        self._old.discard(key)
        for waiter in [next(iter(self._due))] if self._due else list(self._waiting):
            if waiter in self._waiting:
                fire(self._waiting[waiter])
