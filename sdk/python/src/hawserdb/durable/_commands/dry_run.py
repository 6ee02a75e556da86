# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Replays a run without owning it.

The engine and the driver are those of a worker. Every call, wait and child follows the command Start, so a dry run
withholds that command. To the workflow, each operation without an outcome then takes forever.
"""

from __future__ import annotations

import asyncio
import contextlib
import contextvars
import math
from collections.abc import Callable
from concurrent.futures import Future
from typing import Any, cast

from ..._base.monotonic import now
from ..._client.client import client_of
from ..._engine import commands, events, kinds
from ..._engine.journal import is_answered, is_dormant
from ..._engine.operation import Kind
from ..._engine.scope import Scope, Step
from ..._store.agent import Agent, Owned
from .._driver.clock import TICK
from .._driver.execution import Execution
from .._driver.idle import SETTLE_ITERATIONS, ProgramView
from .._driver.replay import Commands
from .._journal.claim import Claim
from .._journal.journal import Journal
from ..stopped import Stopped


class _NoClaim(Claim):
    """The parts of a claim that a replay reads. It has no lease, so it cannot save."""

    def __init__(self, agent: Agent) -> None:
        self.own, self.hawser, self.over, self.linger = (
            cast("Owned", agent),
            client_of(agent._db),
            Future(),
            0,
        )

    def confirm(self) -> None:
        """Do nothing, because there is no claim to lose."""


class JournalCopy(Journal):
    """A journal whose changes stay in memory."""

    is_copy = True

    def __init__(self, agent: Agent, state: Any) -> None:
        claim = _NoClaim(agent)
        super().__init__(claim.own, lambda: state, claim)

    def save(self, status: str = "", wake: float = math.inf, *, is_last: bool = False) -> None:
        """Store nothing."""


class DryRun:
    """Stops an execution when all its branches are at operations without an outcome.

    ``has_threads`` reports whether a thread exists that the workflow may have started.
    """

    def __init__(self, execution: Execution, has_threads: Callable[[], bool]) -> None:
        self._execution, self._has_threads = execution, has_threads
        self.new: list[str] = []
        """The keys of the operations without a record that a worker would start."""
        self.questions: list[str] = []
        """The questions that the engine asks because the code differs from the records."""
        self._reached: list[Step] = []
        self._unfinished: list[str] = []
        self._replaying: set[Step] = set()
        self._withheld: set[Step] = set()
        self._loops: set[asyncio.AbstractEventLoop] = set()
        self._watched: set[asyncio.AbstractEventLoop] = set()
        self._changed_at = now()
        execution.replay.intercept = self._intercept

    def unreached(self) -> list[str]:
        """Return the keys of the workflow's records that no operation has taken."""
        records, taken = self._execution.replay.root.records, {step.key for step in self._reached}
        return [
            key
            for key, record in records.items()
            if not (
                key in taken
                or record.keys() & {"in", "optional", "bypassed"}
                or is_dormant(record, records)
            )
        ]

    def hidden(self) -> list[str]:
        """Return the keys of the withheld steps that contain recorded steps or questions. A worker replays those records too."""
        journal = self._execution.journal
        outer = {record.get("in") for record in journal.steps().values()}
        outer |= {entry.get("step") for entry in journal.about.get("asked", {}).values()}
        return [key for key in self._unfinished if key in outer]

    def _intercept(self, subject: Step | Scope, event: events.Event, found: Commands) -> Commands:
        if isinstance(subject, Step):
            self._track(subject, event)
        elif isinstance(event, events.Idle) and not found:
            is_blocked = (
                event.program.is_blocked or not asyncio._get_running_loop()
            ) and not self._has_threads()
            if (
                is_blocked
            ):  # no branch can reach a record during the grace period, so skip that period
                subject.quiet += subject.shared.settings.grace + subject.shared.settings.max_lead
            self._stop_if_settled(is_blocked=is_blocked)
        return [
            (target, command) for target, command in found if not self._withhold(target, command)
        ]

    def _track(self, step: Step, event: events.Event) -> None:
        self._changed_at = now()
        if isinstance(event, events.Left):
            self._replaying.discard(step)
            self._withheld.discard(step)
        elif isinstance(event, events.Reached):
            self._reached.append(step)
            self._replaying.add(step)
            if step.op.is_async:
                self._loops.add(asyncio.get_running_loop())

    def _withhold(self, step: Step | Scope, command: commands.Command) -> bool:
        """Report whether a command is kept from the driver."""
        if isinstance(command, commands.Ask) and not is_answered(
            self._execution.journal, command.question
        ):
            if (
                command.kind == kinds.UNKNOWN_OUTCOME
            ):  # a worker is running the step or has died in it, whatever the code is
                self._execution.replay.feed(step, events.Answer("again", {}))
                return True
            if not self._execution.closed.done():
                self.questions.append(command.question)
        if isinstance(step, Scope) or not isinstance(command, commands.Start):
            return False
        self._replaying.discard(step)
        self._withheld.add(step)
        if step.op.kind is Kind.STEP:
            step.scope.attempting.add(step)
            self._unfinished.append(step.key)
        if not (step.record or step.scope.outer or self._execution.closed.done()):
            self.new.append(step.key)
        if step.op.is_async:
            self._watch_loops()
        return True

    def _watch_loops(self) -> None:
        for loop in self._loops - self._watched:
            self._watched.add(loop)
            if not loop.is_closed():
                loop.call_soon_threadsafe(self._watch, context=contextvars.Context())

    def _watch(self, iterations: int = SETTLE_ITERATIONS, scheduled: int = -1) -> None:
        """Check the tasks of a loop regularly. The driver sends no Idle events for a step that the engine has released."""
        execution, loop = self._execution, asyncio.get_running_loop()
        if iterations:
            loop.call_soon(self._watch, iterations - 1, execution.tasks.scheduled)
            return
        program = ProgramView(
            execution, execution.replay.root, is_quiet=scheduled == execution.tasks.scheduled
        )
        with execution.journal.changing:
            self._stop_if_settled(is_blocked=program.is_blocked and not self._has_threads())
        if not execution.closed.done():
            loop.call_later(TICK / 5, self._watch)

    def _stop_if_settled(self, *, is_blocked: bool) -> None:
        if self._execution.closed.done() or self._is_settled(is_blocked=is_blocked):
            with contextlib.suppress(Stopped):
                self._execution.stop()
            for step in self._withheld | self._replaying:
                step.op.caller.interrupt()

    def _is_settled(self, *, is_blocked: bool) -> bool:
        if any(step.op.blocks for step in self._withheld):
            return True
        # The engine waits for a recorded cancellation for as long as another step runs.
        if not self._withheld or not all(
            "cancelled" in step.record and step.scope.attempting for step in self._replaying
        ):
            return False
        grace = self._execution.replay.shared.settings.grace
        return is_blocked or now() - self._changed_at > (grace if self.unreached() else TICK)
