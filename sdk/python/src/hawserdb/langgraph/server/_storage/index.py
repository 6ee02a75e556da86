# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Chooses the tags by which searches find records.

Each value in the metadata, and each item of a list, becomes a tag.

A record with too many values is partial. It has tags for the keys of authorization filters first,
so that only its own users read it in their searches. ``server/index`` lists those keys, and only
grows. A partial record has a tag with the length of that list. If even the lists under those keys
are too long, the record is also wide, and each search by an item of a list finds it in the
listing. A wide record has a summary: a tag with a Bloom filter of the values under those keys. The
search loads the record only if the summary may contain the required values.
"""

from __future__ import annotations

import hashlib
import json
import re
from collections.abc import Callable, Collection, Iterable, Sequence

from .._access.auth import AuthFilter
from .._common.wire import Json, listed

PARTIAL, WIDE = "partial", "wide"
OVERFLOW = "overflow"  # the only tag of an old record with too many strings
ALL_VALUES = "values"  # old records lack this tag, and the tags of values that are no strings
MAX_INDEXED = 12  # metadata values with a tag
MAX_TAG = 100  # bytes of a readable tag
MAX_KEYS = 8  # keys of filters
MAX_QUERY = 3  # tags in one query, besides the status
SUMMARY = re.compile("summary:([0-9a-f]+)")  # a readable tag of metadata always contains "="
SUMMARY_BITS = 432  # their hexadecimal digits fit into one tag
BITS_PER_VALUE = 3


def required_by(allowed: AuthFilter) -> Json:
    """Return the metadata that a filter requires. Each allowed record has the tags of it."""
    return {
        **{key: listed(value) for key, value in allowed.contained.items() if value != []},
        **allowed.equal,
    }


def only_strings(metadata: Json) -> Json:
    """Return the entries for which every release has saved tags."""
    return {key: value for key, value in metadata.items() if isinstance(value, str)}


def _tags(metadata: Json, keys: Iterable[str]) -> list[str]:
    """Return the distinct tags of the values under some keys, in the order of those keys."""
    tags = (tag for key in keys if key in metadata for tag in _tags_of(key, metadata[key]))
    return list(dict.fromkeys(tags))


def _tags_of(key: str, value: object) -> list[str]:
    if isinstance(value, str):
        text = f"{key}={value}"
        is_readable = len(text) <= MAX_TAG and text.isascii() and text.isprintable()
        return [text if is_readable else _digest(text)]
    parts = [[item] for item in value] if isinstance(value, list) and value else [value]
    return ["#" + _digest(json.dumps([key, _normalized(part)], sort_keys=True)) for part in parts]


def _digest(text: str) -> str:
    return hashlib.sha256(text.encode(errors="surrogatepass")).hexdigest()


def _normalized(value: object) -> object:
    """Return one form for all equal JSON values, such as 1 and 1.0."""
    if isinstance(value, dict):
        return {key: _normalized(item) for key, item in value.items()}
    if isinstance(value, list):
        return [_normalized(item) for item in value]
    return int(value) if isinstance(value, float) and value.is_integer() else value


def _without_lists(metadata: Json) -> Json:
    return {key: value for key, value in metadata.items() if not isinstance(value, list)}


def _bits_of(tags: Iterable[str]) -> int:
    """Return the Bloom filter of some tags."""
    bits = 0
    for tag in tags:
        number = int(_digest(tag), 16)
        for _ in range(BITS_PER_VALUE):
            number, position = divmod(number, SUMMARY_BITS)
            bits |= 1 << position
    return bits


def is_partial(metadata: Json) -> bool:
    """Report whether the tags of a record depend on the keys of filters."""
    return len(_tags(metadata, metadata)) > MAX_INDEXED


def metadata_tags(metadata: Json, filter_keys: Sequence[str]) -> list[str]:
    """Return the tags of a record's metadata."""
    keys = [*filter_keys, *only_strings(metadata), *metadata]
    if not is_partial(metadata):
        return [ALL_VALUES, *_tags(metadata, keys)]
    marks = [ALL_VALUES, PARTIAL, f"{PARTIAL}:{len(filter_keys)}"]
    for_filters = _tags(metadata, filter_keys)
    if len(for_filters) >= MAX_INDEXED:
        marks += [WIDE, f"summary:{_bits_of(for_filters):x}"]
        metadata = _without_lists(metadata)
    return [*marks, *_tags(metadata, keys)][: MAX_INDEXED + 2]


def outdated_tags(required: Json, filter_keys: Sequence[str]) -> list[str]:
    """Return the tags of the records that were saved before the keys of a filter were known."""
    known = max(
        (number + 1 for number, key in enumerate(filter_keys) if key in required), default=0
    )
    return [OVERFLOW, *(f"{PARTIAL}:{number}" for number in range(known))]


def summary_check(required: Json, filter_keys: Sequence[str]) -> Callable[[Collection[str]], bool]:
    """Return a function that reports whether a record with some tags may have required values."""
    wanted = _bits_of(_tags(required, filter_keys))
    outdated = set(outdated_tags(required, filter_keys))

    def may_match(tags: Collection[str]) -> bool:
        if WIDE not in tags or not outdated.isdisjoint(tags):
            return True
        summaries = (int(found[1], 16) for found in map(SUMMARY.fullmatch, tags) if found)
        return all(bits & wanted == wanted for bits in summaries)

    return may_match


def queries_for(required: Json, wanted: Json, filter_keys: Sequence[str]) -> list[list[str]]:
    """Return queries that together find all records with the values of a filter and a search.

    Return no query if no tag applies.
    """
    all_tags = [*_tags(required, required), *_tags(wanted, only_strings(wanted))]
    tags = list(dict.fromkeys(all_tags))[:MAX_QUERY]
    if not tags:
        return []
    queries = [tags]
    on_partial_records = _tags(required, filter_keys)
    if not set(tags) <= set(on_partial_records):
        queries.append([*on_partial_records[: MAX_QUERY - 1], PARTIAL])
    on_wide_records = _tags(_without_lists(required), filter_keys)
    if on_wide_records != on_partial_records:
        queries.append([*on_wide_records[: MAX_QUERY - 1], WIDE])
    return [*queries, *([tag] for tag in outdated_tags(required, filter_keys))]
