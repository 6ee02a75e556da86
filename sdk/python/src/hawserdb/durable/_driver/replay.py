# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Feeds the engine of one execution under the journal's lock, and passes each command to the caller of its step."""

from __future__ import annotations

import secrets
from collections.abc import Callable

from ..._engine.commands import Command
from ..._engine.engine import Engine
from ..._engine.events import Event
from ..._engine.operation import Code, Settings
from ..._engine.scope import Scope, Step
from .._journal import functions
from .._journal.journal import Journal

GRACE = (
    3.0  # seconds by which a replay may reach a recorded step later than the first execution did
)
MAX_LEAD = 60  # the longest lead that is recorded, so that a changed program asks soon

Commands = list[tuple[Step | Scope, Command]]


class Replay:
    """The only caller of the engine. Any thread may use it."""

    def __init__(self, journal: Journal, clock: Callable[[], float]) -> None:
        self._lock, self._clock = journal.changing, clock
        code = Code(journal.code, functions.Finder().exists, functions.caller_has_line)
        self._engine = Engine(
            journal, code, Settings(GRACE, MAX_LEAD), secrets.token_hex(7), clock()
        )
        self.root, self.shared = self._engine.root, self._engine.shared
        self.intercept: Callable[[Step | Scope, Event, Commands], Commands] | None = None
        """Gets each applied event under the lock, and returns the commands to execute. For the deploy check and for tests."""

    def open_scope(self, outer: str) -> Scope:
        """Return the scope for a new attempt of a step."""
        with self._lock:
            return self._engine.open_scope(outer, self._clock())

    def feed(self, subject: Step | Scope, event: Event) -> Command | None:
        """Apply an event, and return the command for its scope, if there is one."""
        found = None
        with self._lock:
            commands = self._engine.apply(subject, event, self._clock())
            for target, command in (
                self.intercept(subject, event, commands) if self.intercept else commands
            ):
                if isinstance(target, Step):
                    target.op.caller.post(command)
                else:
                    found = command
        return found
