# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Decides which threads a graph may continue. TypeScript applies the same rules.

A graph's identity is its name, because different agents can have equal nodes. Each run records that
name in its request, and in the topic of the queue for crashed threads.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from typing import Any

from ..._base.errors import Invalid
from ..._store.agent import Agent
from ..._workers.queue import TOPIC
from ..labels import label_of

DEFAULT_NAME = "LangGraph"  # the name of a graph that was compiled without one
# Marks the topic of a thread that stores its run's request.
TOPIC_TAG = "v2:"
# The topics of threads that were stored without any name, not even the default one.
NAMELESS = (TOPIC_TAG, "")
MAX_FORMER_NAMES = 30  # a claim call has up to 64 topics
RECENT_VERSIONS = 100  # the versions of a thread that are searched for a topic


def topic_of(name: str) -> str:
    """Return the queue topic for the crashed threads of the graph with a name."""
    return TOPIC_TAG + label_of(name)


def last_topic(thread: Agent) -> str:
    """Return the topic of a thread's latest run, or "" if no recent version has one."""
    versions = thread.versions(limit=RECENT_VERSIONS)
    return next((version.labels[TOPIC] for version in versions if TOPIC in version.labels), "")


class Identity:
    """A graph that continues threads, with the names under which it may have run them."""

    def __init__(self, graph: Any, former_names: Sequence[str]) -> None:
        if graph is None:
            raise Invalid(
                "pass the graph that continues the threads, such as saver.unfinished(graph) or "
                "saver.answered(graph), so that it gets no thread of another graph"
            )
        if not hasattr(graph, "name"):
            raise TypeError(f"graph must be a compiled graph, not {type(graph).__name__}")
        if not graph.name or graph.name == DEFAULT_NAME:
            raise Invalid(
                "the graph has no name, so its threads cannot be distinguished from those of other "
                'graphs. Pass name="..." to compile or create_agent, or set graph.name for an '
                "@entrypoint. To adopt the threads that it has run without a name, also pass "
                f'former_names=["{DEFAULT_NAME}"] to this call'
            )
        formers = None if isinstance(former_names, str) else list(former_names)
        if formers is None or not all(isinstance(name, str) and name for name in formers):
            raise TypeError(f"former_names must be a list of names, not {former_names!r}")
        if len(formers) > MAX_FORMER_NAMES:
            raise Invalid(f"former_names has {len(formers)} names; the max is {MAX_FORMER_NAMES}")
        self._graph = graph
        self.name: str = graph.name
        names = (self.name, *formers)
        self.topics = tuple(
            dict.fromkeys([*map(topic_of, names), *map(label_of, names), *NAMELESS])
        )
        """The topics of the threads that the graph may continue, with and without the tag."""

    def missing_channel(self, channels: Iterable[str]) -> str | None:
        """Return one of a checkpoint's channels that the graph lacks, if there is one."""
        known = getattr(self._graph, "channels", None)
        return next((name for name in channels if known and name not in known), None)

    def may_continue(self, topic: str, channels: Iterable[str]) -> bool:
        """Report whether the graph may continue a thread.

        Without a name, only the channels that the thread has last updated reveal another graph.
        """
        if topic in NAMELESS:
            return not self.missing_channel(channels)
        return topic in self.topics
