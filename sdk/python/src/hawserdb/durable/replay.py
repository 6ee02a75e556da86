# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Matches the steps that a program runs with those that are recorded."""

from __future__ import annotations

import collections
import threading
from collections.abc import Mapping
from concurrent.futures import Future
from typing import Any

from ..hold import now
from .claim import fire

GRACE = 3.0  # seconds that a recorded step may come up later than it did the first time
MOST_GAP = 0.5  # seconds between two questions of a waiting step, if the process runs
MOST_LEAD = 60  # seconds of the first time that are recorded, so that a changed program asks soon


def is_settled(record: Mapping[str, Any]) -> bool:
    """Report whether a step must not simply be called again, so that it matters whether the program still has it."""
    return bool(record.keys() & {"result", "error", "once", "unkept"}) or record.get("began") is True


class Replay:
    """The steps of one call of the workflow, or of one attempt of a step that has steps of its own.

    Recorded steps take turns in the order in which they ended, so parallel branches see what they saw
    the first time. All other steps come after them. A recorded step that does not come up loses its
    turn and is missing: the program has changed, and a new step may be that step under another key.
    """

    def __init__(self, records: Mapping[str, Mapping[str, Any]], outer: str) -> None:
        self.began = self._looked = now()
        self._idle = 0.0  # seconds since the last turn, without those in which the process stood still
        self.seen: dict[str, tuple[int, str]] = {}
        """How often each key has come up, and the digest of its arguments."""
        self.asked: collections.Counter[str] = collections.Counter()
        self.missing: set[str] = set()
        self._due = collections.OrderedDict(
            (key, GRACE + record.get("lead", GRACE))
            for key, record in records.items()
            if record.get("in", "") == outer and is_settled(record) and "optional" not in record
        )
        self._old = {key for key in self._due if "lead" not in records[key]}  # recorded by release 0.1
        self._passed: set[str] = set()  # have had their turn, or lost it
        self._waiting: dict[str, Future[None]] = {}
        self._lock = threading.Lock()

    def is_in_old_part(self) -> bool:
        """Report whether steps of release 0.1 are still to come. Until then a repeated key means the first step, as it did."""
        return bool(self._old)

    def turn(self, key: str) -> Future[None] | None:
        """Return None if a step may go on. Else return what to wait for, for a moment, before asking again."""
        with self._lock:
            self.missing.discard(key)
            if key in self._passed:
                return None
            self._idle, self._looked = self._idle + min(now() - self._looked, MOST_GAP), now()
            while self._due and (first := next(iter(self._due))) != key:
                if first in self._waiting or self._idle < self._due[first]:
                    return self._waiting.setdefault(key, Future())
                self.missing.add(first)
                self._pass(first)
            self._waiting.pop(key, None)
            if self._due:
                self._idle = 0
                self._pass(key)
            return None

    def leave(self, key: str) -> None:
        """Note that a step waits no longer, although its turn has not come."""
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
