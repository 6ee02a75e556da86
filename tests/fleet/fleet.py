# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""A fleet of agents, and the measurement of one event in it."""

from __future__ import annotations

import contextlib
import math
import time
from collections.abc import Iterator
from dataclasses import dataclass

from nodes import Nodes
from workers import Counts, Worker, cpu_seconds, megabytes, run_once

CALM = 4.0  # seconds without a start, after which a complete fleet counts as settled
POLL = 0.25  # seconds


@dataclass
class Limits:
    """What one event may cause. None means that the figure is only reported."""

    starts: int | None = 0
    elections: int | None = 0


class Fleet:
    """The workers of one trial. ``misses`` lists the limits that its events have exceeded."""

    def __init__(self, nodes: Nodes, runner: str) -> None:
        self.nodes, self._runner = nodes, runner
        self.workers: list[Worker] = []
        self.misses: list[str] = []
        self._settled_at: float | None = None

    def create(self, agents: int) -> None:
        run_once(self.nodes, "create", agents)

    def begin_outage(self, agents: int) -> None:
        """Let the model fail, and make the live agents due. A Go worker does both itself."""
        self.send("outage")
        if self._runner in ("python", "typescript"):
            run_once(self.nodes, "wake", agents)

    def add_workers(self, agents: range, processes: int) -> list[Worker]:
        """Start processes that divide the agents among them."""
        size = math.ceil(len(agents) / processes)
        before = len(self.workers)
        for part in range(processes):
            own = agents[part * size : (part + 1) * size]
            self.workers.append(Worker(self.nodes, f"worker{len(self.workers)}", self._runner, own))
        return self.workers[before:]

    def living(self) -> list[Worker]:
        return [worker for worker in self.workers if worker.process.poll() is None]

    def counts(self) -> Counts:
        return Counts(*map(sum, zip(Counts(), *(w.counts for w in self.workers), strict=True)))

    def send(self, command: str) -> None:
        for worker in self.living():
            worker.send(command)

    def settle(self, agents: int, seconds: float) -> None:
        """Wait until all agents run and none starts. They must all run within ``seconds``."""
        end = time.monotonic() + seconds
        changed_at, before = time.monotonic(), Counts(starts=-1)
        while True:
            counts = self.counts()
            if counts.starts != before.starts or counts.active != agents:
                changed_at, before = time.monotonic(), counts
            if changed_at > end:
                self.misses.append(f"{counts.active} of {agents} agents run after {seconds:g} s")
                return
            if time.monotonic() - changed_at >= CALM:
                self._settled_at = changed_at
                return
            time.sleep(POLL)

    def await_steps(self, steps: int, seconds: float) -> None:
        """Wait for further steps, because agents can keep their claims and still be stuck."""
        end = time.monotonic() + seconds
        before = self.counts().steps
        while (made := self.counts().steps - before) < steps:
            if time.monotonic() > end:
                self.misses.append(f"{made} of {steps} steps after {seconds:g} s")
                return
            time.sleep(POLL)

    def await_twins(self, agents: int, seconds: float) -> None:
        end = time.monotonic() + seconds
        while (instances := self.nodes.instances()) < 2 * agents:
            if time.monotonic() > end:
                self.misses.append(f"{instances} of {2 * agents} instances report")
                return
            time.sleep(1)

    @contextlib.contextmanager
    def event(self, name: str, limits: Limits) -> Iterator[None]:
        """Print what a block costs, and compare that with the limits."""
        term, counts, self._settled_at = self.nodes.term(), self.counts(), None
        began, cpu = time.monotonic(), {pid: cpu_seconds(pid) for pid in self._pids()}
        yield
        took = time.monotonic() - began
        cores = {pid: (cpu_seconds(pid) - cpu.get(pid, 0)) / took for pid in self._pids()}
        starts, elections = self.counts().starts - counts.starts, self.nodes.term() - term
        figures = [f"{starts} starts", f"{elections} elections"]
        figures.append(f"{self.counts().steps - counts.steps} steps in {took:.0f} s")
        if self._settled_at:
            figures.append(f"all run after {self._settled_at - began:.1f} s")
        for group, pids in (("nodes", self._node_pids()), ("workers", self._worker_pids())):
            used, memory = sum(cores[pid] for pid in pids), sum(map(megabytes, pids))
            figures.append(f"{group} {used:.2f} cores and {memory} MB")
        print(f"  {name}: {', '.join(figures)}", flush=True)
        if limits.starts is not None and starts > limits.starts:
            self.misses.append(f"{name}: {starts} starts, and not {limits.starts}")
        if limits.elections is not None and elections > limits.elections:
            self.misses.append(f"{name}: {elections} elections")
        if failures := self.counts().failures - counts.failures:
            self.misses.append(f"{name}: {failures} runners have ended")

    def _node_pids(self) -> list[int]:
        return [process.pid for process in self.nodes.processes.values()]

    def _worker_pids(self) -> list[int]:
        return [worker.process.pid for worker in self.living()]

    def _pids(self) -> list[int]:
        return self._node_pids() + self._worker_pids()

    def close(self) -> None:
        for worker in self.workers:
            worker.kill()
