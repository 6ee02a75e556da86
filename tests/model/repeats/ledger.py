# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The world's record of payments, messages and ids. It passes each repeat or loss to the oracle."""

from __future__ import annotations

import collections
from dataclasses import dataclass, field

from model.invariants import Invariant, Violation
from model.repeats.oracle import Harm, Oracle
from model.repeats.orders import ACCOUNTS

Messages = collections.Counter[str]  # by the ids of their orders


@dataclass
class Ledger:
    """The stage's lock guards all fields."""

    paid: set[str] = field(default_factory=set)
    committed: set[str] = field(default_factory=set)
    blocked: set[str] = field(default_factory=set)
    senders: dict[str, set[str]] = field(default_factory=dict)
    """For each order, the agents that have forwarded it."""
    payers: dict[str, set[str]] = field(default_factory=dict)
    """For each order, the agents that have paid it in this round."""
    journals: dict[str, set[str]] = field(default_factory=dict)
    """The effects that each agent has recorded since its last delete."""
    inherited: dict[str, set[str]] = field(default_factory=dict)
    """For each copy, the effects that its source had recorded."""
    messages: dict[str, Messages] = field(default_factory=dict)
    """The messages that each agent has booked or must book."""
    gone: set[str] = field(default_factory=set)
    """The deleted agents that no command has brought back. A message may create them again."""

    def pay(self, oracle: Oracle, agent: str, order: str) -> None:
        if order in self.inherited.get(agent, ()):
            message = f"the copy {agent} repeats the effect {order}, which its source has recorded"
            raise Violation(Invariant.ONCE, "copy", message)
        payers = self.payers.setdefault(order, set())
        payers.add(agent)
        if order in self.paid:
            oracle.observe(Harm.PAYMENT, order, payers | self.senders.get(order, set()))

    def transfer(self, oracle: Oracle, outcome: str, order: str) -> None:
        if outcome == "blocked":
            if order not in self.blocked:
                oracle.observe(Harm.BLOCKED_ID, order, ACCOUNTS)
            self.blocked.add(order)
            return
        if outcome == "commit" and order in self.committed:
            oracle.observe(Harm.SECOND_COMMIT, order, ACCOUNTS)
        self.blocked.discard(order)
        self.committed.add(order)

    def expect(self, agent: str, messages: Messages) -> None:
        self.messages[agent] = self.messages.get(agent, Messages()) | messages

    def compare(self, oracle: Oracle, agent: str, booked: Messages) -> None:
        """Compare the messages that an idle agent has booked with those that it had received."""
        expected = booked if agent in self.gone else self.messages.get(agent, Messages())
        self.gone.discard(agent)
        for order in expected | booked:
            agents = {agent, *self.senders.get(order, ())}
            if not booked[order]:
                oracle.observe(Harm.LOST_MESSAGE, order, agents)
            elif booked[order] > max(expected[order], 1):
                oracle.observe(Harm.DOUBLED_MESSAGE, order, agents)
        if booked != expected:
            oracle.note_activity(agent)
        self.messages[agent] = booked

    def forget(self, agent: str, pending: Messages) -> None:
        """Record a delete, which discards the agent's inbox."""
        self.gone.add(agent)
        self.journals.pop(agent, None)
        self.inherited.pop(agent, None)
        if pending:
            self.messages[agent] -= pending

    def lose_cluster(self) -> None:
        self.gone.update(self.messages)
        self.journals.clear()
        self.inherited.clear()
        self.blocked.clear()
