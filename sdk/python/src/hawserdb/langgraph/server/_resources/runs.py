# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Reads, ends, cancels and deletes the records of runs."""

from __future__ import annotations

import asyncio
import contextlib
import itertools

from starlette.exceptions import HTTPException

from ....aio import AsyncAgent
from ....errors import NotFound
from .._access.auth import Filter
from .._common.wire import PAGE, Fields, Json, id_of, listed, pick, selection
from .._storage.records import Records, matches, retried
from .backend import Call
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


def entry_of(thread: Json, run_id: str) -> Json:
    """Return a run's entry among the open runs of a thread, or an empty dict."""
    return next((entry for entry in thread["open"] if entry["run_id"] == run_id), {})


def _status(entry: Json) -> str:
    return "running" if "attempt" in entry else "pending"


def view(run: Json, thread: Json) -> Json:
    """Return a run as clients see it, or an empty dict if it does not exist. Load the thread before the run."""
    if (
        not run
        or run.get("is_deleted")
        or not ("outcome" in run or entry_of(thread, run["run_id"]))
    ):
        return {}
    status = run["status"] if "outcome" in run else _status(entry_of(thread, run["run_id"]))
    return pick(
        {
            "cancel_reason": None,
            **run,
            "status": status,
            "kwargs": pick(run.get("request", {}), ["input"]),
        },
        SHOWN,
    )


def modes_of(run: Json) -> list[str] | None:
    """Return the modes in which the run protocol can stream a run, or None if release 0.4.0 has ended the run."""
    if run["protocol"] != "run":
        return ["values"]
    return (
        listed(run["request"].get("stream_mode") or "values")
        if "request" in run
        else run.get("modes")
    )


async def load(call: Call, **value: object) -> tuple[Json, Json, Filter]:
    """Authorize the request for the run in its path, and return the run, its thread and the filter."""
    thread, allowed = await call.thread(**value)
    _, run = await call.records.find("runs", thread["thread_id"], call.id("run_id"))
    if not view(run, thread):
        raise HTTPException(404, f"run {call.id('run_id')} not found")
    return run, thread, allowed


async def read(call: Call) -> Json:
    """Return a run."""
    run, thread, _ = await load(call)
    return view(run, thread)


async def search(call: Call) -> list[Json]:
    """Return a page of a thread's runs, newest first."""
    thread, _ = await call.thread()
    options, names, start = (
        call.options,
        selection(call.options, SHOWN),
        call.options.get("offset", 0),
    )
    status = options.get("status")
    if status in ("pending", "running"):
        ids = [entry["run_id"] for entry in reversed(thread["open"])]
        runs = iter([(await call.records.find("runs", thread["thread_id"], key))[1] for key in ids])
    else:
        runs = call.records.tagged("runs", [f"thread:{thread['thread_id']}"])
    found = (
        pick(shown, names)
        for run in runs
        if (shown := view(run, thread)) and status in (None, shown["status"])
    )
    return await asyncio.to_thread(
        lambda: list(itertools.islice(found, start, start + options.get("limit", 10)))
    )


async def delete(call: Call) -> None:
    """Delete the record of an ended run. Its checkpoints stay."""
    run, _, _ = await load(call)
    if "outcome" not in run:
        raise HTTPException(409, f"run {run['run_id']} is unfinished; cancel it first")
    await call.records.delete_below("runs", run["thread_id"], run["run_id"])


async def end(
    records: Records,
    agent: AsyncAgent,
    thread: Json,
    run_agent: AsyncAgent,
    run: Json,
    outcome: Json,
) -> None:
    """Atomically replace a run's request with its outcome, and remove the run from its thread. Delete a run after its rollback."""
    entry = entry_of(thread, run["run_id"])
    thread["open"].remove(entry)
    if thread["open"]:
        thread["status"] = "busy"
    ended = {name: value for name, value in run.items() if name not in ("request", "user")}
    ended.update(
        status=outcome["status"],
        outcome=outcome,
        updated_at=records.timestamp(),
        modes=modes_of(run),
    )
    if "cancel" in entry and outcome["status"] == "interrupted":
        ended["cancel_reason"] = f"{entry.get('cancel_reason') or 'cancelled'}:{entry['cancel']}"
    if "attempt" in entry:
        thread["state_updated_at"] = ended["updated_at"]
    ended["is_deleted"] = entry.get("cancel") == "rollback"
    await records.save(agent, thread, {run_agent: ended})
    if ended["is_deleted"]:
        with contextlib.suppress(NotFound):
            await run_agent.delete()


async def cancel(
    records: Records,
    thread_id: str,
    run_id: str,
    allowed: Filter,
    action: str = "interrupt",
    reason: str | None = None,
) -> bool:
    """Ask the worker to cancel a run, and report whether the run was open. A run that waits behind another run ends at once."""

    async def change() -> bool:
        agent, thread = await records.get("threads", thread_id, allowed)
        if not (entry := entry_of(thread, run_id)) or entry.get("cancel") in (action, "rollback"):
            return bool(entry)
        entry.update(cancel=action, cancel_reason=reason)
        if not any("attempt" in other for other in thread["open"] if other is not entry):
            await records.save_and_wake(agent, thread)
        elif (found := await records.find("runs", thread_id, run_id))[1]:
            await end(records, agent, thread, *found, REMOVED)
        return True

    return await retried(change)


async def cancel_many(call: Call) -> None:
    """Cancel the open runs that have the given ids or status."""
    options, action = call.options, call.options.get("action", "interrupt")
    if "status" not in options and not ("thread_id" in options and "run_ids" in options):
        raise HTTPException(422, "pass either status, or thread_id and run_ids")
    run_ids = {id_of(text, "run_ids") for text in options.get("run_ids", ())}

    async def cancel_in(thread_id: str) -> None:
        allowed = await call.authorize({"thread_id": thread_id, "action": action, "metadata": {}})
        for entry in reversed((await call.records.get("threads", thread_id, allowed))[1]["open"]):
            if ("run_ids" not in options or entry["run_id"] in run_ids) and options.get(
                "status"
            ) in (None, "all", _status(entry)):
                await cancel(call.records, thread_id, entry["run_id"], allowed, action)

    if "thread_id" in options:
        await cancel_in(id_of(options["thread_id"], "thread_id"))
        return
    visible = await call.caller.authorize("threads.search", {"metadata": {}})
    busy = itertools.chain(
        await call.records.scan("threads", visible, {"status": "busy"}),
        call.records.busy_stateless(),
    )
    for thread_id in await asyncio.to_thread(
        lambda: [thread["thread_id"] for thread in busy if matches(thread, visible, {})]
    ):
        try:
            await cancel_in(thread_id)
        except HTTPException as error:
            if (
                error.status_code != 404
            ):  # the thread is deleted by now, or the user may only see it
                raise
