# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Matches the steps that a program reaches with the recorded steps."""

from __future__ import annotations

import collections
import functools
import math
import threading
from collections.abc import Callable, Collection, Mapping
from concurrent.futures import Future
from typing import Any

from .futures import fire
from .journal import has_outcome, is_old_record
from .keys import KeyPool

GRACE = 3.0  # seconds by which a replay may reach a recorded step later than the first execution did
MAX_GAP = 0.5  # seconds between two calls of turn that count as waiting; a longer gap means that the process was suspended
MAX_LEAD = 60  # the longest lead that is recorded, so that a changed program asks soon


def settled(records: Mapping[str, Mapping[str, Any]]) -> set[str]:
    """Return the steps that must not be called again under another key, and the steps around them."""
    found: set[str] = set()
    for key, record in records.items():
        if has_outcome(record) or record.keys() & {"once", "unkept", "cancelled", "child"} or record.get("began") is True:
            step: Any = key
            while step in records and step not in found:
                found.add(step)
                step = records[step].get("in")
    return found


class Replay:
    """The steps of one scope: a call of the workflow, or one attempt of a step that has steps of its own.

    Recorded steps take turns in the order in which they ended, so parallel branches see what they saw
    the first time. All other steps come after them. A recorded step that the program does not reach
    loses its turn and is missing: the program has changed, and a new step may be that step under another key.

    These keys of a record determine its turn:

    in        the step around it
    lead      the seconds from the start of the scope until the program reached the step
    after     the last step or question that the program reached before this step ended, with its lead;
              the outcome waits for it, so that a step which lost against a timer loses again
    handles   the steps whose errors it handled; it has no turn while one of these errors is forgotten
    optional  it has no turn, because it was missing and the run continued without it
    """

    def __init__(
        self, records: Mapping[str, Mapping[str, Any]], outer: str, clock: Callable[[], float], is_used: Callable[[str], object]
    ) -> None:
        """``records`` contains at least the steps of the scope. ``is_used`` reports whether a step of any scope has a key."""
        self._records, self._outer, self._clock, self._is_used = records, outer, clock, is_used
        self._began = self._polled = clock()
        self._idle = 0.0  # seconds since the last turn, without those in which the process was suspended
        self.seen: dict[str, tuple[int, str]] = {}
        """How often the program has used each key, and the digest of its arguments."""
        self.asked: collections.Counter[str] = collections.Counter()
        self.sleeps = 0
        self.last_reached: tuple[str, int] | None = None
        """The last step or question that the program has reached outside of an error handler, and its lead."""
        self.last_cancelled: list[str] = []
        """The steps that asyncio has cancelled since ``last_reached``."""
        self._reached: set[str] = set()
        self._given_up: set[str] = set()  # steps named in "after" that were not reached in time
        self._missing: set[str] = set()
        self._lost: set[str] = set()  # steps that have lost their turn
        kept = settled(records)
        expected = {
            key: record
            for key, record in records.items()
            if record.get("in", "") == outer and key in kept and "optional" not in record
        }
        self._handlers = {
            key: set(record["handles"])
            for key, record in expected.items()
            if any(not records.get(failed, {}).keys() & {"error", "cancelled"} for failed in record.get("handles", ()))
        }
        self._due = collections.OrderedDict(
            (key, GRACE + record.get("lead", GRACE)) for key, record in expected.items() if key not in self._handlers
        )
        self.ordered = frozenset(self._due)
        """The recorded steps that have a turn."""
        self._old = {key for key in self._due if is_old_record(records[key])}
        self._passed: set[str] = set()  # steps that have had their turn, or lost it
        self._waiting: dict[str, Future[None]] = {}
        self._lock = threading.Lock()

    @functools.cached_property
    def keys(self) -> KeyPool:
        """The keys for steps that the program does not name."""
        return KeyPool(self._records, self._outer, self.seen, self._is_used)

    def elapsed(self) -> float:
        """Return the seconds since the scope began."""
        return self._clock() - self._began

    def lead(self) -> int:
        """Return the lead of a step that the program reaches now."""
        return min(math.ceil(self.elapsed()), MAX_LEAD)

    def reach(self, name: str, *, is_handler: bool) -> None:
        """Record that the program has reached a step or a question."""
        with self._lock:
            self._reached.add(name)
            if not is_handler:
                self.last_reached, self.last_cancelled = (name, self.lead()), []
            if self._due and (first := next(iter(self._due))) in self._waiting:
                fire(self._waiting[first])

    def has_given_up(self, name: str) -> bool:
        """Report whether an outcome has timed out waiting for the program to reach a step or a question."""
        return name in self._given_up

    def has_lost_turn(self, key: str) -> bool:
        """Report whether the program has reached a recorded step only after its turn."""
        return key in self._lost

    def is_in_old_part(self) -> bool:
        """Report whether steps that 0.1.0 recorded are still to come. Until then a repeated key means the first step."""
        return bool(self._old)

    def replaced_by(self, handles: Collection[str]) -> list[str]:
        """Return the recorded steps of which a new step may be a renamed copy. ``handles`` is as in the new step's record."""
        with self._lock:
            skipped = {key for key, failed in self._handlers.items() if failed.issubset(handles) and key not in self.seen}
            return sorted(self._missing | skipped)

    def accept(self, keys: Collection[str]) -> None:
        """Stop reporting some steps as missing."""
        with self._lock:
            self._missing.difference_update(keys)
            self._handlers = {key: failed for key, failed in self._handlers.items() if key not in keys}

    def turn(self, key: str, *, keep: bool = False) -> Future[None] | None:
        """Return None if it is a step's turn. Otherwise return a future to wait for, briefly, before the next call.

        With ``keep`` the step keeps its turn until it calls :meth:`leave`.
        """
        with self._lock:
            self._missing.discard(key)
            if key in self._passed:
                return None
            moment = self._clock()
            self._idle, self._polled = self._idle + min(moment - self._polled, MAX_GAP), moment
            while self._due and (first := next(iter(self._due))) != key:
                if first in self._waiting or self._idle < self._due[first]:
                    return self._wait(key)
                if "cancelled" not in self._records[first]:  # a task can be cancelled before it reaches its step
                    self._missing.add(first)
                self._lost.add(first)
                self._pass(first)
            if self._due and self._is_early(key):
                return self._wait(key)
            if self._due and keep:
                self._wait(key)
                return None
            self._waiting.pop(key, None)
            if self._due:
                self._idle = 0
                self._pass(key)
            return None

    def leave(self, key: str) -> None:
        """Record that a step has ended or was cancelled, so that no other step waits for its turn."""
        with self._lock:
            self._waiting.pop(key, None)
            if key in self._due:
                self._idle = 0
                self._pass(key)

    def _is_early(self, key: str) -> bool:
        """Report whether the program has yet to reach what it had reached when a step ended."""
        name, lead = self._records[key].get("after", ("", 0))
        if not name or name in self._reached or name in self._given_up:
            return False
        if self._idle >= GRACE + lead:
            self._given_up.add(name)
        return name not in self._given_up

    def _wait(self, key: str) -> Future[None]:
        if key not in self._waiting or self._waiting[key].done():
            self._waiting[key] = Future()
        return self._waiting[key]

    def _pass(self, key: str) -> None:
        del self._due[key]
        self._passed.add(key)
        self._old.discard(key)
        for waiter in [next(iter(self._due))] if self._due else list(self._waiting):
            if waiter in self._waiting:
                fire(self._waiting[waiter])
