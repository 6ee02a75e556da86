# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The order in which ``as_completed`` has yielded the futures of one scope."""

from __future__ import annotations

from collections.abc import Iterable

from .records import Location


class Completions:
    """Ranks futures by name. New ranks are stored with the next operation or question."""

    def __init__(self, locations: Iterable[Location] = ()) -> None:
        self.ranks: dict[str, int] = {}
        for location in locations:
            self.ranks.update(location.get("collected", ()))
        self._next_rank = max(self.ranks.values(), default=-1) + 1
        self._unstored: dict[str, int] = {}

    def note(self, name: str) -> None:
        """Record that the future with a name is yielded next, unless it has a rank."""
        if name not in self.ranks:
            self.ranks[name] = self._unstored[name] = self._next_rank
            self._next_rank += 1

    def stamp(self, location: Location) -> Location:
        """Return the fields for a record or a question that the workflow has reached."""
        if not (self._unstored or "collected" in location):
            return {}
        collected = location.get("collected", {}) | self._unstored
        self._unstored = {}
        return {"collected": collected}
