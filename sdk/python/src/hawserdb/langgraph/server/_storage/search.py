# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Filters, sorts and pages the records that a search has read."""

from __future__ import annotations

import asyncio
import itertools
from collections.abc import Iterator, Mapping
from typing import Any, TypeGuard, TypeVar

from .._access.auth import AuthFilter
from .._common.wire import Json, is_equal
from .._schema.assistant import StoredAssistant
from .._schema.cron import StoredCron
from .._schema.thread import StoredThread

Searchable = StoredThread | StoredCron | StoredAssistant
SearchableT = TypeVar("SearchableT", bound=Searchable)
RecordT = TypeVar("RecordT", bound=Mapping[str, object])

# The options of a search that restrict the record's field of the same name.
CONDITIONS = ("metadata", "status", "graph_id", "assistant_id", "thread_id", "enabled")


def contains(value: Any, part: Any) -> bool:
    """Report whether a JSON value contains the fields and items of another."""
    if isinstance(part, dict):
        if not isinstance(value, dict):
            return False
        return all(key in value and contains(value[key], item) for key, item in part.items())
    if isinstance(part, list):
        if not isinstance(value, list):
            return False
        return all(any(contains(each, item) for each in value) for item in part)
    return is_equal(value, part)


def is_visible(record: SearchableT | None, allowed: AuthFilter) -> TypeGuard[SearchableT]:
    """Report whether a record exists, is not marked as deleted, and is within a filter."""
    return record is not None and not record.get("is_deleted") and allowed.allows(record)


def matches(record: Searchable, allowed: AuthFilter, options: Json) -> bool:
    """Report whether a search may return a record."""
    if not is_visible(record, allowed):
        return False
    return all(contains(record.get(name), options[name]) for name in CONDITIONS if name in options)


async def page_of(records: Iterator[RecordT], options: Json) -> list[RecordT]:
    """Return one page of a scan. Any order other than the scan's own reads all records."""
    key = options.get("sort_by", "updated_at")
    is_descending = options.get("sort_order") != "asc"
    start = options.get("offset", 0)

    def value(record: RecordT) -> str:
        # A thread has no state_updated_at before its first run.
        return str(record.get(key, record["updated_at"]) or "")

    def read() -> list[RecordT]:
        is_sorted = key == "updated_at" and is_descending
        ordered = records if is_sorted else sorted(records, key=value, reverse=is_descending)
        return list(itertools.islice(ordered, start, start + options.get("limit", 10)))

    return await asyncio.to_thread(read)


async def count_of(records: Iterator[object]) -> int:
    """Return the length of a scan."""
    return await asyncio.to_thread(lambda: sum(1 for _ in records))
