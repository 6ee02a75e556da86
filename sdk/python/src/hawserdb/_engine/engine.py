# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Applies the events of one execution to its journal, and returns the commands that follow."""

from __future__ import annotations

from . import step as steps
from .commands import Command
from .events import Asked, Cancelled, Event, Idle, Left, Reached, Seen
from .journal import Journal, Records
from .legacy import LegacyScope
from .matcher import Matcher
from .operation import Code, Settings
from .scope import Scope, Shared, Step


class Engine:
    """One execution of a run. It is not safe for concurrent use. Equal journals and events give equal commands."""

    def __init__(
        self, journal: Journal, code: Code, settings: Settings, nonce: str, now: float
    ) -> None:
        records = journal.steps()
        interrupted = {
            key
            for key, record in records.items()
            if "began" in record and "cancelled" not in record
        }
        self.shared = Shared(journal, code, settings, nonce, now, interrupted)
        self.root = self._scope(records, "")
        """The scope of the workflow's function."""

    def open_scope(self, outer: str, now: float) -> Scope:
        """Return the scope for a new attempt of a step."""
        self.shared.now = now
        return self._scope(self.shared.journal.steps_inside(outer), outer)

    def _scope(self, records: Records, outer: str) -> Scope:
        return (Matcher if self.shared.journal.format >= 4 else LegacyScope)(
            self.shared, records, outer
        )

    def apply(
        self, subject: Step | Scope, event: Event, now: float
    ) -> list[tuple[Step | Scope, Command]]:
        """Apply an event of a step or a scope at a monotonic time, and return commands, each with its subject.

        A step has at most one command in progress. A step that gets none is held, until a later event continues it.
        """
        self.shared.now, woken = now, self.shared.woken
        command = (
            _of_step(subject, event) if isinstance(subject, Step) else _of_scope(subject, event)
        )
        commands = [(subject, command)] if command else []
        while woken:
            if command := _continue(step := woken.popleft(), None):
                commands.append((step, command))
        return commands


def _of_step(step: Step, event: Event) -> Command | None:
    match event:
        case Reached():
            steps.reach(step)
            return _continue(step, None)
        case Left():
            scope, step.flow = step.scope, None
            scope.held.pop(step, None)
            scope.attempting.discard(step)
            scope.agenda.remove(step)
            scope.shared.running.discard(step.key)
            scope.release(step)
        case Seen():
            steps.see(step, event)
        case Cancelled():
            steps.cancel(step, event)
        case _:
            return _continue(step, event)
    return None


def _of_scope(scope: Scope, event: Event) -> Command | None:
    match event:
        case Asked():
            scope.shared.asked[event.question] = event
            scope.on_question(event)
            return None
        case Idle():
            scope.count_quiet()
            if not scope.has_unmatched():
                for step in scope.agenda.first():
                    scope.wake(step)
            return scope.on_idle(event.program)
    raise TypeError(f"{event!r} is not an event of a scope")


def _continue(step: Step, reply: Event | None) -> Command | None:
    return step.flow.send(reply) if step.flow else None
