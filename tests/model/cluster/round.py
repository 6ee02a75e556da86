# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""One round: it starts runs and injects faults for some seconds, and then checks all runs."""

from __future__ import annotations

import collections
import contextlib
import json
import random
import time
from collections.abc import Callable
from concurrent.futures import Future, wait
from typing import Any

from hawserdb import Hawser
from hawserdb._tasks.calls import in_thread
from model.cluster import programs
from model.cluster.checks import Owners, check_failures, check_invariants, check_run
from model.cluster.faults import Faults
from model.cluster.history import World
from model.cluster.person import Person
from model.cluster.processes import NODES, TEAMS, Processes
from model.cluster.workflows import workflows
from model.node import age
from model.stage import Stage

MAX_ACTIVE = 8  # runs
STALL = 180  # seconds without a call after which unfinished runs are stuck


class Round:
    def __init__(self, seed: int, stage: Stage, stack: contextlib.ExitStack) -> None:
        self.seed, self.stage, self.stack = seed, stage, stack
        self.background: list[Future[None]] = []
        self.world, self.processes = World(seed, stage), Processes(stage)
        for name in NODES:
            self.processes.start(name)
        if stage.is_aged:
            age(self.processes.endpoints)
        for name in TEAMS:
            self.processes.start(name)
        self.hawser = stack.enter_context(Hawser(self.processes.url, timeout=120))
        self.person = stack.enter_context(
            contextlib.closing(Person(self.world, self.hawser, self.processes.exits))
        )
        self.faults = Faults(seed, self.world, self.processes)
        self.programs: dict[str, list[programs.Node]] = {}
        self.coupons: dict[str, str] = {}  # the argument that only the new code accepts
        self.results: dict[str, list[str]] = {}

    def in_background(
        self, function: Callable[..., None], *args: Any, stop: Callable[[], None]
    ) -> None:
        self.background.append(future := in_thread(function, *args))
        self.stack.callback(wait, [future])
        self.stack.callback(stop)

    def play(self, seconds: float) -> None:
        self.hawser.agent("runs-begin").save({})
        with self.hawser.watch() as events:
            self.hawser.agent("runs-begin").save({}, overwrite=True)
            cursor = next(events).cursor
        self.start_runs()
        with self.world.lock:
            assert self.world.lock.wait_for(lambda: self.world.receipts, STALL), (
                "no worker has started"
            )
        self.in_background(self.faults.disturb_nodes, stop=self.faults.ended.set)
        for team in set(TEAMS.values()):
            self.in_background(self.faults.disturb_workers, team, stop=self.faults.ended.set)
        self.drive_runs(time.monotonic() + seconds)
        for faults in self.background:
            faults.result()
        self.check_results(self.grants(cursor))
        self.processes.check()
        self.stage.count("runs", len(self.programs))
        self.stage.count("runs with a new argument", len(self.coupons))

    def drive_runs(self, end: float) -> None:
        """Start runs until a time, then end the faults and wait until all runs have finished."""
        calls, last_call = 0, end
        while unfinished := self.programs.keys() - self.results.keys():
            if calls != self.world.receipts:  # a starved machine is slow, but makes progress
                calls, last_call = self.world.receipts, max(end, time.monotonic())
            is_progressing = time.monotonic() < min(last_call + STALL, end + 10 * STALL)
            if not is_progressing:
                self.processes.abort_workers()
            assert is_progressing, str(
                {run: self.hawser.agent(f"runs/{run}").load() for run in unfinished}
            )
            self.processes.check()
            self.stage.check()
            for future in filter(Future.done, self.background):
                future.result()
            for run in unfinished:
                self.poll(run)
            if time.monotonic() < end:
                self.start_runs()
            else:
                self.faults.ended.set()
            time.sleep(0.1)
        self.faults.ended.set()

    def start_runs(self) -> None:
        while len(self.programs) - len(self.results) < MAX_ACTIVE:
            number = len(self.programs)
            run, team, is_async = f"r{number}", ["pair", "solo"][number % 2], number % 3 > 0
            self.programs[run] = programs.generate(random.Random(f"{self.seed} {number}"), is_async)
            if team == "pair" and number % 10 in (2, 6):
                self.coupons[run] = f"c{number}"
            keywords = {"coupon": self.coupons[run]} if run in self.coupons else {}
            workflows(team)[is_async].start(run, self.programs[run], hawser=self.hawser, **keywords)

    def poll(self, run: str) -> None:
        """Collect the result of a run, or answer its questions."""
        with self.world.lock:
            for history in self.world.runs[run].values():
                check_invariants(history)
        agent = self.hawser.agent(f"runs/{run}")
        found = agent.show()
        if not found.version or found.version.labels["run"] == "open" or found.owner:
            return
        state = agent.load(version=found.version.number)
        assert programs.SECRET not in json.dumps(state), f"{run} has recorded a secret"
        if "result" in state:
            self.results[run] = state["result"]
            with self.world.lock:
                check_failures(run, state["steps"], self.world.runs[run])
        else:
            self.person.answer(run, state)

    def check_results(self, grants: dict[str, list[tuple[float, int]]]) -> None:
        with self.world.lock:
            for run, program in self.programs.items():
                final = dict(item.split("=", 1) for item in self.results[run])
                assert final.pop("coupon", None) == self.coupons.get(run), (
                    f"{run} has lost its new argument"
                )
                owners = Owners(grants[f"runs/{run}"], self.processes.killed, self.processes.exits)
                check_run(run, program, final, self.world.runs[run], owners)

    def grants(self, cursor: str) -> dict[str, list[tuple[float, int]]]:
        """Return the time and the process of each claim, by run."""
        found = collections.defaultdict(list)
        self.hawser.agent("runs-end").save({})
        with self.hawser.watch(after=cursor) as events:
            while (event := next(events)).name != "runs-end":
                if event.kind == "CLAIM_GRANTED":
                    found[event.name].append(
                        (event.time.timestamp(), int(event.instance.split("-")[-2]))
                    )
        return found
