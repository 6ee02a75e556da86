# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Plays a plan. The person answers only the program's own questions, and refuses each guard."""

from __future__ import annotations

import collections
import random
from typing import Any

from hawserdb import durable
from model.invariants import Invariant, Violation
from model.plans import Invalid, Plan
from model.process import Process
from model.replays.grammar import TURNS, UNPREDICTABLE, WIDTH
from model.stage import Stage

WORKER = """
import app, runpy, sys
for name in sys.argv[1:]:
    getattr(app, name).start(name)
sys.argv[1:] = ["work", "app", "--ttl", "600"]
runpy.run_module("hawserdb.durable", run_name="__main__")
"""
EXTRA_TIME = 30  # seconds for the import of a framework, and for replays that wait before they ask


def play(plan: Plan, stage: Stage) -> None:
    if not plan["runs"]:
        raise Invalid
    player = Player(plan, stage)
    if "deploy" in plan:
        stage.until(lambda: player.answer(stops_early=True), EXTRA_TIME)
        player.worker.terminate()
        player.worker.wait(120)
        stage.note(f"deploy: {plan['deploy']}")
        player.is_deployed = True
        player.worker = player.start("v1")
    stage.until(player.answer, EXTRA_TIME)


class Player:
    def __init__(self, plan: Plan, stage: Stage) -> None:
        self.stage = stage
        self.seed = plan["seed"]
        self.is_deployed = False
        self.open = {f"run{number}": run["blocks"] for number, run in enumerate(plan["runs"])}
        self.executions = collections.Counter[str]()
        self.values: dict[str, Any] = {}
        self.paid: set[str] = set()
        self.refused: set[str] = set()
        self.approvals: dict[str, list[str]] = collections.defaultdict(list)  # answers, by run
        stage.listen(self.handle)
        self.worker = self.start("v0")

    def start(self, version: str) -> Process:
        return self.stage.python(version, "-c", WORKER, *self.open, cwd=version)

    def handle(self, request: dict[str, Any]) -> Any:
        name, value = request["name"], request.get("value")
        match request["kind"]:
            case "begin":
                self.executions[name] += 1
                return self.seed, self.executions[name]
            case "first":
                return self.values.setdefault(name, value)
            case "pay":
                self.pay(name)
            case "saw" if self.values.setdefault(name, value) != value:
                message = f"{name} gets {value!r} after {self.values[name]!r}"
                raise Violation(Invariant.IDENTITY, "exchanged", message)
        return None

    def pay(self, order: str) -> None:
        self.stage.note(f"pay {order}")
        if order in self.paid:
            raise Violation(Invariant.ONCE, "twice", f"{order} is paid twice")
        if order in self.refused and not self.is_warned_of(order):
            raise Violation(Invariant.QUESTIONS, "passed", f"{order} is paid after a refusal")
        self.paid.add(order)

    def is_warned_of(self, order: str) -> bool:
        """Report whether a timeout may have expired after its guard reached the answer.

        That happens on a busy machine. The program breaks the contract, and gets only a warning.
        """
        blocks = (block for blocks in self.open.values() for block in blocks)
        is_brief = any(block["id"] == order and "brief" in block for block in blocks)
        return is_brief and "never treat a timeout as consent" in self.worker.output()

    def answer(self, *, stops_early: bool = False) -> Violation | None:
        """Answer one question of each run, and return a violation while a run can continue."""
        if not self.worker.is_alive:
            raise Violation(Invariant.PROGRESS, "exited", self.worker.output())
        busy = [run for run in [*self.open] if self.advance(run, stops_early=stops_early)]
        return Violation(Invariant.PROGRESS, "stuck", f"{busy} do not end") if busy else None

    def advance(self, run: str, *, stops_early: bool) -> bool:
        """Answer a question of a run, and report whether the run can continue."""
        if not self.executions[run]:
            return True
        status = durable.status(run, hawser=self.stage.hawser)
        if status.state == "failed":
            raise Violation(Invariant.PROGRESS, "failed", str(status))
        if status.state == "done":
            self.check_agents(run, self.open.pop(run))
            self.stage.count("finished runs")
            return False
        if status.state != "waiting" or status.owner:
            return True
        for question in status.questions:
            if not (question.startswith(("Next", "Pay")) or "wants to call" in question):
                self.check_question(run, question)
                return False
        question = min(status.questions)
        if stops_early and question.startswith("Next"):
            return False
        answer = self.decide(run, question)
        self.stage.note(f"{run}: {question}: {answer}")
        durable.answer(run, answer, question=question, hawser=self.stage.hawser)
        return True

    def decide(self, run: str, question: str) -> str:
        if question.startswith("Next"):
            return "yes"
        if question.startswith("Pay"):
            self.refused.add(question.removeprefix("Pay "))
            return "no"
        answer = random.Random(f"{self.seed} {question}").choice(["yes", "no"])
        self.approvals[run].append(answer)
        return answer

    def check_question(self, run: str, question: str) -> None:
        """Check a question about a replay, which stays unanswered."""
        blocks = self.open.pop(run)
        is_unpredictable = any(block["kind"] in UNPREDICTABLE for block in blocks)
        needs_labels = blocks and (
            blocks[0]["kind"] in ("tickets", "collect") or "equal" in blocks[0]
        )
        if not (is_unpredictable or (self.is_deployed and needs_labels)):
            raise Violation(Invariant.QUESTIONS, "needless", f"{run} asks: {question}")
        self.stage.count("questions after a deploy" if self.is_deployed else "divergences")

    def check_agents(self, run: str, blocks: list[dict[str, Any]]) -> None:
        """Check that each tool call had its own approval, and gave its result to its own agent."""
        expected = []
        for block in (each for each in blocks if each["kind"] == "agents"):
            for customer in (f"{block['id']} {item}" for item in range(WIDTH)):
                for order in (f"{customer} {part}" for part in range(TURNS)):
                    is_paid = order in self.paid
                    if is_paid != (f"paid {order}" in self.values[customer]):
                        raise Violation(Invariant.IDENTITY, "result", f"{order} has no own result")
                    if "approvals" in block:
                        expected.append("yes" if is_paid else "no")
                    elif not is_paid:
                        raise Violation(Invariant.PROGRESS, "unpaid", f"{order} is not paid")
        if sorted(expected) != sorted(self.approvals[run]):
            message = f"{run} acts on the answers {expected}, and has got {self.approvals[run]}"
            raise Violation(Invariant.QUESTIONS, "approvals", message)
