# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The operations of one scope: a call of the workflow, or an attempt of a step with inner steps."""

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
from .completions import Completions
from .events import Answered, Asked, Flow, Returned
from .journal import KEEP_OR_AGAIN, MAX_SHOWN, JournalView, name_of_question
from .labels import Branch, Undelivered
from .operation import AgentStep, Operation, Settings
from .program import Program, TaskView
from .records import AgentPlace, Records, StepRecord
from .revision import Revision
from .state import AskedEntry

# A replay measures how long it has waited for the workflow to reach a recorded step, and gives up
# after a timeout. A gap between two engine events adds at most this many seconds to that time,
# because a longer gap probably means that the process was paused.
MAX_GAP = 0.5
SLEEP, RECEIVE = "(sleep)", "(receive)"  # the names of waits without a key


@dataclass(eq=False)
class Shared:
    """The state of one execution of a workflow, shared by its own Scope and those of its steps."""

    journal: JournalView
    program: Program
    settings: Settings
    nonce: str  # the prefix that makes the ids of this execution's attempts unique
    now: float  # the monotonic time of the last event
    interrupted: set[str]  # the keys of the steps that were running when the last process ended
    revision: Revision
    recorded_questions: dict[str, dict[str, str]]  # see journal.questions_by_step
    # The keys of the operations in progress: the workflow has called them, and they have not
    # returned yet.
    running: set[str] = field(default_factory=set)
    # The keys of the operations whose awaiting coroutines asyncio has cancelled.
    cancelled: set[str] = field(default_factory=set)
    # The questions that the workflow has reached, by their texts.
    asked: dict[str, Asked] = field(default_factory=dict)
    # The branches with answers that no operation has followed, by enclosing step and Missed.name.
    unused: dict[str, dict[str, Branch]] = field(default_factory=dict)
    # For each step whose function has just returned, the answers that the function has missed.
    skipped: dict[str, list[str]] = field(default_factory=dict)
    # The paused steps that Scope.wake has woken. The engine resumes them after the current event.
    woken: collections.deque[StepState] = field(default_factory=collections.deque)
    count: int = 0  # the number of operations that the workflow has reached
    attempts: int = 0  # the number of attempts that have begun
    has_progressed: bool = False  # the run has passed the place where its last process died

    def note_end(self, key: str) -> None:
        """Record that a step has ended.

        Once all steps that the last crash interrupted have ended, the run's crash count is reset.
        """
        self.interrupted.discard(key)
        if not self.interrupted:
            self.journal.about["starts"] = 1
            self.has_progressed = True


class StepState:
    """The state of one step, child run or wait in one execution."""

    def __init__(self, scope: Scope, op: Operation) -> None:
        self.scope = scope
        self.op = op
        self.key = ""
        """The key of the operation's record."""
        self.plain_key = ""
        """The key without the " #n" of a repeated use, or empty if the workflow gave no key."""
        self.base: StepRecord = {}
        """The fields that each new record of the operation begins with."""
        self.flow: Flow[None] | None = None
        """The generator that runs the operation's state machine, or None after the event Left."""
        self.is_cancelled = False
        self.is_passed = False
        """Whether this is a new sleep at a point that the run has already passed. It is skipped."""
        self.is_undelivered = False
        """Whether this execution has recorded an outcome that the workflow has not received."""
        self.moves_to_end = True
        """Whether the record moves to the end of the journal's order when it gets its outcome.

        A step that is run again keeps its recorded position.
        """

    @property
    def record(self) -> StepRecord:
        """The operation's current record, which is empty for a new operation."""
        return self.scope.journal.step(self.key) or {}


def ask_to_keep(question: str) -> Flow[bool]:
    """Ask a person whether a call may use a record that does not match it exactly.

    Report whether the answer is "keep".
    """
    answer: Answered = yield Ask(kinds.MISMATCH, question, KEEP_OR_AGAIN)
    return answer.word == "keep"


def ask_to_continue(question: str) -> Ask:
    """Return the command that asks a person whether a run may continue with changed code."""
    return Ask(kinds.CHANGED, question, ["continue"])


