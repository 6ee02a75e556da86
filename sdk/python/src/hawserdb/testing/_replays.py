# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Replays a run after every step, and compares each replay with the execution before it."""

from __future__ import annotations

import contextlib
from collections.abc import Callable

from .._engine import commands, events
from .._engine.journal import has_outcome
from .._engine.operation import Kind
from .._engine.scope import Scope, Step
from ..durable._driver.execution import CLEANUP, Execution
from ..durable._driver.replay import Commands
from ..durable.stopped import Stopped

Reached = dict[str, list[tuple[str, str]]]
"""The name and the arguments' digest of each operation of a main branch, by the key of the step around it."""


class ForcedReplay:
    """Stops one execution after its first new outcome. Stopping could change a race, so parallel steps end first."""

    def __init__(
        self, execution: Execution, expected: Reached, report: Callable[[str], object]
    ) -> None:
        self._execution, self._expected, self._report = execution, expected, report
        self.reached: Reached = {"": []}
        self.is_forced = False
        self._scopes: dict[str, Scope] = {}
        self._started: dict[str, Step] = {}
        execution.replay.intercept = self._intercept
        execution.closed.add_done_callback(self._compare_end)

    def _intercept(self, step: Step | Scope, event: events.Event, found: Commands) -> Commands:
        execution = self._execution
        self._started |= {
            one.key: one
            for one, command in found
            if isinstance(one, Step) and isinstance(command, commands.Start)
        }
        if (
            isinstance(step, Scope)
            or step.scope.outer.startswith(CLEANUP)
            or execution.closed.done()
        ):
            return found
        if isinstance(event, events.Reached) and not step.op.is_side:
            self._compare(step)
        elif (
            isinstance(event, events.Left)
            and self._started.pop(step.key, None) is step
            and self._may_stop_after(step)
        ):
            self.is_forced = execution.ending.is_to_replay = True
            with contextlib.suppress(Stopped):
                execution.stop()
        return found

    def _may_stop_after(self, step: Step) -> bool:
        """Report whether a step has an outcome, and each running operation is a receive or a repeatable step around it."""
        return has_outcome(step.record) and all(
            other
            and (
                other.op.kind is Kind.RECEIVE
                or (step.key.startswith(f"{other.key} / ") and not other.op.once)
            )
            for other in map(self._started.get, self._execution.running)
        )

    def _compare(self, step: Step) -> None:
        outer, op = step.scope.outer, step.op
        if (
            self._scopes.setdefault(outer, step.scope) is not step.scope
        ):  # a retry of the outer step
            self._scopes[outer], self.reached[outer], self._expected[outer] = step.scope, [], []
        reached, expected = self.reached.setdefault(outer, []), self._expected.get(outer, [])
        if len(reached) < len(expected) and expected[len(reached)] != (op.name, op.args):
            name = expected[len(reached)][0]
            self._fail(
                f"passes other arguments to {name!r}"
                if name == op.name
                else f"reaches {op.name!r} instead of {name!r}"
            )
        reached.append((op.name, op.args))

    def _compare_end(self, _: object) -> None:
        if self._execution.ending.has_ended and (
            rest := self._expected.get("", [])[len(self.reached[""]) :]
        ):
            self._fail(f"ends before {rest[0][0]!r}")

    def _fail(self, difference: str) -> None:
        self._report(
            f"run {self._execution.id!r} is not deterministic: its replay {difference}; "
            "move clocks, random values and I/O into steps"
        )
