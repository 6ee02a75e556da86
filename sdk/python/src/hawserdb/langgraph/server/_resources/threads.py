# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Creates, finds, copies and deletes threads."""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import Sequence

from langgraph.types import StateSnapshot
from starlette.exceptions import HTTPException

from ....aio import AsyncAgent
from ....errors import Conflict, Fenced, HawserError, NotFound
from ..._recovery import is_expiry_paused
from .._access.auth import ANY, Caller, Filter
from .._common.log import log
from .._common.wire import (
    IF_EXISTS,
    SORTED,
    Fields,
    Json,
    id_of,
    new_id,
    pick,
    plain,
    seconds_of,
    selection,
)
from .._project.config import STRATEGIES, checked_ttl
from .._storage import records as _records
from .._storage.records import RECHECK, due_of, retried
from . import restored as _restored
from .backend import Backend, Call
from .state import OWN_TIMEOUT, own_idle, snapshot, snapshots, status_of

UPDATE: Fields = {"metadata": dict, "ttl": dict}
CREATE: Fields = {**UPDATE, "thread_id": str, "if_exists": IF_EXISTS}
COUNT: Fields = {"metadata": dict, "status": {"idle", "busy", "interrupted", "error"}}
SEARCH: Fields = {
    **COUNT,
    **SORTED,
    "ids": [str],
    "sort_by": {"thread_id", "status", "created_at", "updated_at", "state_updated_at"},
}
PRUNE: Fields = {"thread_ids": [str], "strategy": STRATEGIES}
SHOWN = (
    "thread_id",
    "created_at",
    "updated_at",
    "metadata",
    "status",
    "ttl",
    "values",
    "interrupts",
)
ON_REQUEST = ("config", "state_updated_at")
MAX_IDS = 1000


async def _shows_state(call: Call, thread: Json, *, is_readable: bool = False) -> bool:
    """Report whether a response contains a thread's state. That needs the right to read it, which ``is_readable`` confirms."""
    is_selected = not {"values", "interrupts"}.isdisjoint(_selection(call))
    is_removed = "graph_id" in thread and thread["graph_id"] not in call.backend.project.graphs
    return is_selected and not is_removed and (is_readable or await call.caller.may_read(thread))


def _selection(call: Call) -> Sequence[str]:
    return selection(call.options, (*SHOWN, *ON_REQUEST)) if call.options.get("select") else SHOWN


async def _view(call: Call, thread: Json, *, is_readable: bool = False) -> Json:
    """Return a thread as clients see it."""
    shows_state = await _shows_state(call, thread, is_readable=is_readable)
    return await _view_with(
        call, thread, await snapshot(call.backend, thread, call.caller) if shows_state else None
    )


async def _view_with(call: Call, thread: Json, state: StateSnapshot | Exception | None) -> Json:
    """Return a thread with the state that was read for it."""
    names = _selection(call)
    shown = {"state_updated_at": thread["updated_at"], **thread, "values": None, "interrupts": {}}
    if isinstance(state, HawserError):
        raise state
    if isinstance(
        state, Exception
    ):  # one thread whose graph factory fails must not hide the others
        log.error("thread %s is listed without its values", thread["thread_id"], exc_info=state)
    elif state:
        shown.update(
            values=state.values,
            interrupts={task.id: task.interrupts for task in state.tasks if task.interrupts},
        )
        if _restored.contradicts(thread, state):
            await _restored.reconcile(call.backend, thread["thread_id"], call.caller)
            shown |= pick((await call.records.find("threads", thread["thread_id"]))[1], ["status"])
    if "config" in names and not await call.caller.may_read(thread):
        shown["config"] = {}
    return pick(shown, names)


def _ids(texts: list[str], name: str) -> list[str]:
    if len(texts) > MAX_IDS:
        raise HTTPException(422, f"{name} may have at most {MAX_IDS} items")
    return list(dict.fromkeys(id_of(text, name) for text in texts))


