# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The stored record of one operation, and the predicates for its states.

The field names are a storage format: never rename one, or change its meaning. Every field is
optional, because stored runs do not have all of them. A flag is either true or absent.
A field that is declared as a tuple is a list after a load, so unpack it instead of comparing it.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Literal, TypedDict, cast


class Result(TypedDict, total=False):
    """A value in the form in which ``_codec.values`` stores it."""

    result: object  # the value as JSON
    result_types: object  # the Python types that are needed to restore the value from JSON


class Sources(TypedDict):
    """Some source files of one revision of a run's code; see revision.py."""

    revision: int
    digests: dict[str, str]  # by the names of the modules


class AgentPlace(TypedDict):
    """The call of an agent to which a step or an approval belongs; see agents.py."""

    name: str  # the agent's key
    call: int  # distinguishes the calls of all agents in a scope
    branch: str  # the label of the task or thread that has called the agent
    step: str  # the name of the step within that call


class Location(TypedDict, total=False):
    """The position of an operation or a question in the workflow, from format 4 on."""

    # A digest of the key of the previous step, question or child run in the same task or thread.
    anchor: str
    # The number of sleeps and receives up to and including this operation. An operation that a
    # deploy has added gets the number of the operation before it.
    place: int
    side: bool  # it was reached on a task or thread that the workflow or the outer step started
    branch: str  # the label of that task or thread; see labels.py
    # The seconds that the workflow needed to reach the operation, rounded up. A replay waits this
    # long, plus a grace period, for the workflow to reach it again.
    lead: int

    # Old records lack the following fields.

    within: list[str]  # the labels of that branch's ancestors except the main one, nearest first
    # A digest of the key of the last outcome before a question, or before the start of the branch
    # of an operation. It is absent if it equals the anchor.
    follows: str
    input: str  # a digest of the arguments with which that branch and its ancestors were started
    agent: AgentPlace
    revision: int  # the last revision of the code that has reached this position; absent for 0
    sources: Sources  # the files that have first called an operation here
    collected: dict[str, int]  # the ranks of the futures that as_completed has yielded up to here
    shifted: bool  # ranks by position are invalid, because a record has gone to another branch


class ErrorRecord(TypedDict, total=False):
    """An exception in stored form, without its secrets."""

    classes: list[str]  # the full names of the exception's class and of its base classes
    message: object  # the text of the exception
    message_types: object  # the Python types that are needed to restore the text
    errors: dict[str, ErrorRecord]  # the attributes that are exceptions, such as __cause__
    attributes: object  # the exception's other attributes, by name
    attributes_types: object  # the Python types that are needed to restore the attributes
    status: int  # the HTTP status of the exception's response
    members: list[ErrorRecord]  # the exceptions in an exception group


Attachment = Mapping[str, object]
"""A step's changes to the objects that a framework adapter tracks, by object.

See _adapters/context.py.
"""

# "in" is the key of the step that contains the operation. A class body cannot declare that name.
_Nesting = TypedDict("_Nesting", {"in": str}, total=False)


