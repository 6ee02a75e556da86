# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Adapts the function of an effect to asyncio."""

from __future__ import annotations

import asyncio
import contextlib
import inspect
from collections.abc import Awaitable, Callable
from typing import Any

from .._store.effect import NotCalled
from .._tasks.scheduler import blocking
from .._tasks.waits import Pending


class LoopCall:
    """Calls a function on a scheduler thread, and awaits its result on the caller's loop.

    The effect waits until a cancelled coroutine has finished, so a result that arrives despite the
    cancellation is recorded.
    """

    def __init__(self, function: Callable[..., Any]) -> None:
        self._function = function
        self._loop = asyncio.get_running_loop()
        self._task: asyncio.Task[Any] | None = None
        self._is_cancelled = False

    def __call__(self, /, *args: Any, **kwargs: Any) -> Any:
        if self._is_cancelled:
            raise NotCalled
        with (
            contextlib.nullcontext() if inspect.iscoroutinefunction(self._function) else blocking()
        ):
            result = self._function(*args, **kwargs)
        if not inspect.isawaitable(result):
            return result
        return Pending(asyncio.run_coroutine_threadsafe(self._run(result), self._loop))

    async def _run(self, awaitable: Awaitable[Any]) -> Any:
        self._task = asyncio.current_task()
        if self._is_cancelled and inspect.iscoroutine(awaitable):
            # Any other awaitable may have started.
            awaitable.close()
            raise NotCalled
        return await awaitable

    def cancel(self, after: float) -> None:
        """Refuse new calls, and cancel a running coroutine after ``after`` seconds.

        Any thread may call this method.
        """
        self._is_cancelled = True
        task = self._task
        if task:
            self._loop.call_soon_threadsafe(lambda: self._loop.call_later(after, task.cancel))
