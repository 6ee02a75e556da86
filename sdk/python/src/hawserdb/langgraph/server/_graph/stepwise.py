# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Reads a history one checkpoint at a time.

LangGraph decodes all checkpoints of a history before it yields the first state. This module instead
calls it repeatedly, and the saver returns only the next checkpoint to each call.
"""

from __future__ import annotations

import asyncio
import contextvars
from collections.abc import AsyncGenerator, AsyncIterator, Callable, Iterator
from concurrent.futures import ThreadPoolExecutor

from langgraph.checkpoint.base import CheckpointTuple
from langgraph.types import StateSnapshot


class Listing:
    """The checkpoints of a history that are not yet read."""

    def __init__(self) -> None:
        self.may_have_more = True
        self._rest: Iterator[CheckpointTuple] | None = None
        # The allocator keeps the freed memory of each thread, so only one thread reads.
        self._thread = ThreadPoolExecutor(1, "hawserdb history")

    async def advance(self, saved: Iterator[CheckpointTuple]) -> AsyncIterator[CheckpointTuple]:
        """Yield the next checkpoint, if there is one. Only the first call's ``saved`` is read."""
        rest = self._rest = self._rest or map(CheckpointTuple._make, saved)  # _make decodes
        loop, context = asyncio.get_running_loop(), contextvars.copy_context()
        following = await loop.run_in_executor(self._thread, context.run, lambda: next(rest, None))
        if following:
            self.may_have_more = True
            yield following

    def close(self) -> None:
        """End the thread after its current read."""
        self._thread.shutdown(wait=False)


current_listing = contextvars.ContextVar[Listing | None]("current_listing", default=None)
"""The listing that the saver must advance, instead of returning all checkpoints."""


async def states_of(
    history: Callable[[], AsyncIterator[StateSnapshot]],
) -> AsyncGenerator[list[StateSnapshot]]:
    """Yield the states of ``history``, which calls ``aget_state_history``, in short lists."""
    listing = Listing()
    try:
        while listing.may_have_more:
            listing.may_have_more = False  # stays False for a graph that does not call the saver
            token = current_listing.set(listing)
            try:
                states = [state async for state in history()]
            finally:
                current_listing.reset(token)
            yield states
    finally:
        listing.close()
