# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Observes the steps of a running graph through private parts of LangGraph's loop.

A checkpointer cannot do that: its calls arrive late, lack untracked values, and are omitted with
``durability="exit"``.
"""

from __future__ import annotations

import contextlib
import weakref
from collections.abc import Callable, Iterator, Mapping, Sequence
from typing import Any

from langgraph.channels import UntrackedValue
from langgraph.channels.delta import DeltaChannel
from langgraph.checkpoint.base import copy_checkpoint
from langgraph.pregel import Pregel
from pydantic import BaseModel

from ...compat import LoopHook, on_call
from .._common.wire import Json
from ..compat import PUT_CHECKPOINT, SNAPSHOTS

Writes = Sequence[tuple[str, Any]]


class GraphSteps:
    """The steps of a graph that is about to start."""

    def __init__(self, loop: Any) -> None:
        self._ref = weakref.ref(loop)
        self.untracked = {
            name for name, spec in loop.specs.items() if isinstance(spec, UntrackedValue)
        }
        """The names of the channels that no checkpoint contains."""

    @property
    def _loop(self) -> Any:
        return self._ref()

    @property
    def saves_only_at_exit(self) -> bool:
        """Whether the graph saves only its last checkpoint."""
        return bool(self._loop.durability == "exit")

    @property
    def outputs(self) -> set[str]:
        """The names of the channels that the graph returns."""
        keys = self._loop.output_keys
        return {keys} if isinstance(keys, str) else set(keys)

    @property
    def nodes(self) -> Mapping[str, Any]:
        """The graph's nodes, by name."""
        return dict(self._loop.nodes)

    @property
    def channels(self) -> Mapping[str, object]:
        """The graph's channels without their values, by name."""
        return dict(self._loop.specs)

    @property
    def task_ids(self) -> set[str]:
        """The ids of the tasks of the planned step."""
        return set(self._loop.tasks)

    @property
    def checkpoint_id(self) -> str:
        """The id of the checkpoint that the present step follows."""
        return str(self._loop.checkpoint["id"])

    @property
    def parents(self) -> Mapping[str, str]:
        """The checkpoints of the graphs that enclose a subgraph, by namespace."""
        return dict(self._loop.config["configurable"].get("checkpoint_map", {}))

    def values(self, names: Sequence[str] | set[str]) -> Json:
        """Return the present values of channels, as far as they have one."""
        channels = self._loop.channels
        return {
            name: channels[name].get()
            for name in names
            if name in channels and channels[name].is_available()
        }

    def set_values(self, values: Json) -> None:
        """Set the values of untracked channels."""
        for name in self.untracked.intersection(values):
            self._loop.channels[name].update([values[name]])

    def models(self) -> dict[type[BaseModel], Sequence[str]]:
        """Return the Pydantic classes that validate the input of nodes, with their channels."""
        return dict(_models(self._loop.nodes))

    def on_writes(self, change: Callable[[str, Writes], Writes]) -> None:
        """Pass the id and the writes of each ended task to ``change``, which returns new writes."""
        LoopHook(
            self._loop,
            "put_writes",
            lambda proceed, task_id, writes: proceed(task_id, change(task_id, writes)),
        )

    def put_writes(self, task_id: str, writes: Writes) -> None:
        """Save writes with the present checkpoint. LangGraph ignores those of an unknown task."""
        self._loop.put_writes(task_id, writes)

    def on_call(self, examine: Callable[[Any, Any], None]) -> None:
        """Before a ``@task`` function starts, pass its caller's task and its own to ``examine``."""
        on_call(self._loop, examine)

    def on_step_end(self, check: Callable[[], None]) -> None:
        """Call ``check`` when all tasks of a step have finished, before their writes apply."""

        def after_tick(proceed: Callable[[], None]) -> None:
            check()
            proceed()

        LoopHook(self._loop, "after_tick", after_tick)

    def on_checkpoint(
        self, around: Callable[[Json], contextlib.AbstractContextManager[None]]
    ) -> None:
        """Create each checkpoint within a context.

        The argument is the metadata object that the checkpointer will receive.
        """

        def put(proceed: Callable[[Json], None], metadata: Json) -> None:
            # The graph exits, and saves the checkpoint of its last step.
            if metadata is self._loop.checkpoint_metadata:
                return proceed(metadata)
            with around(metadata):
                return proceed(metadata)

        LoopHook(self._loop, PUT_CHECKPOINT, put)

    def on_continue(self, checkpoint_id: str, around: Callable[[Callable[[], bool]], bool]) -> None:
        """Wrap the planning of the step that follows a stored checkpoint.

        A graph with new input has no such step.

        The argument of ``around`` plans the step, and reports whether nodes will run.
        """
        awaited = {checkpoint_id}

        def tick(proceed: Callable[[], bool]) -> bool:
            is_awaited = self._loop.checkpoint["id"] in awaited
            awaited.clear()
            return around(proceed) if is_awaited else proceed()

        LoopHook(self._loop, "tick", tick)

    def later_save(self) -> Callable[[], None]:
        """Return a function that saves the present checkpoint.

        Call it before the graph creates its next checkpoint.
        """
        channels = {name: channel.copy() for name, channel in self._loop.channels.items()}
        earlier = copy_checkpoint(self._loop.checkpoint), channels, self._loop.updated_channels

        def save() -> None:
            loop = self._loop
            present = loop.checkpoint, loop.channels, loop.updated_channels
            loop.checkpoint, loop.channels, loop.updated_channels = earlier
            deltas = [name for name, spec in loop.specs.items() if isinstance(spec, DeltaChannel)]
            getattr(loop, SNAPSHOTS).update(deltas)  # the writes of the earlier steps are not saved
            try:
                getattr(loop, PUT_CHECKPOINT)(loop.checkpoint_metadata)
            finally:
                # The last checkpoint would otherwise rely on writes before this one.
                getattr(loop, SNAPSHOTS).update(deltas)
                loop.checkpoint, loop.channels, loop.updated_channels = present

        return save


def _models(nodes: Mapping[str, Any]) -> Iterator[tuple[type[BaseModel], Sequence[str]]]:
    for node in nodes.values():
        for schema in getattr(node.mapper, "args", ()):
            if isinstance(schema, type) and issubclass(schema, BaseModel):
                yield schema, node.channels
        if isinstance(node.bound, Pregel):  # a subgraph that is a node reads its parent's values
            yield from _models(node.bound.nodes)
