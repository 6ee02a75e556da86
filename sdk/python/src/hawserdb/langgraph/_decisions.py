# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Saves a run's Command, and each use of an answer, before the progress that follows from them.

LangGraph saves writes in the background, so later checkpoints can overtake them. After a crash, the
answer would then seem unused, and would also answer the next question.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any, NamedTuple

from langgraph.checkpoint.serde.types import RESUME

from ._thread import Change, CheckpointLog
from .compat import NULL_TASK


class _Queued(NamedTuple):
    log: CheckpointLog
    change: Change


class Decisions:
    """The writes of one run that later saves must wait for. The methods are thread-safe."""

    def __init__(self) -> None:
        self._unsaved: dict[_Queued, None] = {}  # an ordered set

    def on_writes(
        self, log: CheckpointLog, change: Change, task_id: str, writes: Sequence[tuple[str, Any]]
    ) -> None:
        """Remember a queued change if it contains a Command, or records the use of an answer."""
        is_command = task_id == NULL_TASK
        uses_answer = any(channel == RESUME for channel, _ in writes)
        if is_command or uses_answer:
            self._unsaved[_Queued(log, change)] = None

    def save_before(self, log: CheckpointLog, checkpoint_id: str) -> None:
        """Save the decisions that a change to a checkpoint depends on, or raise their error.

        These are the decisions at the graph's earlier checkpoints, and those of the root graph.
        """
        for queued in self._unsaved.copy():
            is_earlier = queued.log is log and queued.change.id < checkpoint_id
            if is_earlier or queued.log is log.root:
                queued.log.save(queued.change)
                self._unsaved.pop(queued, None)