class Scope(abc.ABC):
    """Decides when each operation of a workflow, or each operation nested in a step, may continue.

    An operation waits for its *turn*, so that a replay delivers outcomes in their recorded order. A
    subclass has the rules that match operations with records.
    """

    def __init__(self, shared: Shared, records: Records, outer: str) -> None:
        self.shared = shared
        self.journal = shared.journal
        self.records = records
        """The stored records as they were when the workflow's or outer step's function began."""
        self.outer = outer
        """The key of the step that encloses the operations, or empty at the workflow's level."""
        self.prefix = f"{outer} / " if outer else ""
        self.agenda: Agenda[StepState] = Agenda(self.journal)
        self.held: dict[StepState, None] = {}
        """The steps that wait for a call of `wake`, as an ordered set."""
        self.attempting: set[StepState] = set()
        """The steps whose functions are being called."""
        self.seen: dict[str, tuple[int, str]] = {}
        """For each key, how often the workflow has used it, and the digest of its arguments."""
        self.last_reached: tuple[str, int] | None = None
        """The last operation or question outside of an error handler, as in StepRecord.after."""
        self.last_ended = ""
        """The key of the newest outcome that this execution has recorded or replayed."""
        self.completions = Completions()
        self.last_cancelled: list[str] = []
        """The keys of the steps that asyncio has cancelled since ``last_reached`` was set."""
        self.reached: set[str] = set()
        """The keys of the operations, and the names of the questions, that were reached."""
        self.quiet = 0.0
        """The seconds since a step last continued, not counting pauses of the process.

        A replay stops waiting for an unreached recorded step when this exceeds a timeout.
        """
        self._questions: collections.Counter[str] = collections.Counter()
        self._numbers: collections.Counter[str] = collections.Counter()
        self._began = self._counted = shared.now

    @abc.abstractmethod
    def identify(self, step: StepState) -> None:
        """Set the key of a step that the workflow has just reached, and complete ``step.base``."""

    @abc.abstractmethod
    def await_turn(self, step: StepState) -> Flow[None]:
        """Wait until a step may deliver its recorded outcome, or may start."""

    @abc.abstractmethod
    def await_cancel(self, step: StepState, question: str) -> Flow[None]:
        """Wait for asyncio to repeat a step's recorded cancellation.

        Return when the cancellation is overdue, or if a person has answered ``question``.
        """

    @abc.abstractmethod
    def reconcile(self, step: StepState) -> Flow[None]:
        """Decide whether a step may use its record or runs as new. Ask a person if in doubt."""

    @abc.abstractmethod
    def release(self, step: StepState) -> None:
        """Record that a step has started or ended, so that the next waiting step can continue."""

    @abc.abstractmethod
    def on_idle(self, tasks: TaskView) -> Command | None:
        """Wake the steps that may continue, now that the workflow is idle.

        Return a command for the driver if the workflow needs that to proceed, such as firing
        timers.
        """

    @abc.abstractmethod
    def unreached(self) -> list[str]:
        """Return the keys of the recorded steps that this replay has not reached."""

    def on_cancel(self, step: StepState) -> None:
        """Update the bookkeeping of waiting steps, just before a step's cancellation is saved."""
        self.agenda.remove(step)

    def on_recorded_cancel(self, step: StepState) -> None:
        """Note a cancellation that later replays will expect, just before it is recorded."""
        return

    def on_question(self, asked: Asked) -> None:
        """Record that the workflow has reached a question."""
        self.reach(name_of_question(asked.question), self.lead(), is_handler=asked.is_handler)

    def replaces_answer(self, asked: Asked) -> bool:
        """Report whether unchanged code is about to ask a new question after skipping an answer."""
        return False

    def undelivered(self, waiter: Branch) -> list[Undelivered]:
        """Return the answers that a branch would miss if its wait timed out now."""
        return []

    def on_return(self, returned: Returned) -> Ask | None:
        """Return a question that a person must answer before the run may succeed, if any."""
        return None

    def is_in_old_part(self) -> bool:
        """Report whether the replay has yet to pass steps that have records of format 1.

        Until it has, a repeated key refers to the first step with that key.
        """
        return False

    def has_unmatched(self) -> bool:
        """Report whether a reached operation has yet to be matched with a record or a new key."""
        return False

    @property
    def is_unwinding(self) -> bool:
        """Whether the workflow is replayed only to find the cleanup steps of a cancelled run."""
        return not self.outer and self.journal.needs_cleanup

    def elapsed(self) -> float:
        """Return the seconds since the workflow's or outer step's function began."""
        return self.shared.now - self._began

    def lead(self, since: float = 0) -> int:
        """Return the seconds since :meth:`elapsed` was ``since``, rounded up and capped.

        A record stores this as "lead", so that a replay knows how long the workflow may need to
        reach the operation.
        """
        return min(math.ceil(self.elapsed() - since), self.shared.settings.max_lead)

    def count_quiet(self) -> None:
        """Add the time since the last call of this method to ``self.quiet``."""
        self.quiet += min(self.shared.now - self._counted, MAX_GAP)
        self._counted = self.shared.now

    def reach(self, name: str, lead: int, *, is_handler: bool) -> None:
        """Record that the workflow has reached an operation or a question."""
        self.reached.add(name)
        if not is_handler:
            self.last_reached = name, lead
            self.last_cancelled = []

    def hold(self, step: StepState) -> Flow[None]:
        """Pause a step's state machine until :meth:`wake` is called for the step."""
        self.held[step] = None
        yield None

    def wake(self, step: StepState) -> None:
        """Continue a step's state machine, if :meth:`hold` has paused it."""
        if step in self.held:
            del self.held[step]
            self.shared.woken.append(step)

    def take(self, step: StepState, key: str) -> None:
        """Assign a record's key to a step, and mark that key as in use."""
        self.shared.running.discard(step.key)
        self.shared.running.add(key)
        self.seen.setdefault(key, (1, "" if step.op.has_key else step.op.args))
        step.key = key

    def key_conflict(self, key: str) -> Invalid:
        """Return the error for a key that the workflow uses for two different steps."""
        return Invalid(
            f"run {self.journal.id!r} has two steps with the key {key!r}; "
            "give each step a unique key"
        )

    def next_record(self, step: AgentStep) -> StepRecord:
        """Return the record that an agent's step will get, or an empty record.

        Framework adapters use this to inspect a step's record before they run the step.
        """
        key = self.prefix + step.key
        count, _ = self.seen.get(key, (0, ""))
        return self.journal.step(numbered(key, count + 1)) or {}

    def has_nested_outcome(self, step: AgentStep) -> bool:
        """Report whether an operation inside of an agent's next step has a recorded outcome."""
        return False

    def place_of_approval(self, step: AgentStep) -> AgentPlace | None:
        """Return the field "agent" for the approval of a tool call. Old formats have none."""
        return None

    def recorded_entries(self) -> dict[str, AskedEntry]:
        """Return the entries of the questions that were asked in this scope, by short name."""
        asked = self.journal.about.get("asked", {})
        return {name: entry for name, entry in asked.items() if entry.get("step", "") == self.outer}

    def new_key(self, name: str) -> str:
        """Return an unused key for an operation to which the workflow gave no key.

        The number in the key orders equal operations. A replay does not match records by it.
        """
        while True:
            self._numbers[name] += 1
            number = self._numbers[name]
            key = self.prefix + (f"(sleep {number})" if name == SLEEP else numbered(name, number))
            if key not in self.seen and not self.journal.step(key):
                return key

    def parse_key(self, key: str, *, is_sleep: bool = False) -> tuple[int, str]:
        """Return the number and the name in a key that :meth:`new_key` has made."""
        name = key.removeprefix(self.prefix)
        if is_sleep:
            return int(name.removeprefix("(sleep ").removesuffix(")")), SLEEP
        family, mark, number = name.rpartition(" #")
        is_number = number.isascii() and number.isdigit() and len(number) < 10
        return (int(number), family) if mark and is_number else (1, name)

    def doubt_about_question(self, text: str, branch: Branch) -> str:
        """Return a question that a person must answer before a task asks ``text``, if any."""
        return ""

    def next_question(self, text: str, branch: Branch, agent: AgentStep | None) -> str:
        """Return the text that the next use of a question will get."""
        return numbered(text, self._questions[text] + 1)

    def number_question(self, text: str, branch: Branch, agent: AgentStep | None) -> str:
        """Return the text of a question that the workflow asks, with " #n" if it is a repeat."""
        refers_to_first = self._questions[text] and self.is_in_old_part()
        if not refers_to_first:
            self._questions[text] += 1
        return numbered(text, self._questions[text])

    def replacement_question(self, step: StepState, missing: Sequence[str]) -> Ask:
        """Return the question whether a new step may run, although recorded steps are missing."""
        keys = [*missing[:MAX_SHOWN]]
        new = (
            f"The program has changed: it runs step {step.key!r}, "
            f"and has not come to {', '.join(map(repr, keys))}. Continue?"
        )
        # Several parallel new steps share one question.
        asked = (
            text
            for text, question in self.journal.questions.items()
            if kinds.names_missing(text, question, keys)
        )
        return Ask(kinds.CHANGED, next(asked, new), ["continue"], missing=keys)


def numbered(name: str, number: int) -> str:
    """Return the name of the n-th use of a key or a question: "name", "name #2", and so on."""
    return f"{name} #{number}" if number > 1 else name
