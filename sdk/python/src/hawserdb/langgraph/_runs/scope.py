# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Makes the root graph and each subgraph continue as the interrupted run would have.

To LangGraph, every resumed run is a person's request: it passes the breakpoint at which it starts,
counts its steps from zero, and offers the last answer again. Each checkpoint therefore has a label
with the request that has saved it. A request has approved the checkpoints that existed before it,
and none of its own.
"""

from __future__ import annotations

import functools
import threading
from typing import cast

from langchain_core.runnables import RunnableConfig
from langgraph.checkpoint.base import CheckpointMetadata, CheckpointTuple
from langgraph.checkpoint.serde.types import RESUME

from .._checkpoints.thread import CheckpointLog, HeldWrites
from ..compat import NULL_TASK, PRIVATE_PREFIX, Loop, Progress
from ..place import Place
from ..record import Record
from .run import Run

SCOPE = PRIVATE_PREFIX + "hawser_scope"  # the key in a run's config
# The label "ID/TURN/STEP": the request that has saved a checkpoint, and the last step of its graph.
REQUEST = "request"
BREAKPOINT = "breakpoint"  # the label of a checkpoint that follows a node in interrupt_after
WRITES_WAIT = 0.02  # seconds that a checkpoint waits for the writes that it has overtaken


class Scope:
    """One call of a graph or subgraph.

    LangGraph passes it in the config to each save, and to the graph's subgraphs.
    """

    def __init__(self, run: Run, place: Place, loop: Loop) -> None:
        parent = scope_of(loop.config) if place.ns else None
        self.run, self.place = run, place
        # Whether the request has saved the first checkpoint.
        self._is_unapproved: bool = bool(parent and parent._is_unapproved)
        self.progress = Progress(loop)
        self.progress.on_submit(functools.partial(run.decisions.on_submit, place.ns))
        self.newest = ""
        """The id of the last checkpoint that this call has passed to the saver."""
        self.held: HeldWrites | None = None
        """The writes that wait for the next checkpoint."""
        self._written = ""  # the greatest id of a checkpoint for which writes have arrived
        self._has_written = threading.Condition()
        loop.configure(SCOPE, self)

    def on_writes(self, id: str) -> None:  # noqa: A002
        """Record that the writes of a task are queued for a checkpoint."""
        with self._has_written:
            self._written = max(self._written, id)
            self._has_written.notify_all()

    def wait_for_writes(self, parent: str | None) -> None:
        """Wait for the first writes of the step after ``parent``, which has ended.

        LangGraph submits them before the next checkpoint, but to another thread. Late writes would
        cost up to two more saves.
        """
        if parent and parent == self.newest:
            with self._has_written:
                self._has_written.wait_for(lambda: self._written >= parent, WRITES_WAIT)

    def labels(self, metadata: CheckpointMetadata) -> dict[str, str]:
        """Return the labels for a checkpoint of this graph."""
        request = self.run.request
        labels = {REQUEST: f"{request.id}/{request.turn}/{self.progress.last_step}"}
        return (
            {**labels, BREAKPOINT: "after"}
            if self.progress.stops_after == metadata.get("step", "")
            else labels
        )

    def has_saved(self, record: Record) -> bool:
        """Report whether the run's request has saved a checkpoint."""
        return record.labels.get(REQUEST, "").partition("/")[0] == self.run.request.id

    def resume(self, loop: Loop, record: Record, saved: CheckpointTuple) -> CheckpointTuple:
        """Prepare a resumed run to continue this graph from a checkpoint.

        Return the checkpoint as the run must see it.
        """
        request, writes, is_own = (
            self.run.request,
            saved.pending_writes or [],
            self.has_saved(record),
        )
        self._is_unapproved = self._is_unapproved or is_own
        if self.place.ns and self._is_unapproved and saved.metadata.get("parents") != loop.parents:
            loop.take_input()  # the checkpoint is the subgraph's memory of an earlier call
        elif self._is_unapproved and loop.is_resuming:
            turn, _, last_step = record.labels.get(REQUEST, "").partition("/")[2].partition("/")
            loop.continue_unapproved(
                saved.checkpoint,
                last_step=int(last_step)
                if is_own and last_step and turn == str(request.turn)
                else None,
                stops=BREAKPOINT in record.labels,
            )
        if self.run.has_new_answer:
            return saved
        # An answer without an id would go to the next question, even if the interrupted run has
        # already used that answer.
        request.restore_answers(loop, writes)
        return saved._replace(
            pending_writes=[write for write in writes if write[:2] != (NULL_TASK, RESUME)]
        )


def scope_of(config: RunnableConfig) -> Scope | None:
    """Return the scope of the innermost graph that has passed on a config."""
    return cast("Scope | None", config.get("configurable", {}).get(SCOPE))


def scope_on(config: RunnableConfig, log: CheckpointLog) -> Scope | None:
    """Return the scope in a config, unless a node has passed it to another thread or saver."""
    scope = scope_of(config)
    return scope if scope and scope.run.is_on(log) else None


def enter_scope(loop: Loop | None, log: CheckpointLog, run: Run | None) -> Scope | None:
    """Create the scope of a graph at its first read.

    ``run`` is None for a subgraph, which belongs to the run of its parent.
    """
    if not loop:
        return None
    outer = scope_on(loop.config, log)
    if outer and outer.progress.ref() is loop.ref():
        return None
    run = run or (outer.run if outer else None)
    return Scope(run, log.place, loop) if run else None
