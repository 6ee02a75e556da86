# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Chooses the tags by which searches find records. A string in the metadata becomes a tag, as far as the tags suffice.

A record with more strings is partial. It has tags for the keys of authorization filters first, so that only its own users read
it in their searches. ``server/index`` lists those keys, and only grows. A partial record has a tag with the length of that list.
"""

from __future__ import annotations

import hashlib
from collections.abc import Sequence

from ._wire import Json

PARTIAL = "partial"
OVERFLOW = "overflow"  # release 0.4.0 gave a record with too many strings only this tag
MAX_INDEXED, MAX_TAG = 13, 100  # metadata values with a tag; bytes of a readable tag
MAX_KEYS = 8  # keys of filters
MAX_QUERY = 3  # metadata values in one query


def string_keys(metadata: Json) -> list[str]:
    """Return the keys whose values can have a tag."""
    return [key for key, value in metadata.items() if isinstance(value, str)]


def _tags(metadata: Json, keys: Sequence[str]) -> list[str]:
    texts = (f"{key}={metadata[key]}" for key in keys if isinstance(metadata.get(key), str))
    return list(dict.fromkeys(text if _is_readable(text) else hashlib.sha256(text.encode()).hexdigest() for text in texts))


def _is_readable(text: str) -> bool:
    return len(text) <= MAX_TAG and text.isascii() and text.isprintable()


def metadata_tags(metadata: Json, filter_keys: Sequence[str]) -> list[str]:
    """Return the tags of a record's metadata."""
    tags = _tags(metadata, [*filter_keys, *metadata])
    return tags if len(tags) <= MAX_INDEXED else [*tags[: MAX_INDEXED - 1], PARTIAL, f"{PARTIAL}:{len(filter_keys)}"]


def outdated_tags(required: Json, filter_keys: Sequence[str]) -> list[str]:
    """Return the tags of the records that were saved before the keys of a filter were known."""
    known = max((number + 1 for number, key in enumerate(filter_keys) if key in string_keys(required)), default=0)
    return [OVERFLOW, *(f"{PARTIAL}:{number}" for number in range(known))]


def queries_for(required: Json, wanted: Json, filter_keys: Sequence[str]) -> list[list[str]]:
    """Return queries that together find all records with the values of a filter and a search, or none if no tag applies."""
    tags = list(dict.fromkeys([*_tags(required, list(required)), *_tags(wanted, list(wanted))]))[:MAX_QUERY]
    if not tags:
        return []
    certain = _tags(required, filter_keys)[:MAX_QUERY]
    partial = [] if set(tags) <= set(certain) else [[*certain, PARTIAL]]
    return [tags, *partial, *([tag] for tag in outdated_tags(required, filter_keys))]
