# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Reads, ends, cancels and deletes the records of runs."""

from __future__ import annotations

import asyncio
import contextlib
import itertools
from collections.abc import Iterator
from typing import Any

from starlette.exceptions import HTTPException

from ....aio import AsyncAgent
from ....errors import NotFound
from .._access.auth import AuthFilter
from .._common.wire import PAGE, Fields, Json, id_of, pick, selection
from .._schema.run import RunOutcome, RunStatus, StoredRun, has_ended, has_request, stream_modes
from .._schema.thread import (
    CancelAction,
    RunEntry,
    StoredThread,
    entry_of,
    has_started,
    is_cancelled,
    wants_rollback,
)
from .._storage.records import ServerRecords, retried
from .._storage.search import is_visible
from .backend import ApiCall
from .feed import REMOVED

LIST: Fields = {
    **PAGE,
    "status": {"pending", "running", "success", "error", "timeout", "interrupted"},
    "select": [str],
}
ACTION: Fields = {"action": {"interrupt", "rollback"}}
CANCEL_MANY: Fields = {
    **ACTION,
    "thread_id": str,
    "run_ids": [str],
    "status": {"pending", "running", "all"},
}
STORED = (
    "run_id",
    "thread_id",
    "assistant_id",
    "created_at",
    "updated_at",
    "metadata",
    "multitask_strategy",
)
SHOWN = (*STORED, "status", "kwargs", "cancel_reason")


def _status(entry: RunEntry) -> RunStatus:
    return "running" if has_started(entry) else "pending"


def view(run: StoredRun, thread: StoredThread) -> Json:
    """Return a run as clients see it, or an empty dict if they cannot see it.

    Load the thread before the run. A run that ends in between then already has its outcome.
    """
    if run.get("is_deleted"):
        return {}
    if has_ended(run):
        status = run["status"]
    elif entry := entry_of(thread, run["run_id"]):
        status = _status(entry)
    else:  # the admission is incomplete
        return {}
    kwargs = pick(run["request"], ["input"]) if has_request(run) else {}
    return pick({"cancel_reason": None, **run, "status": status, "kwargs": kwargs}, SHOWN)


def modes_of(run: StoredRun) -> list[str] | None:
    """Return the modes in which the run protocol can stream a run.

    Return None if they are unknown, because the ended run's record lacks them.
    """
    if run["protocol"] != "run":
        return ["values"]
    return stream_modes(run["request"]) if has_request(run) else run.get("modes")


async def load(call: ApiCall, **value: object) -> tuple[StoredRun, StoredThread, AuthFilter]:
    """Authorize the request for the run in its path. Return the run, its thread and the filter."""
    thread, allowed = await call.thread(**value)
    _, run = await call.records.find_run(thread["thread_id"], call.id("run_id"))
    if not run or not view(run, thread):
        raise HTTPException(404, f"run {call.id('run_id')} not found")
    return run, thread, allowed


async def read(call: ApiCall) -> Json:
    """Return a run."""
    run, thread, _ = await load(call)
    return view(run, thread)


def _open_runs(records: ServerRecords, thread: StoredThread) -> Iterator[StoredRun]:
    """Yield the records of a thread's open runs, newest first. This blocks."""
    for entry in reversed(thread["open"]):
        agent: Any = records.agent("runs", thread["thread_id"], entry["run_id"]).sync
        if run := agent.load(default=None):
            yield run


async def search(call: ApiCall) -> list[Json]:
    """Return a page of a thread's runs, newest first."""
    thread, _ = await call.thread()
    names = selection(call.options, SHOWN)
    start = call.options.get("offset", 0)
    stop = start + call.options.get("limit", 10)
    status = call.options.get("status")
    if status in ("pending", "running"):
        runs = _open_runs(call.records, thread)
    else:
        runs = call.records.runs_of(thread["thread_id"])
    views = (view(run, thread) for run in runs)
    found = (pick(shown, names) for shown in views if shown and status in (None, shown["status"]))
    return await asyncio.to_thread(lambda: list(itertools.islice(found, start, stop)))


