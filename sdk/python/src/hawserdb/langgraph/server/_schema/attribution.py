# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Links a record to the persons from whose records it was made, so that an erasure finds it.

An erasure selects a person by a tag such as ``owner=anna``, with any key of the metadata. A record
therefore inherits all metadata of its sources, in the form of tags. No handler, search or response
reads those tags, so they give no access.

The record's own metadata takes precedence. If it has another value for a tag's key, an erasure only
names the record.
"""

from __future__ import annotations

import collections
from collections.abc import Iterable
from dataclasses import dataclass
from typing import TypedDict

from ...._base.spelling import normalize
from .._common.wire import Json, listed

MAX_TAG = 117  # bytes; no erasure can select a longer tag
MAX_TAGS = 256  # per record
SERVER_KEYS = ("graph_id", "assistant_id", "cron_id")  # these identify no person


class Attributed(TypedDict, total=False):
    """The fields that threads, crons and assistants share."""

    attribution: list[str]
    """The inherited tags. Old records lack them."""
    contributors: list[str]
    """Other values for the keys in ``attribution``. An erasure only names the record for them."""
    run_tags: list[str]
    """The ``thread_tags`` of all runs, which outlast their replacement by a later run."""


@dataclass(frozen=True)
class Attribution:
    """The tags that a source passes to the records which are made from it."""

    owners: frozenset[str] = frozenset()
    """The tags by which an erasure purges the source."""
    contributors: frozenset[str] = frozenset()
    """The tags for which an erasure only names the source."""
    run_tags: frozenset[str] = frozenset()
    """Like ``contributors``, but a record keeps them with any key."""

    @classmethod
    def of(cls, metadata: Json, inherited: Iterable[str] = ()) -> Attribution:
        """Return the attribution of a source with some metadata and inherited tags."""
        tags = frozenset(map(normalize, inherited))
        overridden = _with_keys_of(metadata, tags)
        return cls(_tags_of(metadata) | (tags - overridden), overridden)

    @classmethod
    def of_record(cls, record: Attributed, metadata: Json) -> Attribution:
        """Return the attribution of a thread or a cron."""
        contributed = cls(
            contributors=frozenset(record.get("contributors", ())),
            run_tags=frozenset(record.get("run_tags", ())),
        )
        return cls.of(metadata, record.get("attribution", ())) | contributed

    def __or__(self, other: Attribution) -> Attribution:
        return Attribution(
            self.owners | other.owners,
            self.contributors | other.contributors,
            self.run_tags | other.run_tags,
        )

    def as_contribution(self, run_tags: Iterable[str] = ()) -> Attribution:
        """Return the attribution for an existing record, which must keep its owners."""
        return Attribution(
            contributors=self.owners | self.contributors,
            run_tags=self.run_tags.union(map(normalize, run_tags)),
        )

    def add_to(self, record: Attributed, metadata: Json) -> None:
        """Add the tags that a record's own metadata lacks."""
        added = (self.owners | _with_keys_of(metadata, self.contributors)) - _tags_of(metadata)
        if added:
            record["attribution"] = _bounded(added.union(record.get("attribution", ())))
        inherited = record.get("attribution", ())
        keys = set(map(_key_of, inherited))
        others = self.contributors.difference(inherited, _tags_of(metadata))
        if rivals := frozenset(tag for tag in others if _key_of(tag) in keys):
            record["contributors"] = _bounded(rivals.union(record.get("contributors", ())))
        if self.run_tags:
            record["run_tags"] = _bounded(self.run_tags.union(record.get("run_tags", ())))


def _key_of(tag: str) -> str:
    return tag.partition("=")[0]


def _with_keys_of(metadata: Json, tags: Iterable[str]) -> frozenset[str]:
    return frozenset(tag for tag in tags if "=" in tag and metadata.get(_key_of(tag)) is not None)


def _tags_of(metadata: Json) -> frozenset[str]:
    tags = (
        normalize(f"{key}={item}")
        for key, value in metadata.items()
        for item in listed(value)
        if key not in SERVER_KEYS and type(item) in (str, int, float)
    )
    return frozenset(tag for tag in tags if len(tag.encode(errors="replace")) <= MAX_TAG)


def _bounded(tags: frozenset[str]) -> list[str]:
    """Drop the keys with the most values until the tags fit.

    A key is dropped with all its values, because an erasure names the records that lack its key.
    """
    counts = collections.Counter(map(_key_of, sorted(tags)))
    excess = len(tags) - MAX_TAGS
    for key, count in counts.most_common():
        if excess > 0:
            del counts[key]
            excess -= count
    return sorted(tag for tag in tags if _key_of(tag) in counts)