class StepRecord(_Nesting, Location, Result, total=False):
    """The record of a step, a child run, a sleep or a receive, or some fields of such a record."""

    # Fields that identify the operation.

    # The digest of the arguments. Digests for older versions of their classes follow after spaces.
    args: str
    fn: str  # the full name of the step's function, or of the child's workflow
    call: bool  # the workflow gave the step no key, so its function and its arguments identify it
    # The workflow reused a key, so the engine appended " #n"; old records lack this flag.
    repeat: bool
    # The key of an equal model request that an agent with the same key made in a parallel branch.
    # Only old records have it.
    equal_request: str
    # Digests of the values in the objects that a decorated step uses, such as self: Origin.owner
    # and Origin.state.
    state: list[str]
    others: list[str]  # digests of the other decorated functions that had the same short name
    # The fields fn and state in a form that is equal in all Python versions. It is written only
    # if the name of a lambda makes the two forms differ.
    portable: list[str]
    code: str  # the digest of the workflow's source file, if a replay rule needs it
    # For a wait without a key: "sleep" or "receive", the seconds (None without a timeout), and
    # whether the seconds are a time since 1970 instead of a duration.
    wait: tuple[str, float | None, bool]
    line: str  # a digest of the source line of a wait; old records lack it
    handles: list[str]  # the steps whose errors the workflow was handling at the operation

    # Fields of an operation in progress.

    began: str | Literal[True]  # the id of the attempt in progress; True in format 1
    once: bool  # the step must not be repeated without a person's consent
    timed: bool  # the attempt has a timeout
    failures: int  # counts failed attempts, except one that ends the step; kept in the outcome
    last: str  # the error of the last failed attempt, as text
    next: float  # the cluster's time of the next attempt, or of the end of a wait
    since: float  # the cluster's time at which a wait began
    receives: bool  # the operation is a receive that has begun to wait
    child: str  # the id of the child run
    started: bool  # the child run was created, so it has been deleted if it is missing now
    # The operation is being retried. A failed child run continues, and a new child run replaces a
    # cancelled or deleted one.
    again: bool
    # Asyncio cancelled the coroutine that awaited the child run, and the child run is yet to be
    # cancelled.
    abandoned: bool

    # Fields of the outcome, in addition to those of Result.

    error: ErrorRecord  # the exception with which the operation ended
    inner: list[str]  # the nested steps whose errors caused this step's error
    streamed: int  # how many values the workflow had streamed outside of steps before the error
    unkept: str  # the step has succeeded, and this text explains why its result was not stored
    skipped: list[str]  # the answers that the step's last attempt has missed, or lost to a cancel
    sent: float  # when the message of a receive arrived, in the cluster's time; old records lack it
    message_id: str  # identifies a message from a step, so that the run can drop its repeats
    timed_out: bool  # the receive ended without a message, so the result is its default
    # The step's changes to the context object that an agent framework passes to its tools. A replay
    # skips the step, and applies these changes instead.
    attached: Attachment
    # Asyncio cancelled the calling coroutine this many seconds after the workflow's function, or
    # the enclosing step, began.
    cancelled: int
    unseen: bool  # the calling coroutine has not received the outcome yet
    # The name and the field "lead" of the last operation that the workflow had reached when it
    # received this outcome. A replay delivers the outcome only after it reaches that operation.
    after: tuple[str, int]
    at: float  # when the workflow received the outcome, on the clock of the run's asyncio timers
    timers: dict[str, list[float]]  # old entries of RunState.timers, moved here to keep saves small

    # Fields that a replay adds after the workflow's code has changed.

    optional: bool  # a person has allowed the run to continue without reaching this record
    bypassed: bool  # the step was unfinished, and a new call may have replaced it
    lent: bool  # a similar sleep or receive has taken over this unfinished record
    shared: bool  # a receive that a deploy has added got the same message as this receive
    reordered: bool  # a person has allowed this receive to get an older message than the last one

    # Fields of formats 1 to 3 only.

    origin: list[str]  # the digests Origin.module and Origin.state of a decorated call
    sleep: tuple[float, str, str]  # the identity of a sleep; see legacy.SleepId
    not_of: list[list[str]]  # module and owner digests of the calls that must not take this record
    replaced: bool  # a person has chosen a new sleep instead of this recorded sleep

    # Fields of a page: an entry that is not an operation, but a container of other records. See
    # pages.py in hawserdb.durable.

    page: Mapping[str, StepRecord]  # the records that were in progress, by key
    children: Mapping[str, int | None]  # the changes of RunState.children since the last page


# The field names of StepRecord, so that mypy checks the arguments of `only` and `without`.
Field = Literal[
    "in", "anchor", "place", "side", "branch", "result", "result_types", "sent",
    "args", "fn", "call", "repeat", "state", "others", "portable", "code", "wait", "line", "lead",
    "handles", "began", "once", "timed", "failures", "last", "next", "since", "receives", "child",
    "started", "again", "abandoned", "error", "inner", "streamed", "unkept", "timed_out",
    "attached", "cancelled", "unseen", "after", "at", "timers", "optional", "bypassed", "lent",
    "shared", "reordered", "origin", "sleep", "not_of", "replaced", "page", "children",
    "equal_request", "within", "follows", "revision", "sources", "collected", "skipped", "agent",
    "shifted", "input", "message_id",
]  # fmt: skip

Records = Mapping[str, StepRecord]
"""Records by the keys of their operations."""


def only(record: StepRecord, *names: Field) -> StepRecord:
    """Return a copy of a record with only the named fields, in the order of the names."""
    # mypy cannot see that each value stays with its name.
    return cast("StepRecord", {name: record[name] for name in names if name in record})


def without(record: StepRecord, *names: Field) -> StepRecord:
    """Return a copy of a record without the named fields."""
    copy = record.copy()
    for name in names:
        copy.pop(name, None)
    return copy


def has_outcome(record: StepRecord) -> bool:
    """Report whether an operation has ended with a result or an error."""
    return "result" in record or "error" in record


