# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Notices that a thread takes an item from a queue of the standard library."""

from __future__ import annotations

import abc
import functools
import queue
from collections.abc import Callable
from typing import Any

OriginalSimpleQueue: Any = queue.SimpleQueue


class _AnySimpleQueue(abc.ABCMeta):  # a user's subclass may have an abstract base too
    """Makes the queues that were created before :func:`wrap_queues` pass ``isinstance`` too."""

    def __instancecheck__(cls, instance: object) -> bool:
        if cls is queue.SimpleQueue:
            return isinstance(instance, OriginalSimpleQueue)
        return super().__instancecheck__(instance)


def wrap_queues(note_item: Callable[[], None]) -> None:
    """Make ``Queue`` and ``SimpleQueue`` call ``note_item`` on each thread that gets an item."""

    def wrap(get: Callable[..., Any]) -> Any:
        @functools.wraps(get)
        def get_in_run(self: Any, *args: Any, **kwargs: Any) -> Any:
            item = get(self, *args, **kwargs)
            # urllib3 pools its connections in a LifoQueue, and a connection is no item of work.
            if not isinstance(self, queue.LifoQueue):
                note_item()
            return item

        return get_in_run

    # The original class is immutable.
    class SimpleQueue(OriginalSimpleQueue, metaclass=_AnySimpleQueue):  # type: ignore[misc]
        __module__ = OriginalSimpleQueue.__module__  # records compare arguments by this name
        __qualname__ = "SimpleQueue"
        get = wrap(OriginalSimpleQueue.get)
        get_nowait = wrap(OriginalSimpleQueue.get_nowait)

    queue.Queue.get = wrap(queue.Queue.get)  # type: ignore[method-assign]
    queue.SimpleQueue = SimpleQueue  # type: ignore[misc]
