# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Where the operations of a scope are in their branches.

These fields of format 4 locate an operation. The field ``asked`` of the run has them for each question.

    anchor  a digest of the key of the previous step, question or child in its branch
    place   the number of waits before it, including itself; an operation that a deploy has added has its anchor's number
    side    it was reached on another task or thread than that of the scope's function
    branch  the label of its task or thread; see :mod:`.labels`
"""

from __future__ import annotations

import collections
from collections.abc import Iterator
from typing import NamedTuple

from .calls import Calls
from .journal import Record, Records, short_digest
from .labels import Branch
from .operation import Program
from .scope import Scope
from .waits import Waits

MAX_DISTANCE = 100  # steps that a deploy may add or remove before a wait that keeps its record


class Point(NamedTuple):
    """The state of a branch after an operation."""

    anchor: str = ""
    place: int = 0
    time: float = 0  # the age of the scope


class Branches:
    """Follows the branches of one replay."""

    def __init__(self, scope: Scope, records: Records, calls: Calls, waits: Waits) -> None:
        self._scope, self._calls, self._waits = scope, calls, waits
        self._points: dict[str, Point] = {}  # by key
        self._parents: dict[str, str] = {}  # the anchor of each anchor
        self._questions: dict[str, list[str]] = collections.defaultdict(list)  # by anchor
        asked = scope.journal.about.get("asked", {}) if records else {}
        for name, entry in asked.items():
            self._questions[entry.get("anchor", "")].append(name)
        self._places = max((record.get("place", 0) for record in records.values()), default=0)
        self.last_question = max((entry.get("place", 0) for entry in asked.values()), default=0)
        """The place of the last recorded question."""

    def point(self, previous: str) -> Point:
        """Return the state of the branch whose last operation has a key."""
        return self._points.get(previous) or Point()

    def locate(
        self, previous: str, branch: Branch, *, is_side: bool, is_wait: bool = False
    ) -> Record:
        """Return the fields for a new operation."""
        point = self.point(previous)
        place = (point.place if self._waits.any_after(point.place) else self._places) + is_wait
        self._places = max(self._places, place)
        fields = {"anchor": point.anchor, "place": place, "side": is_side}
        found = {
            "lead": self._scope.lead(point.time),
            **{name: value for name, value in fields.items() if value},
        }
        return found | {"branch": branch.name} if branch.name else found

    def advance(self, previous: str, key: str, record: Record, *, is_anchor: bool) -> None:
        """Record that a branch has passed an operation."""
        anchor, place, _ = self.point(previous)
        if is_anchor:
            parent, anchor, place = anchor, short_digest(key), max(place, record.get("place", 0))
            self._parents[anchor] = parent
        self._points[key] = Point(anchor, place, self._scope.elapsed())

    def nearby(self, anchor: str, program: Program | None, *, includes_free: bool) -> Iterator[str]:
        """Yield the anchors that a wait may have had before a deploy: earlier ones of its branch, and free ones after these."""
        found = [anchor]
        while len(found) <= MAX_DISTANCE and found[-1] in self._parents:
            found.append(self._parents[found[-1]])
        for each in found:  # the list grows
            yield each
            if includes_free and len(found) <= 2 * MAX_DISTANCE:
                questions = (
                    name
                    for name in self._questions.get(each, ())
                    if name not in self._scope.reached
                )
                found += map(short_digest, [*self._calls.after(each, program), *questions])
