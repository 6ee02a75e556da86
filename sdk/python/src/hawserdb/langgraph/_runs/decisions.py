# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Saves a run's Command, and each use of an answer, before the progress that follows from them.

LangGraph saves writes in the background, so later checkpoints can overtake them. After a crash, the
answer would then seem unused, and would also answer the next question.
"""

from __future__ import annotations

import threading
from collections.abc import Sequence
from typing import Any, NamedTuple

from langgraph.checkpoint.serde.types import RESUME

from .._checkpoints.thread import Change, CheckpointLog
from ..compat import NULL_TASK

# The seconds after which a submitted decision counts as dropped, such as by a wrapper of the saver.
QUEUE_WAIT = 30


class _Submitted(NamedTuple):
    namespace: str
    checkpoint_id: str
    task_id: str

    def precedes(self, namespace: str, checkpoint_id: str) -> bool:
        """Report whether the decision is surely submitted before a change to a graph's checkpoint.

        A wait for any other decision could occupy the thread that the decision needs.
        """
        if self.namespace == namespace:
            return self.checkpoint_id < checkpoint_id
        return not self.namespace and self.task_id == NULL_TASK


class _Queued(NamedTuple):
    log: CheckpointLog
    change: Change


def _is_decision(task_id: str, writes: Sequence[tuple[str, Any]]) -> bool:
    """Report whether writes contain a Command, or record the use of an answer."""
    return task_id == NULL_TASK or any(channel == RESUME for channel, _ in writes)


class Decisions:
    """The writes of one run that later saves must wait for. The methods are thread-safe."""

    def __init__(self) -> None:
        self._unsaved: dict[_Queued, None] = {}  # an ordered set
        self._submitted: list[_Submitted] = []  # on their way from a graph to the saver
        self._has_queued = threading.Condition()

    def on_submit(
        self, namespace: str, checkpoint_id: str, task_id: str, writes: Sequence[tuple[str, Any]]
    ) -> None:
        """Expect a decision, which a sync graph passes to the saver on another thread."""
        if _is_decision(task_id, writes):
            with self._has_queued:
                self._submitted.append(_Submitted(namespace, checkpoint_id, task_id))

    def on_writes(
        self, log: CheckpointLog, change: Change, task_id: str, writes: Sequence[tuple[str, Any]]
    ) -> None:
        """Remember a queued change if it is a decision."""
        if not _is_decision(task_id, writes):
            return
        self._unsaved[_Queued(log, change)] = None
        submitted = _Submitted(log.place.ns, change.id, task_id)
        with self._has_queued:
            if submitted in self._submitted:
                self._submitted.remove(submitted)
                self._has_queued.notify_all()

    def wait_until_queued(self, namespace: str, checkpoint_id: str) -> None:
        """Wait until ``save_before`` knows the decisions that precede a change to a checkpoint."""
        if not self._submitted:  # a decision is submitted before the change that it precedes
            return

        def awaited() -> list[_Submitted]:
            return [each for each in self._submitted if each.precedes(namespace, checkpoint_id)]

        with self._has_queued:
            self._has_queued.wait_for(lambda: not awaited(), QUEUE_WAIT)
            for dropped in awaited():
                self._submitted.remove(dropped)

    def save_before(self, log: CheckpointLog, checkpoint_id: str) -> None:
        """Save the decisions that a change to a checkpoint depends on, or raise their error.

        These are the decisions at the graph's earlier checkpoints, and those of the root graph.
        """
        for queued in self._unsaved.copy():
            is_earlier = queued.log is log and queued.change.id < checkpoint_id
            if is_earlier or queued.log is log.root:
                queued.log.save(queued.change)
                self._unsaved.pop(queued, None)
