# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The stored state of a run, apart from the records of its operations.

The field names are a storage format: never rename one, or change its meaning. Times are the
cluster's, in seconds since 1970, unless a comment names another clock.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import TypedDict

from .records import Attachment, Location, Result, StepRecord


class Question(TypedDict, total=False):
    """A question to a person. Nodes write answers too, so this form is fixed."""

    id: str  # a random id, which distinguishes the question from earlier ones with the same text
    kind: str  # a constant from kinds.py; old questions lack it
    reason: str  # why the run has failed, if the question asks whether to retry the run
    missing: Sequence[str]  # the keys of the recorded steps that the changed code has not reached
    choices: Sequence[object]  # the allowed answers as JSON; if absent, any answer is allowed
    until: float  # the time at which the question gets its default answer
    answer: object  # the answer as JSON
    answer_types: object  # the Python types that are needed to restore the answer from JSON


Questions = Mapping[str, Question]
"""Questions by their texts."""


class AskedEntry(Location, total=False):
    """Where the workflow has asked a person a question. The entry outlasts the answer."""

    step: str  # the key of the step that asked; absent if the workflow's own function asked
    until: float  # the deadline of a withdrawn question, in case the workflow asks it again
    call: str  # the digest of a tool call, if the question asks for the approval of that call
    repeats: int  # how often the run had used that tool call's key before the question
    waiters: list[str]  # the labels of the other branches that have waited for the answer


class StoredTrace(TypedDict, total=False):
    """The W3C headers that link the spans of a run's executions to the span that started it.

    It has the fields of ``_base.tracing.TraceContext``, whose module the engine must not import.
    """

    traceparent: str  # the ids of the trace and of the span, and the trace's flags
    tracestate: str  # data of tracing vendors


class Parent(TypedDict, total=False):
    """The link from a child run to the run that started it."""

    id: str  # the id of the parent run
    child: str  # the id that the parent gave the child; a fork of the child has a different id
    started_at: float  # the parent's start time; absent if the child outlives a cancelled parent


# "for" maps each source that the run waits for to its count at the suspension. A source is a child
# run's id, which counts that child's reports of its end, or "", which counts unread messages. "for"
# is a keyword, so a class body cannot declare it.
_Sources = TypedDict("_Sources", {"for": dict[str, int]})


class Suspension(_Sources, total=False):
    """The events that resume a suspended run that waits for messages or child runs."""

    until: float  # the time of the run's first timer


class RunState(Result, total=False):
    """The fields of a run other than its records and questions. A run that is done has a result."""

    # Fields that are written when the run starts.

    format: int  # the oldest storage format whose packages can still answer and cancel the run
    workflow: str  # the workflow's full name, after a prefix for the format, such as "v4:"
    started_at: float  # when the run was created; distinguishes runs that reuse an id
    trace: StoredTrace  # the W3C context of the span that started the run; absent if not traced
    parent: Parent  # present if another run has started this run as its child
    input: Sequence[object]  # the workflow's positional arguments as JSON
    input_types: object  # the Python types that are needed to restore the positional arguments
    keywords: Mapping[str, object]  # the workflow's keyword arguments as JSON
    keywords_types: object  # the Python types that are needed to restore the keyword arguments
    binds: bool  # no decorator changes the arguments, so they must fit the function's signature
    nests_threads: bool  # the operations of a step's threads are recorded inside that step
    code: str  # the digest of the workflow's source file, in runs of format 1

    # Fields of a workflow with a concurrency limit or a rate limit.

    limit: dict[str, str]  # the labels by which the cluster enforces the limit
    limit_definition: str  # identifies the code from which the field "limit" was computed
    # The time until which the retry of a step waits for the rate limit, or -1 if the run waits for
    # the rate limit in its queue.
    rate_wait: float

    # Fields that executions write.

    starts: int  # the number of consecutive executions that began and made no progress
    failed: list[str]  # the keys of the steps whose errors failed the run; a retry repeats them
    asked: dict[str, AskedEntry]  # the workflow's questions, by journal.name_of_question
    announced: dict[str, str]  # for each question id, the last event about it in the output stream
    streamed: int  # the number of values streamed outside of steps; absent if nothing was streamed
    # The values of StepRecord.attached (a step's changes to an agent framework's objects) from
    # records that were overwritten. They are kept because later values may refer to them.
    detached: list[Attachment]
    file: str  # formats 1 to 3: the source file's digest, for the records that lack their own

    # Fields for messages and children.

    # The messages that the workflow has not received yet, oldest first. Each has the fields
    # "result", "result_types", "sent" and "message_id", which a receive copies into its record.
    inbox: list[StepRecord]
    # For each child run that may be active, how often it has notified this run that it has ended.
    children: dict[str, int]
    called_at: float  # when the newest child was started
    # When the run last polled its child runs. It must poll, because a deleted child run sends no
    # notification.
    polled_at: float
    waits: Suspension  # present while the run is suspended and waits for messages or children

    # Fields for the asyncio timers that the workflow sets outside of steps.

    # Each timer's due time on the clock of the run's asyncio timers, and its delay. A timer that
    # was recorded before it fired has a second entry; see the module timers.
    timers: dict[str, list[float]]
    # The time on the clock of the run's asyncio timers when the run was suspended, then the start
    # and end times of the suspension.
    suspended: list[float]

    # Fields for cancellation.

    cancelled: str  # present if the run was cancelled; the value is the reason, and may be empty
    cleanup: bool  # the workflow may have cleanup steps; false once these have all ended
    # The cleanup waits until this time for steps that may still be running in the process that
    # executed the run before.
    cleanup_at: float
    cleaning: bool  # the cleanup has begun


class StoredRun(RunState, total=False):
    """The whole JSON object of a run, as the cluster stores it."""

    questions: dict[str, Question]  # the open and the answered questions, by their texts
    steps: dict[str, StepRecord]  # the records by key; some entries ("pages") contain other records
    positions: list[int]  # for each record in progress, how many ended records precede it


def has_answer(stored: Question) -> bool:
    """Report whether a question was answered."""
    return "answer" in stored


def is_done(state: RunState) -> bool:
    """Report whether a run's workflow has returned a result."""
    return "result" in state


def is_cancelled(state: RunState) -> bool:
    """Report whether a run was cancelled. Its cleanup steps may still be due."""
    return "cancelled" in state


def has_ended(state: RunState) -> bool:
    """Report whether a run is done or cancelled."""
    return is_done(state) or is_cancelled(state)


def has_begun_cleanup(state: RunState) -> bool:
    """Report whether the cleanup of a cancelled run has begun."""
    return "cleaning" in state


def awaits_sources(state: RunState) -> bool:
    """Report whether a run is suspended until a message arrives or a child ends."""
    return "waits" in state


def has_streamed(state: RunState) -> bool:
    """Report whether a run has written to its output stream."""
    return "streamed" in state
