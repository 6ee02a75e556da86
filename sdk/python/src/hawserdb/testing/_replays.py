# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Replays a run after every step, and compares each replay with the execution before it."""

from __future__ import annotations

import contextlib
from collections.abc import Callable, Sequence

from .._engine import commands, events
from .._engine.journal import has_outcome
from .._engine.scope import Scope, Step
from ..durable.execution import Execution
from ..durable.replay import Commands
from ..durable.stopped import Stopped


class ForcedReplay:
    """Stops one execution after its first new outcome. Stopping could change a race, so parallel operations end first."""

    def __init__(self, execution: Execution, expected: Sequence[tuple[str, str]], report: Callable[[str], object]) -> None:
        self._execution, self._expected, self._report = execution, expected, report
        self.reached: list[tuple[str, str]] = []
        """The name and the arguments' digest of each operation of the workflow's own task or thread."""
        self.is_forced = False
        self._started: set[Step | Scope] = set()
        execution.replay.intercept = self._intercept
        execution.closed.add_done_callback(self._compare_end)

    def _intercept(self, step: Step | Scope, event: events.Event, found: Commands) -> Commands:
        execution = self._execution
        self._started.update(target for target, command in found if isinstance(command, commands.Start))
        if isinstance(step, Scope) or step.scope.outer or execution.closed.done():
            return found
        if isinstance(event, events.Reached) and not step.op.is_side:
            self._compare(step)
        elif isinstance(event, events.Left) and step in self._started and has_outcome(step.record) and not execution.running:
            self.is_forced = execution.is_to_replay = True
            with contextlib.suppress(Stopped):
                execution.stop()
        return found

    def _compare(self, step: Step) -> None:
        index, op = len(self.reached), step.op
        self.reached.append((op.name, op.args))
        if index < len(self._expected) and self._expected[index] != (op.name, op.args):
            name = self._expected[index][0]
            self._fail(f"passes other arguments to {name!r}" if name == op.name else f"reaches {op.name!r} instead of {name!r}")

    def _compare_end(self, _: object) -> None:
        if self._execution.has_ended and (rest := self._expected[len(self.reached) :]):
            self._fail(f"ends before {rest[0][0]!r}")

    def _fail(self, difference: str) -> None:
        self._report(
            f"run {self._execution.id!r} is not deterministic: its replay {difference}; "
            "move clocks, random values and I/O into steps"
        )