async def delete(call: ApiCall) -> None:
    """Delete the record of an ended run. Its checkpoints stay."""
    run, _, _ = await load(call)
    if not has_ended(run):
        raise HTTPException(409, f"run {run['run_id']} is unfinished; cancel it first")
    await call.records.delete_below("runs", run["thread_id"], run["run_id"])


async def end(
    records: ServerRecords,
    agent: AsyncAgent,
    thread: StoredThread,
    entry: RunEntry,
    run_agent: AsyncAgent,
    run: StoredRun,
    outcome: RunOutcome,
) -> None:
    """Atomically replace a run's request with its outcome, and remove its entry from its thread.

    Delete a run after its rollback.
    """
    thread["open"].remove(entry)
    if thread["open"]:
        thread["status"] = "busy"
    ended = run.copy()
    ended.pop("request", None)
    ended.pop("user", None)
    ended["status"] = outcome["status"]
    ended["outcome"] = outcome
    ended["updated_at"] = records.timestamp()
    ended["modes"] = modes_of(run)
    if is_cancelled(entry) and outcome["status"] == "interrupted":
        reason = entry.get("cancel_reason") or "cancelled"
        ended["cancel_reason"] = f"{reason}:{entry['cancel']}"
    if has_started(entry):
        thread["state_updated_at"] = ended["updated_at"]
    ended["is_deleted"] = wants_rollback(entry)
    await records.save(agent, thread, ended_run=(run_agent, ended))
    if ended["is_deleted"]:
        with contextlib.suppress(NotFound):
            await run_agent.delete()


async def cancel(
    records: ServerRecords,
    thread_id: str,
    run_id: str,
    allowed: AuthFilter,
    action: CancelAction = "interrupt",
    reason: str | None = None,
) -> bool:
    """Ask the worker to cancel a run, and report whether the run was open.

    A run that waits behind another run ends at once.
    """

    async def change() -> bool:
        agent, thread = await records.get_thread(thread_id, allowed)
        entry = entry_of(thread, run_id)
        if not entry:
            return False
        if entry.get("cancel") == action or wants_rollback(entry):
            return True
        entry["cancel"] = action
        entry["cancel_reason"] = reason
        is_queued = any(has_started(other) for other in thread["open"] if other is not entry)
        if not is_queued:
            await records.save_and_wake(agent, thread)
            return True
        run_agent, run = await records.find_run(thread_id, run_id)
        if run:
            await end(records, agent, thread, entry, run_agent, run, REMOVED)
        return True

    return await retried(change)


async def cancel_many(call: ApiCall) -> None:
    """Cancel the open runs that have the given ids or status."""
    options, action = call.options, call.options.get("action", "interrupt")
    if "status" not in options and not ("thread_id" in options and "run_ids" in options):
        raise HTTPException(422, "pass either status, or thread_id and run_ids")
    run_ids = {id_of(text, "run_ids") for text in options.get("run_ids", ())}

    def is_selected(entry: RunEntry) -> bool:
        has_id = "run_ids" not in options or entry["run_id"] in run_ids
        return has_id and options.get("status") in (None, "all", _status(entry))

    async def cancel_in(thread_id: str) -> None:
        allowed = await call.authorize({"thread_id": thread_id, "action": action, "metadata": {}})
        _, thread = await call.records.get_thread(thread_id, allowed)
        for entry in reversed(thread["open"]):
            if is_selected(entry):
                await cancel(call.records, thread_id, entry["run_id"], allowed, action)

    if "thread_id" in options:
        await cancel_in(id_of(options["thread_id"], "thread_id"))
        return
    visible = await call.caller.authorize("threads.search", {"metadata": {}})
    busy = itertools.chain(
        await call.records.scan("threads", visible, {"status": "busy"}),
        call.records.busy_stateless(),
    )
    thread_ids = (thread["thread_id"] for thread in busy if is_visible(thread, visible))
    for thread_id in await asyncio.to_thread(lambda: list(thread_ids)):
        try:
            await cancel_in(thread_id)
        except HTTPException as error:
            # With 404, the thread is deleted by now, or the user may only see it.
            if error.status_code != 404:
                raise
