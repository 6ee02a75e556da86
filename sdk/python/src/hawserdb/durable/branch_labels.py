# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Gives the tasks and threads of one scope labels that are the same in every replay."""

from __future__ import annotations

import asyncio
import collections
import functools
import itertools
import threading
import weakref
from collections.abc import Callable, Hashable

from .._engine.journal import short_digest
from .._engine.labels import MAIN, UNNUMBERED
from .claim import log
from .functions import place_of_caller

ambiguity_listeners: set[Callable[[str], object]] = set()
"""Called with the text of each warning about equal calls in unnumbered branches."""


def task_or_thread() -> object:
    """Return the current task, or else the current thread."""
    loop = asyncio._get_running_loop()
    return (loop and asyncio.current_task(loop)) or threading.current_thread()


class BranchLabels:
    """The labels of one scope in one execution.

    A label has a group and a position. The group is a digest of the parent's label and of the name of the branch's function.
    The position counts the branches that the parent has started with that function, so other tasks do not shift it.
    """

    def __init__(self) -> None:
        self.by_caller: weakref.WeakKeyDictionary[object, str] = weakref.WeakKeyDictionary()
        """The label of each task and thread that has a position."""
        self._sizes: collections.Counter[str] = collections.Counter()  # by group
        self._running = {MAIN}
        self._unnumbered: weakref.WeakKeyDictionary[object, str] = weakref.WeakKeyDictionary()
        self._serials = itertools.count()
        self._first_callers: dict[Hashable, str] = {}  # by the identity of each call in an unnumbered branch

    def __contains__(self, label: object) -> bool:
        """Report whether the program has started a branch, and the branch has not ended."""
        return label in self._running

    def begin(self, parent: str, function: str) -> str:
        """Return the label for a branch that the caller starts."""
        group = _group_of(parent, function)
        label = f"{group}.{self._sizes[group]}"
        self._sizes[group] += 1
        self._running.add(label)
        return label

    def end(self, label: str) -> None:
        """Record that a branch has ended."""
        self._running.discard(label)

    def of_caller(self) -> str:
        """Return the label of a caller that is not the scope's own task or thread."""
        caller = task_or_thread()
        if caller in self.by_caller:
            return self.by_caller[caller]
        return self._unnumbered.setdefault(caller, f"{UNNUMBERED}{next(self._serials)}")

    def check_unnumbered_call(self, name: str, identity: Hashable, label: str) -> None:
        """Warn if another unnumbered branch has made an equal call."""
        if self._first_callers.setdefault(identity, label) == label:
            return
        text = (
            f"{place_of_caller()}: parallel branches make equal calls of {name!r}, and a replay cannot tell these branches apart; "
            "give each call its own key, with run.step(key, ...), @durable.step(key=...) or another argument, or start "
            "the branches with asyncio.gather, a task group, asyncio.as_completed of a list, or a ThreadPoolExecutor"
        )
        _warn_once(text)
        for listener in ambiguity_listeners.copy():
            listener(text)


@functools.lru_cache(maxsize=1000)
def _group_of(parent: str, function: str) -> str:
    return short_digest(f"{parent} {function}")


@functools.lru_cache(maxsize=1000)
def _warn_once(text: str) -> None:
    log.warning("%s", text)
