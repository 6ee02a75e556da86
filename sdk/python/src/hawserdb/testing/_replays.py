# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Replays a run after every step, and compares each replay with the execution before it."""

from __future__ import annotations

import contextlib
from collections.abc import Callable

from .._engine import commands, events
from .._engine.operation import Kind
from .._engine.records import has_outcome
from .._engine.scope import Scope, StepState
from ..durable._driver.execution import CLEANUP, Execution
from ..durable._driver.replay import Commands
from ..durable.stopped import Stopped

Reached = dict[str, list[tuple[str, str]]]
"""The operations that an execution has reached outside of parallel branches, in their order.

Each is a name and a digest of its arguments. They are grouped by the key of the enclosing step,
which is empty for the workflow itself.
"""


class ForcedReplay:
    """Stops one execution after its first new outcome, so that the workflow is replayed.

    Parallel steps end first, because stopping between them could change who wins a race.
    """

    def __init__(
        self, execution: Execution, expected: Reached, report: Callable[[str], object]
    ) -> None:
        self._execution = execution
        self._expected = expected
        self._report = report
        self.reached: Reached = {"": []}
        self.is_forced = False
        self._scopes: dict[str, Scope] = {}
        self._started: dict[str, StepState] = {}
        execution.replay.intercept = self._intercept
        execution.closed.add_done_callback(self._compare_end)

    def _intercept(
        self, step: StepState | Scope, event: events.EngineEvent, found: Commands
    ) -> Commands:
        execution = self._execution
        self._started |= {
            one.key: one
            for one, command in found
            if isinstance(one, StepState) and isinstance(command, commands.Start)
        }
        if isinstance(step, Scope) or execution.closed.done():
            return found
        if step.scope.outer.startswith(CLEANUP):
            return found
        if isinstance(event, events.Reached) and not step.op.is_side:
            self._compare(step)
        elif isinstance(event, events.Left):
            was_executed = self._started.pop(step.key, None) is step
            if was_executed and self._may_stop_after(step):
                self.is_forced = execution.ending.is_to_replay = True
                with contextlib.suppress(Stopped):
                    execution.stop()
        return found

    def _may_stop_after(self, step: StepState) -> bool:
        """Report whether a step has an outcome, and stopping now would harm no running step."""

        def is_safe_to_stop(other: StepState) -> bool:
            encloses_step = step.key.startswith(f"{other.key} / ")
            return other.op.kind is Kind.RECEIVE or (encloses_step and not other.op.once)

        running = map(self._started.get, self._execution.running)
        return has_outcome(step.record) and all(one and is_safe_to_stop(one) for one in running)

    def _compare(self, step: StepState) -> None:
        outer, op = step.scope.outer, step.op
        is_retry_of_outer_step = self._scopes.setdefault(outer, step.scope) is not step.scope
        if is_retry_of_outer_step:
            self._scopes[outer] = step.scope
            self.reached[outer] = []
            self._expected[outer] = []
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
        rest = self._expected.get("", [])[len(self.reached[""]) :]
        if self._execution.ending.has_ended and rest:
            self._fail(f"ends before {rest[0][0]!r}")

    def _fail(self, difference: str) -> None:
        self._report(
            f"run {self._execution.id!r} is not deterministic: its replay {difference}; "
            "move clocks, random values and I/O into steps"
        )
