# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Creates, finds and copies threads."""

from __future__ import annotations

import asyncio
import contextlib
import heapq
from collections.abc import Iterator, Mapping, Sequence
from typing import cast

from langgraph.types import StateSnapshot
from starlette.exceptions import HTTPException

from ....aio import AsyncAgent
from ....errors import Conflict, Fenced, HawserError
from .._access.auth import AuthFilter, Caller
from .._common.log import log
from .._common.response import ListResponse
from .._common.wire import (
    IF_EXISTS,
    SORTED,
    Fields,
    Json,
    id_of,
    new_id,
    pick,
    plain,
    selection,
)
from .._project.config import checked_ttl
from .._schema.thread import StoredThread, ThreadOverrides, ThreadStatus, has_graph
from .._storage.records import retried, thread_due
from .._storage.search import count_of, is_visible, matches, page_of
from . import restored
from .assistants import equivalent_ids
from .backend import ApiCall, Backend
from .extraction import extract, paths_in
from .forks import inherit_from_origins
from .state import OWN_TIMEOUT, own_idle, snapshot, snapshots, status_of

UPDATE: Fields = {"metadata": dict, "ttl": dict}
CREATE: Fields = {**UPDATE, "thread_id": str, "if_exists": IF_EXISTS}
COUNT: Fields = {"metadata": dict, "status": {"idle", "busy", "interrupted", "error"}}
SEARCH: Fields = {
    **COUNT,
    **SORTED,
    "ids": [str],
    "extract": dict,
    "sort_by": {"thread_id", "status", "created_at", "updated_at", "state_updated_at"},
}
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
UNREADABLE = "the values and interrupts are missing, because the graph cannot read the thread"


async def _shows_state(call: ApiCall, thread: StoredThread, *, is_readable: bool = False) -> bool:
    """Report whether a response contains a thread's state.

    That needs the right to read the thread, which ``is_readable`` confirms.
    """
    is_selected = not {"values", "interrupts"}.isdisjoint(_needed_fields(call))
    is_graph_removed = has_graph(thread) and thread["graph_id"] not in call.backend.project.graphs
    if not is_selected or is_graph_removed:
        return False
    return is_readable or await call.caller.may_read(thread)


def _selection(call: ApiCall) -> Sequence[str]:
    return selection(call.options, (*SHOWN, *ON_REQUEST)) if call.options.get("select") else SHOWN


def _needed_fields(call: ApiCall) -> set[str]:
    """Return the fields of a thread that a response shows, or from which it extracts."""
    return {*_selection(call), *(path.field for path in paths_in(call.options).values())}


async def _view(call: ApiCall, thread: StoredThread, *, is_readable: bool = False) -> Json:
    """Return a thread as clients see it."""
    state = None
    if await _shows_state(call, thread, is_readable=is_readable):
        state = await snapshot(call.backend, thread, call.caller)
    return await _view_with(call, thread, state)


async def _view_with(
    call: ApiCall, thread: StoredThread, state: StateSnapshot | Exception | None
) -> Json:
    """Return a thread with the state that was read for it."""
    shown = {"state_updated_at": thread["updated_at"], **thread, "values": None, "interrupts": {}}
    if isinstance(state, HawserError):
        raise state
    if isinstance(state, Exception):
        # One thread whose graph factory fails must not hide the others.
        log.error("thread %s is listed without its values", thread["thread_id"], exc_info=state)
    elif state:
        shown["values"] = state.values
        shown["interrupts"] = {task.id: task.interrupts for task in state.tasks if task.interrupts}
        if restored.contradicts(thread, state):
            await restored.reconcile(call.backend, thread["thread_id"], call.caller)
            _, reconciled = await call.records.find_thread(thread["thread_id"])
            if reconciled:
                shown["status"] = reconciled["status"]
    if "config" in _needed_fields(call) and not await call.caller.may_read(thread):
        shown["config"] = {}
    view = pick(shown, _selection(call))
    if isinstance(state, Exception):
        view["error"] = {"error": type(state).__name__, "message": f"{UNREADABLE}: {state}"}
    if paths := paths_in(call.options):
        view["extracted"] = extract(shown, paths)
    return view


def checked_ids(texts: list[str], name: str) -> list[str]:
    """Return the distinct ids in the option ``name``."""
    if len(texts) > MAX_IDS:
        raise HTTPException(422, f"{name} may have at most {MAX_IDS} items")
    return list(dict.fromkeys(id_of(text, name) for text in texts))


