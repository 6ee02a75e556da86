# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Decides whether the code of a run is unchanged, and which records that code has reached.

A run numbers the *revisions* of its code. A new revision begins when a source file that has called
an operation differs from its recorded digest. A record has the number of the last revision that
wrote or reached it, and the digest of each file is stored with one record of each revision.
"""

from __future__ import annotations

from collections.abc import Iterable

from .journal import JournalView
from .program import WORKFLOW, Program
from .records import Location, Records

NO_REVISION = -1  # the field "revision" of a record that a replay may skip


class Revision:
    """The revision of the code that one execution runs."""

    def __init__(self, journal: JournalView, records: Records, program: Program) -> None:
        self._program = program
        locations: list[Location] = [*records.values(), *journal.about.get("asked", {}).values()]
        self.number = max(0, max(map(_newest_revision_in, locations), default=0))
        digests: set[tuple[str, str]] = set()
        for location in locations:
            if "sources" in location and location["sources"]["revision"] == self.number:
                digests.update(location["sources"]["digests"].items())
        matches = [program.digest_of(module) == digest for module, digest in digests]
        if not self.number:  # without revisions, a run records only the workflow's own file
            codes = {record["code"] for record in records.values() if "code" in record}
            matches += [code == program.digest for code in codes]
        if locations and not (matches and all(matches)):
            self.number += 1
            digests.clear()
        self._stored = {module for module, _ in digests}

    def has_reached(self, location: Location) -> bool:
        """Report whether this revision has written or reached a record or a question."""
        return location.get("revision", 0) == self.number

    def stamp(self, location: Location, modules: Iterable[str]) -> Location:
        """Return the fields for a record or a question that the code of ``modules`` has reached."""
        fields: Location = {}
        if self.number or "revision" in location:
            fields["revision"] = self.number
        digests: dict[str, str] = {}
        if "sources" in location and location["sources"]["revision"] == self.number:
            digests |= location["sources"]["digests"]
        for module in sorted({WORKFLOW, *modules} - self._stored):
            self._stored.add(module)
            if digest := self._program.digest_of(module):
                digests[module] = digest
        if digests:
            fields["sources"] = {"revision": self.number, "digests": digests}
        return fields


def _newest_revision_in(location: Location) -> int:
    if "sources" in location:
        return max(location["sources"]["revision"], location.get("revision", 0))
    return location.get("revision", 0)
