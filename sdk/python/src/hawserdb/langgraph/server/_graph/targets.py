# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Handles a router or a ``goto`` that selects a name for which the graph has no node.

LangGraph ignores such a name, and graphs rely on that with names such as "END". But if a deploy has
removed the node, the run would succeed without its work. To distinguish the two cases, each
checkpoint lists the nodes that its graph has had since the last input.
"""

from __future__ import annotations

from collections.abc import Iterable
from typing import Any

from langgraph.constants import START

from ..compat import NO_WRITES
from .changes import GraphChanged, missing_nodes
from .halt import Halt
from .loop import GraphSteps, Writes
from .pending import is_trigger, node_of

NODES = "hawser_nodes"  # the key of that list in a checkpoint


class Targets:
    """The known nodes of the graphs of one attempt."""

    def __init__(self, halt: Halt) -> None:
        self._halt = halt
        self._known: dict[str, list[str]] = {}  # by namespace

    def follow(self, steps: GraphSteps, namespace: str) -> None:
        """Stop a graph at the end of a step that has selected a removed node.

        The step's results stay pending, so that a process with that node can continue.
        """
        nodes, channels = steps.nodes, steps.channels
        self._known[namespace] = sorted(nodes.keys() - {START})
        removed: set[str] = set()

        def examine(channel: str, value: object) -> tuple[str, object]:
            if is_trigger(channel) and channel not in channels:
                if node_of(channel) not in self._known[namespace]:
                    return NO_WRITES, None  # no process could continue a step with this write
                removed.add(node_of(channel))
            return channel, value

        def examine_all(_: str, writes: Writes) -> Writes:
            return [examine(channel, value) for channel, value in writes]

        def check() -> None:
            if missing := missing_nodes(removed, nodes, namespace):
                self._halt.stop_graph(GraphChanged(missing))

        steps.on_writes(examine_all)
        steps.on_step_end(check)

    def restore(self, namespace: str, checkpoints: Iterable[Any]) -> None:
        """Add the nodes of the checkpoints that a graph continues."""
        earlier = (name for checkpoint in checkpoints for name in checkpoint.get(NODES, ()))
        self._known[namespace] = sorted({*self._known[namespace], *earlier})

    def marked(self, namespace: str, checkpoint: Any) -> Any:
        """Return a checkpoint with the list of its graph's nodes."""
        known = self._known.get(namespace)
        return {**checkpoint, NODES: known} if known else checkpoint
