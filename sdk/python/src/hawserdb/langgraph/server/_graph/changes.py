# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Finds the changes that keep a graph from continuing a checkpoint."""

from __future__ import annotations

from collections.abc import Callable, Container, Iterable, Iterator, Mapping
from typing import Any, Protocol

from langgraph.checkpoint.base import Checkpoint
from langgraph.checkpoint.serde.types import INTERRUPT
from langgraph.constants import END
from langgraph.pregel import Pregel
from langgraph.types import Send

from ..compat import JOIN
from .deferral import fits
from .pending import PendingStep, is_trigger, node_of, sources_of

Nodes = Mapping[str, Any]


class Graph(Protocol):
    """The parts of a graph that must match a checkpoint."""

    @property
    def nodes(self) -> Nodes:
        """The nodes, by name."""

    @property
    def channels(self) -> Mapping[str, object]:
        """The channels, by name."""


class GraphChanged(Exception):
    """The code of this process lacks parts that a run needs. The message lists those parts."""

    def __init__(self, parts: Iterable[str]) -> None:
        super().__init__(" and ".join(sorted(set(parts))))


def in_subgraph(namespace: str) -> str:
    """Return the words that locate a part in a subgraph, or nothing for the root graph."""
    names = [part.partition(":")[0] for part in namespace.split("|")]
    return f" of the subgraph in {'/'.join(names)!r}" if namespace else ""


def missing_nodes(names: Iterable[str], nodes: Nodes, namespace: str = "") -> list[str]:
    """Describe the named nodes that a graph lacks."""
    missing = set(names) - {END, *nodes}
    return [f"the node {name!r}{in_subgraph(namespace)}" for name in missing]


def missing_parts(step: PendingStep, graph: Graph, *, keeps_results: bool = True) -> list[str]:
    """Describe the pending nodes and joins that a graph lacks.

    ``keeps_results`` means that the step's finished tasks do not run again, so the graph also needs
    the nodes that those tasks have selected.
    """
    nodes, channels = graph.nodes, graph.channels
    writes = step.writes if keeps_results else ()
    triggers = {*step.triggers, *(write.channel for write in writes if is_trigger(write.channel))}
    sent = (write.value.node for write in writes if isinstance(write.value, Send))
    names = {*(task.name for task in step.tasks), *map(node_of, triggers), *sent}
    if keeps_results:
        names |= {handler.name for handler in step.handlers}
    parts = missing_nodes(names, nodes, step.namespace)
    for join in (each for each in triggers if each.startswith(JOIN)):
        name = node_of(join)
        if name in nodes and join not in nodes[name].triggers:
            parts.append(
                f"the edge from {sources_of(join)} to {name!r}{in_subgraph(step.namespace)}"
            )
    for trigger in step.triggers.keys() & channels.keys():
        if not fits(channels[trigger], step.checkpoint["channel_values"][trigger]):
            name = node_of(trigger)
            parts.append(
                f"the earlier value of defer for the node {name!r}{in_subgraph(step.namespace)}"
            )
    return parts


def missing_in_subgraphs(
    step: PendingStep, nodes: Nodes, read: Callable[[str], PendingStep | None]
) -> Iterator[str]:
    """Describe the missing parts of the pending nodes that are subgraphs.

    ``read`` returns the newest step of a namespace. A subgraph that a function calls, or that has
    its own memory, is checked when it is entered.
    """
    for task in step.unfinished:
        subgraph = nodes[task.name].bound if task.name in nodes else None
        if isinstance(subgraph, Pregel) and (inner := read(task.namespace)):
            yield from missing_parts(inner, subgraph)
            yield from missing_in_subgraphs(inner, subgraph.nodes, read)


def replaced_tasks(step: PendingStep, planned: set[str]) -> list[str]:
    """Describe the tasks that a graph has planned under new ids.

    Such a task would lose its result, its answers and its subgraphs.
    """
    return [
        f"the earlier edges to the node {task.name!r}{in_subgraph(step.namespace)}"
        for task in step.tasks
        if task.saved_ids and planned.isdisjoint(task.saved_ids)
    ]


def ignore_removed_channels(checkpoint: Checkpoint, channels: Container[str]) -> None:
    """Let an approval pass a breakpoint although the graph has lost some channels.

    LangGraph stops while any channel has an unapproved version, but approves only known channels.
    """
    for name, version in checkpoint["channel_versions"].items():
        if name not in channels:
            checkpoint["versions_seen"].setdefault(INTERRUPT, {})[name] = version
