# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Streams the events of agents and locks."""

from __future__ import annotations

import collections
import datetime
from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any, Self

from .._base.errors import HawserError
from .._base.version import moment
from .._tasks.waits import Wait, block
from .._transport.connection import Connection
from .event_source import BROKEN, EventSource, read_event

# Seconds after which a silent node is abandoned; nodes send heartbeats more often.
READ_TIMEOUT = 15.0
RECONNECT_DELAY = 0.05  # seconds before a reconnect


@dataclass(frozen=True)
class Event:
    """A change to an agent or a lock, as a :class:`Watch` reports it."""

    kind: str
    """Such as ``"VERSION_SAVED"`` or ``"CLAIM_GRANTED"``."""
    name: str
    """The agent or the lock."""
    number: int
    """The number of the version or message, or 0 for none."""
    time: datetime.datetime
    instance: str
    """The process that caused the event."""
    reason: str
    details: Mapping[str, Any]
    """All fields of the event in the HTTP API."""
    cursor: str
    """Pass this cursor to ``watch(after=...)`` to resume after the event."""


class Watch(EventSource):
    """An iterator that yields events until it or its client is closed.

    If a node fails, it continues at another node.
    """

    def __init__(self, db: Connection, prefix: str, kinds: list[str], after: str | None) -> None:
        super().__init__(db, after)
        self._query = {"prefix": prefix, **({"kinds": ",".join(kinds)} if kinds else {})}
        self._events: collections.deque[Event] = collections.deque()
        db._transport.on_close(self.close)

    def __iter__(self) -> Self:
        return self

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def close(self) -> None:
        """End the watch. Any thread may call this."""
        self._close()

    def __next__(self) -> Event:
        event = block(self._next())
        if event is None:
            raise StopIteration
        return event

    async def _next(self) -> Event | None:
        """Wait for the next event. Return None if the watch is closed."""
        while not self._events:
            if self._closed:
                return None
            if not await self._try_to_read():
                await self._connect()
        return self._events.popleft()

    async def _connect(self) -> None:
        """Connect with retries, and read the cursor from which the watch resumes without loss."""
        while not self._closed:
            headers = {"Last-Event-ID": self._after} if self._after else {}
            if not await self._open("events", self._query, READ_TIMEOUT, headers):
                if self._closed:
                    return
                raise HawserError("the node closed the watch immediately")
            if await self._try_to_read():
                return
            await Wait(RECONNECT_DELAY)

    async def _try_to_read(self) -> bool:
        """Read events, and report whether the connection still works."""
        try:
            await self._read()
        except HawserError as error:
            if error.retry == "never":
                self._disconnect()
                raise
        except BROKEN:
            pass
        except BaseException:
            # The events that were read are lost, so the watch must resume from its cursor.
            self._disconnect()
            raise
        else:
            return True
        self._disconnect()
        return False

    async def _read(self) -> None:
        """Read events up to the next one with an id.

        They form one group, which shares that cursor.
        """
        group: list[dict[str, Any]] = []
        cursor = None
        while cursor is None:
            cursor, data = await read_event(self._stream)
            if data:
                group.append(data)
        for i, event in enumerate(group, 1):
            if i == len(group):
                self._after = cursor
            self._events.append(_event_of(event, self._after))
        self._after = cursor


def _event_of(data: Mapping[str, Any], cursor: str) -> Event:
    return Event(
        kind=data["kind"],
        name=data["name"],
        number=data.get("number", 0),
        time=moment(data["time"]),
        instance=data.get("instance", ""),
        reason=data.get("reason", ""),
        details=data,
        cursor=cursor,
    )
