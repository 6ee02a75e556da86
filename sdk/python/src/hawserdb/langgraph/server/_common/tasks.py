# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Helpers for asyncio tasks."""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import AsyncIterator, Coroutine
from typing import Any, TypeVar

T = TypeVar("T")


@contextlib.asynccontextmanager
async def background(work: Coroutine[Any, Any, T]) -> AsyncIterator[asyncio.Task[T]]:
    """Run a task during a block, and then cancel and join it.

    The block must read the task's result to see its error.
    """
    task = asyncio.create_task(work)
    # Reading the exception keeps asyncio from logging it as never retrieved.
    task.add_done_callback(lambda _: task.cancelled() or task.exception())
    try:
        yield task
    finally:
        if task.cancel():
            await asyncio.wait([task])


async def is_set_within(event: asyncio.Event, seconds: float) -> bool:
    """Wait for an event, and report whether it was set in time."""
    async with background(event.wait()) as task:
        await asyncio.wait([task], timeout=seconds)
    return event.is_set()
