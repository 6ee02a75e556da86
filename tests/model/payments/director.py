# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Responds to the reports of a crew, and interrupts its payments."""

from __future__ import annotations

import itertools
import time
from collections.abc import Callable
from dataclasses import dataclass
from typing import Any

from model.invariants import Invariant, Violation
from model.payments.audit import State, require
from model.payments.crew import Crew, Report
from model.stage import Stage

MAX_IDLE = 1.0  # seconds; a step must return before its process can replace a lost claim
TTL = 60  # seconds, as in the workers; a killed process may get a claim that no event ends


@dataclass
class Order:
    """A payment that a member has not booked yet."""

    name: str
    by: str
    to: str
    amount: int
    stops: list[dict[str, str]]
    bookings: int = 0


class Director:
    """Lets the steps run while a plan waits for a condition."""

    def __init__(self, stage: Stage, crew: Crew) -> None:
        self._stage = stage
        self._crew = crew
        self._orders: list[Order] = []
        self._numbers = itertools.count(1)
        self._cuts: list[str] = []
        self._mark = 0  # which each member saves to show that it runs
        self._is_disturbed = False  # whether a stop has happened since the crew last settled
        self.held: str | None = None
        """The member whose steps stay at their beginning, where they do not vote."""
        self.spoiler: str | None = None
        """The member whose steps save a state that its check rejects."""
        self.rolled_back: set[str] = set()

    def add_order(self, order: dict[str, Any], kind: str = "order") -> None:
        name = f"{kind}-{next(self._numbers)}"
        stops = list(order.get("stops", []))
        self._orders.append(Order(name, order["by"], order["to"], order["amount"], stops))

    def until(self, goal: str, is_reached: Callable[[], object]) -> None:
        """Respond to reports until a condition holds."""

        def pending() -> Violation | None:
            for report in self._crew.waiting():
                self._respond(report)
            if is_reached():
                return None
            self._wake_served()
            return Violation(Invariant.PROGRESS, "stuck", f"this does not happen: {goal}")

        self._stage.until(pending, extra=TTL)

    def settle(self) -> dict[str, State]:
        """Wait until every order is booked and every member runs, and return the stored states."""
        self.until("the orders are booked", lambda: not self._orders)
        self._mark += 1
        marked: set[str] = set()

        def is_marked() -> bool:
            idle = [report for report in self._crew.waiting() if report.kind == "idle"]
            marked.update(each.agent for each in idle if each.value["mark"] == self._mark)
            marked.update(filter(self._has_saved_mark, self._crew.served))
            return marked == self._crew.members.keys()

        self.until("every member saves a step", is_marked)
        self._is_disturbed = False
        return {name: self._stage.hawser.agent(name).load() for name in self._crew.members}

    def cut(self) -> None:
        self._cuts.append(f"cut-{len(self._cuts)}")
        self._stage.node.cli("cut", "create", self._cuts[-1], *self._crew.members)

    def rollback(self, back: int = 0) -> None:
        self._stage.node.cli("cut", "rollback", self._cuts[-1 - back % len(self._cuts)])
        self.rolled_back.update(self._crew.members)

    def _has_saved_mark(self, name: str) -> bool:
        return self._stage.hawser.agent(name).load()["mark"] == self._mark

    def _wake_served(self) -> None:
        """Send a message to each served member that has a job. A payee sleeps until its vote."""
        wanted = {self.held, *(order.by for order in self._orders)}
        for name in self._crew.served:
            agent = self._stage.hawser.agent(name)
            if agent._inbox(0, 0) or agent.show().owner:
                continue
            if name in wanted or not self._has_saved_mark(name):
                agent.send("wake")

    def _respond(self, report: Report) -> None:
        if report.kind == "idle":
            self._assign(report)
        elif report.kind != "begin":
            self._crew.respond(report, self._interrupt(report))
        elif report.agent != self.held:
            self._crew.respond(report, "continue")

    def _assign(self, report: Report) -> None:
        """Give an idle step its next job, if there is one."""
        booked = {entry["name"] for entry in report.value["ledger"]}
        self._orders = [order for order in self._orders if order.name not in booked]
        order = next((order for order in self._orders if order.by == report.agent), None)
        is_due = report.agent == self.held or time.monotonic() > report.since + MAX_IDLE
        if order:
            job = {"name": order.name, "to": order.to, "amount": order.amount}
            self._crew.respond(report, "pay", order=job)
        elif is_due or report.agent in self._crew.served or report.value["mark"] != self._mark:
            kind = "spoil" if report.agent == self.spoiler else "rest"
            self._crew.respond(report, kind, mark=self._mark)

    def _interrupt(self, report: Report) -> str:
        """Play the stop that an order has at this report, and return the response."""
        for order in self._orders:
            if (report.kind, report.value) == ("booked", order.name):
                self._count_booking(order)
            for stop in order.stops:
                if order.name == report.value and stop["at"] == report.kind:
                    order.stops.remove(stop)
                    return self._play(order, stop["at"], stop["then"])
        return "continue"

    def _count_booking(self, order: Order) -> None:
        order.bookings += 1
        may_repeat = self._is_disturbed or order.name.startswith("careless")
        message = f"{order.by} repeats the step of {order.name} without a fault or a conflict"
        require(order.bookings == 1 or may_repeat, "repeated", message)

    def _play(self, order: Order, point: str, fault: str) -> str:
        self._is_disturbed = True
        self._stage.note(f"  {order.name} of {order.by} is {point}: {fault}")
        self._stage.count(f"{fault} when {point}")
        match fault:
            case "fail":
                return "fail"
            case "kill":
                self._crew.restart(order.by)
            case "kill_payee":
                self._crew.restart(order.to)
            case "cut":
                self.cut()
            case "rollback":
                self.rollback()
        return "continue"
