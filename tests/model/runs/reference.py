# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The reference: an ideal journal, in which each operation is known by its id.

It imports nothing of the product. Workers report what their executions reach, call and see. The
reference checks each report at once, and computes which operations must still make progress. Time
is the sum of the clock's advances, in hours.
"""

from __future__ import annotations

import collections
import math
from collections.abc import Iterator
from dataclasses import dataclass, field
from typing import Any

from model.invariants import Invariant, Violation
from model.runs import programs
from model.runs.programs import Op

# Hours; more than the real time of a plan, and less than any difference between two durations.
SLACK = 0.2


@dataclass
class Call:
    receipt: str
    pid: int
    execution: str
    time: float
    is_held: bool = True
    is_dead: bool = False  # its process was killed while the call was held
    is_interrupted: bool = False  # a fault may have lost the call's outcome
    failure: str | None = None

    @property
    def outcome(self) -> str:
        return f"error {self.receipt}" if self.failure else self.receipt


@dataclass
class Record:
    """The history of one operation of a run."""

    calls: list[Call] = field(default_factory=list)
    # Empty, or the outcome that executions have seen.
    outcomes: list[Any] = field(default_factory=list)
    answers: list[str] = field(default_factory=list)  # empty, or the answer that a person gave
    has_failed: bool = False  # the world has made a call fail, which it does once
    earliest: float = math.inf  # a wait cannot have begun before this time
    latest: float = math.inf  # a wait was recorded by this time


@dataclass
class Execution:
    id: str
    version: int
    pid: int
    reached: set[str] = field(default_factory=set)
    seen: set[str] = field(default_factory=set)


@dataclass(eq=False)
class Run:
    name: str  # a child's name is that of its parent, a slash, and its operation
    workflow: Op
    id: str = ""  # known when the run has begun
    executions: list[Execution] = field(default_factory=list)
    records: dict[str, Record] = field(default_factory=lambda: collections.defaultdict(Record))
    # Each unread message, and when it was sent.
    inbox: list[tuple[str, float]] = field(default_factory=list)
    events: set[str] = field(default_factory=set)  # the kinds of events that have touched the run
    # "due" after a retry, and "allowed" after the retry of a parent that its error has failed.
    retry: str = ""
    repeats: int = 0  # the repetitions of steps with once that a person has allowed
    is_cancelled: bool = False
    # The operations that were reached before that.
    before_cancel: set[str] = field(default_factory=set)
    bodies: dict[int, list[Op]] = field(default_factory=dict)  # a cache, by version

    def body(self, version: int | None = None) -> list[Op]:
        version = self.executions[-1].version if version is None else version
        if version not in self.bodies:
            self.bodies[version] = programs.version_of(self.workflow["body"], version)
        return self.bodies[version]

    def ops(self, *versions: int) -> dict[str, Op]:
        """Return the operations of some versions, by default of both.

        An item of a pool is a step.
        """
        ops = {
            op["id"]: op
            for version in versions or (0, 1)
            for op in programs.operations(self.body(version))
        }
        pools = [op for op in ops.values() if op["kind"] == "pool"]
        return ops | {
            step["id"]: step
            for pool in pools
            for item in pool["body"]
            for step in programs.steps_of(pool, item)
        }

    @property
    def has_crossed(self) -> bool:
        """Whether both versions have executed the run, and they differ."""
        return len({execution.version for execution in self.executions}) > 1 and bool(
            programs.edits_of(self.workflow)
        )

    def held(self, op: str = "") -> list[Call]:
        """Return the calls in flight that the newest execution waits for."""
        calls = [
            call
            for name, record in self.records.items()
            if op in ("", name)
            for call in record.calls
        ]
        return [
            call
            for call in calls
            if call.is_held and not call.is_interrupted and call.execution == self.executions[-1].id
        ]

    def pending(self, body: list[Op] | None = None) -> list[Op]:
        """Interpret a body, and return the operations at which the newest execution is.

        An uncaught error stays pending.
        """
        execution = self.executions[-1]
        for op in self.body() if body is None else body:
            if op["kind"] == "gather":
                found = [inner for branch in op["branches"] for inner in self.pending(branch)]
            elif op["kind"] == "pool":
                branches = [
                    programs.steps_of(op, item)
                    for item in op["body"]
                    if item["id"] not in execution.seen
                ]
                branches.sort(key=lambda steps: steps[0]["id"] not in execution.reached)
                found = [
                    steps[-1] if steps[0]["id"] in execution.seen else steps[0]
                    for steps in branches[: op["width"]]
                ]
            elif op["id"] not in execution.seen:
                is_racing = op["kind"] == "race" and not any(
                    member["id"] in execution.seen for member in op["body"]
                )
                found = op["body"] if is_racing else [op]
            elif self.has_error(op):
                found = self.pending(op["handler"]) if "handler" in op else [op]
            else:
                found = []
            if found:
                return found
        return []

    def has_error(self, op: Op) -> bool:
        return op["id"] in self.executions[-1].seen and any(
            str(seen).startswith("error") for seen in self.records[op["id"]].outcomes
        )

    @property
    def culprit(self) -> Op | None:
        """The operation whose error has failed the run."""
        return (
            next((op for op in self.pending() if self.has_error(op)), None)
            if self.executions
            else None
        )

    def may_ask_about_replay(self) -> bool:
        """Report whether the replay rules allow a question.

        They do if a new operation may replace a recorded one.
        """
        if not self.has_crossed:
            return False
        current, everything = self.ops(self.executions[-1].version), self.ops()
        if self._may_replace_wait(current):
            return True
        recorded = [
            op
            for name, op in everything.items()
            if op["kind"] in ("step", "child") and self.records[name].earliest < math.inf
        ]
        # The digests of the file and of self have both changed.
        if any(op.get("style") == "object" for op in recorded):
            return True
        if any(op["id"] not in current and not op.get("kept") for op in recorded):
            return True
        has_other_edit = any(
            op["edit"] not in ("rename", "move", "duration")
            for op in programs.edits_of(self.workflow)
        )
        # Their functions no longer exist.
        if has_other_edit and any(op.get("edit") in ("rename", "move") for op in recorded):
            return True
        return sum(bool(op.get("once")) for op in recorded) > 1

    def _may_replace_wait(self, current: dict[str, Op]) -> bool:
        """Report whether the run is at a wait that may be a recorded one.

        A deploy has changed or removed the source line of that recorded wait.
        """
        has_two_edits = len(programs.edits_of(self.workflow)) > 1
        recorded = [
            op
            for name, op in self.ops().items()
            if op["kind"] in programs.WAITS and self.records[name].earliest < math.inf
        ]
        changes = ("key", "duration") if has_two_edits else ("key",)
        gone = [op for op in recorded if op["id"] not in current or op.get("edit") in changes]
        return any(op["kind"] == old["kind"] for op in self.pending() for old in gone)

    def violation(self, invariant: Invariant, check: str, text: str) -> Violation:
        return Violation(invariant, check, f"run {self.name}: {text}")


class Reference:
    def __init__(self, has_short_claims: bool) -> None:
        # A claim can then expire on a busy machine, without a fault.
        self.has_short_claims = has_short_claims
        self.runs: dict[str, Run] = {}
        self.now = 0.0
        self.advancing = 0.0  # the hours of ``now`` that the node may not have reached yet
        self.changes = 0

    def tree(self, root: Run) -> Iterator[Run]:
        return (run for name, run in self.runs.items() if f"{name}/".startswith(f"{root.name}/"))

    def begin(self, name: str, run_id: str, execution: Execution) -> None:
        run = self.runs[name]
        if run.id not in ("", run_id):
            raise run.violation(
                Invariant.ONCE, "second-child", f"it was started as {run.id} and as {run_id}"
            )
        if run.retry and (culprit := run.culprit):
            record = run.records[culprit["id"]]
            record.calls, record.outcomes = [], []
            if (child := self.runs.get(f"{name}/{culprit['id']}")) and child.culprit:
                child.retry = child.retry or "allowed"
        if self.has_short_claims:
            self.interrupt(run)
        run.id, run.retry = run_id, ""
        run.executions.append(execution)

    def interrupt(self, run: Run, pid: int | None = None) -> None:
        """Note that the outcomes of a run's calls may be lost: those of one process, or all."""
        for record in run.records.values():
            for call in record.calls:
                call.is_interrupted |= pid in (None, call.pid)

    def reach(self, run: Run, execution: Execution, op: Op) -> None:
        execution.reached.add(op["id"])
        record = run.records[op["id"]]
        record.earliest = min(record.earliest, self.now - self.advancing)
        if op["kind"] == "child":
            name = f"{run.name}/{op['id']}"
            source = next(
                each for each in programs.operations(run.workflow["body"]) if each["id"] == op["id"]
            )
            self.runs.setdefault(name, Run(name, source, is_cancelled=run.is_cancelled))

    def call(self, run: Run, op: Op, call: Call) -> None:
        """Check that a call is neither needless nor forbidden, and record it."""
        record, is_current = run.records[op["id"]], call.execution == run.executions[-1].id
        earlier = [each for each in record.calls if each.failure != "transient"]
        twin = run.records.get(op.get("twin", ""))
        record.calls.append(call)
        if op.get("once") and earlier:
            run.repeats -= 1
            if run.repeats < 0:
                raise run.violation(
                    Invariant.ONCE,
                    "repeated",
                    f"{op['id']} has once, and was called again without an answer",
                )
        if not is_current:  # a paused process may still begin a call that can be repeated
            call.is_interrupted = True
        elif record.outcomes:
            text = f"{op['id']} was called again, although the run had seen {record.outcomes[0]!r}"
            raise run.violation(Invariant.ONCE, "repeated", text)
        elif any(not each.is_interrupted for each in earlier):
            raise run.violation(
                Invariant.ONCE,
                "dropped",
                f"{op['id']} was called again, and no fault had hit its first call",
            )
        elif run.is_cancelled and op["id"] not in run.before_cancel:
            raise run.violation(
                Invariant.ONCE, "after-cancel", f"{op['id']} began after the run was cancelled"
            )
        elif (
            twin
            and twin.outcomes
            and not twin.calls[-1].failure
            and len(programs.edits_of(run.workflow)) == 1
        ):
            raise run.violation(
                Invariant.QUESTIONS, "missing", f"{op['id']} replaces {op['twin']}, and ran unasked"
            )

    def saw(self, run: Run, execution: Execution, op: Op, outcome: Any) -> None:
        """Check the outcome that an execution has got for an operation."""
        record = run.records[op["id"]]
        if record.outcomes and record.outcomes != [outcome]:
            raise run.violation(
                Invariant.IDENTITY,
                "changed",
                f"{op['id']} was {record.outcomes[0]!r}, and now is {outcome!r}",
            )
        if not record.outcomes:
            self._check_first_outcome(run, op, outcome)
        record.outcomes = [outcome]
        execution.seen.add(op["id"])

    def _check_first_outcome(self, run: Run, op: Op, outcome: Any) -> None:
        record, kind, child = run.records[op["id"]], op["kind"], f"{run.name}/{op['id']}"
        if kind in ("sleep", "receive", "ask") and outcome is None:
            self._check_timeout(run, op, [op] if kind == "receive" else [])
            return
        allowed = {
            "step": lambda: [
                call.outcome
                for call in record.calls
                if not call.is_held and call.failure != "transient"
            ],
            "receive": lambda: [text for text, _ in run.inbox[:1]],
            "ask": lambda: record.answers,
            "child": lambda: (
                []
                if not self.has_ended(self.runs[child])
                else ["error" if self.runs[child].culprit else child]
            ),
            "race": lambda: [
                member["id"] for member in op["body"] if run.records[member["id"]].outcomes
            ],
            "fork": lambda: [[0, 1, 4, 9]],
            "sleep": lambda: [None],
            "connect": lambda: [None],
        }[kind]()
        if outcome not in allowed:
            invariant, check = (
                (Invariant.MESSAGES, "order")
                if kind == "receive"
                else (Invariant.IDENTITY, "foreign")
            )
            raise run.violation(
                invariant, check, f"{op['id']} got {outcome!r}; its own outcomes are {allowed}"
            )
        if kind == "receive":
            run.inbox.pop(0)
        elif kind == "race" and (winner := run.ops()[outcome])["kind"] == "sleep":
            receives = [member for member in op["body"] if member["kind"] == "receive"]
            self._check_timeout(
                run, winner, [each for each in receives if not run.records[each["id"]].outcomes]
            )

    def _check_timeout(self, run: Run, op: Op, receives: list[Op]) -> None:
        """Check that a wait has not ended early.

        It also must not have overtaken an answer, or a message for one of the receives.
        """
        record = run.records[op["id"]]
        deadline = record.earliest + run.ops(1, 0)[op["id"]]["hours"] - SLACK
        if self.now < deadline:
            text = f"{op['id']} ended {deadline + SLACK - self.now:g} hours early"
            raise run.violation(Invariant.IDENTITY, "early-timeout", text)
        if record.answers:
            raise run.violation(
                Invariant.MESSAGES, "lost-answer", f"{op['id']} timed out after it was answered"
            )
        if receives and run.inbox and run.inbox[0][1] < deadline:
            text = (
                f"{op['id']} expired, although {run.inbox[0][0]!r} had arrived before its deadline"
            )
            raise run.violation(Invariant.MESSAGES, "timer-overtakes", text)

    def has_ended(self, run: Run) -> bool:
        return (
            bool(run.executions)
            and not run.retry
            and (not run.pending() or run.culprit is not None)
        )

    def deadline(self, run: Run, op: Op) -> float:
        """Return the time by which a wait must end."""
        return run.records[op["id"]].latest + run.ops(0, 1)[op["id"]].get("hours", math.inf)

    def is_blocked(self, run: Run, op: Op) -> bool:
        """Report whether a pending operation waits for the plan's next events."""
        record, kind = run.records[op["id"]], op["kind"]
        if op["id"] not in run.executions[-1].reached or record.outcomes:
            return bool(run.held(op["id"])) and kind == "connect"
        if kind in ("step", "connect"):
            return bool(run.held(op["id"]))
        if kind == "child":
            child = self.runs[f"{run.name}/{op['id']}"]
            return (
                bool(child.executions)
                and not child.retry
                and (not self.has_ended(child) or bool(child.held()))
            )
        has_input = bool(record.answers or (kind == "receive" and run.inbox))
        return (
            kind in ("sleep", "receive", "ask")
            and not has_input
            and self.now < self.deadline(run, op)
        )
