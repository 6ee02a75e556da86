# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The record of a thread, in the agent ``server/threads/THREAD``.

The record contains the thread's queue of runs. Each run in that queue has an *entry*, which holds
the run's progress. One compare-and-swap of the record therefore orders admissions, cancellations
and attempts.
"""

from __future__ import annotations

from typing import Literal, NotRequired, TypedDict, TypeGuard

from .._common.wire import Json
from .attribution import Attributed
from .run import RunOutcome

ThreadStatus = Literal["idle", "busy", "interrupted", "error"]
CancelAction = Literal["interrupt", "rollback"]


class ThreadTtl(TypedDict):
    """The time to live of a thread."""

    strategy: Literal["delete", "keep_latest"]
    """Whether the expiry deletes the thread, or only its older checkpoints."""
    ttl: float
    """The minutes from the thread's last update to its expiry."""


class Handover(TypedDict):
    """The wait of a run for a process whose code can continue it."""

    attempt: int
    """The number of the last attempt that has left the run. A later attempt ends the wait."""
    since: float
    """The start of the wait, in seconds since 1970."""
    missing: str
    """A description of the graph or the nodes that the last process lacks."""
    instances: list[str]
    """The processes that have left the run."""


class IgnoredAnswer(TypedDict):
    """The place at which the server has stopped a graph, because a task has ignored its answer."""

    checkpoint_id: str
    """The id of the root graph's checkpoint whose pending nodes must not run."""
    questions: list[str]
    """The ids of the interrupts that the stopped run has answered."""


class Receipt(TypedDict):
    """The answers of a run that ``interrupt`` has returned to their nodes."""

    questions: list[str]
    """The ids of their questions."""
    code: str
    """The digest of the project's code. Other code could have lost a question, and ignore a no."""


class EntryNotes(TypedDict, total=False):
    """The fields of an entry that an attempt saves for later attempts while its graph runs."""

    failure: RunOutcome
    """The outcome of a run that has failed, saved before the repair of its thread begins."""
    has_unused_answer: bool
    """Whether a task has ended without using the run's answer, so that the run must fail."""
    receipt: Receipt
    """The answers that a takeover accepts although their nodes do not ask again."""
    earlier_answers: int
    """For an answer without an id, the number of answers that the pending step had before it."""
    handover: Handover
    """The last wait for a process with other code."""


class RunEntry(EntryNotes):
    """The progress of a run that has not ended."""

    run_id: str
    """The id of the run."""
    position: str
    """The position in the thread's stream before the run's events."""
    answers: list[str]
    """The ids of the interrupts that the run answers, or ``BREAKPOINT`` if it passes one."""
    not_before: NotRequired[float]
    """The earliest start of a run with ``after_seconds``, in seconds since 1970."""
    cancel: NotRequired[CancelAction]
    """The requested cancellation, which the worker carries out."""
    cancel_reason: NotRequired[str | None]
    """The client's reason for the cancellation."""
    first_attempt: NotRequired[int]
    """The number of the run's first attempt."""
    attempt: NotRequired[int]
    """The number of the run's latest attempt."""
    version: NotRequired[int]
    """The version of the thread's record that began the run. A rollback returns to its time."""
    checkpoint: NotRequired[str]
    """The id of the checkpoint at which the attempts in ``failed`` have stopped."""
    failed: NotRequired[list[int]]
    """The numbers of the attempts that have stopped at ``checkpoint`` without ending the run."""
    excused: NotRequired[list[int]]
    """The numbers of the attempts that were no crashes, such as those that a shutdown stopped."""


class EndedEntry(TypedDict):
    """The place of an ended run's events in the thread's stream."""

    run_id: str
    """The id of the run."""
    position: str
    """The position in the thread's stream before the run's events."""
    first_attempt: int
    """The number of the run's first attempt."""
    attempt: int
    """The number of the attempt that has ended the run."""


class GraphIds(TypedDict, total=False):
    """The fields of a thread that select the graph which reads its checkpoints."""

    graph_id: str
    """The name of the graph of the latest run. A thread has none before its first run."""
    assistant_id: str
    """The id of the assistant of the latest run that has started."""


class OptionalThreadFields(GraphIds, total=False):
    """The fields that a thread gains during its life."""

    state_updated_at: str
    """The timestamp of the last run's end, or of the last update of the state."""
    restored_at: str
    """The timestamp at which the server noticed an operator's restore. It delays the expiry."""
    answered: list[str]
    """The ids of the interrupts that unsuccessful runs have answered since the last success."""
    breakpoints: list[str]
    """The checkpoints at which runs have stopped without an interrupt. Old records lack them."""
    ignored_answer: IgnoredAnswer
    """The last stop after an ignored answer. It applies while only edits follow its checkpoint."""
    is_stateless: bool
    """Whether this is the temporary thread of a stateless run, which searches omit."""
    is_deleted: bool
    """Whether the thread is hidden because its deletion, or its creation as a copy, has begun."""


class ThreadOverrides(OptionalThreadFields, total=False):
    """The fields that the server can set in a new thread. See :class:`StoredThread`."""

    status: ThreadStatus
    ttl: ThreadTtl | None
    config: Json


class StoredThread(OptionalThreadFields, Attributed):
    """A thread. The graph's state is not in this record, but in the thread's checkpoints."""

    thread_id: str
    """A UUID."""
    created_at: str
    """The timestamp of the creation."""
    updated_at: NotRequired[str]
    """The timestamp of the last change. Saving the record sets it."""
    metadata: Json
    """The client's metadata, to which searches and authorization filters apply."""
    status: ThreadStatus
    """The value "busy" while a run is open, and otherwise the result of the last run."""
    ttl: ThreadTtl | None
    """The time to live, or None if the thread never expires."""
    config: Json
    """The config of the latest run, without secrets. A graph factory gets it to read the state."""
    open: list[RunEntry]
    """The runs that have not ended, in the order of their admission."""
    ended: list[EndedEntry]
    """The last few runs that a worker has ended, oldest first."""
    attempt: int
    """The number of the latest attempt of any run. Only that attempt can end a run."""


def is_live(thread: StoredThread | None) -> TypeGuard[StoredThread]:
    """Report whether a thread exists, and is not marked as deleted."""
    return thread is not None and not thread.get("is_deleted")


def has_graph(thread: StoredThread) -> bool:
    """Report whether a run has selected the thread's graph."""
    return "graph_id" in thread


def was_restored(thread: StoredThread) -> bool:
    """Report whether an operator has ever restored, rolled back or undeleted a thread."""
    return "restored_at" in thread


def entry_of(thread: StoredThread, run_id: str) -> RunEntry | None:
    """Return the entry of an open run, or None."""
    return next((entry for entry in thread["open"] if entry["run_id"] == run_id), None)


def has_started(entry: RunEntry) -> bool:
    """Report whether a worker has begun an attempt at a run."""
    return "attempt" in entry


def is_cancelled(entry: RunEntry) -> bool:
    """Report whether the cancellation of a run was requested."""
    return "cancel" in entry


def wants_rollback(entry: RunEntry) -> bool:
    """Report whether the cancellation of a run must also undo its checkpoints."""
    return entry.get("cancel") == "rollback"


def cancelled(entry: RunEntry, action: CancelAction) -> RunEntry:
    """Return a cancelled copy of an entry. An earlier cancellation keeps its action."""
    return {"cancel": action, **entry}
