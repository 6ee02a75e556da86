# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The default assistant of each graph, and its two ids.

The common id is the same on other servers. Namespaces without a mark store the old id.
Requests may use either id. A namespace always shows and stores the same one, because graphs use it
as a key in the store.
"""

from __future__ import annotations

import uuid
from collections.abc import Iterator, Mapping

from .._schema.assistant import StoredAssistant

COMMON_IDS = uuid.UUID("6ba7b821-9dad-11d1-80b4-00c04fd430c8")
OLD_IDS = uuid.uuid5(uuid.NAMESPACE_URL, "https://github.com/hawserdb/hawser/assistants")
EPOCH = "1970-01-01T00:00:00.000000+00:00"


def common_id(graph: str) -> str:
    """Return the id that other servers give to a graph's default assistant."""
    return str(uuid.uuid5(COMMON_IDS, graph))


def old_id(graph: str) -> str:
    """Return the id of a graph's default assistant in a namespace without the mark."""
    return str(uuid.uuid5(OLD_IDS, graph))


class DefaultAssistants:
    """The default assistants of a project. ``descriptions`` has an entry for each graph."""

    def __init__(self, descriptions: Mapping[str, str | None]) -> None:
        self.shows_common_ids = False
        """The server reads this choice from the namespace at its start."""
        self._descriptions = descriptions
        self._graphs = {
            name: graph
            for graph in descriptions
            for name in (graph, common_id(graph), old_id(graph))
        }

    def __iter__(self) -> Iterator[StoredAssistant]:
        return map(self.of_graph, self._descriptions)

    def find(self, name: str) -> StoredAssistant | None:
        """Return the default assistant with either id, or with the name of its graph."""
        return self.of_graph(self._graphs[name]) if name in self._graphs else None

    def is_reserved(self, name: str) -> bool:
        """Report whether a name always means a default assistant.

        In a namespace with old ids, a stored assistant can have a common id.
        """
        if name not in self._graphs:
            return False
        return self.shows_common_ids or name != common_id(self._graphs[name])

    def of_graph(self, graph: str) -> StoredAssistant:
        """Return the default assistant of a graph, also if only other processes have that graph."""
        return {
            "assistant_id": common_id(graph) if self.shows_common_ids else old_id(graph),
            "graph_id": graph,
            "name": graph,
            "description": self._descriptions.get(graph),
            "config": {},
            "context": {},
            "metadata": {"created_by": "system"},
            "version": 1,
            "created_at": EPOCH,
            "updated_at": EPOCH,
        }
