# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Plays the rounds of one plan, and audits the books after each."""

from __future__ import annotations

import contextlib
import itertools
import json
from concurrent.futures import Future, ThreadPoolExecutor
from dataclasses import dataclass
from threading import Lock
from typing import Any

from leases import end_lease, holders

from hawserdb import NotFound
from model.invariants import Invariant, Violation
from model.plans import Plan
from model.stage import Stage
from model.wallets.books import Job, Op, State, walk
from model.wallets.grammar import UNIT
from model.wallets.workers import Office, Workers

Call = dict[str, Any]

DEPOSIT = 7 * UNIT
TIMEOUT = 300  # seconds; no deposit may expire on a busy machine
TXN_TIMEOUT = 10  # seconds for which a transaction of the workers may delay the others
MAX_FAULTS = 16  # at a time; each holds one call of the world


@dataclass(eq=False)
class Stop:
    """A fault that happens once, when an operation reaches a point."""

    job: Job
    op: Op
    at: str
    then: str
    cards: str = ""

    def matches(self, call: Call) -> bool:
        if call["at"] != self.at:
            return False
        if self.at == "vote":  # equal payments have equal payloads, so a vote names no operation
            return call["agent"] == self.op["to"] and call["value"] == self.op["amount"]
        return call["value"] == self.op["id"]


def play(plan: Plan, stage: Stage) -> None:
    faults = ThreadPoolExecutor(MAX_FAULTS)
    try:
        player = _Player(plan, stage, faults)
        for each in plan["rounds"]:
            player.play(each)
    finally:
        faults.shutdown(wait=False)  # after a violation, their calls end with the plan's process


class _Player:
    def __init__(self, plan: Plan, stage: Stage, faults: ThreadPoolExecutor) -> None:
        self._plan = plan
        self._stage = stage
        self._faults = faults
        self._numbers = itertools.count(1)
        self._stops: list[Stop] = []  # guarded by the stage's lock, like _playing
        self._playing: list[Future[None]] = []
        self._operator = Lock()  # guards the office and _cut
        self._cut = ""  # the cut to which the current round has yet to roll back
        self._office = Office(stage.hawser)
        addresses = {"HAWSER_URL": stage.node.url, "HAWSER_ENDPOINTS": stage.node.endpoint}
        self._workers = Workers(stage, addresses)
        stage.listen(self._respond)
        for name in plan["members"]:
            self._office.create(name)
            self._start(name, name)

    def _start(self, name: str, like: str) -> None:
        mode = "serve" if like in self._plan.get("served", []) else "run"
        self._workers.add(name, self._plan["members"][like], mode, name)

    def play(self, round_: dict[str, Any]) -> None:
        with self._operator:  # a cut must contain all messages of the round
            jobs = [self._office.number(job) for job in round_["jobs"]]
            for job in jobs:
                self._stage.note(json.dumps(job))
                with self._stage.lock:
                    self._stops += [
                        Stop(job, op, **stop)
                        for op in walk(job["ops"])
                        for stop in op.get("stops", [])
                    ]
                self._office.send(job)
        self._audit()
        if self._cut:
            self._roll_back()
            self._audit()

    def _audit(self) -> None:
        states: dict[str, State] = {}

        def pending() -> Violation | None:
            self._workers.check()
            if self._is_undisturbed() and self._operator.acquire(blocking=False):
                try:
                    states.update(self._office.final_states() or {})
                finally:
                    self._operator.release()
            if states and self._is_undisturbed():
                return None
            states.clear()
            return Violation(Invariant.PROGRESS, "stuck", "the jobs of a round do not finish")

        self._stage.until(pending, extra=6 * TXN_TIMEOUT)
        with self._stage.lock:
            self._stops.clear()
        for violation in self._office.books.violations(states):
            raise violation

    def _is_undisturbed(self) -> bool:
        """Report whether all faults have ended, and raise the error of one that has failed."""
        with self._stage.lock:
            return all(fault.done() and fault.result() is None for fault in self._playing)

    def _respond(self, call: Call) -> dict[str, bool]:
        """Hold a call of a worker for as long as its fault takes."""
        stop = next((stop for stop in self._stops if stop.matches(call)), None)
        if stop is None:
            return {"fail": False}
        self._stops.remove(stop)
        self._stage.note(f"  {stop.then} at {stop.at!r} of operation {stop.op['id']}")
        self._stage.count(f"{stop.then} at {stop.at}")
        fault = self._faults.submit(self._disturb, stop)
        self._playing.append(fault)
        fault.add_done_callback(self._notify)
        self._stage.hold(fault.done)
        return {"fail": stop.then == "fail"}

    def _notify(self, _: Future[None]) -> None:
        with self._stage.lock:
            self._stage.lock.notify_all()

    def _disturb(self, stop: Stop) -> None:
        name = stop.job["by"]
        match stop.then:
            case "kill":
                self._workers.restart(name)
                self._end_claim(name)
            case "evict":
                self._end_claim(name)
            case "deposit":
                payload = {"change": DEPOSIT, "cards": stop.cards}
                self._stage.hawser.transact({name: payload}, timeout=TIMEOUT)
                with self._operator:
                    self._office.books.commit(name, DEPOSIT)
            case "fork":
                self._fork(stop.job)
            case "cut":
                with self._operator:
                    self._cut = f"cut-{next(self._numbers)}"
                    self._stage.node.cli("cut", "create", self._cut, *self._office.books.accounts)
            case "rollback":
                self._roll_back()

    def _end_claim(self, name: str) -> None:
        for holder in holders(self._stage.hawser, name):
            with contextlib.suppress(NotFound):  # the lease has just ended
                end_lease(self._stage.hawser, holder["lease"])

    def _roll_back(self) -> None:
        with self._operator:
            if self._cut:
                self._stage.node.cli("cut", "rollback", self._cut)
                self._stage.count("rollbacks")
                self._cut = ""

    def _fork(self, job: Job) -> None:
        """Fork an agent in the middle of a job, and give the fork an equal job."""
        with self._operator:
            name = f"fork-{next(self._numbers)}"
            self._stage.node.cli("agent", "fork", job["by"], name)
            state = self._stage.hawser.agent(name).load()
            effects = json.loads(self._stage.node.cli("effect", "list", name, "-o", "json"))
            if state["open"] and any(each["state"] == "open" for each in effects):
                return  # whether the fork pays too depends on which agent finishes the effect first
            self._office.books.open(name, state)
            if state["open"]:
                inherited = {each["id"] for each in effects if each["state"] == "done"}
                self._office.books.book({**state["open"], "by": name}, inherited)
            self._office.send(self._office.number({**job, "by": name}))
        self._start(name, job["by"])
