# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Makes the records of a thread agree with each other and with its checkpoints, after an operator has changed some of them.

A restore, a rollback and an undelete send a message to the thread's worker. For tools that send none, the server also checks a
record before it shows the thread, executes its next run, or applies its time to live.
"""

from __future__ import annotations

import contextlib
import functools

from langgraph.types import StateSnapshot

from ....errors import HawserError, NotFound
from ..._interrupts import ASKS
from ..._recovery import is_restored
from .._access.auth import SERVER, Caller
from .._common.log import log
from .._common.wire import Json, pick
from .._storage.records import PREFIX, Records, due_of, retried
from .answers import used_questions
from .backend import Backend
from .state import checkpoint_id_of, questions, snapshot, status_of

NO_VERSION = (
    0  # replaces the version at which a run began, so that a cancellation rolls nothing back
)
STOPS = (
    "CancelledError",
    "OwnershipLost",
    "Fenced",
)  # the errors that LangGraph saves for the tasks of a stopped run


def is_notice(payload: bytes) -> bool:
    """Report whether a worker's message announces a restore, a rollback or an undelete. The server's own messages are empty."""
    return b'"restored"' in payload


def contradicts(thread: Json, state: StateSnapshot) -> bool:
    """Report whether a thread's stored status is impossible in its state."""
    if thread["status"] == "busy":
        return not thread["open"]
    if thread["status"] == "interrupted":
        return status_of(state) != "interrupted"
    return bool(questions(state)) and not (thread["status"] == "error" and _has_failed(state))


def _has_failed(state: StateSnapshot) -> bool:
    return any(task.error for task in state.tasks)


def _was_only_stopped(state: StateSnapshot) -> bool:
    """Report whether each error of a task comes from a stop of its run. A saved error is the ``repr`` of the exception."""
    return all(str(task.error).partition("(")[0] in STOPS for task in state.tasks if task.error)


async def check(backend: Backend, thread_id: str, caller: Caller = SERVER) -> bool:
    """Reconcile a thread if an operator has written the newest version of its record. Report whether that was the case."""
    try:
        info = await backend.records.agent("threads", thread_id).show()
    except NotFound:
        return False
    if not is_restored(info):
        return False
    await reconcile(backend, thread_id, caller, was_restored=True)
    return True


async def reconcile(
    backend: Backend, thread_id: str, caller: Caller = SERVER, *, was_restored: bool = False
) -> None:
    """Correct a thread's open runs, status, tags and timers, and wake its worker if a run remains."""
    records = backend.records

    async def change() -> None:
        agent, stored = await records.find("threads", thread_id)
        if not stored:
            return
        thread = dict(stored)
        if not thread.get("is_deleted"):
            thread["open"] = [
                entry for entry in stored["open"] if await _has_request(records, thread_id, entry)
            ]
            if was_restored and not thread["open"]:
                thread |= await _graph_of_checkpoints(backend, thread_id)
            thread["status"] = (
                "busy"
                if thread["open"]
                else await _status(backend, {**thread, "open": stored["open"]}, caller)
            )
        if was_restored:
            thread["open"] = [{**entry, "version": NO_VERSION} for entry in thread["open"]]
            thread["attempt"] = max(
                thread["attempt"], agent.head
            )  # the stream keeps the events of later attempts
            thread["restored_at"] = records.timestamp()
        if thread == stored:
            return
        await records.save(agent, thread, due=due_of(thread, records.now()), is_update=False)
        if thread["open"]:
            await records.wake(thread_id)

    await retried(change)
    if was_restored:
        async for info in records.hawser.agents(f"{PREFIX}/crons", tags=[f"thread:{thread_id}"]):
            await _renew(records, "crons", info.name.rpartition("/")[2])


async def check_all(backend: Backend, kind: str) -> None:
    """Reconcile the threads, crons or assistants whose newest version an operator has written."""
    async for info in backend.hawser.agents(f"{PREFIX}/{kind}"):
        if is_restored(info):
            key = info.name.removeprefix(f"{PREFIX}/{kind}/")
            await (check(backend, key) if kind == "threads" else _renew(backend.records, kind, key))


async def _renew(records: Records, kind: str, key: str) -> None:
    """Save a cron or an assistant again, with its tags and its timer."""

    async def change() -> None:
        agent, record = await records.find(kind, key)
        if record:
            await records.save(agent, record, due=due_of(record, records.now()), is_update=False)

    await retried(change)


async def _has_request(records: Records, thread_id: str, entry: Json) -> bool:
    return "request" in (await records.find("runs", thread_id, entry["run_id"]))[1]


async def _graph_of_checkpoints(backend: Backend, thread_id: str) -> Json:
    """Return the ids of the graph that has saved the newest checkpoint. A record from before its first run names none."""
    saved = await backend.saver.aget_tuple({"configurable": {"thread_id": thread_id}})
    ids = pick(saved.metadata, ("graph_id", "assistant_id")) if saved else {}
    return ids if ids.get("graph_id") in backend.project.graphs else {}


async def _outcome(records: Records, thread_id: str, run_id: object) -> Json:
    """Return the outcome of a run, or an empty dict."""
    run = (await records.find("runs", thread_id, str(run_id)))[1] if run_id else {}
    return dict(run.get("outcome", {}))


async def _status(backend: Backend, thread: Json, caller: Caller) -> str:
    """Return the status of a thread in which no run can continue."""
    try:
        state = await snapshot(backend, thread, caller)
    except Exception as error:  # a graph factory can need the user of a request
        if isinstance(error, HawserError) and error.retry != "never":
            raise
        log.warning(
            "the status of thread %s is taken from its labels: %r", thread["thread_id"], error
        )
        return await _status_without_graph(backend, thread)
    outcome_of = functools.partial(_outcome, backend.records, thread["thread_id"])
    checkpoint_id, metadata = checkpoint_id_of(state), state.metadata or {}
    last = await outcome_of(thread["ended"][-1]["run_id"]) if thread["ended"] else {}
    if (
        last.get("checkpoint_id") == checkpoint_id
        and not thread["open"]
        and not contradicts(thread, state)
    ):
        return str(thread["status"])
    if {each.id for each in questions(state)} - used_questions(thread, state):
        return "interrupted"
    writer = (
        await outcome_of(metadata.get("run_id"))
        if metadata.get("source") in ("input", "loop")
        else {}
    )
    has_run_failed = any(
        "error" in each and each.get("checkpoint_id") == checkpoint_id for each in (writer, last)
    )
    if _has_failed(state) and (
        has_run_failed or not _was_only_stopped(state)
    ):  # a timeout also stops tasks
        return "error"
    is_within_run = bool(writer) and not (
        writer.get("is_paused") and writer.get("checkpoint_id") == checkpoint_id
    )
    return (
        "idle" if is_within_run else status_of(state)
    )  # as after a cancellation, the next node waits for no approval


async def _status_without_graph(backend: Backend, thread: Json) -> str:
    with contextlib.suppress(NotFound):
        version = (
            await backend.hawser.agent(backend.saver.agent(thread["thread_id"]).name).show()
        ).version
        if version and ASKS in version.labels:
            return "interrupted"
    last = (
        await _outcome(backend.records, thread["thread_id"], thread["ended"][-1]["run_id"])
        if thread["ended"]
        else {}
    )
    is_outdated = thread["status"] == "busy" or (
        thread["status"] == "interrupted" and last.get("interrupts")
    )
    return "idle" if is_outdated else str(thread["status"])
