# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Computes the position of each operation in its task or thread; see records.Location."""

from __future__ import annotations

import collections
from collections.abc import Iterator
from typing import NamedTuple

from .calls import Calls
from .journal import short_digest
from .labels import Branch
from .program import TaskView
from .records import Location, Records
from .scope import Scope
from .waits import Waits

# The max number of steps that a deploy may add or remove before a wait that keeps its record.
MAX_DISTANCE = 100


class Point(NamedTuple):
    """The position of a task or thread just after one of its operations."""

    anchor: str = ""  # a digest of the key of the task's last step, question or child run
    place: int = 0  # the field "place" (a count of sleeps and receives) of that operation
    time: float = 0  # the seconds since the workflow's or outer step's function began


def set_follows(location: Location, key: str) -> None:
    """Set the field "follows" of a location to the outcome with a key, if that adds anything."""
    if key and short_digest(key) != location.get("anchor"):
        location["follows"] = short_digest(key)


class Branches:
    """Tracks the position of each task and thread during one replay."""

    def __init__(self, scope: Scope, records: Records, calls: Calls, waits: Waits) -> None:
        self._scope = scope
        self._calls = calls
        self._waits = waits
        self._points: dict[str, Point] = {}  # the position after each operation, by its key
        # For the digest of each step's key, the digest of the previous step in its task or thread.
        self._parents: dict[str, str] = {}
        # The names of the recorded questions, by the digest of the step or question before them.
        self._questions: dict[str, list[str]] = collections.defaultdict(list)
        asked = scope.journal.about.get("asked", {}) if records else {}
        for name, entry in asked.items():
            self._questions[entry.get("anchor", "")].append(name)
        self._places = max((record.get("place", 0) for record in records.values()), default=0)
        self.last_question = max((entry.get("place", 0) for entry in asked.values()), default=0)
        """The largest value of the field "place" among the recorded questions."""

    def point(self, previous: str) -> Point:
        """Return the position of the task or thread whose last operation is ``previous``."""
        return self._points.get(previous) or Point()

    def locate(
        self,
        location: Location,
        previous: str,
        branch: Branch,
        *,
        is_side: bool,
        is_wait: bool = False,
    ) -> int:
        """Fill in the location of an operation that is reached now, and return its field "lead".

        That is the number of seconds since the previous operation of the same task or thread.
        """
        point = self.point(previous)
        is_inserted = self._waits.any_after(point.place)
        place = (point.place if is_inserted else self._places) + is_wait
        self._places = max(self._places, place)
        if point.anchor:
            location["anchor"] = point.anchor
        if place:
            location["place"] = place
        if is_side:
            location["side"] = True
        if branch.name:
            location["branch"] = branch.name
        if branch.within:
            location["within"] = list(branch.within)
        return self._scope.lead(point.time)

    def advance(self, previous: str, key: str, location: Location, *, is_anchor: bool) -> None:
        """Record that a task or thread has passed the operation ``key``, after ``previous``."""
        anchor, place, _ = self.point(previous)
        if is_anchor:
            parent, anchor = anchor, short_digest(key)
            self._parents[anchor] = parent
            place = max(place, location.get("place", 0))
        self._points[key] = Point(anchor, place, self._scope.elapsed())

    def nearby(self, anchor: str, tasks: TaskView | None, *, includes_free: bool) -> Iterator[str]:
        """Yield the digests of the steps that a sleep or receive may have followed before a deploy.

        A deploy may have added or removed steps, so these are ``anchor`` and the earlier steps of
        the same task or thread. With ``includes_free``, the recorded steps and questions that
        follow those, and that this replay has not reached, count too.
        """
        found = [anchor]
        while len(found) <= MAX_DISTANCE and found[-1] in self._parents:
            found.append(self._parents[found[-1]])
        for each in found:  # the loop also visits the anchors that it appends
            yield each
            if includes_free and len(found) <= 2 * MAX_DISTANCE:
                asked = self._questions.get(each, ())
                questions = (name for name in asked if name not in self._scope.reached)
                found += map(short_digest, [*self._calls.after(each, tasks), *questions])
