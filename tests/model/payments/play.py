# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Plays the events of one plan, and audits the books after each."""

from __future__ import annotations

import itertools
import json
from concurrent.futures import Future, ThreadPoolExecutor
from typing import Any

from hawserdb import Aborted, NotFound
from model.invariants import Invariant, Violation
from model.payments import audit
from model.payments.crew import Crew, Report
from model.payments.director import Director
from model.plans import Invalid, Plan
from model.stage import Stage

Event = dict[str, Any]

TIMEOUT = 300  # seconds; no transfer may expire on a busy machine
MAX_BURST = 32


def play(plan: Plan, stage: Stage) -> None:
    for event in plan["events"]:
        for part in event.get("orders", [event]):
            if any(part[key] not in plan["members"] for key in ("by", "to") if key in part):
                raise Invalid
    callers = ThreadPoolExecutor(MAX_BURST)
    try:
        crew = Crew(stage, plan["members"], plan.get("served", []), plan.get("stored", []))
        player = _Player(stage, crew, callers)
        for event in plan["events"]:
            player.play(event)
    finally:
        callers.shutdown(wait=False)  # after a violation, their calls end with the plan's process


class _Player:
    def __init__(self, stage: Stage, crew: Crew, callers: ThreadPoolExecutor) -> None:
        self._stage = stage
        self._crew = crew
        self._callers = callers
        self._director = Director(stage, crew)
        self._numbers = itertools.count(1)
        self._known: set[str] = set()  # the commits that any audit has seen
        self._halves: set[str] = set()
        for name in crew.members:
            stage.hawser.agent(name).save(audit.START)
            crew.start(name)
        self._director.cut()
        self._states = self._director.settle()

    def play(self, event: Event) -> None:
        self._stage.note(json.dumps(event))
        self._stage.count(event["kind"])
        getattr(self, "_" + event["kind"])(event)
        self._audit()

    def _audit(self) -> None:
        states = self._director.settle()
        rolled_back = self._director.rolled_back
        for name, state in states.items():
            audit.check_books(name, state)
            if name not in rolled_back:
                audit.check_growth(name, self._states[name], state)
            warnings = audit.warnings_in(self._crew.new_output(name))
            audit.require(not warnings, "warning", f"a correct step of {name} causes {warnings}")
            self._known.update(receipt["txn"] for receipt in state["receipts"])
        halves = audit.halves(states)
        if rolled_back:
            audit.check_findings(halves, self._known, self._stage.node.findings())
            self._stage.count("half-undone commits", len(halves - self._halves))
        else:
            audit.require(halves == self._halves, "lost", f"one participant lacks {halves}")
        self._states = states
        self._halves = halves
        rolled_back.clear()

    def _pay(self, event: Event) -> None:
        for order in event["orders"]:
            self._director.add_order(order)

    def _cut(self, _: Event) -> None:
        self._director.cut()

    def _rollback(self, event: Event) -> None:
        self._director.rollback(event.get("back", 0))

    def _deploy(self, event: Event) -> None:
        name = event["by"]
        if receipts := self._states[name]["receipts"]:
            self._crew.restart(name, rejected=receipts[-1]["txn"])
            self._director.rolled_back.add(name)

    def _careless(self, event: Event) -> None:
        name = event["by"]
        self._director.add_order(event, "careless")
        latest = self._director.settle()[name]["latest"][0]
        audit.require(
            latest["order"] == "seen", "reference", f"{name} has lost a write to {latest}"
        )

    def _spoil(self, event: Event) -> None:
        name = event["by"]
        self._director.spoiler = name
        self._director.settle()
        self._director.spoiler = None
        transfer = self._begin_transfer(event)
        self._director.until("the transfer is decided", transfer.done)
        error = transfer.exception()
        message = (
            f"the check of {name} rejects its state, but a transfer ends with {error or 'a commit'}"
        )
        audit.require(isinstance(error, Aborted) and error.agent == name, "vote", message)
        self._crew.restart(name)

    def _burst(self, event: Event) -> None:
        name, count = event["by"], event["count"]
        before = len(self._states[name]["receipts"])
        self._director.held = name
        self._director.until("a step begins", lambda: self._beginning(name))
        transfers = [self._begin_transfer(event) for _ in range(count)]

        def has_all() -> bool:
            report = self._beginning(name)
            if report is None:
                return False
            seen = len(report.value["receipts"]) - before
            if seen not in (0, count):
                message = f"{name} begins a step after {seen} of {count} queued transfers"
                raise Violation(Invariant.PROGRESS, "round", message)
            self._crew.respond(report, "return")
            return seen == count

        self._director.until("a step sees the burst", has_all)
        self._director.held = None
        for transfer in transfers:
            transfer.result()

    def _beginning(self, name: str) -> Report | None:
        reports = (each for each in self._crew.waiting() if each.agent == name)
        return next((report for report in reports if report.kind == "begin"), None)

    def _begin_transfer(self, event: Event) -> Future[Any]:
        """Begin a transfer from outside the crew, and wait until the cluster has queued it."""
        hawser, txn = self._stage.hawser, f"transfer-{next(self._numbers)}"
        amount = event["amount"]
        changes = {event["by"]: {"change": -amount}, event["to"]: {"change": amount}}
        transfer = self._callers.submit(hawser.transact, changes, id=txn, timeout=TIMEOUT)

        def has_begun() -> bool:
            try:
                hawser.show_transaction(txn)
            except NotFound:
                return False
            return True

        self._director.until(f"{txn} begins", has_begun)
        return transfer
