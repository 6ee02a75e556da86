# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The operations of one scope: a call of the workflow, or one attempt of a step that has operations of its own."""

from __future__ import annotations

import abc
import collections
import math
from collections.abc import Sequence
from dataclasses import dataclass, field

from .._base.errors import Invalid
from . import kinds
from .agenda import Agenda
from .commands import Ask, Command
from .events import Asked, Flow
from .journal import MAX_SHOWN, Journal, Record, Records, name_of_question
from .labels import Branch
from .operation import Code, Operation, Program, Settings

MAX_GAP = 0.5  # seconds between two events that count as waiting; a longer gap means that the process was suspended
SLEEP, RECEIVE = "(sleep)", "(receive)"  # the names of waits without a key


@dataclass(eq=False)
class Shared:
    """The state that all scopes of one execution share."""

    journal: Journal
    code: Code
    settings: Settings
    nonce: str  # distinguishes the attempts of this execution from all others
    now: float  # the monotonic time of the last event
    interrupted: set[str]  # the steps that were running when the last process ended
    running: set[str] = field(
        default_factory=set
    )  # the operations that the program has reached and not left
    cancelled: set[str] = field(
        default_factory=set
    )  # the operations whose callers asyncio has cancelled
    asked: dict[str, Asked] = field(
        default_factory=dict
    )  # the questions that the program has reached
    woken: collections.deque[Step] = field(
        default_factory=collections.deque
    )  # steps that are no longer held
    count: int = 0  # of the operations that the program has reached
    attempts: int = 0
    has_progressed: bool = False  # the run has passed the place where its last process died

    def note_end(self, key: str) -> None:
        """Record that a step has ended. Once all interrupted steps have ended, earlier crashes no longer count against the run."""
        self.interrupted.discard(key)
        if not self.interrupted:
            self.journal.about["starts"], self.has_progressed = 1, True


class Step:
    """The state of one operation in one execution."""

    def __init__(self, scope: Scope, op: Operation) -> None:
        self.scope, self.op, self.key = scope, op, ""
        self.plain_key = ""  # of an operation with a key: the key without the number of a repeat
        self.base: Record = {}
        """The fields that every record of the operation has."""
        self.flow: Flow[None] | None = None
        self.is_cancelled = False
        self.is_passed = (
            False  # a sleep that the run has passed, which needs neither a turn nor a record
        )
        self.is_undelivered = (
            False  # this execution has recorded the outcome, and the program has not received it
        )
        self.moves_to_end = True  # the outcome goes to the end of the journal, unless it replaces an earlier outcome

    @property
    def record(self) -> Record:
        """The record, which is empty for a new operation."""
        return self.scope.journal.step(self.key) or {}


