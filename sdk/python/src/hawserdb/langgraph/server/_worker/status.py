# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Derives a thread's status, and the questions of a run's outcome, at the end of the run."""

from __future__ import annotations

import asyncio

from langgraph.types import StateSnapshot

from .._access.auth import Caller
from .._common.log import log
from .._common.wire import plain
from .._resources.backend import Backend
from .._resources.state import (
    BREAKPOINT,
    checkpoint_id_of,
    questions,
    snapshot,
    status_of,
    without_values,
)
from .._schema.run import RunOutcome, has_failed
from .._schema.thread import RunEntry, StoredThread, wants_rollback
from .execution import Result, failure_of

MAX_ANSWERED = 1000  # ids of the interrupts that unsuccessful runs have answered
MAX_BREAKPOINTS = 100  # checkpoints at which runs have stopped without a question


async def set_status(
    backend: Backend,
    thread: StoredThread,
    caller: Caller,
    entry: RunEntry,
    result: Result,
    outcome: RunOutcome,
) -> None:
    """Update a thread and the outcome of its ending run."""
    may_be_paused = not has_failed(outcome) and not result.is_idle
    state = None
    if may_be_paused or result.keeps_questions:
        state = await _read(backend, thread, caller, outcome)
    thread["status"] = "error" if has_failed(outcome) else "idle"
    interrupts = questions(state) if state else []
    if state and outcome["status"] == "success":
        _record_pause(thread, outcome, state)
    is_at_breakpoint = (
        state and has_failed(outcome) and _keeps_breakpoint(thread, entry, result, state)
    )
    if outcome.get("is_paused") or interrupts or is_at_breakpoint:
        thread["status"] = "interrupted"

    used = [] if wants_rollback(entry) or result.keeps_questions else entry["answers"]
    if result.is_halted:
        used = sorted(set(entry["answers"]) - {each.id for each in interrupts})
    if result.outcome["status"] == "success":
        thread.pop("answered", None)
    elif used:
        thread["answered"] = [*thread.get("answered", ()), *used][-MAX_ANSWERED:]
    if result.has_unused_answer or entry.get("has_unused_answer"):  # also after a cancellation
        await _record_ignored_answer(backend, thread, entry)


async def _record_ignored_answer(backend: Backend, thread: StoredThread, entry: RunEntry) -> None:
    """Keep later runs from starting the nodes that follow an ignored answer."""
    if step := await asyncio.to_thread(backend.saver.step_at, thread["thread_id"]):
        thread["ignored_answer"] = {
            "checkpoint_id": step.checkpoint["id"],
            "questions": entry["answers"],
        }


async def _read(
    backend: Backend, thread: StoredThread, caller: Caller, outcome: RunOutcome
) -> StateSnapshot | None:
    """Return a thread's newest state, or put the error of its graph into the outcome."""
    try:
        if thread.get("graph_id") not in backend.project.graphs:
            return await without_values(backend, thread["thread_id"])
        return await snapshot(backend, thread, caller)
    except Exception as error:  # a graph factory that keeps failing must not keep the run open
        outcome.update(failure_of(error))
        log.exception("cannot read the state of thread %s", thread["thread_id"])
        return None


def _record_pause(thread: StoredThread, outcome: RunOutcome, state: StateSnapshot) -> None:
    """Record the questions or the breakpoint at which a successful run has stopped."""
    outcome["is_paused"] = status_of(state) == "interrupted"
    outcome["interrupts"] = plain(questions(state))
    if outcome["is_paused"] and not outcome["interrupts"]:
        breakpoints = [*thread.get("breakpoints", ()), checkpoint_id_of(state)]
        thread["breakpoints"] = breakpoints[-MAX_BREAKPOINTS:]


def _keeps_breakpoint(
    thread: StoredThread, entry: RunEntry, result: Result, state: StateSnapshot
) -> bool:
    """Report whether a thread still waits for an approval after a run has failed."""
    if not state.next or any(task.error for task in state.tasks):
        return False
    if not result.is_halted:
        return True
    is_edit = (state.metadata or {}).get("source") == "update"
    was_waiting = is_edit or checkpoint_id_of(state) in thread.get("breakpoints", ())
    return was_waiting and set(entry["answers"]) <= {BREAKPOINT}
