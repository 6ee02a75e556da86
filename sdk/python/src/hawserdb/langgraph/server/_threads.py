# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Creates, finds, copies and deletes threads."""

from __future__ import annotations

import asyncio
import contextlib

from starlette.exceptions import HTTPException

from ...errors import Conflict, Fenced, HawserError, NotFound
from . import _records
from ._auth import ANY, Caller, Filter
from ._backend import Backend, Call
from ._project import STRATEGIES, checked_ttl
from ._records import log, retried
from ._state import OWN_TIMEOUT, own_idle, snapshot, status_of
from ._wire import IF_EXISTS, SORTED, Fields, Json, id_of, new_id, pick, plain, seconds_of, selection

UPDATE: Fields = {"metadata": dict, "ttl": dict}
CREATE: Fields = {**UPDATE, "thread_id": str, "if_exists": IF_EXISTS}
COUNT: Fields = {"metadata": dict, "status": {"idle", "busy", "interrupted", "error"}}
SEARCH: Fields = {**COUNT, **SORTED, "ids": [str], "sort_by": {"thread_id", "status", "created_at", "updated_at"}}
PRUNE: Fields = {"thread_ids": [str], "strategy": STRATEGIES}
SHOWN = ("thread_id", "created_at", "updated_at", "metadata", "status", "ttl", "values", "interrupts")
MAX_IDS = 1000
RECHECK = 60.0  # seconds after which the sweeper completes an interrupted deletion


async def _view(call: Call, thread: Json, *, is_listed: bool = False, is_readable: bool = False) -> Json:
    """Return a thread as clients see it. Its state needs the right to read it, which ``is_readable`` confirms."""
    names = selection(call.options, SHOWN)
    thread = {**thread, "values": None, "interrupts": {}}
    is_removed = "graph_id" in thread and thread["graph_id"] not in call.backend.project.graphs
    if ("values" in names or "interrupts" in names) and not is_removed and (is_readable or await call.caller.may_read(thread)):
        try:
            state = await snapshot(call.backend, thread, call.caller)
        except Exception as error:  # one thread whose graph factory fails must not hide the others
            if not is_listed or isinstance(error, HawserError):
                raise
            log.exception("thread %s is listed without its values", thread["thread_id"])
        else:
            thread.update(values=state.values, interrupts={task.id: task.interrupts for task in state.tasks if task.interrupts})
    return pick(thread, names)


def _due(thread: Json, now: float) -> float:
    if thread.get("is_deleted"):
        return now + RECHECK
    return now + 60 * thread["ttl"]["ttl"] if thread["ttl"] else 0


def _ids(texts: list[str], name: str) -> list[str]:
    if len(texts) > MAX_IDS:
        raise HTTPException(422, f"{name} may have at most {MAX_IDS} items")
    return list(dict.fromkeys(id_of(text, name) for text in texts))


async def add(backend: Backend, caller: Caller, options: Json, **fields: object) -> Json:
    """Authorize and create a thread. With ``if_exists="do_nothing"``, the caller must authorize access to the result."""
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
    has_checkpoints = "thread_id" in options and await backend.saver.aget_tuple({"configurable": {"thread_id": thread_id}})
    if not (has_checkpoints and caller.auth):  # checkpoints without a record have no known owner
        if has_checkpoints:
            thread["status"] = status_of(await snapshot(backend, thread, caller))
        if "thread_id" not in options or not (await records.find("threads", thread_id))[1]:
            if thread["status"] == "interrupted" and has_checkpoints:
                async with backend.saver.own(thread_id, ttl=backend.ttl, timeout=OWN_TIMEOUT) as own:
                    await asyncio.to_thread(backend.saver.adopt, own.sync)
            with contextlib.suppress(Conflict):
                await _save_new(backend, thread)
                return {**thread, "is_new": True}
    _, existing = await records.find("threads", thread_id)
    if options.get("if_exists") != "do_nothing" or not _records.matches(existing, allowed, {}):
        raise HTTPException(409, f"thread {thread_id} already exists")
    return existing


