# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Keeps the newest chunks of each attempt for the readers in the worker's own process.

A tail is only a cache of the stream. It returns a chunk after the cluster has stored that chunk and
all earlier ones. It does not know why chunks stop, so a reader must then return to the cluster.
"""

from __future__ import annotations

import asyncio
import collections
import contextlib
import functools
import weakref
from collections.abc import Callable

import orjson

MAX_CHUNKS = 16  # of a tail
MAX_SILENCE = 1.0  # seconds; longer than the period of batches, and shorter than a feed's LATE


class _LoopCalls:
    """Passes calls from other threads to an event loop, in order.

    The confirmations of one shared append need only one wakeup.
    """

    def __init__(self) -> None:
        self._calls: collections.deque[Callable[[], None]] = collections.deque()
        self._is_waking = False

    def add(self, loop: asyncio.AbstractEventLoop, call: Callable[[], None]) -> None:
        self._calls.append(call)
        if not self._is_waking:
            self._is_waking = True
            with contextlib.suppress(RuntimeError):  # the loop is closed
                loop.call_soon_threadsafe(self._run)

    def _run(self) -> None:
        self._is_waking = False
        while self._calls:
            self._calls.popleft()()


_loop_calls = weakref.WeakKeyDictionary[asyncio.AbstractEventLoop, _LoopCalls]()


class Tail:
    """The newest chunks that one attempt has sent. They are numbered from 1.

    They stay JSON, because decoded chunks would add hundreds of objects to each garbage collection.
    """

    def __init__(self) -> None:
        self._loop = asyncio.get_running_loop()
        self._calls = _loop_calls.setdefault(self._loop, _LoopCalls())
        self._chunks: dict[int, str] = {}  # by number
        self._sent = self._stored = 0
        self._changed = asyncio.Event()

    def add(self, chunk: str) -> Callable[[], None]:
        """Add a chunk, and return the function with which any thread reports it as stored."""
        self._sent += 1
        self._chunks[self._sent] = chunk
        self._chunks.pop(self._sent - MAX_CHUNKS, None)
        confirm = functools.partial(self._confirm, self._sent)
        return functools.partial(self._calls.add, self._loop, confirm)

    def _confirm(self, number: int) -> None:
        if number == self._stored + 1:
            self._stored = number
            self._wake_readers()

    def _wake_readers(self) -> None:
        self._changed.set()
        self._changed.clear()

    def number_of(self, chunk: object) -> int:
        """Return the number of a chunk from the stream, or 0 if the tail does not contain it."""
        return next(
            (number for number, own in self._chunks.items() if orjson.loads(own) == chunk), 0
        )

    async def get(self, number: int) -> str | None:
        """Return a chunk once it is stored. Return None after a silence, or if it is too old."""
        while (stored := self._stored) < number:
            timer = self._loop.call_later(MAX_SILENCE, self._wake_readers)
            try:
                await self._changed.wait()
            finally:
                timer.cancel()
            if self._stored == stored:
                return None
        return self._chunks.get(number)
