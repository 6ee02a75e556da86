# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Applies the events of one execution to its journal, and returns the commands that follow."""

from __future__ import annotations

from . import events
from . import step as steps
from .commands import Command
from .events import EngineEvent
from .expected import waive
from .journal import JournalView, add_fields, drop_fields, questions_by_step
from .legacy import LegacyScope
from .matcher import Matcher
from .operation import Settings
from .program import Program
from .records import Records, is_running
from .revision import Revision
from .scope import Scope, Shared, StepState
from .waiters import note_waiter


class Engine:
    """The decisions of one execution of a run. It is not safe for concurrent use.

    The commands depend on these inputs, and on nothing else:

    - the journal, whose messages, children and questions the driver changes between events
    - the events, and the monotonic time that comes with each
    - the answers about the live workflow, which :mod:`.program` declares: the ``program``, and the
      TaskView in an event or an operation
    - the sets of running and ended labels in each Branch, which the driver keeps up to date

    Only this package creates or changes step records. During an execution, it does so in `apply`.
    Outside of one, the driver calls `retry.reopen`, `step.return_unseen_messages` and
    `step.record_late_outcome`. The driver's journal decides only how records are stored: it keeps
    undelivered outcomes last, and carries a record's timers over to the record that replaces it.

    The driver also reads scopes and steps, and calls a scope's methods that number questions,
    rank futures and find undelivered or skipped answers.
    """

    def __init__(
        self, journal: JournalView, program: Program, settings: Settings, nonce: str, now: float
    ) -> None:
        records = journal.steps()
        interrupted = {key for key, record in records.items() if is_running(record)}
        revision = Revision(journal, records, program)
        questions = questions_by_step(journal)
        self.shared = Shared(
            journal, program, settings, nonce, now, interrupted, revision, questions
        )
        self.root = self._scope(records, "")
        """The Scope that orders the operations that the workflow's function calls directly."""

    def open_scope(self, outer: str, now: float) -> Scope:
        """Return a Scope for the operations nested in a new attempt of the step ``outer``."""
        self.shared.now = now
        return self._scope(self.shared.journal.steps_inside(outer), outer)

    def _scope(self, records: Records, outer: str) -> Scope:
        rules = Matcher if self.shared.journal.format >= 4 else LegacyScope
        return rules(self.shared, records, outer)

    def apply(
        self, subject: StepState | Scope, event: EngineEvent, now: float
    ) -> list[tuple[StepState | Scope, Command]]:
        """Apply an event at a monotonic time, and return commands, each with its step or scope.

        A step has at most one command in progress. A step that gets no command waits until a later
        event, perhaps of another step, continues it.
        """
        self.shared.now = now
        if isinstance(subject, StepState):
            command = _apply_to_step(subject, event)
        else:
            command = _apply_to_scope(subject, event)
        commands = [(subject, command)] if command else []
        while self.shared.woken:
            step = self.shared.woken.popleft()
            if command := _continue(step, None):
                commands.append((step, command))
        return commands


def _apply_to_step(step: StepState, event: EngineEvent) -> Command | None:
    match event:
        case events.Reply():
            return _continue(step, event)
        case events.Reached():
            steps.reach(step)
            return _continue(step, None)
        case events.Left():
            steps.leave(step)
        case events.Seen():
            steps.see(step, event)
        case events.Cancelled():
            steps.cancel(step, event)
        case events.ResultTooLarge():
            steps.discard_result(step)
        case _:
            raise TypeError(f"{event!r} is not an event of a step")
    return None


def _apply_to_scope(scope: Scope, event: EngineEvent) -> Command | None:
    match event:
        case events.Asked():
            scope.shared.asked[event.question] = event
            scope.on_question(event)
        case events.Waited():
            note_waiter(scope.journal, event)
        case events.Idle():
            scope.count_quiet()
            if not scope.has_unmatched():
                for step in scope.agenda.first():
                    scope.wake(step)
            return scope.on_idle(event.tasks)
        case events.ScopeFailed():
            for key in scope.last_cancelled:
                drop_fields(scope.journal, key, "cancelled")
        case events.Excused():
            for key in event.keys:
                add_fields(scope.journal, key, {"optional": True})
        case events.Returned():
            return scope.on_return(event)
        case events.HandlersFailed():
            for key in event.keys:
                waive(scope.journal, key)
        case events.ChildCancelled():
            drop_fields(scope.journal, event.key, "abandoned")
        case _:
            raise TypeError(f"{event!r} is not an event of a scope")
    return None


def _continue(step: StepState, reply: events.Reply | None) -> Command | None:
    return step.flow.send(reply) if step.flow else None
