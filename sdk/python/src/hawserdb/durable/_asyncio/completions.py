# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Makes ``as_completed`` yield futures in the order of a run's first execution.

The order of the steps' outcomes is not enough, because a thread may be delayed after its step.
"""

from __future__ import annotations

import asyncio
import collections
import functools
from collections.abc import Awaitable, Callable, Iterator, Mapping
from typing import Any

from ..._engine.completions import Completions
from .._driver.execution import Execution


class Sorter:
    """Holds back each finished future until the futures that were recorded before it finish."""

    def __init__(
        self, names: Mapping[Any, str], completions: Completions, execution: Execution
    ) -> None:
        """``names`` identifies all futures across executions, or is empty."""
        self._names = dict(names)
        self._completions = completions
        self._execution = execution
        with execution.journal.changing:
            ranks = completions.ranks
            ranked = [future for future, name in names.items() if name in ranks]
            ranked.sort(key=lambda future: ranks[names[future]])
        self._recorded = collections.deque(ranked)
        self._held: dict[Any, None] = {}

    def release(self, finished: Any) -> Iterator[Any]:
        """Add a finished future, and yield the futures whose turn has come."""
        self._held[finished] = None
        if self._completions.is_shifted:
            self._recorded.clear()
        while self._held and (not self._recorded or self._recorded[0] in self._held):
            future = self._recorded.popleft() if self._recorded else next(iter(self._held))
            del self._held[future]
            name = self._names.pop(future, "")
            # A stop ends the futures that have yet to finish their work.
            if name and not self._execution.ending.is_stopped:
                with self._execution.journal.changing:
                    self._completions.note(name)
            yield future


class SortedTasks:
    """The iterator of ``asyncio.as_completed``, in the order of a Sorter.

    asyncio's own function keeps the timeout. It gets one signal for each task, and the result of
    that signal is the task.
    """

    def __init__(
        self, tasks: list[asyncio.Future[Any]], sorter: Sorter, as_completed: Callable[[Any], Any]
    ) -> None:
        signals = {task: task.get_loop().create_future() for task in tasks}
        self._signals = as_completed([*signals.values()])
        for task in tasks:
            task.add_done_callback(functools.partial(_signal, sorter, signals))

    def __iter__(self) -> SortedTasks:
        return self

    def __next__(self) -> Awaitable[Any]:
        return _wait_for_one(next(self._signals))

    def __aiter__(self) -> SortedTasks:
        return self

    async def __anext__(self) -> Any:
        return (await anext(self._signals)).result()


def _signal(sorter: Sorter, signals: dict[Any, asyncio.Future[Any]], finished: Any) -> None:
    for task in sorter.release(finished):
        signals.pop(task).set_result(task)


async def _wait_for_one(signal: Awaitable[asyncio.Future[Any]]) -> Any:
    """Return the next task's result. The name is asyncio's, because labels depend on it."""
    return (await signal).result()
