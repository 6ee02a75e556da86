# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""An operation as the program asks for it, and the facts about the program that the engine can query."""

from __future__ import annotations

import enum
from collections.abc import Callable, Collection, Sequence
from dataclasses import dataclass
from typing import Any, NamedTuple, Protocol

from .journal import Record
from .labels import Branch


class Kind(enum.Enum):
    """The kinds of operations that have records."""

    STEP = "step"
    CHILD = "child"
    SLEEP = "sleep"
    RECEIVE = "receive"


class Deadline(NamedTuple):
    """The end of a wait: a duration, or a time in seconds since 1970."""

    seconds: float
    is_time: bool = False

    def __call__(self, begin: float) -> float:
        """Return the end of a wait that begins at a given time."""
        return self.seconds + (0 if self.is_time else begin)


class Origin(NamedTuple):
    """Distinguishes decorated calls that have the same name, and arguments that compare as equal."""

    module: str = ""  # a digest of the function's module, or empty if no function of another module has its name
    state: str = ""  # a digest of the simple values in its closure and in the arguments that are compared only by class
    owner: str = ""  # the same for only the closure and self
    namesakes: Collection[str] = ()  # the full names of all decorated functions with this name


class Spelling(NamedTuple):
    """The parts of a call's identity that may contain the name of a lambda. The last two are those of an Origin."""

    function: str
    owner: str = ""
    state: str = ""


@dataclass(slots=True)
class Operation:
    """A step, a child or a wait."""

    kind: Kind
    name: str  # the key, or the short name of a function or workflow
    has_key: bool
    args: str  # as in a record
    had_args: Callable[
        [str], bool
    ]  # reports whether the arguments had a digest before their classes gained fields
    function: str = ""  # the full name
    origin: Origin = Origin()  # noqa: RUF009  # immutable
    portable: Spelling | None = (
        None  # the spelling that is the same in all releases of Python; by default the fields above
    )
    once: bool = False
    is_timed: bool = False
    is_exclusive: bool = (
        False  # an adapter has chosen the key, which parallel branches must not share
    )
    deadline: Deadline | None = None
    default: Record | None = None  # the outcome of a receive after its deadline
    child: str = ""  # the id of a child that an earlier operation has started
    line: str = ""  # a digest of the source line of a wait
    previous: str = ""  # the key of the last operation or question in the caller's branch
    handles: Sequence[str] = ()  # the steps whose errors the caller is handling
    is_side: bool = False  # the caller is not the scope's own task or thread
    branch: Branch = Branch()  # noqa: RUF009  # immutable
    is_async: bool = False  # asyncio can cancel the caller
    blocks: Program | None = (
        None  # set if the caller blocks the other tasks of the program, and so cannot wait for them
    )
    caller: Any = None  # for the driver

    def has_args_of(self, record: Record) -> bool:
        """Report whether a record has the arguments of this operation."""
        recorded = record["args"].split(" ")
        return self.args.partition(" ")[0] in recorded or self.had_args(recorded[0])

    @property
    def spelling(self) -> Spelling:
        """The identity of a call as this release of Python spells it."""
        return Spelling(self.function, self.origin.owner, self.origin.state)

    @property
    def is_wait(self) -> bool:
        """Whether this is a sleep or a receive."""
        return self.kind is Kind.SLEEP or self.kind is Kind.RECEIVE


class Program(Protocol):
    """The tasks of a scope at one moment. The answers can be costly, so the engine asks only when it needs them."""

    @property
    def is_blocked(self) -> bool:
        """Whether it is certain that no task can continue until an operation ends."""

    @property
    def has_queued_tasks(self) -> bool:
        """Whether some task has yet to get to its operations, as behind a semaphore."""


class Code(NamedTuple):
    """The code that executes the run."""

    digest: str  # of the workflow's file
    has_function: Callable[[str], bool]  # by its full name
    has_line: Callable[[str], bool]  # by its digest, in the file of the current caller


class Settings(NamedTuple):
    """How long a replay waits for the program, in seconds."""

    grace: float  # by which a replay may reach an operation later than the first execution did
    max_lead: int  # the longest lead that is recorded