def has_result(record: StepRecord) -> bool:
    """Report whether an operation has ended with a stored result."""
    return "result" in record


def has_failed(record: StepRecord) -> bool:
    """Report whether an operation has ended with an error."""
    return "error" in record


def has_lost_result(record: StepRecord) -> bool:
    """Report whether a step has succeeded with a result that could not be stored."""
    return "unkept" in record


def has_open_attempt(record: StepRecord) -> bool:
    """Report whether an attempt of a step has begun, and its end is not recorded."""
    return "began" in record


def was_cancelled(record: StepRecord) -> bool:
    """Report whether asyncio has cancelled the coroutine that awaited an operation."""
    return "cancelled" in record


def is_running(record: StepRecord) -> bool:
    """Report whether a step's attempt has begun, has not ended, and was not cancelled."""
    return "began" in record and "cancelled" not in record


def has_due_time(record: StepRecord) -> bool:
    """Report whether the end of a wait, or the time of a step's next attempt, is recorded."""
    return "next" in record


def is_once(record: StepRecord) -> bool:
    """Report whether a step was called with ``once=True``."""
    return "once" in record


def must_not_repeat(record: StepRecord) -> bool:
    """Report whether a step needs a person's consent to run again.

    That is so for a step with ``once=True``. Format 1 records that as ``"began": True``.
    """
    return is_once(record) or record.get("began") is True


def is_unseen(record: StepRecord) -> bool:
    """Report whether an outcome is recorded that the calling coroutine has not received."""
    return "unseen" in record


def has_message(record: StepRecord) -> bool:
    """Report whether a receive has ended with a message, and not with its timeout."""
    return "receives" in record and "result" in record and "timed_out" not in record


def is_receive(record: StepRecord) -> bool:
    """Report whether a record belongs to a receive that has begun to wait."""
    return "receives" in record


def has_child(record: StepRecord) -> bool:
    """Report whether an operation has chosen the id of a child run."""
    return "child" in record


def is_abandoned(record: StepRecord) -> bool:
    """Report whether a child run is yet to be cancelled, after its awaiting coroutine was."""
    return "abandoned" in record


def is_child_started(record: StepRecord) -> bool:
    """Report whether the child run of an operation was created."""
    return "started" in record


def is_child_retried(record: StepRecord) -> bool:
    """Report whether a retry must continue or replace the child run of an operation."""
    return "again" in record


def is_keyless_call(record: StepRecord) -> bool:
    """Report whether a step or a child is identified by its function and its arguments."""
    return "call" in record


def is_keyless_wait(record: StepRecord) -> bool:
    """Report whether a sleep or a receive is identified by its position and its duration."""
    return "wait" in record


def is_on_side_branch(location: Location) -> bool:
    """Report whether a concurrent task or thread reached an operation or a question.

    That is any task or thread other than the one that runs the workflow's or outer step's function.
    """
    return "side" in location


def is_optional(record: StepRecord) -> bool:
    """Report whether a person has allowed the run to continue without reaching a record."""
    return "optional" in record


def is_bypassed(record: StepRecord) -> bool:
    """Report whether a step is unfinished, and changed code may have made a new call instead."""
    return "bypassed" in record


def is_lent(record: StepRecord) -> bool:
    """Report whether a similar sleep or receive took over a record while it was unfinished."""
    return "lent" in record


def is_page(record: StepRecord) -> bool:
    """Report whether a stored entry is no operation, but a container of other records."""
    return "page" in record


def is_settled(record: StepRecord) -> bool:
    """Report whether an operation has gone too far to be started again under another key.

    That is so if it has ended, was cancelled, must not be repeated, or has named a child run.
    """
    return (
        has_outcome(record)
        or must_not_repeat(record)
        or has_lost_result(record)
        or was_cancelled(record)
        or has_child(record)
    )


def is_stale_handler(record: StepRecord, records: Records) -> bool:
    """Report whether an operation ran in the handler of an error that a retry has since erased.

    If the retried step succeeds, a replay does not enter that handler, and so skips the operation.
    """
    handled = (records.get(key, {}) for key in record.get("handles", ()))
    return not all(has_failed(other) or was_cancelled(other) for other in handled)


def settled_keys(records: Records) -> set[str]:
    """Return the keys of the records for which `is_settled` holds, and of their enclosing steps."""
    found: set[str] = set()
    for key, record in records.items():
        if not is_settled(record):
            continue
        step: str | None = key
        while step is not None and step in records and step not in found:
            found.add(step)
            step = records[step].get("in")
    return found
