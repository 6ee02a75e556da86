# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The users' items in LangGraph's store. Each namespace begins with the name of its user."""

from __future__ import annotations

import collections
from contextlib import AbstractContextManager

from hawserdb import Hawser
from hawserdb.langgraph import HawserStore
from model.graphs.grammar import Part
from model.invariants import Invariant, Violation

PREFIX = "langgraph-store"
MAX_ITEMS = 10_000
Items = dict[tuple[tuple[str, ...], str], Part]  # the values, by namespace and key


def belongs_to(user: str, agent: str) -> bool:
    """Report whether an agent stores a namespace of a user."""
    return agent.startswith(f"{PREFIX}/{user}/")


class Memories:
    """Reads and deletes items with one store, so that its cache meets the operator's changes."""

    def __init__(self, hawser: Hawser) -> None:
        self._hawser, self._store = hawser, HawserStore(hawser)
        self.known_agents = collections.defaultdict[str, set[str]](set)
        """Every agent that has stored items of a user. Some may exist only in backups."""

    def agents(self, user: str) -> list[str]:
        """Return the agents that store the items of a user."""
        return [info.name for info in self._hawser.agents(f"{PREFIX}/{user}") if info.version]

    def items(self, user: str) -> Items:
        self.known_agents[user].update(self.agents(user))
        found = self._store.search((user,), limit=MAX_ITEMS)
        return {(item.namespace, item.key): item.value for item in found}

    def forget(self, user: str) -> None:
        """Delete all items of a user, which moves their agents to the trash."""
        for namespace, key in self.items(user):
            self._store.delete(namespace, key)

    def forget_one(self, user: str, circumstance: AbstractContextManager[None]) -> None:
        """Store two items, and delete one of them twice in a circumstance."""
        namespace = user, "pair"
        for key in ("kept", "deleted"):
            self._store.put(namespace, key, {"key": key})
        with circumstance:
            for _ in range(2):
                self._store.delete(namespace, "deleted")
        if (keys := [item.key for item in self._store.search(namespace)]) != ["kept"]:
            raise Violation(Invariant.ERASURE, "item", f"the deletion leaves {keys}")
        self._store.delete(namespace, "kept")
