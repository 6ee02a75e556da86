# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The commands of the engine. Each docstring names the event with which the driver replies."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass

from .records import StepRecord


class Command:
    """An action that the engine requests from its driver, hawserdb.durable, which does all I/O."""

    __slots__ = ()


@dataclass(slots=True)
class Ask(Command):
    """Ask a person, and stop executing the workflow if there is no answer yet. Reply: Answered."""

    kind: str  # a constant from kinds.py
    question: str
    choices: Sequence[str] = ()
    refusal: str = ""  # if set, the caller of the run gets an error with this text
    missing: Sequence[str] = ()  # the keys of the recorded steps that the question is about
    is_divergence: bool = False  # the cause is that unchanged code has left its record


@dataclass(slots=True)
class Start(Command):
    """The operation has no recorded outcome, so its real work begins. Reply: Completed.

    The driver must execute the operation's further commands even if its caller is cancelled.
    """


@dataclass(slots=True)
class Save(Command):
    """Store the journal. Reply: Completed."""

    record: StepRecord  # the operation's new record, which is already in the journal
    # The id of the attempt whose outcome the record contains, if any. The driver tries to store
    # such a record even if this process no longer owns the run.
    attempt: str = ""


@dataclass(slots=True)
class Begin(Command):
    """Decide whether an attempt may begin before its record is saved.

    Reply: SaveWaived or Completed. The journal must not change between the decision and the reply.
    """


@dataclass(slots=True)
class Call(Command):
    """Call the step's function once.

    Reply: Ended, AttemptFailed, or Completed if a cancellation has stopped the call.
    """

    attempt: str  # the id of the attempt
    began: StepRecord  # the step's record during the attempt


@dataclass(slots=True)
class ReadClock(Command):
    """Read the cluster's time. Reply: Time."""


@dataclass(slots=True)
class SetTimer(Command):
    """Wait until a time of the cluster, or until the caller is cancelled. Reply: Completed."""

    due: float | None  # if None, the retry policy computes the pause from ``failures``
    failures: int = 0  # the number of failed attempts; a retry also waits for the run's rate limit


@dataclass(slots=True)
class Listen(Command):
    """Wait for a message, the time ``due`` or a cancellation. Reply: Time, or Ended after an error.

    If ``due`` has passed, the driver reads the inbox once more before it replies.
    """

    due: float


@dataclass(slots=True)
class ReadInbox(Command):
    """Move the messages that have arrived into the journal. Reply: Completed."""


@dataclass(slots=True)
class NameChild(Command):
    """Choose the child run's id, or reuse the recorded id. Reply: ChildNamed or Ended."""

    record: StepRecord


@dataclass(slots=True)
class StartChild(Command):
    """Start the child, unless it exists. Reply: Completed or Ended."""


@dataclass(slots=True)
class AwaitChild(Command):
    """Wait until the child run reports its end, or until the caller is cancelled.

    Reply: Ended if the child has ended, or else Completed.
    """


@dataclass(slots=True)
class CancelChild(Command):
    """Cancel the child run if the operation's record has the flag "abandoned". Reply: Completed."""


@dataclass(slots=True)
class AdvanceTimers(Command):
    """Fire the recorded asyncio timers that are due by ``moment`` on the run's timer clock.

    Reply: Completed if the command is addressed to a step. If it is addressed to a Scope, which the
    engine does when the workflow is idle, it needs no reply.
    """

    moment: float


@dataclass(slots=True)
class ExpectCancel(Command):
    """Let asyncio cancel the step's calling coroutine at once. Reply: Completed.

    The driver otherwise defers a cancellation. Here the record shows that the step was cancelled in
    an earlier execution, and the replay waits for that to happen again.
    """


@dataclass(slots=True)
class Deliver(Command):
    """Give the workflow the outcome in the operation's record. No command follows. Reply: Left."""


@dataclass(slots=True)
class Unwind(Command):
    """End the replay of a cancelled run. No command follows. Reply: Left."""
