# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The events that the driver reports to the engine."""

from __future__ import annotations

from collections.abc import Generator
from dataclasses import dataclass
from typing import Any, TypeVar

from .commands import Command
from .journal import Record
from .labels import Branch
from .operation import Program

T = TypeVar("T")

Flow = Generator[Command | None, Any, T]
"""A part of a step's state machine. It yields commands and gets their replies. It yields None while its scope holds it."""


class Event:
    """A fact from the program, the cluster or a clock."""

    __slots__ = ()


# Events of a scope.


@dataclass(slots=True)
class Idle(Event):
    """The program has reacted to all outcomes. The driver repeats this event while the scope holds a step."""

    program: Program


@dataclass(slots=True)
class Asked(Event):
    """The program has reached a question."""

    question: str
    previous: str = ""
    is_handler: bool = False
    is_side: bool = False
    branch: Branch = Branch()  # noqa: RUF009  # immutable


# Events of a step.


@dataclass(slots=True)
class Reached(Event):
    """The program has reached the operation."""


@dataclass(slots=True)
class Cancelled(Event):
    """Asyncio has cancelled the caller."""

    stamp: Record  # the field "at", if a timer could depend on it
    is_recorded: bool = True  # false if the cancellation only follows from the end of the step around it, or from Ctrl-C
    cancels_child: bool = False


@dataclass(slots=True)
class Seen(Event):
    """A coroutine receives the outcome now."""

    stamp: Record  # as in Cancelled, and the timers that move into the record


@dataclass(slots=True)
class Left(Event):
    """The driver executes no more commands of the operation."""


# Replies to commands.


@dataclass(slots=True)
class Done(Event):
    """The command has ended."""


@dataclass(slots=True)
class Time(Event):
    """The cluster's time, in seconds since 1970."""

    now: float


@dataclass(slots=True)
class Answer(Event):
    """A person's decision."""

    word: str  # empty unless the answer is a string
    outcome: Record  # the answer as the result of the step


@dataclass(slots=True)
class Ended(Event):
    """The last attempt or the child has ended, or a command has failed permanently."""

    outcome: Record  # has the field result, error or unkept


@dataclass(slots=True)
class AttemptFailed(Event):
    """An attempt has failed, and the step's policy allows another one."""

    description: str
    retry_at: float


@dataclass(slots=True)
class ChildNamed(Event):
    """The child has an id."""

    fields: Record
