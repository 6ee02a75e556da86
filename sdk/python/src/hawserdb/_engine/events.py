# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The events that the driver reports to the engine."""

from __future__ import annotations

from collections.abc import Collection, Generator, Sequence
from dataclasses import dataclass
from typing import Any, TypeVar

from .commands import Command
from .labels import Branch
from .operation import AgentStep
from .program import TaskView
from .records import StepRecord

T = TypeVar("T")

Flow = Generator[Command | None, Any, T]
"""A part of a step's state machine, as a generator that yields commands and receives their replies.

It yields None to pause until Scope.wake is called for the step. The type of a reply depends on the
command, so the code that receives a reply declares its type.
"""


class EngineEvent:
    """A fact that comes from the workflow, the cluster or a clock."""

    __slots__ = ()


# Events that concern a whole Scope: the workflow's function, or a step that contains other steps.


@dataclass(slots=True)
class Idle(EngineEvent):
    """The workflow has reacted to all delivered outcomes.

    The driver repeats this event for as long as the engine keeps a step paused, so that the engine
    can check its timeouts.
    """

    tasks: TaskView


@dataclass(slots=True)
class Asked(EngineEvent):
    """The workflow has reached a question."""

    question: str
    previous: str = ""  # the key of the last operation or question in the asking task or thread
    is_handler: bool = False  # the caller is handling the error of a step
    is_side: bool = False  # the caller is a task or thread that the workflow or a step has started
    branch: Branch = Branch()  # noqa: RUF009  # immutable
    modules: Collection[str] = ()  # as in Operation.modules
    agent: AgentStep | None = None  # the tool call that the question asks to approve


@dataclass(slots=True)
class ScopeFailed(EngineEvent):
    """An error has ended the workflow's or a step's function, and caused the latest cancellations.

    A task group, for example, cancels its other tasks when one fails. The engine removes those
    cancellations from the records, so that a retry runs their steps.
    """


@dataclass(slots=True)
class Excused(EngineEvent):
    """A person has allowed the run to continue without reaching the records with these keys."""

    keys: Sequence[str]


@dataclass(slots=True)
class Waited(EngineEvent):
    """An open question has stopped a branch that was waiting for the asking branch."""

    asked: Asked
    waiter: Branch


@dataclass(slots=True)
class Returned(EngineEvent):
    """A scope's function has returned. For a workflow, the engine may respond with an Ask."""

    abandoned: frozenset[str] = frozenset()  # as in Branch
    is_allowed: bool = False  # a person has answered that command's question


@dataclass(slots=True)
class HandlersFailed(EngineEvent):
    """An error has ended the workflow, so a retry may skip the handlers of that error."""

    keys: Sequence[str]  # the keys of their operations; their answers stay expected


@dataclass(slots=True)
class ChildCancelled(EngineEvent):
    """The child run of the cancelled operation with this key needs no further cancellation."""

    key: str


# Events of a step.


@dataclass(slots=True)
class Reached(EngineEvent):
    """The workflow has reached the operation."""


@dataclass(slots=True)
class Cancelled(EngineEvent):
    """Asyncio has cancelled the coroutine that awaits the operation."""

    # Fields to add to the record: the time "at", if an asyncio timer could depend on that time.
    stamp: StepRecord
    # False if a replay must not expect the cancellation: Ctrl-C or the outer step's end caused it.
    is_recorded: bool = True
    cancels_child: bool = False  # the operation's child run must be cancelled too


@dataclass(slots=True)
class Seen(EngineEvent):
    """The calling coroutine receives the operation's outcome now."""

    stamp: StepRecord  # the fields "at" and "timers", if the record needs them


@dataclass(slots=True)
class ResultTooLarge(EngineEvent):
    """The cluster has rejected the save with the step's result, because the state is too large."""


@dataclass(slots=True)
class Left(EngineEvent):
    """The driver executes no more commands of the operation."""


class Reply(EngineEvent):
    """An event that reports the end of a step's current command."""

    __slots__ = ()


@dataclass(slots=True)
class Completed(Reply):
    """The command has ended, and has nothing to report."""


@dataclass(slots=True)
class SaveWaived(Reply):
    """The attempt may begin although its record is not saved yet."""


@dataclass(slots=True)
class Time(Reply):
    """The cluster's time, in seconds since 1970."""

    now: float


@dataclass(slots=True)
class Answered(Reply):
    """A person's answer to the question of the command Ask."""

    word: str  # the answer if it is a string, such as "keep" or "again"; otherwise empty
    outcome: StepRecord  # the fields that record the answer as the step's result


@dataclass(slots=True)
class Ended(Reply):
    """The last attempt or the child run has ended, or a command has failed permanently."""

    # Contains "result", "error" or "unkept". The engine copies all its fields into the record.
    outcome: StepRecord
    is_cut_off: bool = False  # the attempt has failed after a timeout discarded some of its work


@dataclass(slots=True)
class AttemptFailed(Reply):
    """An attempt has failed, and the step's retry policy allows another one."""

    description: str  # the error as text
    retry_at: float  # the cluster's time of the next attempt


@dataclass(slots=True)
class ChildNamed(Reply):
    """The driver has chosen the id of the child run."""

    child: str
    is_started: bool = False  # the child was created earlier
