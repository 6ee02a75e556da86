# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Loads several agents, and saves their changed states atomically."""

from __future__ import annotations

from collections.abc import Iterator, MutableMapping
from typing import Any

from .agent import Agent, Client


class Transaction(MutableMapping[str, Any]):
    """The states of agents by name, for a :meth:`Hawser.transaction` block.

    They are saved atomically at the end of the block. Each agent is loaded on first access. The
    state of an agent that does not exist is None.
    """

    def __init__(self, db: Client) -> None:
        self._db = db
        self._agents: dict[str, Agent] = {}
        self._states: dict[str, Any] = {}

    def __getitem__(self, name: str) -> Any:
        if name not in self._agents:
            agent = self._db.agent(name)
            self._states[name] = agent.load(default=None)
            self._agents[name] = agent
        return self._states[name]

    def __setitem__(self, name: str, state: Any) -> None:
        _ = self[name]  # load first, because the save is conditional on the current version
        self._states[name] = state

    def load(self, name: str) -> Any:
        """Load the state of an agent. This is the same as ``t[name]``.

        Args:
            name: The name of the agent.

        Returns:
            The state, or None if the agent does not exist. Changes to the state are saved at the
            end of the block.
        """
        return self[name]

    def save(self, name: str, state: Any) -> None:
        """Save a state at the end of the block. This is the same as ``t[name] = state``.

        Args:
            name: The name of the agent.
            state: The new state.
        """
        self[name] = state

    def __delitem__(self, name: str) -> None:
        raise TypeError("a transaction cannot delete agents; use agent.delete()")

    def __iter__(self) -> Iterator[str]:
        return iter(self._agents)

    def __len__(self) -> int:
        return len(self._agents)

    def _commit(self) -> None:
        """Save all accessed states atomically, unless one has changed since it was loaded."""
        states = {
            agent: self._states[name]
            for name, agent in self._agents.items()
            if self._states[name] is not None
        }
        if states:
            self._db.save_all(states)
