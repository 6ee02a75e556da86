# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""A checkpointer that shows a lower bound for the CPU time of a LangGraph turn with a node.

It is only for benchmarks.
"""

from __future__ import annotations

from typing import Any

from langchain_core.runnables import RunnableConfig
from langgraph.checkpoint.base import (
    BaseCheckpointSaver,
    ChannelVersions,
    Checkpoint,
    CheckpointMetadata,
    CheckpointTuple,
)

from hawserdb import Agent, Hawser


class FloorSaver(BaseCheckpointSaver[int]):
    """Makes as many requests as ``HawserSaver``, but saves empty states.

    It keeps each checkpoint's objects in memory.
    """

    def __init__(self) -> None:
        super().__init__()
        self._db = Hawser()
        self._threads: dict[str, tuple[Agent, CheckpointTuple]] = {}

    def get_tuple(self, config: RunnableConfig) -> CheckpointTuple | None:
        """Ask the node for the thread's newest version, and return the checkpoint in memory."""
        if not (known := self._threads.get(config["configurable"]["thread_id"])):
            return None
        known[0].show()
        return known[1]

    def put(
        self,
        config: RunnableConfig,
        checkpoint: Checkpoint,
        metadata: CheckpointMetadata,
        new_versions: ChannelVersions,
    ) -> RunnableConfig:
        """Save an empty state, and keep only this checkpoint."""
        thread = config["configurable"]["thread_id"]
        agent = self._threads[thread][0] if thread in self._threads else self._db.agent(thread)
        agent.save(b"")
        config = {
            "configurable": {
                "thread_id": thread,
                "checkpoint_ns": "",
                "checkpoint_id": checkpoint["id"],
            }
        }
        self._threads = {thread: (agent, CheckpointTuple(config, checkpoint, metadata, None, []))}
        return config

    def put_writes(self, *_: Any, **__: Any) -> None:
        """Drop the writes, which ``HawserSaver`` saves with a checkpoint in this benchmark."""
