# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Reads the chunks of a thread's stream, from the cluster or from a tail in this process."""

from __future__ import annotations

from collections.abc import Awaitable, Callable

import orjson

from ....errors import HawserError
from .events import SPAN, EventChunk
from .records import ServerRecords
from .tails import Tail


def _last_seq(chunk: EventChunk) -> int:
    number: int = chunk["events"][-1][0]
    return chunk["attempt"] * SPAN + number


class ChunkReader:
    """Passes the chunks of a thread's stream to ``deliver``.

    When the cluster returns a chunk that is in the tail of the run ``run_id``, the reader
    disconnects and follows that tail. When the tail has no next chunk, the reader resumes at its
    position in the cluster, and skips the chunks that it has delivered since.

    A reader of all runs passes no ``run_id``, because it would read each run's chunks twice.
    """

    def __init__(
        self,
        records: ServerRecords,
        thread_id: str,
        run_id: str,
        deliver: Callable[[EventChunk], Awaitable[None]],
    ) -> None:
        self._work = records.agent("work", thread_id)
        self._tails = records.tails
        self._run_id = run_id
        self._deliver = deliver
        self._position = ""  # at which the next connection to the cluster begins
        self._local_seq = 0  # of the last event from a tail

    async def read(self, position: str) -> bool:
        """Read from a position to the stream's end. Return False if the position is lost."""
        self._position = position
        try:
            while found := await self._follow_cluster():
                await self._follow_tail(*found)
        except HawserError as error:
            if error.code != "compacted" or not self._position:
                raise
            return False
        return True

    async def _follow_cluster(self) -> tuple[Tail, int] | None:
        """Deliver chunks until one is in a tail, and return the tail and the chunk's number."""
        async with self._work.follow_stream(after=self._position) as events:
            async for event in events:
                if event.type != "chunk" or self._was_delivered(event.value):
                    continue
                await self._deliver(event.value)
                tail = self._tails.get(self._run_id)
                if tail and (number := tail.number_of(event.value)):
                    self._position = event.id
                    return tail, number
        return None

    async def _follow_tail(self, tail: Tail, number: int) -> None:
        while data := await tail.get(number + 1):
            chunk: EventChunk = orjson.loads(data)
            number += 1
            self._local_seq = _last_seq(chunk)
            await self._deliver(chunk)

    def _was_delivered(self, chunk: EventChunk) -> bool:
        return chunk["run"] == self._run_id and _last_seq(chunk) <= self._local_seq
