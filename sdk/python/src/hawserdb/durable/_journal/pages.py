# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Keeps the saves of a run small while many of its steps and children are in progress.

Every save repeats the records in progress and the active children. In format 4, many of them move into a page, which is
stored once, among the ended records. A page is an entry of ``steps`` with the fields ``page`` and ``children``. A later
page overrides an earlier one, and an entry outside of the pages overrides them all. A child that has ended is null.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from ..._engine.journal import Record

MAX_REPEATED = 8  # records in progress, or changed children, that a save repeats


def page_of(
    number: int, records: Mapping[str, Record], children: Mapping[str, int | None]
) -> tuple[str, Record]:
    """Return the key and the entry of a page. Packages of earlier releases ignore it as an optional step."""
    return f"(hawser page {number})", {"optional": True, "page": records, "children": children}


def steps_in(stored: Mapping[str, Record]) -> dict[str, Record]:
    """Return the records in the stored field ``steps``, in order."""
    found: dict[str, Record] = {}
    for key, entry in stored.items():
        if "page" in entry:
            found |= {
                inner: record for inner, record in entry["page"].items() if inner not in stored
            }
        else:
            found[key] = entry
    return found


def children_in(state: Mapping[str, Any]) -> dict[str, int]:
    """Return the children of a run that may be active, each with the number of its notices."""
    found: dict[str, int | None] = {}
    for part in (*state.get("steps", {}).values(), state):
        found |= part.get("children", {})
    return {child: count for child, count in found.items() if count is not None}
