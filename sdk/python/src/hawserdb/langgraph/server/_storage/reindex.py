# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Adds the tags for lists and other values that are not strings to the records that lack them.

No query finds the records that lack a tag. A search that needs those tags therefore first lists the
records that have changed since the previous check, which also covers a restore. It loads only the
records without those tags.
"""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import Callable, Iterable
from typing import Any

from ...._base.version import AgentInfo
from ....errors import Conflict
from .index import ALL_VALUES

# Seconds by which a save may follow the time in its record, also because of the writer's clock.
OVERLAP = 60.0


async def reindex(
    progress: Any, records: Iterable[AgentInfo], renew: Callable[[str], None], now: float
) -> None:
    """Pass the name of each record without those tags to ``renew``.

    ``records`` begins with the newest record. The agent ``progress`` stores the time of the last
    check.
    """
    checked = (await progress.load(default={})).get("checked", 0)

    def renew_all() -> None:
        for info in records:
            if not info.version or (info.version.order or 0) < 1e6 * (checked - OVERLAP):
                return
            if ALL_VALUES not in info.version.tags:
                renew(info.name)

    await asyncio.to_thread(renew_all)
    if now > checked + OVERLAP:
        with contextlib.suppress(Conflict):
            await progress.save({"checked": now})
