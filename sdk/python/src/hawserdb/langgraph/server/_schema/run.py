# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The record of a run, in the agent ``server/runs/THREAD/RUN``."""

from __future__ import annotations

from typing import Any, Literal, NotRequired, TypedDict

from .._common.traces import TraceContext
from .._common.wire import Json, listed

RunStatus = Literal["pending", "running", "success", "error", "timeout", "interrupted"]
RunProtocol = Literal["run", "thread"]
MultitaskStrategy = Literal["enqueue", "reject", "interrupt", "rollback"]
Durability = Literal["sync", "async", "exit"]


class RunCommand(TypedDict, total=False):
    """The arguments of LangGraph's ``Command``. An empty dict means that a run has no command."""

    resume: Any
    """The answer to an interrupt. Admission converts it to a dict of answers by interrupt id."""
    update: Any
    """The values to write to the graph's state: a dict, or a list of pairs."""
    goto: str | Json | list[str | Json]
    """The nodes to run next. A dict has the keys ``node`` and ``input``."""


class RepeatableOptions(TypedDict, total=False):
    """The client's options that both a run and a cron store unchanged."""

    assistant_id: str
    """The id of an assistant, or the name of a graph."""
    input: Any
    """The input of the graph."""
    metadata: Json
    """The client's metadata for the run."""
    stream_mode: str | list[str]
    """The modes whose events the run stores. The default is "values"."""
    stream_subgraphs: bool
    """Whether the run also stores the events of subgraphs."""
    stream_resumable: bool
    """Has no effect, because every stream is resumable."""
    checkpoint_during: bool
    """False is the older form of ``durability="exit"``."""
    durability: Durability
    """When LangGraph saves checkpoints. The default comes from ``langgraph.json``."""
    interrupt_before: Literal["*"] | list[str]
    """The nodes before which the graph stops at a breakpoint."""
    interrupt_after: Literal["*"] | list[str]
    """The nodes after which the graph stops at a breakpoint."""
    multitask_strategy: MultitaskStrategy
    """What admission does if the thread has another open run."""


class RunRequest(RepeatableOptions):
    """A run's options, merged with its assistant and changed by the authorization handler."""

    config: Json
    """The graph's config, without the server's ids and without the headers."""
    context: Json
    """The graph's runtime context, which can contain secrets."""
    command: RunCommand
    """The command that replaces the input."""
    checkpoint: Json
    """The keys of ``configurable`` that select the first checkpoint. Empty for the newest one."""
    headers: NotRequired[Json]
    """The HTTP headers that the graph receives in ``configurable``. Old records lack them."""
    checkpoint_id: NotRequired[str]
    """The client's option, which admission has merged into ``checkpoint``."""
    strict_resume: NotRequired[bool]
    """Whether admission rejects the request unless every named interrupt is open."""
    if_not_exists: NotRequired[Literal["create", "reject"]]
    """What admission does if the thread does not exist."""
    on_completion: NotRequired[Literal["delete", "keep"] | None]
    """Whether the thread of a stateless run is temporary."""
    on_disconnect: NotRequired[Literal["cancel", "continue"]]
    """What happens to the run if the client that has created it disconnects."""
    after_seconds: NotRequired[float]
    """The delay before the run starts."""


class RunError(TypedDict):
    """The error of a failed run, as clients receive it."""

    error: str
    """The name of the exception's class."""
    message: str
    """The start of the exception's message."""


class RunOutcome(TypedDict):
    """The result of a run. It is also the data of the run's last event."""

    status: RunStatus
    """The final status. "interrupted" means cancelled; a run that asks a question succeeds."""
    error: NotRequired[RunError]
    """The error, if the status is "error" or "timeout"."""
    has_untracked: NotRequired[bool]
    """Whether the run has an event with final values that its checkpoints omit."""
    attempt: NotRequired[int]
    """The number of the attempt that has ended the run, or 0 if it never began. Set at the save."""
    is_paused: NotRequired[bool]
    """Whether the graph has stopped at an interrupt or a breakpoint."""
    interrupts: NotRequired[list[Json]]
    """The open interrupts at the end of the run, each with ``id`` and ``value``."""
    checkpoint_id: NotRequired[str]
    """The id of the thread's newest checkpoint at the end of the run."""


class StoredCaller(TypedDict, total=False):
    """The fields that identify the creator of a run or a cron."""

    user: Json | None
    """The copy from ``_access/user.py``, or None without a user. A run drops it when it ends."""
    is_by_server: bool
    """Whether the caller was the project's lifespan, to which no authorization handler applies."""


class StoredRun(StoredCaller):
    """A run. It has a ``request`` until it ends, and an ``outcome`` afterwards."""

    run_id: str
    """A UUID."""
    thread_id: str
    """The id of the run's thread. It equals ``run_id`` for a stateless run."""
    assistant_id: str
    """The id of the run's assistant."""
    status: RunStatus
    """The final status, or "pending". Only the thread's entry shows that a run is running."""
    multitask_strategy: MultitaskStrategy
    """The strategy with which the run was admitted."""
    metadata: Json
    """The client's metadata, as the authorization handler has left it."""
    request: NotRequired[RunRequest]
    """The request. It is removed at the end of the run, because it can contain secrets."""
    graph_id: str
    """The name of the graph in ``langgraph.json``."""
    protocol: RunProtocol
    """The protocol that has created the run, which determines the form of its events."""
    created_at: str
    """The timestamp of the admission."""
    updated_at: str
    """The timestamp of the admission, or of the end."""
    trace: NotRequired[TraceContext]
    """The W3C context of the span that has started the run, if the process was tracing."""
    position: NotRequired[str]
    """The position in the thread's stream before the run's events. Set before the first save."""
    outcome: NotRequired[RunOutcome]
    """The result of an ended run."""
    modes: NotRequired[list[str] | None]
    """The stream modes of an ended run. Old records lack them."""
    cancel_reason: NotRequired[str]
    """The text "REASON:ACTION" of a run that was cancelled."""
    is_deleted: NotRequired[bool]
    """Whether the run was rolled back. Such a record is hidden, and is deleted next."""


def has_request(run: StoredRun) -> bool:
    """Report whether a run still has the request that a worker needs to execute it."""
    return "request" in run


def has_ended(run: StoredRun) -> bool:
    """Report whether a run has its outcome."""
    return "outcome" in run


def has_failed(outcome: RunOutcome) -> bool:
    """Report whether a run has ended with an error or a timeout."""
    return "error" in outcome


def is_answer(command: RunCommand) -> bool:
    """Report whether a command answers an interrupt. The answer itself can be any value."""
    return "resume" in command


def stream_modes(request: RunRequest) -> list[str]:
    """Return the modes whose events a run of the run protocol stores."""
    return listed(request.get("stream_mode") or "values")