async def _save_new(backend: Backend, thread: Json) -> None:
    """Create a thread's record together with its served agent. Raise Conflict if the thread exists."""
    records = backend.records
    agent, work = records.agent("threads", thread["thread_id"]), records.agent("work", thread["thread_id"])
    try:
        await records.save(agent, thread, {work: {}}, due=_due(thread, records.now()))
    except Fenced:  # an agent stays fenced after its deletion
        if (await records.find("threads", thread["thread_id"]))[1]:
            raise Conflict("the thread exists") from None
        async with work.claim(ttl=backend.ttl, timeout=OWN_TIMEOUT) as own:
            await records.save(agent, thread, {own: {}}, due=_due(thread, records.now()))


async def create(call: Call) -> Json:
    """Create a thread."""
    thread = await add(call.backend, call.caller, call.options)
    if "is_new" not in thread and not await call.caller.may_read(thread):
        raise HTTPException(409, f"thread {thread['thread_id']} already exists")
    return await _view(call, thread, is_readable=True)  # a new thread has no state of another user


async def read(call: Call) -> Json:
    """Return a thread."""
    return await _view(call, (await call.thread())[0], is_readable=True)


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
        await call.records.save(agent, thread, due=_due(thread, call.records.now()))
        return thread

    thread = await retried(change)
    return None if call.request.headers.get("prefer") == "return=minimal" else await _view(call, thread)


async def search(call: Call) -> list[Json]:
    """Return a page of threads."""
    options = {"metadata": {}, **call.options}
    allowed = await call.authorize(options)
    if "ids" in options:
        named = [(await call.records.find("threads", key))[1] for key in _ids(options["ids"], "ids")]
        named = [thread for thread in named if _records.matches(thread, allowed, options)]
        found = iter(sorted(named, key=lambda thread: thread["updated_at"], reverse=True))
    else:
        found = await call.records.scan("threads", allowed, options)
    return [await _view(call, thread, is_listed=True) for thread in await _records.page(found, options)]


async def count(call: Call) -> int:
    """Count threads."""
    options = {"metadata": {}, **call.options}
    return await _records.count(await call.records.scan("threads", await call.authorize(options), options))


async def copy(call: Call) -> Json:
    """Copy a thread with its checkpoints. Until the copy is complete it counts as deleted, so a crash leaves nothing."""
    source, allowed = await call.thread()
    async with own_idle(call.backend, source["thread_id"], allowed):
        fields = {
            **pick(source, ("graph_id", "assistant_id", "config", "answered")),
            "status": status_of(await snapshot(call.backend, source, call.caller)),
        }
        target = (await add(call.backend, call.caller, pick(source, ("metadata", "ttl")), is_deleted=True, **fields))["thread_id"]
        async with call.records.agent("work", target).claim(ttl=call.backend.ttl, timeout=OWN_TIMEOUT) as own:  # blocks _remove
            agent, thread = await call.records.find("threads", target)
            if not thread.pop("is_deleted", False):
                raise HTTPException(503, "the copy has timed out; repeat the request")
            await call.backend.saver.acopy_thread(source["thread_id"], target)
            own.check()
            await call.records.save(agent, thread, due=_due(thread, call.records.now()))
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
            await (_keep_latest if call.options.get("strategy") == "keep_latest" else _delete)(call.backend, thread_id, allowed)
            pruned += 1
    return {"pruned_count": pruned}


async def _keep_latest(backend: Backend, thread_id: str, allowed: Filter) -> None:
    async with own_idle(backend, thread_id, allowed):
        await backend.saver.aprune([thread_id])


async def _delete(backend: Backend, thread_id: str, allowed: Filter) -> None:
    async def mark() -> None:
        agent, thread = await backend.records.get("threads", thread_id, allowed)
        await backend.records.save(agent, {**thread, "is_deleted": True}, due=backend.records.now() + RECHECK)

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
    now = backend.records.now()
    if not thread.get("is_deleted"):
        if not thread.get("ttl"):
            return 0
        if (expires := seconds_of(thread["updated_at"]) + 60 * float(thread["ttl"]["ttl"])) > now:
            return expires
        if thread["open"]:
            return _due(thread, now)
        if thread["ttl"]["strategy"] == "keep_latest":
            await _keep_latest(backend, thread_id, ANY)
            return max(_due(thread, now), now + RECHECK)
        await backend.records.save(agent, {**thread, "is_deleted": True})
    await _remove(backend, thread_id)
    return 0
