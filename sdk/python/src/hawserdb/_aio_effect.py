# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The function of an effect for asyncio."""

from __future__ import annotations

import asyncio
import inspect
from collections.abc import Awaitable, Callable
from typing import Any

from .effect import NotCalled


class LoopCall:
    """Calls a function from the thread that runs its effect; what it returns is awaited on the loop of the caller.

    The thread waits until a cancelled coroutine has really ended, so a result that comes anyway is recorded.
    """

    def __init__(self, function: Callable[..., Any]) -> None:
        self._function = function
        self._loop = asyncio.get_running_loop()
        self._task: asyncio.Task[Any] | None = None
        self._is_cancelled = False

    def __call__(self, /, *args: Any, **kwargs: Any) -> Any:
        if self._is_cancelled:
            raise NotCalled
        result = self._function(*args, **kwargs)
        if not inspect.isawaitable(result):
            return result
        return asyncio.run_coroutine_threadsafe(self._run(result), self._loop).result()

    async def _run(self, awaitable: Awaitable[Any]) -> Any:
        self._task = asyncio.current_task()
        if self._is_cancelled and inspect.iscoroutine(awaitable):  # any other awaitable may have started
            awaitable.close()
            raise NotCalled
        return await awaitable

    def cancel(self, after: float) -> None:
        """Start nothing any more, and cancel a running coroutine after some seconds. Any thread may call it."""
        self._is_cancelled = True
        if task := self._task:
            self._loop.call_soon_threadsafe(lambda: self._loop.call_later(after, task.cancel))
