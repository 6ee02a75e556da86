# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The calls of one request, in the reference and on the servers, and their comparison."""

from __future__ import annotations

import collections
from dataclasses import dataclass, field

from model.graphs.application import View
from model.graphs.grammar import Part
from model.invariants import Invariant, Violation

Key = tuple[str, ...]


def key_of(call: Part) -> Key:
    """Identify a call by its name and its input."""
    return (call["name"], *call["input"]) if call["type"] == "call" else (call["type"],)


@dataclass
class Run:
    """The effects of one request. ``outcome`` is None if the request's server has died."""

    calls: list[Part] = field(default_factory=list)
    outcome: Part | None = None
    view: View | None = None
    # The thread's status is "failed", and no node has a new error.
    has_failed_outside_nodes: bool = False
    # The run's last server has ended, and no other server has continued the run.
    is_orphaned: bool = False
    is_interrupted: bool = False  # the plan has killed, paused or drained the run's server
    is_taken_over: bool = False
    _failed: set[tuple[int, Key]] = field(default_factory=set)

    @property
    def may_repeat(self) -> bool:
        """Whether the run may have made a call more often than the reference."""
        return self.is_interrupted or self.is_taken_over

    def respond(self, request: Part, call: Part) -> Part:
        """Return the world's response.

        An outage lasts for the whole request, and a flaky call fails once in each process.
        """
        failure = "outage" if call["name"] == request.get("outage") else ""
        if call.get("is_flaky") and (attempt := (call["pid"], key_of(call))) not in self._failed:
            self._failed.add(attempt)
            failure = "flaky"
        return {"number": request["number"], "failure": failure}

    def peers(self, call: Part) -> set[str]:
        """Return the tasks of the root graph whose models answer in the same step as a call."""
        step = next(
            (each["checkpoint"] for each in self.calls if key_of(each) == key_of(call)), None
        )
        return {
            each["task"]
            for each in self.calls
            if each["checkpoint"] == step and each.get("is_model")
        }


def compare(request: Part, expected: Run, actual: Run) -> None:
    """Raise a violation unless the servers have done what the reference has done."""
    assert expected.view
    assert expected.outcome
    assert actual.view
    wanted, made = (collections.Counter(map(key_of, run.calls)) for run in (expected, actual))
    extra, missing = (
        [key for key in made if key not in wanted],
        [key for key in wanted if key not in made],
    )
    states = f"the thread is\n  {actual.view}\ninstead of\n  {expected.view}"

    def violation(check: str, message: str) -> Violation:
        return Violation(Invariant.TRANSPARENCY, check, f"event {request['number']}: {message}")

    if actual.outcome and actual.outcome["error"] != expected.outcome["error"]:
        message = (
            f"the request ends with {actual.outcome['error'] or 'success'}, "
            f"not {expected.outcome['error'] or 'success'}"
        )
        raise violation("outcome", f"{message}\n{actual.outcome['trace']}")
    steps = actual.view.step or 0, expected.view.step or 0
    if actual.is_orphaned and actual.view != expected.view and steps[0] <= steps[1]:
        raise Violation(
            Invariant.PROGRESS,
            "abandoned",
            f"event {request['number']}: no server continues the run; {states}",
        )
    if expected.view.is_at_breakpoint and (steps[0] > steps[1] or (steps[0] == steps[1] and extra)):
        raise violation(
            "breakpoint", f"the run has passed the breakpoint before {expected.view.next}; {states}"
        )
    if actual.has_failed_outside_nodes and (actual.view != expected.view or missing):
        raise Violation(
            Invariant.PROGRESS,
            "failed",
            f"event {request['number']}: the run counts as failed; {states}",
        )
    if actual.view.is_at_breakpoint and (
        steps[0] < steps[1] or (steps[0] == steps[1] and not expected.view.is_at_breakpoint)
    ):
        raise violation(
            "breakpoint",
            f"the run has stopped before {actual.view.next}, where it has no breakpoint; {states}",
        )
    if actual.view != expected.view:
        raise violation("state", states)
    if extra or missing:
        raise violation(
            "calls",
            f"the reference does not call {extra[0]}" if extra else f"no server calls {missing[0]}",
        )
    if not actual.may_repeat and made != wanted:
        raise violation(
            "calls",
            (
                "the numbers of these calls differ from the reference: "
                f"{[*(made - wanted), *(wanted - made)]}"
            ),
        )
    configs = {key_of(call): call["config"] for call in expected.calls}
    for call in actual.calls:
        right = configs[key_of(call)]
        if changes := [
            f"{key} {call['config'][key]} instead of {right[key]}"
            for key in right
            if call["config"][key] != right[key]
        ]:
            raise violation("config", f"{call['name']} has {', and '.join(changes)}")
