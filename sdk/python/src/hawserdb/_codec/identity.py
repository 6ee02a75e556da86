# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Detects in-place changes of JSON values without encoding or copying them.

A snapshot holds a reference to every object in the values. The values are unchanged if each dict
and list still contains the identical objects in the same order, because all other objects are
immutable. Equality would not be enough: 1, 1.0 and True are equal, and so are 0.0 and -0.0, and
dicts whose keys differ in order, but their JSON differs.
"""

from __future__ import annotations

import datetime
import itertools
import operator
import uuid
from collections.abc import Iterable
from typing import Any, NamedTuple

MAX_DEPTH = 64  # ends the walk of a circular value

_CONTAINERS = frozenset({dict, list, tuple})
_NATIVE = _CONTAINERS | {str, int, float, bool, type(None)}
_SUPPORTED = _NATIVE | {datetime.datetime, datetime.date, datetime.time, uuid.UUID}
_flatten = itertools.chain.from_iterable


def are_identical(these: Iterable[object], those: Iterable[object]) -> bool:
    """Report whether two iterables of the same length yield the same objects."""
    return all(map(operator.is_, these, those, strict=False))


class Snapshot(NamedTuple):
    """The contents of all containers within some values, at one moment."""

    containers: list[Any]
    lengths: list[int]
    """The length of each container."""
    members: list[Any]
    """The keys of the dicts and the items of the other containers."""
    dicts: list[dict[str, Any]]
    values: list[Any]
    """The values of the dicts."""
    is_native: bool
    """Whether the json module can encode the values without conversion."""

    @classmethod
    def take(cls, level: list[Any]) -> Snapshot | None:
        """Return a snapshot of the values in a list.

        Return None if they contain an object whose changes a snapshot cannot detect.
        """
        containers: list[Any] = []
        members: list[Any] = []
        dicts: list[dict[str, Any]] = []
        values: list[Any] = []
        is_native = True
        for _ in range(MAX_DEPTH):
            kinds = set(map(type, level))
            if not kinds <= _SUPPORTED:
                return None
            is_native = is_native and kinds <= _NATIVE
            if kinds.isdisjoint(_CONTAINERS):
                lengths = list(map(len, containers))
                # Another thread may have resized a container.
                is_consistent = sum(lengths) == len(members)
                return (
                    cls(containers, lengths, members, dicts, values, is_native)
                    if is_consistent
                    else None
                )
            found = {id(value): value for value in level if type(value) in _CONTAINERS}.values()
            mappings = [value for value in found if type(value) is dict]
            sequences = [value for value in found if type(value) is not dict]
            keys, children, items = (
                list(_flatten(mappings)),
                list(_flatten(map(dict.values, mappings))),
                list(_flatten(sequences)),
            )
            if not set(map(type, keys)) <= {str}:
                return None
            containers += mappings + sequences
            members += keys + items
            dicts += mappings
            values += children
            level = children + items
        return None

    def is_current(self) -> bool:
        """Report whether the values are unchanged since the snapshot was taken."""
        return (
            list(map(len, self.containers)) == self.lengths
            and are_identical(_flatten(self.containers), self.members)
            and are_identical(_flatten(map(dict.values, self.dicts)), self.values)
        )

    def join(self, other: Snapshot) -> Snapshot:
        """Return a snapshot of the values of both snapshots."""
        return Snapshot(
            self.containers + other.containers,
            self.lengths + other.lengths,
            self.members + other.members,
            self.dicts + other.dicts,
            self.values + other.values,
            self.is_native and other.is_native,
        )

    def references(self) -> int:
        """Return the number of references that the snapshot holds."""
        return 2 * len(self.containers) + len(self.members) + len(self.dicts) + len(self.values)
