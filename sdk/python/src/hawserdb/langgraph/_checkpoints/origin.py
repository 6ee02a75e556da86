# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The tag ``thread:ID``, which links checkpoints to their thread of the LangGraph server.

A fork copies the tag, so the erasure of a person also finds the forks of that person's threads.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Sequence

ORIGIN = re.compile("thread:([0-9a-f]{8}(?:-[0-9a-f]{4}){3}-[0-9a-f]{12})")
MAX_TAGS = 16  # of an agent


def origins_in(tags: Iterable[str]) -> list[str]:
    """Return the ids of the threads that some tags name."""
    return [found[1] for found in map(ORIGIN.fullmatch, tags) if found]


def with_origin(tags: Sequence[str], thread_id: str) -> Sequence[str]:
    """Add a thread's tag to some tags, if the id is a UUID and the tag fits."""
    tag = f"thread:{thread_id}"
    return (*tags, tag) if ORIGIN.fullmatch(tag) and len(tags) < MAX_TAGS else tags


def without_origins(tags: Iterable[str]) -> list[str]:
    """Return the tags that a copy or a fork keeps when it becomes a thread of the server."""
    return [tag for tag in tags if not ORIGIN.fullmatch(tag)]
