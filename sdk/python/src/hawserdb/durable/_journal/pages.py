# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Keeps the saves of a run small while many of its steps and children are in progress.

Every save repeats the records in progress and the list of active children. In format 4, if there
are many, they move into a *page*, which is stored once, among the records that have ended. A page
is an entry of ``steps`` with the fields ``page`` and ``children``. A later page overrides an
earlier one, and an entry outside of the pages overrides all pages. A child that has ended is null.
"""

from __future__ import annotations

from collections.abc import Mapping

from ..._engine.records import StepRecord, is_page
from ..._engine.state import StoredRun

# The max number of unfinished step records, or of changed child runs, that every save repeats. If
# there are more, they move into a page.
MAX_REPEATED = 8


def page_of(
    number: int, records: Mapping[str, StepRecord], children: Mapping[str, int | None]
) -> tuple[str, StepRecord]:
    """Return the key and the value with which a page is stored in the run's field ``steps``.

    The value is marked as an optional step, which no replay needs to reach.
    """
    return f"(hawser page {number})", {"optional": True, "page": records, "children": children}


def steps_in(stored: Mapping[str, StepRecord]) -> dict[str, StepRecord]:
    """Return the records in a run's stored field ``steps`` in order, with the pages unpacked."""
    found: dict[str, StepRecord] = {}
    for key, entry in stored.items():
        if is_page(entry):
            paged = entry["page"].items()
            found |= {inner: record for inner, record in paged if inner not in stored}
        else:
            found[key] = entry
    return found


def children_in(state: StoredRun) -> dict[str, int]:
    """Return the child runs that may be active, each with its number of end or failure reports."""
    found: dict[str, int | None] = {}
    for entry in state.get("steps", {}).values():
        found |= entry.get("children", {})
    found |= state.get("children", {})
    return {child: count for child, count in found.items() if count is not None}
