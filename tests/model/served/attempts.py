# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The world's record of workers and of their attempts at steps.

It holds attempts at gates, and checks their effects.
"""

from __future__ import annotations

import collections
import itertools
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Any

from model.invariants import Invariant, Violation
from model.served.program import WOKE, Build

if TYPE_CHECKING:
    from model.process import Process
    from model.stage import Stage


@dataclass
class Worker:
    name: str
    build: Build
    process: Process
    is_ready: bool = False

    @property
    def is_active(self) -> bool:
        """Whether the worker executes steps, even if it is stopping."""
        return self.process.is_alive and not self.process.is_paused

    @property
    def is_serving(self) -> bool:
        """Whether the worker takes new agents."""
        return self.is_active and not self.process.was_signalled


@dataclass
class Attempt:
    """One execution of a step."""

    receipt: int
    worker: Worker
    agent: str
    cause: str
    step: str
    now: int  # the time that the world gave the step
    since: float  # a time of the cluster before the attempt's claim began
    era: int  # the number of restores before the attempt
    at: str = "begin"  # the kind of the last report
    is_open: bool = True
    # Another attempt of the agent began while this attempt could still act.
    is_overtaken: bool = False
    asks: str = ""  # the agent whose answer the attempt waits for
    answers: dict[str, int] = field(default_factory=dict)  # by the id of the question

    @property
    def is_wake(self) -> bool:
        return self.step == WOKE


class Attempts:
    """The world's handler. The stage's lock guards all attributes."""

    def __init__(self, stage: Stage) -> None:
        self._stage = stage
        self.workers: dict[str, Worker] = {}
        self.all: dict[int, Attempt] = {}
        # The kind of a report, and an agent or "" for all agents.
        self.gates: set[tuple[str, str]] = set()
        self.askers = collections.defaultdict[str, list[Attempt]](list)  # by the id of the question
        # An effect's recorded result, and the last attempt that had begun by then.
        self.results: dict[str, tuple[int, int]] = {}
        self.now = self.since = 0.0
        self.era = 0
        # The id of the effect for each result that the world has issued.
        self._calls: dict[int, str] = {}
        self._failed: set[str] = set()
        self._receipts = itertools.count(1)

    def open(self) -> list[Attempt]:
        """Return the attempts that have not ended, in workers that can continue them."""
        return [
            attempt for attempt in self.all.values() if attempt.is_open and attempt.worker.is_active
        ]

    def is_held(self, attempt: Attempt) -> bool:
        return bool({(attempt.at, ""), (attempt.at, attempt.agent)} & self.gates)

    def handle(self, call: dict[str, Any]) -> Any:
        """Record a report, wait at a closed gate, and return the response."""
        kind, worker = call["kind"], self.workers[call["worker"]]
        if kind == "ready":
            worker.is_ready = True
            return None
        attempt = self._begin(worker, call) if kind == "begin" else self.all[call["receipt"]]
        operation, value = f"{attempt.cause}.{call['index']}", call["value"]
        attempt.at, attempt.asks, response = kind, "", None
        if kind == "begin":
            response = [attempt.receipt, attempt.now]
        elif kind == "effect":
            response = self._call_effect(attempt, operation)
        elif kind == "result":
            self._check_result(attempt, operation, value)
        elif kind == "ask":
            attempt.asks = value
            self.askers[operation].append(attempt)
        elif kind == "answer":
            attempt.answers[operation] = value
        elif kind == "fail":
            response = operation not in self._failed
            self._failed.add(operation)
        if kind in ("ask", "effect", "error"):
            self._stage.note(
                f"  attempt {attempt.receipt}: {kind} {value or response or ''}".rstrip()
            )
            self._stage.count(kind)
        if self.is_held(attempt):
            self._stage.note(f"  attempt {attempt.receipt}: held at {kind}")
            self._stage.hold(lambda: not self.is_held(attempt))
        if kind in ("end", "error"):
            attempt.is_open = False
        return response

    def _begin(self, worker: Worker, call: dict[str, Any]) -> Attempt:
        for other in self.all.values():
            if other.agent == call["agent"] and other.is_open and other.worker.process.is_alive:
                other.is_overtaken = True
                self._stage.count("overlapping attempts")
        receipt = len(self.all) + 1
        attempt = Attempt(
            receipt,
            worker,
            call["agent"],
            call["cause"],
            call["step"],
            int(self.now),
            self.since,
            self.era,
        )
        self.all[receipt] = attempt
        self._stage.note(
            f"  attempt {receipt}: {worker.name} runs {attempt.step} of "
            f"{attempt.agent} for {attempt.cause}"
        )
        return attempt

    def _call_effect(self, attempt: Attempt, effect: str) -> int:
        """Issue a result.

        An attempt that had begun before the result was recorded may be a former owner's late call.
        """
        if effect in self.results and attempt.receipt > self.results[effect][1]:
            text = (
                f"attempt {attempt.receipt} calls the effect {effect} again, "
                "although its result was recorded"
            )
            raise Violation(Invariant.ONCE, "effect-repeats", text)
        self._calls[result := next(self._receipts)] = effect
        return result

    def _check_result(self, attempt: Attempt, effect: str, result: int) -> None:
        if attempt.era < self.era:  # the result is from the lost cluster
            return
        recorded, _ = self.results.setdefault(effect, (result, len(self.all)))
        if self._calls.get(result) != effect or result != recorded:
            text = (
                f"attempt {attempt.receipt} got {result!r} from the effect {effect}, "
                "which is not that effect's only result"
            )
            raise Violation(Invariant.ONCE, "effect-result", text)
