# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Reconciles a thread's records and checkpoints after an operator has changed some of them.

A restore, a rollback and an undelete send a message to the thread's worker. For tools that send
none, the server also checks a record before it shows the thread, executes its next run, or applies
its time to live.
"""

from __future__ import annotations

import contextlib

from langgraph.types import StateSnapshot

from ....errors import HawserError, NotFound
from ..._checkpoints.interrupts import ASKS
from ..._common.recovery import is_restored
from .._access.auth import SERVER, Caller
from .._common.log import log
from .._common.wire import pick
from .._schema.run import RunOutcome, has_failed, has_request
from .._schema.thread import RunEntry, StoredThread, ThreadStatus
from .._storage.records import PREFIX, ServerRecords, cron_due, retried, thread_due
from .answers import used_questions
from .backend import Backend
from .state import checkpoint_id_of, questions, snapshot, status_of

# Replaces the version at which a run began, so that a cancellation rolls nothing back.
NO_VERSION = 0
# The errors that LangGraph saves for the tasks of a stopped run.
STOPS = ("CancelledError", "OwnershipLost", "Fenced")


def is_notice(payload: bytes) -> bool:
    """Report whether a worker's message announces a restore, a rollback or an undelete.

    The server's own messages are empty.
    """
    return b'"restored"' in payload


def contradicts(thread: StoredThread, state: StateSnapshot) -> bool:
    """Report whether a thread's stored status is impossible in its state."""
    if thread["status"] == "busy":
        return not thread["open"]
    if thread["status"] == "interrupted":
        return status_of(state) != "interrupted"
    if thread["status"] == "error" and _has_failed_task(state):
        return False
    return bool(questions(state))


def _has_failed_task(state: StateSnapshot) -> bool:
    return any(task.error for task in state.tasks)


def _was_only_stopped(state: StateSnapshot) -> bool:
    """Report whether each error of a task comes from a stop of its run.

    A saved error is the ``repr`` of the exception.
    """
    return all(str(task.error).partition("(")[0] in STOPS for task in state.tasks if task.error)


async def check(backend: Backend, thread_id: str, caller: Caller = SERVER) -> bool:
    """Reconcile a thread if an operator has written the newest version of its record.

    Report whether that was the case.
    """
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
    """Correct a thread's open runs, status, tags and timers. Wake its worker if a run remains."""
    records = backend.records

    async def change() -> None:
        agent, stored = await records.find_thread(thread_id)
        if not stored:
            return
        thread = stored.copy()
        if not thread.get("is_deleted"):
            thread["open"] = [
                entry for entry in stored["open"] if await _can_run(records, thread_id, entry)
            ]
            if thread["open"]:
                thread["status"] = "busy"
            else:
                if was_restored:
                    await _take_graph_of_checkpoints(backend, thread)
                with_old_runs: StoredThread = {**thread, "open": stored["open"]}
                thread["status"] = await _status(backend, with_old_runs, caller)
        if was_restored:
            thread["open"] = [{**entry, "version": NO_VERSION} for entry in thread["open"]]
            # The stream keeps the events of later attempts, so their numbers must not be reused.
            thread["attempt"] = max(thread["attempt"], agent.head)
            thread["restored_at"] = records.timestamp()
        if thread == stored:
            return
        await records.save(agent, thread, due=thread_due(thread, records.now()), is_update=False)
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
            if kind == "threads":
                await check(backend, key)
            else:
                await _renew(backend.records, kind, key)


async def _renew(records: ServerRecords, kind: str, key: str) -> None:
    """Save a cron or an assistant again, with its tags and its timer."""

    async def save_cron() -> None:
        agent, cron = await records.find_cron(key)
        if cron:
            await records.save(agent, cron, due=cron_due(cron), is_update=False)

    async def save_assistant() -> None:
        agent, assistant = await records.find_assistant(key)
        if assistant:
            await records.save(agent, assistant, is_update=False)

    await retried(save_cron if kind == "crons" else save_assistant)


async def _can_run(records: ServerRecords, thread_id: str, entry: RunEntry) -> bool:
    _, run = await records.find_run(thread_id, entry["run_id"])
    return run is not None and has_request(run)


async def _take_graph_of_checkpoints(backend: Backend, thread: StoredThread) -> None:
    """Give a thread the graph that has saved its newest checkpoint.

    A record from before the thread's first run names no graph.
    """
    saved = await backend.saver.aget_tuple({"configurable": {"thread_id": thread["thread_id"]}})
    ids = pick(saved.metadata, ("graph_id", "assistant_id")) if saved else {}
    if ids.get("graph_id") not in backend.project.graphs:
        return
    thread["graph_id"] = ids["graph_id"]
    if "assistant_id" in ids:
        thread["assistant_id"] = ids["assistant_id"]


async def _outcome(records: ServerRecords, thread_id: str, run_id: object) -> RunOutcome | None:
    """Return the outcome of a run, or None if the run is unknown or has not ended."""
    if not run_id:
        return None
    _, run = await records.find_run(thread_id, str(run_id))
    return run.get("outcome") if run else None


async def _last_outcome(records: ServerRecords, thread: StoredThread) -> RunOutcome | None:
    """Return the outcome of the run that has ended last, according to a thread's record."""
    if not thread["ended"]:
        return None
    return await _outcome(records, thread["thread_id"], thread["ended"][-1]["run_id"])


def _ended_at(outcome: RunOutcome, state: StateSnapshot) -> bool:
    return outcome.get("checkpoint_id") == checkpoint_id_of(state)


async def _status(backend: Backend, thread: StoredThread, caller: Caller) -> ThreadStatus:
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

    last = await _last_outcome(backend.records, thread)
    is_record_current = last is not None and _ended_at(last, state) and not thread["open"]
    if is_record_current and not contradicts(thread, state):
        return thread["status"]
    if {each.id for each in questions(state)} - used_questions(thread, state):
        return "interrupted"

    metadata = state.metadata or {}
    writer = None  # the outcome of the run that has saved the newest checkpoint
    if metadata.get("source") in ("input", "loop"):
        writer = await _outcome(backend.records, thread["thread_id"], metadata.get("run_id"))
    has_run_failed = any(
        each and has_failed(each) and _ended_at(each, state) for each in (writer, last)
    )
    # A timeout only stops the tasks, but it fails the run.
    if _has_failed_task(state) and (has_run_failed or not _was_only_stopped(state)):
        return "error"
    if writer and not (writer.get("is_paused") and _ended_at(writer, state)):
        return "idle"  # as after a cancellation, the next node waits for no approval
    return status_of(state)


async def _status_without_graph(backend: Backend, thread: StoredThread) -> ThreadStatus:
    checkpoints = backend.hawser.agent(backend.saver.agent(thread["thread_id"]).name)
    with contextlib.suppress(NotFound):
        info = await checkpoints.show()
        if info.version and ASKS in info.version.labels:
            return "interrupted"
    last = await _last_outcome(backend.records, thread)
    had_question = thread["status"] == "interrupted" and last and last.get("interrupts")
    return "idle" if thread["status"] == "busy" or had_question else thread["status"]
