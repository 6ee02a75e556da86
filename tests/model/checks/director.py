# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Leaves runs unfinished, and checks them against the new code.

A worker of that code then replays each run.
"""

from __future__ import annotations

import collections
import json
from typing import Any

from hawserdb import durable
from model.invariants import Invariant, Violation
from model.plans import Invalid, Plan
from model.runs import programs
from model.runs.director import Director
from model.runs.reference import Run
from model.stage import Stage

CONTINUES, ADDED, ASKS, FAILS, UNCHECKED = (
    "continues",
    "runs an added step",
    "asks",
    "fails",
    "not checked",
)


class Reports:
    """Collects the operations that one process reports, by run and kind. No call ever returns."""

    def __init__(self, stage: Stage) -> None:
        self.stage, self.ops = stage, collections.defaultdict[tuple[str, str], set[str]](set)
        stage.listen(self.handle)

    def handle(self, message: dict[str, Any]) -> None:
        self.ops[message["run"], message["kind"]].add(message["op"])
        if message["kind"] == "call":
            self.stage.hold(lambda: False)

    def of(self, run: Run, kind: str) -> set[str]:
        with self.stage.lock:
            return set(self.ops[run.name, kind])


def play(plan: Plan, stage: Stage) -> None:
    if not programs.is_sound(plan):
        raise Invalid
    director = Director(plan, stage)
    director.workers.fill()
    for event in plan["events"]:
        director.apply(event)
        director.session.settle()
    director.workers.stop_all("terminate")
    runs = [
        run
        for run in director.session.runs()
        if durable.status(run.id, hawser=stage.hawser).state not in ("done", "cancelled")
    ]
    verdicts = _check(stage, runs)
    if plan.get("enclosed"):
        _require_no_prediction(stage, runs, verdicts)
        return
    for run in runs:
        _make_due(stage, run)
    reports = Reports(stage)
    command = ["-m", "hawserdb.durable", "work", "app", "--ttl", 120, "--threads", 100]
    stage.python("new worker", *command, cwd="v1", env={"VERSION": "1"})
    for run in runs:
        stage.until(lambda run=run: _compare(stage, run, verdicts[run.id], reports), extra=10)


def _check(stage: Stage, runs: list[Run]) -> dict[str, str]:
    """Run the check in a process of the new code, and return the verdicts by run id."""

    def running() -> Violation | None:
        if calls := [op for run in runs for op in reports.of(run, "call")]:
            raise Violation(Invariant.VERDICTS, "called", f"the check has called {calls}")
        return (
            Violation(Invariant.VERDICTS, "endless", "the check does not end")
            if process.is_alive
            else None
        )

    reports, before = (
        Reports(stage),
        [(agent.name, agent.version) for agent in stage.hawser.agents("runs")],
    )
    process = stage.python("check", "checker.py", cwd="v1", env={"VERSION": "1"})
    stage.until(running, extra=10)
    if process.code:
        raise Violation(Invariant.VERDICTS, "crashed", process.output()[-2000:])
    if before != [(agent.name, agent.version) for agent in stage.hawser.agents("runs")]:
        raise Violation(Invariant.VERDICTS, "wrote", "the check has changed a run")
    findings = json.loads((stage.folder / "v1/findings.json").read_text())
    stage.note(f"check {findings}")
    return {run: verdict for run, _, verdict, _ in findings}


def _require_no_prediction(stage: Stage, runs: list[Run], verdicts: dict[str, str]) -> None:
    """The check cannot know whether the records inside an unfinished step fit the new code.

    The reason is that the check calls no step.
    """
    for run in runs:
        if durable.status(run.id, hawser=stage.hawser).questions:
            if verdicts[run.id] != UNCHECKED:
                raise Violation(
                    Invariant.VERDICTS,
                    "guessed",
                    f"{run.name} asks inside a step, and has {verdicts[run.id]!r}",
                )
            stage.count(f"verdict: {UNCHECKED}")


def _make_due(stage: Stage, run: Run) -> None:
    """Make the next worker replay a run, without ending any of its waits."""
    if durable.status(run.id, hawser=stage.hawser).state == "failed":
        durable.retry(run.id, hawser=stage.hawser)
        return
    with stage.hawser.agent(f"runs/{run.id}").claim(ttl=120) as own:
        state = own.load()
        state.pop("waits", None)
        own.save(state, labels={"run": "open", "workflow": state["workflow"]})


def _compare(stage: Stage, run: Run, verdict: str, reports: Reports) -> Violation | None:
    status, ops = durable.status(run.id, hawser=stage.hawser), run.ops()
    reached, seen, called = (reports.of(run, kind) for kind in ("reach", "saw", "call"))
    losers = {member["id"] for op in ops.values() if op["kind"] == "race" for member in op["body"]}
    undecided = {name for name in reached - seen - called - losers if ops[name]["kind"] == "step"}
    if status.state == "failed":
        allowed = {FAILS}
    elif any(text[:-1] not in ops and not text.endswith("or: again") for text in status.questions):
        allowed = {ASKS}
    elif status.state != "open" or (called and not undecided):
        allowed = _harmless_verdicts(run, reached, is_asking=bool(status.questions))
    else:
        return Violation(
            Invariant.PROGRESS, "stuck", f"{run.name} has not ended its replay: {status}"
        )
    if verdict in allowed:
        stage.count(f"verdict: {verdict}")
        return None
    # The world can hold calls, but no spawn, child or message. A verdict does not cover the code
    # behind their new outcomes.
    passed = {
        name
        for name in reached
        if ops[name].get("spawn") or (name in seen and ops[name]["kind"] in ("child", "receive"))
    }
    has_passed = (
        any(not run.records[name].outcomes for name in passed) or "RunFailed" in status.reason
    )
    # The check continues the other branches.
    is_in_doubt = any(text.endswith("or: again") for text in status.questions)
    if (has_passed and verdict in (CONTINUES, ADDED)) or (
        (has_passed or is_in_doubt) and _has_branches(run)
    ):
        stage.count("verdicts that the worker has overtaken")
        return None
    return Violation(
        Invariant.VERDICTS,
        "differs",
        f"{run.name} has the verdict {verdict!r}, not {allowed}: {status}",
    )


def _harmless_verdicts(run: Run, reached: set[str], *, is_asking: bool) -> set[str]:
    """Return the verdicts that fit a replay without a question or an error."""
    before = {name for execution in run.executions for name in execution.reached}
    ended = {name for name, record in run.records.items() if record.outcomes}
    has_branches = _has_branches(run)
    if reached <= ended or (before <= reached and not has_branches):
        return {CONTINUES}
    if reached - before and ended - reached and not (is_asking and has_branches):
        return {ADDED}
    return {CONTINUES, ADDED}  # a shutdown may have stopped an operation before its first save


def _has_branches(run: Run) -> bool:
    return any(op["kind"] in ("gather", "pool", "race") for op in run.ops().values())
