# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""A step, a child run or a wait, as the workflow requests it."""

from __future__ import annotations

import enum
from collections.abc import Collection, Sequence
from dataclasses import dataclass
from typing import Any, NamedTuple

from .labels import Branch
from .program import Program, TaskView
from .records import StepRecord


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
    """Distinguishes calls of decorated steps that have the same name and equal arguments."""

    # A digest of the function's module, or empty if no other module has a step with this name.
    module: str = ""
    # A digest of the simple values, such as strings and numbers, in the function's closure, in
    # self, and in the attributes of arguments that are otherwise compared only by class.
    state: str = ""
    owner: str = ""  # a digest of the simple values in only the closure and self
    namesakes: Collection[str] = ()  # the full names of all decorated functions with this name


class Spelling(NamedTuple):
    """The parts of a call's identity that can differ between Python versions, due to lambdas."""

    function: str  # the function's full name
    owner: str = ""  # the digest Origin.owner
    state: str = ""  # the digest Origin.state


@dataclass(eq=False, frozen=True)
class AgentCall:
    """One call of a framework's agent in one execution."""

    name: str  # the agent's key
    branch: Branch  # the task or thread that has called the agent
    outer: str  # the key of the step around the call, if any


class AgentStep(NamedTuple):
    """Identifies a step of an agent."""

    call: AgentCall
    name: str  # identifies the step within the call; equal names are counted
    key: str  # the proposed key of the record, which identifies it if it names no call


@dataclass(slots=True)
class Operation:
    """A step, a child run or a wait that the workflow has reached."""

    kind: Kind
    name: str  # the key, or else the short name of the function or workflow
    has_key: bool
    args: str  # the digests of the arguments, as in StepRecord.args
    function: str = ""  # the full name of the function or workflow
    origin: Origin = Origin()  # noqa: RUF009  # immutable
    # The function's name and digests in a form that is equal in all Python versions. It is set only
    # if it differs from the property `spelling`.
    portable: Spelling | None = None
    once: bool = False
    is_timed: bool = False
    # A framework adapter chose the key, and parallel tasks must not use it at the same time.
    is_exclusive: bool = False
    agent: AgentStep | None = None
    deadline: Deadline | None = None
    default: StepRecord | None = None  # the outcome of a receive that times out
    child: str = ""  # the id of the awaited child run, if an earlier operation has started it
    line: str = ""  # a digest of the source line of a wait
    where: str = ""  # the file and the line of the call, for questions
    modules: Collection[str] = ()  # the modules whose code has led to the call
    previous: str = ""  # the key of the last operation or question in the calling task or thread
    handles: Sequence[str] = ()  # the steps whose errors the caller is handling
    is_side: bool = False  # the caller is a task or thread that the workflow or a step has started
    branch: Branch = Branch()  # noqa: RUF009  # immutable
    is_async: bool = False  # the caller is a coroutine, which asyncio can cancel
    # Set if the operation is a synchronous call on an event loop that has other tasks. Those tasks
    # cannot run until it returns, so waiting for them would deadlock.
    blocks: TaskView | None = None
    caller: Any = None  # hawserdb.durable's object for this operation; opaque to the engine

    def has_args_of(self, record: StepRecord, program: Program) -> bool:
        """Report whether a record has the same arguments as this operation."""
        recorded = record["args"].split(" ")
        current = self.args.partition(" ")[0]
        return current in recorded or program.had_args(self.caller, recorded[0])

    @property
    def spelling(self) -> Spelling:
        """The identity of the call, in the form that the running Python version gives it."""
        return Spelling(self.function, self.origin.owner, self.origin.state)

    @property
    def is_wait(self) -> bool:
        """Whether the operation is a sleep or a receive."""
        return self.kind is Kind.SLEEP or self.kind is Kind.RECEIVE


class Settings(NamedTuple):
    """How long a replay waits for the workflow to reach a recorded operation."""

    grace: float  # the seconds by which a replay may be slower than the first execution
    max_lead: int  # the max value of StepRecord.lead, in seconds