async def add(
    backend: Backend,
    caller: Caller,
    options: Json,
    sources: dict[AsyncAgent, Json] | None = None,
    /,
    **fields: object,
) -> Json:
    """Authorize and create a thread. With ``if_exists="do_nothing"``, the caller must authorize access to the result.

    The thread is created only if the loaded records in ``sources`` have neither changed nor been erased.
    """
    thread_id, records = id_of(options.get("thread_id") or new_id(), "thread_id"), backend.records
    value = {"metadata": {}, "if_exists": "raise", **options, "thread_id": thread_id}
    allowed = await caller.authorize("threads.create", value)
    thread: Json = {
        "thread_id": thread_id,
        "created_at": records.timestamp(),
        "metadata": plain(value["metadata"]),
        "status": "idle",
    }
    thread["ttl"] = checked_ttl(value["ttl"]) if value.get("ttl") else backend.project.ttl
    thread |= {"config": {}, "open": [], "ended": [], "attempt": 0, **fields}
    allowed.check_write(thread)
    await records.learn(allowed)
    has_checkpoints = "thread_id" in options and await backend.saver.aget_tuple(
        {"configurable": {"thread_id": thread_id}}
    )
    if not (has_checkpoints and caller.auth):  # checkpoints without a record have no known owner
        if has_checkpoints:
            thread["status"] = status_of(await snapshot(backend, thread, caller))
        if "thread_id" not in options or not (await records.find("threads", thread_id))[1]:
            if thread["status"] == "interrupted" and has_checkpoints:
                async with backend.saver.own(
                    thread_id, ttl=backend.ttl, timeout=OWN_TIMEOUT
                ) as own:
                    await asyncio.to_thread(backend.saver.adopt, own.sync)
            with contextlib.suppress(Conflict):
                await _save_new(backend, thread, sources or {})
                return {**thread, "is_new": True}
    _, existing = await records.find("threads", thread_id)
    if options.get("if_exists") != "do_nothing" or not _records.matches(existing, allowed, {}):
        raise HTTPException(409, f"thread {thread_id} already exists")
    return existing


async def _save_new(backend: Backend, thread: Json, sources: dict[AsyncAgent, Json]) -> None:
    """Create a thread's record together with its served agent. Raise Conflict if the thread exists."""
    records = backend.records
    agent, work = (
        records.agent("threads", thread["thread_id"]),
        records.agent("work", thread["thread_id"]),
    )
    try:
        await records.save(agent, thread, {work: {}, **sources}, due=due_of(thread, records.now()))
    except Fenced:  # an agent stays fenced after its deletion
        if (await records.find("threads", thread["thread_id"]))[1]:
            raise Conflict("the thread exists") from None
        async with work.claim(ttl=backend.ttl, timeout=OWN_TIMEOUT) as own:
            await records.save(
                agent, thread, {own: {}, **sources}, due=due_of(thread, records.now())
            )


async def create(call: Call) -> Json:
    """Create a thread."""
    thread = await add(call.backend, call.caller, call.options)
    if "is_new" not in thread and not await call.caller.may_read(thread):
        raise HTTPException(409, f"thread {thread['thread_id']} already exists")
    return await _view(call, thread, is_readable=True)  # a new thread has no state of another user


async def read(call: Call) -> Json:
    """Return a thread."""
    thread, allowed = await call.thread()
    if await _restored.check(call.backend, thread["thread_id"], call.caller):
        _, thread = await call.records.get("threads", thread["thread_id"], allowed)
    return await _view(call, thread, is_readable=True)


async def update(call: Call) -> Json | None:
    """Add to a thread's metadata, or set its time to live."""
    value = {"metadata": {}, **call.options, "thread_id": call.id("thread_id")}
    allowed = await call.authorize(value)

    async def change() -> Json:
        agent, thread = await call.records.get("threads", call.id("thread_id"), allowed)
        thread["metadata"] |= plain(value["metadata"])
        if "ttl" in value:
            thread["ttl"] = checked_ttl(value["ttl"])
        allowed.check_write(thread)
        await call.records.save(agent, thread, due=due_of(thread, call.records.now()))
        return thread

    thread = await retried(change)
    return (
        None
        if call.request.headers.get("prefer") == "return=minimal"
        else await _view(call, thread)
    )


async def search(call: Call) -> list[Json]:
    """Return a page of threads."""
    options = {"metadata": {}, **call.options}
    allowed = await call.authorize(options)
    if "ids" in options:
        named = [
            (await call.records.find("threads", key))[1] for key in _ids(options["ids"], "ids")
        ]
        named = [thread for thread in named if _records.matches(thread, allowed, options)]
        found = iter(sorted(named, key=lambda thread: thread["updated_at"], reverse=True))
    else:
        found = await call.records.scan("threads", allowed, options)
    page = await _records.page(found, options)
    states = await snapshots(
        call.backend, [thread for thread in page if await _shows_state(call, thread)], call.caller
    )
    return [await _view_with(call, thread, states.get(thread["thread_id"])) for thread in page]


