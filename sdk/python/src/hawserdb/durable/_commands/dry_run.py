# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Replays a run without owning it, and without executing any new step.

A dry run uses the same code as a worker: the engine decides what to do, and the driver executes the
engine's commands. The engine sends the command Start before every call, wait and child run, so a
dry run withholds that command. To the workflow, each operation without a recorded outcome then
takes forever.
"""

from __future__ import annotations

import asyncio
import contextlib
import contextvars
import math
from collections.abc import Callable
from typing import cast

from ..._base.monotonic import now
from ..._client.client import client_of
from ..._engine import commands, events, kinds
from ..._engine.journal import is_answered
from ..._engine.operation import Kind
from ..._engine.records import StepRecord, is_bypassed, is_optional, is_stale_handler, was_cancelled
from ..._engine.scope import Scope, StepState
from ..._store.agent import Agent, Owned
from .._concurrency.futures import Latch
from .._driver.clock import TICK
from .._driver.execution import Execution
from .._driver.idle import SETTLE_ITERATIONS, ProgramView
from .._driver.replay import Commands
from .._journal.claim import Claim
from .._journal.journal import Journal
from ..stopped import Stopped


class _NoClaim(Claim):
    """A stand-in for the ownership of a run, with only the attributes that a replay reads.

    It holds no lease, so it cannot save.
    """

    def __init__(self, agent: Agent) -> None:
        self.own = cast("Owned", agent)
        self.hawser = client_of(agent._db)
        self.over = Latch()
        self.linger = 0

    def confirm(self) -> None:
        """Do nothing, because there is no claim to lose."""


class JournalCopy(Journal):
    """A journal whose changes stay in memory."""

    is_copy = True

    def __init__(self, agent: Agent, state: object) -> None:
        claim = _NoClaim(agent)
        super().__init__(claim.own, lambda: state, claim)

    def save(self, status: str = "", wake: float = math.inf, *, is_last: bool = False) -> None:
        """Store nothing."""


class DryRun:
    """Stops a replay once all tasks and threads wait at operations with no recorded outcome.

    ``has_threads`` reports whether a thread exists that the workflow may have started.
    """

    def __init__(self, execution: Execution, has_threads: Callable[[], bool]) -> None:
        self._execution, self._has_threads = execution, has_threads
        self.new: list[str] = []
        """The keys of the operations that were never recorded, and that a worker would start."""
        self.questions: list[str] = []
        """The questions that the engine asks because the code differs from the records."""
        self._reached: list[StepState] = []
        self._unfinished: list[str] = []
        self._replaying: set[StepState] = set()
        self._withheld: set[StepState] = set()
        self._loops: set[asyncio.AbstractEventLoop] = set()
        self._watched: set[asyncio.AbstractEventLoop] = set()
        self._changed_at = now()
        execution.replay.intercept = self._intercept

    def unreached(self) -> list[str]:
        """Return the keys of the recorded top-level steps that the workflow has failed to call."""
        records = self._execution.replay.root.records
        taken = {step.key for step in self._reached}

        def is_expected(record: StepRecord) -> bool:
            is_nested = "in" in record
            is_excused = is_optional(record) or is_bypassed(record)
            return not (is_nested or is_excused or is_stale_handler(record, records))

        return [key for key, record in records.items() if key not in taken and is_expected(record)]

    def hidden(self) -> list[str]:
        """Return the keys of the unfinished steps that contain recorded steps or questions.

        A worker would replay those nested records, but a dry run does not call the outer step.
        """
        journal = self._execution.journal
        outer = {record.get("in") for record in journal.steps().values()}
        outer |= {entry.get("step") for entry in journal.about.get("asked", {}).values()}
        return [key for key in self._unfinished if key in outer]

    def _intercept(
        self, subject: StepState | Scope, event: events.EngineEvent, found: Commands
    ) -> Commands:
        if isinstance(subject, StepState):
            self._track(subject, event)
        elif isinstance(event, events.Idle) and not found:
            are_tasks_blocked = event.tasks.is_blocked or not asyncio._get_running_loop()
            is_blocked = are_tasks_blocked and not self._has_threads()
            # The engine waits a while for slow tasks to call the remaining recorded steps. All
            # tasks are blocked and no thread exists, so add the whole timeout to the time waited,
            # which ends that wait at once.
            if is_blocked:
                subject.quiet += subject.shared.settings.grace + subject.shared.settings.max_lead
            self._stop_if_settled(is_blocked=is_blocked)
        return [
            (target, command) for target, command in found if not self._withhold(target, command)
        ]

    def _track(self, step: StepState, event: events.EngineEvent) -> None:
        self._changed_at = now()
        if isinstance(event, events.Left):
            self._replaying.discard(step)
            self._withheld.discard(step)
        elif isinstance(event, events.Reached):
            self._reached.append(step)
            self._replaying.add(step)
            if step.op.is_async:
                self._loops.add(asyncio.get_running_loop())

    def _withhold(self, step: StepState | Scope, command: commands.Command) -> bool:
        """Note what a command would do, and report whether the driver must not execute it."""
        journal = self._execution.journal
        if isinstance(command, commands.Ask) and not is_answered(journal, command.question):
            if command.kind == kinds.UNKNOWN_OUTCOME:
                # The engine asks whether an unfinished step has taken effect. The cause is that a
                # worker is running the step or has died in it, and not the new code. So answer
                # "again" instead of reporting the question.
                self._execution.replay.feed(step, events.Answered("again", {}))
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
        """Check regularly whether the tasks of the running loop are all blocked.

        This polling is needed because the driver reports idleness (the event Idle) only for steps
        that were started, and a dry run starts none.
        """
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
        # A step that asyncio cancelled in the recorded execution waits to be cancelled again. It
        # cannot proceed while another step is running, and in a dry run that step never ends.
        are_others_stuck = all(
            was_cancelled(step.record) and step.scope.attempting for step in self._replaying
        )
        if not (self._withheld and are_others_stuck):
            return False
        grace = self._execution.replay.shared.settings.grace
        return is_blocked or now() - self._changed_at > (grace if self.unreached() else TICK)
