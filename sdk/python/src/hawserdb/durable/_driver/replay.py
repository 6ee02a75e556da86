# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Passes events to the replay engine under the journal's lock, and routes its commands to steps."""

from __future__ import annotations

import secrets
from collections.abc import Callable
from typing import Any

from ..._engine.commands import Command
from ..._engine.engine import Engine
from ..._engine.events import EngineEvent
from ..._engine.operation import Settings
from ..._engine.program import WORKFLOW
from ..._engine.scope import Scope, StepState
from .._journal import functions, sources
from .._journal.journal import Journal

GRACE = 3.0  # extra seconds that a replay may take to call a step, beyond the first execution
# A replay waits at most this many seconds, plus GRACE, for the workflow to call a step that the
# journal contains.
MAX_LEAD = 60

Commands = list[tuple[StepState | Scope, Command]]


class LiveProgram:
    """Answers the replay engine's queries about the imported code (the protocol ``Program``)."""

    def __init__(self, digest: str, first_line: int) -> None:
        self._first_line = first_line
        self.digest = digest
        self._finder = functions.Finder()

    def digest_of(self, module: str) -> str:
        """Return the digest of a module's source file, or an empty string if it has no file."""
        if module == WORKFLOW:
            return f"{self.digest}:{self._first_line}"
        return sources.digest_of(module)

    def has_function(self, name: str) -> bool:
        """Report whether the imported code contains a function with this full name."""
        return self._finder.exists(name)

    def has_line(self, digest: str) -> bool:
        """Report whether the source file of the calling user code has a line with this digest."""
        return functions.caller_has_line(digest)

    def had_args(self, caller: Any, digest: str) -> bool:
        """Report whether the arguments of ``caller``, a Step, had this digest in older code."""
        return bool(caller.had_args(digest))


class Replay:
    """The driver's only way to pass events to the engine of an execution. It is thread-safe."""

    def __init__(self, journal: Journal, clock: Callable[[], float]) -> None:
        self._lock = journal.changing
        self._clock = clock
        settings = Settings(GRACE, MAX_LEAD)
        nonce = secrets.token_hex(7)
        program = LiveProgram(journal.code, journal.first_line)
        self._engine = Engine(journal, program, settings, nonce, clock())
        self.root = self._engine.root
        self.shared = self._engine.shared
        self.intercept: Callable[[StepState | Scope, EngineEvent, Commands], Commands] | None = None
        """An optional filter for the engine's commands after each event.

        It is set by ``hawserdb.testing``, and by the check whether new code can replay stored runs.
        """

    def open_scope(self, outer: str) -> Scope:
        """Return new engine state for the steps nested in an attempt of the step ``outer``."""
        with self._lock:
            return self._engine.open_scope(outer, self._clock())

    def feed(self, subject: StepState | Scope, event: EngineEvent) -> Command | None:
        """Pass an event to the engine, and forward each resulting command to its step.

        If a command is addressed to a Scope instead of a step, return that command.
        """
        found = None
        with self._lock:
            commands = self._engine.apply(subject, event, self._clock())
            if self.intercept:
                commands = self.intercept(subject, event, commands)
            for target, command in commands:
                if isinstance(target, StepState):
                    target.op.caller.post(command)
                else:
                    found = command
        return found
