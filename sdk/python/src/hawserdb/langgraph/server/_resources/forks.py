# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Attributes a thread to the threads from which an operator has forked its checkpoints.

The server's first save replaces the tag that names those threads, so this must precede that save.
"""

from __future__ import annotations

import asyncio

from .._schema.attribution import Attribution
from .._schema.thread import StoredThread, was_restored
from .backend import Backend


async def inherit_from_origins(backend: Backend, thread: StoredThread) -> bool:
    """Add the attribution of a fork's sources to its thread. Report whether it has a source."""
    if thread["attempt"] and not was_restored(thread):  # a fork needs a thread without checkpoints
        return False
    tagged = await asyncio.to_thread(backend.saver.origins, thread["thread_id"])
    origin_ids = set(tagged) - {thread["thread_id"]}
    for origin_id in origin_ids:
        _, origin = await backend.records.find_thread(origin_id)
        if origin:
            Attribution.of_record(origin, origin["metadata"]).add_to(thread, thread["metadata"])
    return bool(origin_ids)
