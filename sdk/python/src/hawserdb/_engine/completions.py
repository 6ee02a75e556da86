# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The order in which ``as_completed`` has yielded the futures of one scope."""

from __future__ import annotations

from collections.abc import Iterable

from .labels import ANY, UNNUMBERED, Branch, label_of
from .operation import AgentStep
from .records import Location


class Completions:
    """Ranks futures by name. New ranks are stored with the next operation or question."""

    def __init__(self, locations: Iterable[Location] = ()) -> None:
        self.ranks: dict[str, int] = {}
        self.is_shifted = False
        """Whether a record has gone to another branch, so that positions identify no future."""
        for location in locations:
            self.ranks.update(location.get("collected", ()))
            self.is_shifted |= "shifted" in location
        self._is_shift_stored = self.is_shifted
        self._next_rank = max(self.ranks.values(), default=-1) + 1
        self._unstored: dict[str, int] = {}

    def note(self, name: str) -> None:
        """Record that the future with a name is yielded next, unless it has a rank."""
        if name not in self.ranks:
            self.ranks[name] = self._unstored[name] = self._next_rank
            self._next_rank += 1

    def note_taker(self, location: Location, branch: Branch, agent: AgentStep | None) -> None:
        """Record that a branch has taken a record or a recorded question."""
        labels = {label_of(location), branch.label}
        if agent and "agent" in location:  # a framework chooses the tasks of an agent's steps
            labels = {Branch(location["agent"]["branch"]).label, agent.call.branch.label}
        self.is_shifted |= len(labels - {ANY, UNNUMBERED}) > 1

    def stamp(self, location: Location) -> Location:
        """Return the fields for a record or a question that the workflow has reached."""
        fields: Location = {}
        if self._unstored or "collected" in location:
            fields["collected"] = location.get("collected", {}) | self._unstored
            self._unstored = {}
        has_new_shift = self.is_shifted and not self._is_shift_stored
        if "shifted" in location or (has_new_shift and self.ranks):
            fields["shifted"] = self._is_shift_stored = True
        return fields
