# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Plays one plan of a crew."""

from __future__ import annotations

from hawserdb import HawserError
from model.crews import offline
from model.crews.director import Director
from model.crews.grammar import DISTURBING
from model.crews.observer import Observer
from model.crews.operator import CANARY, Operator
from model.crews.program import WOKE, Program
from model.crews.reference import Reference
from model.invariants import Invariant, Violation
from model.plans import Plan
from model.stage import Stage

DEFAULT_KEEP_LAST = 1000
MAX_MOVES = 2000  # after the last event


def play(plan: Plan, stage: Stage) -> None:
    program = Program(plan)
    reference = Reference(program.names, plan.get("keep_last", DEFAULT_KEEP_LAST))
    observer = Observer(stage, program, reference)
    director = Director(stage, program, reference, observer)
    operator = Operator(stage, program, reference, observer, director)

    operator.create_crew()
    for task in plan["tasks"]:
        operator.send(task)
    director.start()
    director.settle()
    for event in plan["events"]:
        operator.play(event)
        director.settle()
        observer.compare_history()
    if all(director.move(0) for _ in range(MAX_MOVES)):
        raise Violation(Invariant.PROGRESS, "endless", "the crew repeats its steps")
    is_disturbed = any(each["kind"] in DISTURBING or "without" in each for each in plan["events"])
    if not is_disturbed and not reference.repeatable:
        _check_result(program, reference)
        stage.count("crews without outsiders")

    director.stop()
    for name in program.names:
        operator.end_claim(name)
    _leave_records(stage)
    operator.await_retention()
    observer.compare_history()
    owned = Violation(Invariant.PROGRESS, "claim", "a killed worker keeps its claim")
    stage.until(lambda: owned if any(a["owner"] for a in observer.agents().values()) else None)
    offline.compare(stage, program, reference)


def _check_result(program: Program, reference: Reference) -> None:
    for name in program.members:
        result = sorted(entry for entry in reference.agents[name].content.log if entry != WOKE)
        if result != program.result(name):
            raise Violation(
                Invariant.TRANSPARENCY,
                "result",
                f"{name} has handled {result}, but {program.result(name)} without an operator",
            )


def _leave_records(stage: Stage) -> None:
    """Give the archive a pending message and a decided transaction."""
    stage.hawser.agent(CANARY).send("unread")
    for timeout in (0.2, 2, 10, 30):  # on a busy machine, a short deadline passes before the start
        try:
            stage.hawser.transact({CANARY: 1}, timeout=timeout)
        except HawserError as error:
            if error.code == "txn_aborted":  # no process votes
                return
            stage.note(f"the transaction fails: {error}")
    raise Violation(Invariant.PROGRESS, "transaction", "a transaction is not aborted")
