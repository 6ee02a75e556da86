# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The commands of the engine. Each names the event with which the driver reports its end."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass

from .journal import Record


class Command:
    """Work for the driver."""

    __slots__ = ()


@dataclass(slots=True)
class Ask(Command):
    """Get a person's decision, or end the execution until there is one. Reply: Answer."""

    kind: str  # one of those in kinds.py
    question: str
    choices: Sequence[str] = ()
    refusal: str = ""  # an error for the caller of the run
    missing: Sequence[str] = ()  # the recorded steps that the question is about


@dataclass(slots=True)
class Start(Command):
    """The operation has no outcome. Execute its further commands even if its caller is cancelled. Reply: Done."""


@dataclass(slots=True)
class Save(Command):
    """Store the journal. Reply: Done."""

    record: Record  # the operation's new record
    attempt: str = (
        ""  # set if the record ends this attempt, and is worth storing even after the run is lost
    )


@dataclass(slots=True)
class Begin(Command):
    """Put the record of an attempt into the journal, if that is safe without a save. Reply: Done."""

    record: Record


@dataclass(slots=True)
class Call(Command):
    """Call the step's function once. Reply: Ended, AttemptFailed, or Done if a cancellation has stopped the call."""

    began: Record


@dataclass(slots=True)
class ReadClock(Command):
    """Read the cluster's time. Reply: Time."""


@dataclass(slots=True)
class SetTimer(Command):
    """Wait until a time of the cluster, or until the caller is cancelled. Reply: Done."""

    due: float | None  # None means the backoff for the failures
    failures: int = 0  # of the earlier attempts; the timer of a retry also waits for the run's rate


@dataclass(slots=True)
class Listen(Command):
    """Wait for a message, a time or a cancellation. After that time, read the inbox once more. Reply: Time or Ended."""

    due: float


@dataclass(slots=True)
class ReadInbox(Command):
    """Move the messages that have arrived into the journal. Reply: Done."""


@dataclass(slots=True)
class NameChild(Command):
    """Choose the id of the child, unless the record has one that is still good. Reply: ChildNamed or Ended."""

    record: Record


@dataclass(slots=True)
class StartChild(Command):
    """Start the child, unless it exists. Reply: Done or Ended."""


@dataclass(slots=True)
class AwaitChild(Command):
    """Wait for a notice from the child or a cancellation. Reply: Ended if the child has ended, or else Done."""


@dataclass(slots=True)
class CancelChild(Command):
    """Cancel the child, if its record is marked as abandoned. Reply: Done."""


@dataclass(slots=True)
class AdvanceTimers(Command):
    """Fire the recorded asyncio timers up to a time of the run's clock. Reply: Done, or none to a command for a scope."""

    moment: float


@dataclass(slots=True)
class ExpectCancel(Command):
    """The caller was cancelled at this point before, so stop deferring its cancellation. Reply: Done."""


@dataclass(slots=True)
class Deliver(Command):
    """Give the program the outcome in the operation's record. This is the last command. Reply: Left."""


@dataclass(slots=True)
class Unwind(Command):
    """End the replay of a cancelled run. This is the last command. Reply: Left."""