async def add(
    backend: Backend,
    caller: Caller,
    options: Json,
    overrides: ThreadOverrides | None = None,
    sources: Mapping[AsyncAgent, object] | None = None,
) -> tuple[StoredThread, bool]:
    """Authorize and create a thread. Return the thread, and whether it is new.

    With ``if_exists="do_nothing"``, the caller must authorize access to an existing thread. The
    thread is created only if the loaded records in ``sources`` have neither changed nor been
    erased.
    """
    records = backend.records
    thread_id = id_of(options.get("thread_id") or new_id(), "thread_id")
    value = {"metadata": {}, "if_exists": "raise", **options, "thread_id": thread_id}
    allowed = await caller.authorize("threads.create", value)
    thread: StoredThread = {
        "thread_id": thread_id,
        "created_at": records.timestamp(),
        "metadata": plain(value["metadata"]),
        "status": "idle",
        "ttl": checked_ttl(value["ttl"]) if value.get("ttl") else backend.project.ttl,
        "config": {},
        "open": [],
        "ended": [],
        "attempt": 0,
    }
    if overrides:
        thread = {**thread, **overrides}
    allowed.check_write(thread)
    caller.attribution.add_to(thread, thread["metadata"])
    await records.learn(allowed)
    is_id_chosen = "thread_id" in options
    if not is_id_chosen or await _prepare_chosen_id(backend, caller, thread):
        with contextlib.suppress(Conflict):
            await _save_new(backend, thread, sources or {})
            return thread, True
    _, existing = await records.find_thread(thread_id)
    if options.get("if_exists") == "do_nothing" and is_visible(existing, allowed):
        return existing, False
    raise HTTPException(409, f"thread {thread_id} already exists")


async def _prepare_chosen_id(backend: Backend, caller: Caller, thread: StoredThread) -> bool:
    """Report whether a new thread can have the id that its creator has chosen.

    A saver outside the server may have written checkpoints under that id. The thread then adopts
    them, and takes its status from them.
    """
    thread_id = thread["thread_id"]
    has_checkpoints = await backend.saver.aget_tuple({"configurable": {"thread_id": thread_id}})
    if has_checkpoints:
        if caller.auth:  # checkpoints without a record have no known owner
            return False
        thread["status"] = status_of(await snapshot(backend, thread, caller))
        await inherit_from_origins(backend, thread)
    _, existing = await backend.records.find_thread(thread_id)
    if existing:
        return False
    if has_checkpoints and thread["status"] == "interrupted":
        async with backend.saver.own(thread_id, ttl=backend.ttl, timeout=OWN_TIMEOUT) as own:
            await asyncio.to_thread(backend.saver.adopt, own.sync)
    return True


async def _save_new(
    backend: Backend, thread: StoredThread, sources: Mapping[AsyncAgent, object]
) -> None:
    """Create a thread's record and its served agent. Raise Conflict if the thread exists."""
    records = backend.records
    agent = records.agent("threads", thread["thread_id"])
    work = records.agent("work", thread["thread_id"])

    async def save_with(work: AsyncAgent) -> None:
        due = thread_due(thread, records.now())
        await records.save(agent, thread, {work: {}, **sources}, due=due)

    try:
        await save_with(work)
    except Fenced:  # an agent stays fenced after its deletion
        _, existing = await records.find_thread(thread["thread_id"])
        if existing:
            raise Conflict("the thread exists") from None
        async with work.claim(ttl=backend.ttl, timeout=OWN_TIMEOUT) as own:
            await save_with(own)


async def create(call: ApiCall) -> Json:
    """Create a thread."""
    thread, is_new = await add(call.backend, call.caller, call.options)
    if not is_new and not await call.caller.may_read(thread):
        raise HTTPException(409, f"thread {thread['thread_id']} already exists")
    return await _view(call, thread, is_readable=True)  # a new thread has no state of another user


async def read(call: ApiCall) -> Json:
    """Return a thread."""
    thread, allowed = await call.thread()
    if await restored.check(call.backend, thread["thread_id"], call.caller):
        _, thread = await call.records.get_thread(thread["thread_id"], allowed)
    return await _view(call, thread, is_readable=True)