async def count(call: Call) -> int:
    """Count threads."""
    options = {"metadata": {}, **call.options}
    return await _records.count(
        await call.records.scan("threads", await call.authorize(options), options)
    )


async def copy(call: Call) -> Json:
    """Copy a thread with its checkpoints. Until the copy is complete it counts as deleted, so a crash leaves nothing."""
    source, allowed = await call.thread()
    async with own_idle(call.backend, source["thread_id"], allowed):
        fields = {
            **pick(source, ("graph_id", "assistant_id", "config", "answered", "breakpoints")),
            "status": status_of(await snapshot(call.backend, source, call.caller)),
        }
        target = (
            await add(
                call.backend,
                call.caller,
                pick(source, ("metadata", "ttl")),
                is_deleted=True,
                **fields,
            )
        )["thread_id"]
        async with call.records.agent("work", target).claim(
            ttl=call.backend.ttl, timeout=OWN_TIMEOUT
        ) as own:  # blocks _remove
            agent, thread = await call.records.find("threads", target)
            if not thread.pop("is_deleted", False):
                raise HTTPException(503, "the copy has timed out; repeat the request")
            await call.backend.saver.acopy_thread(source["thread_id"], target)
            own.check()
            await call.records.save(agent, thread, due=due_of(thread, call.records.now()))
    return await _view(call, thread)


async def delete(call: Call) -> None:
    """Cancel the runs of a thread, and delete it with its crons."""
    thread, allowed = await call.thread()
    await _delete(call.backend, thread["thread_id"], allowed)


async def prune(call: Call) -> Json:
    """Delete threads, or their old checkpoints. Unknown threads are not counted."""
    ids, pruned = _ids(call.options["thread_ids"], "thread_ids"), 0
    for thread_id, allowed in [(key, await call.authorize({"thread_id": key})) for key in ids]:
        if _records.matches((await call.records.find("threads", thread_id))[1], allowed, {}):
            await (_keep_latest if call.options.get("strategy") == "keep_latest" else _delete)(
                call.backend, thread_id, allowed
            )
            pruned += 1
    return {"pruned_count": pruned}


async def _keep_latest(backend: Backend, thread_id: str, allowed: Filter) -> None:
    async with own_idle(backend, thread_id, allowed):
        await backend.saver.aprune([thread_id])


async def _delete(backend: Backend, thread_id: str, allowed: Filter) -> None:
    async def mark() -> None:
        agent, thread = await backend.records.get("threads", thread_id, allowed)
        await backend.records.save(
            agent, {**thread, "is_deleted": True}, due=backend.records.now() + RECHECK
        )

    await retried(mark)
    await _remove(backend, thread_id)


async def _remove(backend: Backend, thread_id: str) -> None:
    """Remove the agents of a thread that is marked as deleted. Its record is last, so that the sweeper can repeat this."""
    records, work = backend.records, backend.records.agent("work", thread_id)
    with contextlib.suppress(NotFound):
        await work.send({})
    async with work.claim(ttl=backend.ttl, timeout=OWN_TIMEOUT) as own:
        agent, thread = await records.find("threads", thread_id)
        if not thread.get("is_deleted"):
            return
        await backend.saver.adelete_thread(thread_id)
        await retried(lambda: records.delete_below("crons", tags=[f"thread:{thread_id}"]))
        await records.delete_below("runs", thread_id)
        await records.delete_below("large", thread_id)
        with contextlib.suppress(NotFound):
            await own.delete()
    await agent.delete()


async def sweep(backend: Backend, thread_id: str) -> float:
    """Apply a thread's time to live, or complete its deletion. Return the time of the next check, or 0 for none."""
    agent, thread = await backend.records.find("threads", thread_id)
    if await _restored.check(backend, thread_id):
        agent, thread = await backend.records.find("threads", thread_id)
    now = backend.records.now()
    if not thread.get("is_deleted"):
        if not thread.get("ttl"):
            return 0
        if (
            expires := due_of(
                thread, max(map(seconds_of, pick(thread, ("updated_at", "restored_at")).values()))
            )
        ) > now:
            return expires
        if thread["open"]:
            return due_of(thread, now)
        if await asyncio.to_thread(is_expiry_paused, backend.hawser.sync, agent.name):
            return now
        if thread["ttl"]["strategy"] == "keep_latest":
            await _keep_latest(backend, thread_id, ANY)
            return max(due_of(thread, now), now + RECHECK)
        await backend.records.save(agent, {**thread, "is_deleted": True})
    await _remove(backend, thread_id)
    return 0
