# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Deletes, prunes and expires threads.

A deletion first marks the thread's record, so that the sweeper can complete it after a crash. A
full cluster or namespace rejects that save. The node then deletes the whole thread in one request.
"""

from __future__ import annotations

import asyncio
import contextlib

from ....aio import AsyncAgent
from ....errors import NotFound
from ..._common.recovery import is_expiry_paused, unless_full
from .._access.auth import ANY, AuthFilter
from .._common.wire import Fields, Json, seconds_of
from .._project.config import STRATEGIES
from .._schema.thread import StoredThread, was_restored
from .._storage.records import RECHECK, retried, thread_due
from .._storage.search import is_visible
from . import restored
from .backend import ApiCall, Backend
from .state import OWN_TIMEOUT, own_idle
from .threads import checked_ids

PRUNE: Fields = {"thread_ids": [str], "strategy": STRATEGIES}


async def delete(call: ApiCall) -> None:
    """Cancel the runs of a thread, and delete it with its crons."""
    thread, allowed = await call.thread()
    await _delete(call.backend, thread["thread_id"], allowed)


async def prune(call: ApiCall) -> Json:
    """Delete threads, or their old checkpoints. Unknown threads are not counted."""
    ids = checked_ids(call.options["thread_ids"], "thread_ids")
    filters = {thread_id: await call.authorize({"thread_id": thread_id}) for thread_id in ids}
    apply = _keep_latest if call.options.get("strategy") == "keep_latest" else _delete
    pruned = 0
    for thread_id, allowed in filters.items():
        _, thread = await call.records.find_thread(thread_id)
        if is_visible(thread, allowed):
            await apply(call.backend, thread_id, allowed)
            pruned += 1
    return {"pruned_count": pruned}


async def _keep_latest(backend: Backend, thread_id: str, allowed: AuthFilter) -> None:
    async with own_idle(backend, thread_id, allowed):
        await backend.saver.aprune([thread_id])


async def _delete(backend: Backend, thread_id: str, allowed: AuthFilter) -> None:
    async def begin() -> None:
        agent, thread = await backend.records.get_thread(thread_id, allowed)
        await _begin(backend, agent, thread, due=backend.records.now() + RECHECK)

    await retried(begin)
    await _complete(backend, thread_id)


async def _begin(backend: Backend, agent: AsyncAgent, thread: StoredThread, due: float = 0) -> None:
    """Mark a thread as deleted, or else delete it. Raise Conflict if its record has changed."""
    with unless_full():
        await backend.records.save(agent, {**thread, "is_deleted": True}, due=due)
        return
    await _delete_in_node(backend, agent, thread["thread_id"])


async def _complete(backend: Backend, thread_id: str) -> None:
    """Remove the agents of a thread if it is marked as deleted."""
    agent, thread = await backend.records.find_thread(thread_id)
    if not thread or not thread.get("is_deleted"):
        return
    with unless_full():
        with contextlib.suppress(NotFound):
            await backend.records.agent("work", thread_id).send({})  # stops the thread's run
        await _remove(backend, thread_id)
        return
    await _delete_in_node(backend, agent, thread_id)


async def _delete_in_node(backend: Backend, agent: AsyncAgent, thread_id: str) -> None:
    """Delete a thread's record. The node also ends the thread's claims, and deletes its agents."""
    with contextlib.suppress(NotFound):
        await agent.delete()
    with contextlib.suppress(NotFound):
        work = await backend.records.agent("work", thread_id).show()
        if work.version:  # the node was interrupted
            await _remove(backend, thread_id, is_record_deleted=True)


async def _remove(backend: Backend, thread_id: str, *, is_record_deleted: bool = False) -> None:
    """Remove the agents of a thread whose deletion has begun.

    Its record is last, so that the sweeper can repeat this.
    """
    records, work = backend.records, backend.records.agent("work", thread_id)
    async with work.claim(ttl=backend.ttl, timeout=OWN_TIMEOUT) as own:
        agent, thread = await records.find_thread(thread_id)
        is_deleted = thread.get("is_deleted") if thread else is_record_deleted
        if not is_deleted:
            return
        await backend.saver.adelete_thread(thread_id)
        await retried(lambda: records.delete_below("crons", tags=[f"thread:{thread_id}"]))
        await records.delete_below("runs", thread_id)
        await records.delete_below("large", thread_id)
        with contextlib.suppress(NotFound):
            await own.delete()
    if thread:
        await agent.delete()


async def sweep(backend: Backend, thread_id: str) -> float:
    """Apply a thread's time to live, or complete its deletion.

    Return the time of the next check, or 0 for none.
    """
    agent, thread = await backend.records.find_thread(thread_id)
    if await restored.check(backend, thread_id):
        agent, thread = await backend.records.find_thread(thread_id)
    if not thread:
        return 0
    now = backend.records.now()
    if not thread.get("is_deleted"):
        ttl = thread.get("ttl")
        if not ttl:
            return 0
        expiry = thread_due(thread, _last_use(thread))
        if expiry > now:
            return expiry
        if thread["open"]:
            return thread_due(thread, now)
        if await asyncio.to_thread(is_expiry_paused, backend.hawser.sync, agent.name):
            return now
        if ttl["strategy"] == "keep_latest":
            await _keep_latest(backend, thread_id, ANY)
            return max(thread_due(thread, now), now + RECHECK)
        await _begin(backend, agent, thread)
    await _complete(backend, thread_id)
    return 0


def _last_use(thread: StoredThread) -> float:
    """Return the time from which a thread's time to live counts."""
    updated = seconds_of(thread["updated_at"])
    return max(updated, seconds_of(thread["restored_at"])) if was_restored(thread) else updated