async def update(call: ApiCall) -> Json | None:
    """Add to a thread's metadata, or set its time to live."""
    value = {"metadata": {}, **call.options, "thread_id": call.id("thread_id")}
    allowed = await call.authorize(value)

    async def change() -> StoredThread:
        agent, thread = await call.records.get_thread(call.id("thread_id"), allowed)
        thread["metadata"] |= plain(value["metadata"])
        if "ttl" in value:
            thread["ttl"] = checked_ttl(value["ttl"])
        allowed.check_write(thread)
        await call.records.save(agent, thread, due=thread_due(thread, call.records.now()))
        return thread

    thread = await retried(change)
    if call.request.headers.get("prefer") == "return=minimal":
        return None
    return await _view(call, thread)


async def _with_ids(call: ApiCall, allowed: AuthFilter, options: Json) -> Iterator[StoredThread]:
    """Return the threads in the option ``ids`` that match a search, last updated first."""
    found = []
    for thread_id in checked_ids(options["ids"], "ids"):
        _, thread = await call.records.find_thread(thread_id)
        if thread and matches(thread, allowed, options):
            found.append(thread)
    return iter(sorted(found, key=lambda thread: thread["updated_at"], reverse=True))


async def _matching(call: ApiCall, allowed: AuthFilter, options: Json) -> Iterator[StoredThread]:
    if "ids" in options:
        return await _with_ids(call, allowed, options)
    return await call.records.scan("threads", allowed, options)


async def _scan(call: ApiCall, options: Json) -> Iterator[StoredThread]:
    """Authorize a search, and return its threads, last updated first."""
    allowed = await call.authorize(options)
    metadata = options.get("metadata", {})
    if not isinstance(metadata.get("assistant_id"), str):
        return await _matching(call, allowed, options)
    scans = [
        await _matching(call, allowed, {**options, "metadata": {**metadata, "assistant_id": each}})
        for each in await equivalent_ids(call.backend, metadata["assistant_id"])
    ]
    return heapq.merge(*scans, key=lambda thread: thread["updated_at"], reverse=True)


async def search(call: ApiCall) -> ListResponse:
    """Return a page of threads."""
    paths_in(call.options)  # a malformed path fails even if no thread matches
    options = {"metadata": {}, **call.options}
    page = await page_of(await _scan(call, options), options)
    with_state = [thread for thread in page if await _shows_state(call, thread)]
    states = await snapshots(call.backend, with_state, call.caller)
    return ListResponse(
        await _view_with(call, thread, states.pop(thread["thread_id"], None)) for thread in page
    )


async def count(call: ApiCall) -> int:
    """Count threads."""
    options = {"metadata": {}, **call.options}
    return await count_of(await _scan(call, options))


def _copied_fields(source: StoredThread, status: ThreadStatus) -> ThreadOverrides:
    """Return the fields of a thread's incomplete copy."""
    inherited = ("graph_id", "assistant_id", "config", "answered", "breakpoints", "ignored_answer")
    fields: ThreadOverrides = {"is_deleted": True, "status": status}
    fields.update(cast("ThreadOverrides", pick(source, inherited)))
    return fields


async def copy(call: ApiCall) -> Json:
    """Copy a thread with its checkpoints.

    Until the copy is complete it counts as deleted, so a crash leaves nothing.
    """
    backend, records = call.backend, call.records
    source, allowed = await call.thread()
    async with own_idle(backend, source["thread_id"], allowed):
        status = status_of(await snapshot(backend, source, call.caller))
        await inherit_from_origins(backend, source)
        caller = call.caller.with_record(source)
        options = {"metadata": source["metadata"], "ttl": source["ttl"]}
        target, _ = await add(backend, caller, options, _copied_fields(source, status))
        work = records.agent("work", target["thread_id"])
        # The claim keeps the sweeper from removing the incomplete copy.
        async with work.claim(ttl=backend.ttl, timeout=OWN_TIMEOUT) as own:
            agent, thread = await records.find_thread(target["thread_id"])
            if not thread or not thread.pop("is_deleted", False):
                raise HTTPException(503, "the copy has timed out; repeat the request")
            await backend.saver.acopy_thread(source["thread_id"], target["thread_id"])
            own.check()
            await records.save(agent, thread, due=thread_due(thread, records.now()))
    return await _view(call, thread)
