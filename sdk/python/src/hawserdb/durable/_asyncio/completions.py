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
from ..._engine.journal import short_digest
from .._driver.branch_labels import BranchLabels
from .._driver.execution import Execution
from ..stopped import Stopped


class Sorter:
    """Holds back each finished future until the futures that were recorded before it finish."""

    def __init__(
        self,
        names: Mapping[Any, str],
        completions: Completions,
        execution: Execution,
        labels: BranchLabels,
        parent: str | None,
    ) -> None:
        """``names`` identifies all futures by their positions, or is empty.

        ``parent`` is the label of the caller, if it has a number.
        """
        self._names = dict(names)
        self._inputs = _names_by_input(names, labels, parent)
        self._completions = completions
        self._execution = execution
        self._labels = labels
        with execution.journal.changing:
            ranks = completions.ranks
            self._is_by_input = any(name in ranks for name in self._inputs.values())
            if self._is_by_input:
                names = self._inputs
            elif any(name in ranks for name in names.values()):
                self._inputs = {}  # random arguments must not add ranks in every replay
            ranked = [future for future, name in names.items() if name in ranks]
            ranked.sort(key=lambda future: ranks[names[future]])
        self._recorded = collections.deque(ranked)
        self._held: dict[Any, None] = {}

    def release(self, finished: Any) -> Iterator[Any]:
        """Add a finished future, and yield the futures whose turn has come."""
        self._held[finished] = None
        if self._completions.is_shifted and not self._is_by_input:
            self._recorded.clear()
        while self._held and (not self._recorded or self._recorded[0] in self._held):
            future = self._recorded.popleft() if self._recorded else next(iter(self._held))
            del self._held[future]
            self._note(future)
            yield future

    def _note(self, future: Any) -> None:
        """Record that a future is yielded next."""
        names = [each.pop(future) for each in (self._names, self._inputs) if each]
        error = getattr(future, "_exception", None)
        is_last = names and not self._names
        if isinstance(error, Stopped) and not is_last:
            # The caller has waited for any of several futures, and not for this one's answer.
            self._labels.stops.pop(error, None)
        # A stop ends the futures that have yet to finish their work.
        if not self._execution.ending.is_stopped:
            with self._execution.journal.changing:
                for name in names:
                    self._completions.note(name)


def _names_by_input(
    names: Mapping[Any, str], labels: BranchLabels, parent: str | None
) -> dict[Any, str]:
    """Return names that outlast a reordering or renaming, or none if some arguments are equal."""
    futures = {labels.branch(name).input: future for future, name in names.items()}
    if parent is None or len(futures) < max(2, len(names)):
        return {}
    inputs = sorted(futures)
    call = labels.number(parent, f"(as_completed {short_digest(str(inputs))})")
    return {futures[each]: f"{call}.{number}" for number, each in enumerate(inputs)}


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
