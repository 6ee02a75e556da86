# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Injects faults into the processes until the round ends."""

from __future__ import annotations

import random
import threading
from collections.abc import Iterator
from typing import TypeVar

from model.cluster.history import World
from model.cluster.processes import NODES, TEAMS, Processes

T = TypeVar("T")


class Faults:
    def __init__(self, seed: int, world: World, processes: Processes) -> None:
        self.seed, self.world, self.processes = seed, world, processes
        self.ended = threading.Event()

    def disturb_nodes(self) -> None:
        """Repeatedly kill or freeze one to three nodes during or after a call, and heal them."""
        rng = random.Random(f"{self.seed} nodes")
        for fault, count in shuffled(
            rng, [(fault, count) for fault in ("kill", "freeze") for count in (1, 2, 2, 3)]
        ):
            if not self._await_call(rng, list(TEAMS)) or self.ended.wait(rng.uniform(0, 0.15)):
                return
            victims = rng.sample(NODES, count)
            for name in victims:
                getattr(self.processes, fault)(name)
                self.world.count(f"{fault} node")
            self.ended.wait(rng.uniform(1.5, 4))
            for name in victims:
                self.processes.heal(name)
            self.ended.wait(rng.uniform(3.5, 5))

    def disturb_workers(self, team: str) -> None:
        """Repeatedly stop, kill or freeze a worker of a team, and heal it.

        The fault comes during or just after one of the worker's calls.
        """
        rng = random.Random(f"{self.seed} {team}")
        for fault in shuffled(rng, ["terminate", "terminate", "kill", "freeze"]):
            if not (name := self._await_call(rng, [name for name in TEAMS if TEAMS[name] == team])):
                return
            if fault == "terminate":
                with self.world.stopping(self.processes.running[name].pid):
                    self.processes.terminate(name)
                self.processes.await_exit(name)
            else:
                self.ended.wait(rng.uniform(0, 0.15))
                getattr(self.processes, fault)(name)
            self.world.count(f"{fault} worker")
            self.ended.wait(rng.uniform(1.5, 4) if fault == "freeze" else 0)
            self.processes.heal(name)
            self.ended.wait(rng.uniform(1.5, 5))

    def _await_call(self, rng: random.Random, workers: list[str]) -> str:
        """Return a worker as soon as it has a call in flight, or "" at the end of the round."""
        with self.world.lock:
            while not self.ended.is_set():
                if callers := [
                    name for name in workers if self.world.callers[self.processes.running[name].pid]
                ]:
                    return rng.choice(callers)
                self.world.lock.wait(0.1)
        return ""


def shuffled(rng: random.Random, items: list[T]) -> Iterator[T]:
    """Yield all items in a random order, repeatedly."""
    while True:
        yield from rng.sample(items, len(items))
