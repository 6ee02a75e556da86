# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Plays a program at its size and at ten times its size, and compares the costs."""

from __future__ import annotations

import collections
import contextlib
import runpy
import time
from collections.abc import Callable, Iterator
from typing import Any

import hawserdb
from hawserdb import durable
from model.costs.meter import Meter
from model.costs.program import HOUR, kind_of
from model.invariants import Invariant, Violation
from model.plans import Invalid, Plan
from model.stage import Stage

SCALE, MAX_GROWTH = 10, 15
TTL = 600  # seconds; no claim expires, even on a busy machine
# A worker may keep a waiting run for a time, to save replays. Before each of the events that come
# one by one, the plan gives the run GAP seconds to leave its worker. If a busy machine may have
# made the run wait there for over MAX_GAP, the worker has the right to drop the run, and the larger
# play is not charged for the next event.
GAP, MAX_GAP = 0.5, 1.0

Place = tuple[Any, ...]
Costs = collections.Counter[str]


def play(plan: Plan, stage: Stage) -> None:
    if not plan["parts"]:
        raise Invalid
    with (
        contextlib.closing(Meter(stage.node.url)) as meter,
        hawserdb.Hawser(meter.url, timeout=120) as client,
    ):
        driver = Driver(plan, stage, meter, client)
        small, _ = driver.measure(plan["size"])
        large, excused = driver.measure(SCALE * plan["size"])
    large -= excused
    # The larger play may have one more replay, because the time at which a waiting run leaves its
    # worker varies.
    small["operations"] += plan["size"] * len(plan["parts"])
    if exceeded := [
        name
        for name in ("operations", "requests", "bytes")
        if large[name] > MAX_GROWTH * small[name]
    ]:
        growth = ", ".join(f"{large[name] / small[name]:.0f} times the {name}" for name in exceeded)
        raise Violation(Invariant.COST, exceeded[0], f"{SCALE} times the size needs {growth}")