class Scope(abc.ABC):
    """Holds steps until it is their turn. A subclass has the rules that match operations with records."""

    def __init__(self, shared: Shared, records: Records, outer: str) -> None:
        self.shared, self.journal, self.records, self.outer = shared, shared.journal, records, outer
        self.prefix = f"{outer} / " if outer else ""
        self.agenda: Agenda[Step] = Agenda(self.journal)
        self.held: dict[Step, None] = {}
        self.attempting: set[Step] = set()  # the steps whose functions are being called
        self.seen: dict[str, tuple[int, str]] = {}
        """How often the program has used each key, and the digest of its arguments."""
        self.last_reached: tuple[str, int] | None = None
        """The last operation or question that the program has reached outside of an error handler, and its lead."""
        self.last_cancelled: list[str] = []
        """The steps that asyncio has cancelled since ``last_reached``."""
        self.reached: set[str] = set()
        self.quiet = (
            0.0  # seconds since the last turn, without those in which the process was suspended
        )
        self._questions: collections.Counter[str] = collections.Counter()
        self._numbers: collections.Counter[str] = collections.Counter()
        self._began = self._counted = shared.now

    @abc.abstractmethod
    def identify(self, step: Step) -> None:
        """Give a step that the program has just reached its key, and complete its base."""

    @abc.abstractmethod
    def await_turn(self, step: Step) -> Flow[None]:
        """Wait until a step may end as it is recorded, or may start."""

    @abc.abstractmethod
    def await_cancel(self, step: Step, question: str) -> Flow[None]:
        """Wait for a recorded cancellation until it is overdue, or until the question about it has an answer."""

    @abc.abstractmethod
    def reconcile(self, step: Step) -> Flow[None]:
        """Settle, if necessary with a person, whether the step's record is its own, or whether a new step may run."""

    @abc.abstractmethod
    def release(self, step: Step) -> None:
        """Record that a step no longer needs its turn."""

    @abc.abstractmethod
    def on_idle(self, program: Program) -> Command | None:
        """Wake the steps that may continue. Return a command if the program needs one to continue."""

    @abc.abstractmethod
    def unreached(self) -> list[str]:
        """Return the recorded steps that this replay has not reached."""

    def on_cancel(self, step: Step) -> None:
        """Prepare a step for the record of its cancellation."""
        self.agenda.remove(step)

    def on_question(self, asked: Asked) -> None:
        """Record that the program has reached a question."""
        self.reach(name_of_question(asked.question), self.lead(), is_handler=asked.is_handler)

    def is_in_old_part(self) -> bool:
        """Report whether steps that 0.1.0 recorded are still to come. Until then a repeated key means the first step."""
        return False

    def has_unmatched(self) -> bool:
        """Report whether the program has reached an operation whose record is not known yet."""
        return False

    @property
    def is_unwinding(self) -> bool:
        """Whether the scope is only replayed, to find the cleanup steps of a cancelled run."""
        return not self.outer and self.journal.needs_cleanup

    def elapsed(self) -> float:
        """Return the seconds since the scope began."""
        return self.shared.now - self._began

    def lead(self, since: float = 0) -> int:
        """Return the lead of an operation that the program reaches now."""
        return min(math.ceil(self.elapsed() - since), self.shared.settings.max_lead)

    def count_quiet(self) -> None:
        """Add the time since the last call to ``quiet``."""
        self.quiet += min(self.shared.now - self._counted, MAX_GAP)
        self._counted = self.shared.now

    def reach(self, name: str, lead: int, *, is_handler: bool) -> None:
        """Record that the program has reached an operation or a question."""
        self.reached.add(name)
        if not is_handler:
            self.last_reached, self.last_cancelled = (name, lead), []

    def hold(self, step: Step) -> Flow[None]:
        """Pause a step's state machine until :meth:`wake`."""
        self.held[step] = None
        yield None

    def wake(self, step: Step) -> None:
        """Continue a step's state machine, if it is held."""
        if step in self.held:
            del self.held[step]
            self.shared.woken.append(step)

    def take(self, step: Step, key: str) -> None:
        """Give a step a key."""
        self.shared.running.discard(step.key)
        self.shared.running.add(key)
        self.seen.setdefault(key, (1, "" if step.op.has_key else step.op.args))
        step.key = key

    def number_key(self, key: str, op: Operation, *, means_first: bool = False) -> str:
        """Return the key of a record before format 4. A key that is used again with the same arguments gets a number."""
        running = self.shared.running
        count, first = self.seen.get(key, (0, op.args))
        last = f"{key} #{count}" if count > 1 else key
        if count and means_first and first == op.args and last not in running:
            return last
        name = f"{key} #{count + 1}" if count else key
        overlaps = name in running or (last in running and last not in self.shared.cancelled)
        if first != op.args or overlaps or (count and (name in self.seen or op.once)):
            raise self.key_conflict(key)
        self.seen[key] = count + 1, op.args
        return name

    def key_conflict(self, key: str) -> Invalid:
        """Return the error for a key that the program must not use again."""
        return Invalid(
            f"run {self.journal.id!r} has two steps with the key {key!r}; give each step a unique key"
        )

    def next_record(self, key: str) -> Record:
        """Return the record that an adapter's next step with a key will take, or an empty record."""
        count = self.seen.get(key, (0, ""))[0]
        return self.journal.step(f"{key} #{count + 1}" if count else key) or {}

    def new_key(self, name: str) -> str:
        """Return an unused key for an operation without one. Its number orders equal operations, and identifies nothing."""
        while True:
            self._numbers[name] += 1
            number = self._numbers[name]
            key = self.prefix + (
                f"(sleep {number})"
                if name == SLEEP
                else f"{name} #{number}"
                if number > 1
                else name
            )
            if key not in self.seen and not self.journal.step(key):
                return key

    def parse_key(self, key: str, *, is_sleep: bool = False) -> tuple[int, str]:
        """Return the number and the name in a key from :meth:`new_key`."""
        name = key.removeprefix(self.prefix)
        if is_sleep:
            return int(name.removeprefix("(sleep ").removesuffix(")")), SLEEP
        family, mark, number = name.rpartition(" #")
        return (
            (int(number), family)
            if mark and number.isascii() and number.isdigit() and len(number) < 10
            else (1, name)
        )

    def doubt_about_question(self, text: str, branch: Branch) -> str:
        """Return a question that a person must answer before a branch gets the next question with a text, or an empty string."""
        return ""

    def number_question(self, text: str, branch: Branch) -> str:
        """Return the text of a question that the program has reached, with its number if it is a repeat."""
        if not (self._questions[text] and self.is_in_old_part()):
            self._questions[text] += 1
        return f"{text} #{count}" if (count := self._questions[text]) > 1 else text

    def replacement_question(self, step: Step, missing: Sequence[str]) -> Ask:
        """Return the question whether a new step may run, although the program has not reached some recorded steps."""
        keys = [*missing[:MAX_SHOWN]]
        new = f"The program has changed: it runs step {step.key!r}, and has not come to {', '.join(map(repr, keys))}. Continue?"
        # Several parallel new steps share one question.
        asked = (
            text
            for text, record in self.journal.questions.items()
            if kinds.names_missing(text, record, keys)
        )
        return Ask(kinds.CHANGED, next(asked, new), ["continue"], missing=keys)
