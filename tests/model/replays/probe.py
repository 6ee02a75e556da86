# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The programs' access to the world, and their seeded sources of chance."""

from __future__ import annotations

import random
import time

from model import clients

MAX_DELAY = 0.15  # seconds


class Probe:
    """One execution of a run."""

    def __init__(self, run: str) -> None:
        self._run = run
        self._seed, self.execution = clients.send({"kind": "begin", "name": run})

    def random(self, name: object) -> random.Random:
        return random.Random(f"{self._seed} {self._run} {self.execution} {name}")

    def clock(self) -> int:
        """Return a time that advances between executions."""
        return self._seed + self.execution

    def late(self, value: float) -> float:
        """Return a value after a delay that differs between executions."""
        time.sleep(self.random(value).uniform(0, MAX_DELAY))
        return value

    def first_execution_of(self, block: str) -> int:
        return clients.send({"kind": "first", "name": block, "value": self.execution})


def pay(order: str, *_: object) -> None:
    clients.send({"kind": "pay", "name": order})


def saw(name: str, value: object) -> None:
    clients.send({"kind": "saw", "name": name, "value": value})