class Driver:
    """Ends the waits of the program in lockstep.

    It has a method for each kind of part that waits.
    """

    def __init__(self, plan: Plan, stage: Stage, meter: Meter, client: hawserdb.Hawser) -> None:
        self.plan, self.stage, self.meter, self.client = plan, stage, meter, client
        self.app = runpy.run_path(str(stage.folder / "app.py"), run_name="app")
        self.passed: dict[Place, float] = {}  # the monotonic time of each report
        self.held: set[Place] = set()
        self.children: dict[Place, str] = {}  # the id of each
        self.operations = 0  # that the worker has reached, including those in replays
        self.n, self.id, self.excused = 0, "", Costs()
        stage.listen(self.on_message)
        environment = {"HAWSER_URL": meter.url}
        threads = SCALE * plan["size"] + 2
        stage.python(
            "worker",
            "-m",
            "hawserdb.durable",
            "work",
            "app",
            "--threads",
            threads,
            "--ttl",
            TTL,
            env=environment,
        )

    def on_message(self, message: dict[str, Any]) -> None:
        if "holds" in message:
            self.held.add(place := tuple(message["holds"]))
            self.stage.hold(lambda: place not in self.held)
        else:
            self.passed[place := tuple(message["passed"])] = time.monotonic()
            self.children |= {place[:3]: place[4]} if "child" in place else {}
            self.operations = max(self.operations, message["operations"])

    def measure(self, n: int) -> tuple[Costs, Costs]:
        """Play the program at a size, and return its costs.

        Also return the part of the costs that a busy machine may have caused.
        """
        self.n, self.id, self.excused, before = n, f"size-{n}", Costs(), self.costs()
        self.app["main"].start(self.id, n, hawser=self.client)
        for index, part in enumerate(self.plan["parts"]):
            kind = kind_of(part, is_async="async" in self.plan)
            self.wait(f"part {index}", lambda index=index: (n, index) in self.passed)
            if drive := {
                "pause": self.pause,
                "messages": self.receive,
                "gather": self.gather,
                "children": self.join,
            }.get(kind):
                drive(part, index)
            self.stage.count(f"parts ({kind})")
        self.await_state(self.id, "done")
        costs = self.costs() - before
        self.stage.note(
            f"size {n}: {dict(costs)}, of which a busy machine excuses {dict(self.excused)}"
        )
        if not costs["requests"]:
            raise RuntimeError("the meter has recognised no request")
        return costs, self.excused

    def costs(self) -> Costs:
        return self.meter.read() + Costs(operations=self.operations)

    def wait(self, goal: str, is_reached: Callable[[], object]) -> None:
        violation = Violation(
            Invariant.PROGRESS, "part", f"the run of size {self.n} has not reached {goal}"
        )
        # A wait may include n operations.
        self.stage.until(lambda: None if is_reached() else violation, extra=self.n)

    def is_in(self, run_id: str, state: str) -> bool:
        status = durable.status(run_id, hawser=self.stage.hawser)
        return status.state == state and not status.owner

    def await_state(self, run_id: str, state: str) -> None:
        self.wait(f"the state {state!r} in {run_id}", lambda: self.is_in(run_id, state))

    def release(self, place: Place) -> None:
        self.wait(f"the call {place}", lambda: place in self.held)
        with self.stage.lock:
            self.held.remove(place)
            self.stage.lock.notify_all()

    def pause(self, part: dict[str, Any], _: int) -> None:
        if part.get("wait") == "sleep":
            self.await_state(self.id, "sleeping")
            self.stage.node.advance(HOUR)
        else:
            self.await_state(self.id, "waiting")
            durable.answer(self.id, "yes", hawser=self.client)

    def gather(self, _: dict[str, Any], index: int) -> None:
        """End the steps one by one.

        The number of saves for simultaneous outcomes depends on timing.
        """
        self.wait("all gathered steps", lambda: len(self.held) == self.n)
        for number in range(self.n):
            self.release(place := (self.n, index, number))
            self.wait(f"the result of {place}", lambda place=place: place in self.passed)

    def receive(self, part: dict[str, Any], index: int) -> None:
        with self.gate(part, index):
            self.deliver(
                part,
                index,
                lambda place: durable.send(self.id, f"message {place[2]}", hawser=self.client),
            )

    def join(self, part: dict[str, Any], index: int) -> None:
        places, wait = [(self.n, index, number) for number in range(self.n)], part.get("wait")

        def end(place: Place) -> None:
            if wait == "ask":
                durable.answer(self.children[place], "yes", hawser=self.client)
            elif not wait:
                self.release(place)
            elif place == places[0]:
                self.stage.node.advance(HOUR)
            self.await_state(self.children[place], "done")

        with self.gate(part, index):
            for place in places:
                self.wait(f"the child {place}", lambda place=place: place in self.children)
                if wait:
                    self.await_state(
                        self.children[place], "sleeping" if wait == "sleep" else "waiting"
                    )
            self.deliver(part, index, end)

    @contextlib.contextmanager
    def gate(self, part: dict[str, Any], index: int) -> Iterator[None]:
        """Take the run's slot during a block, so that the run sees its events together."""
        if "one_by_one" in part:
            yield
            return
        self.app["blocker"].start(f"blocker-{self.n}-{index}", self.n, index, hawser=self.client)
        self.wait("the blocker", lambda: (self.n, index) in self.held)
        yield
        self.release((self.n, index))

    def deliver(self, part: dict[str, Any], index: int, end: Callable[[Place], object]) -> None:
        """End the n waits of a part."""
        places = [(self.n, index, number) for number in range(self.n)]
        if "one_by_one" not in part:
            for place in places:
                end(place)
            return
        since = time.monotonic()
        for place in places:
            while (
                not (has_left := self.is_in(self.id, "sleeping")) and time.monotonic() < since + GAP
            ):
                time.sleep(GAP / 8)
            checked, before = time.monotonic(), self.costs()
            end(place)
            stayed_until = checked if has_left else time.monotonic()  # at the latest
            self.wait(f"the result of {place}", lambda place=place: place in self.passed)
            if min(stayed_until, self.passed[place]) > since + MAX_GAP:
                self.excused += self.costs() - before
                self.stage.count("events excused on a busy machine")
            since = self.passed[place]
