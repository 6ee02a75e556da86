# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Decides which agents must make progress, given the running workers and the held attempts."""

from __future__ import annotations

from collections.abc import Callable, Iterable

from model.served.attempts import Attempt, Attempts, Worker
from model.served.reference import Agent, Reference


class Progress:
    """A snapshot of the workers. The caller holds the stage's lock while it uses the snapshot."""

    def __init__(self, reference: Reference, attempts: Attempts, slots: int) -> None:
        self._agents, self._attempts, self._slots = reference.agents, attempts, slots
        self._open = attempts.open()
        self._serving = [worker for worker in attempts.workers.values() if worker.is_serving]

    def late(self, now: float) -> list[Agent]:
        """Return the agents whose work no event of the plan prevents."""
        return [
            agent
            for agent in self._agents.values()
            if agent.has_work(now) and not self._is_blocked(agent, self._is_stuck)
        ]

    def _able(self, agent: Agent) -> list[Worker]:
        return [worker for worker in self._serving if agent.is_readable_by(worker.build)]

    def _are_full(self, workers: Iterable[Worker], occupies: Callable[[Attempt], bool]) -> bool:
        return all(
            sum(each.worker is worker and occupies(each) for each in self._open) >= self._slots
            for worker in workers
        )

    def _is_blocked(self, agent: Agent, occupies: Callable[[Attempt], bool]) -> bool:
        is_stuck = any(
            attempt.agent == agent.name and self._is_stuck(attempt) for attempt in self._open
        )
        return is_stuck or self._are_full(self._able(agent), occupies)

    def _is_stuck(self, attempt: Attempt) -> bool:
        """Report whether an attempt is held, or waits for an agent that is blocked.

        Askers must not block that agent.
        """
        is_held = self._attempts.is_held
        return is_held(attempt) or bool(
            attempt.asks and self._is_blocked(self._agents[attempt.asks], is_held)
        )
