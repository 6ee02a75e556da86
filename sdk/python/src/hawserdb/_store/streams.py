# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Reads the output stream of an agent."""

from __future__ import annotations

import collections
import datetime
import json
from dataclasses import dataclass, field
from typing import Any, Self

from .._base.errors import HawserError, Invalid
from .._base.version import moment
from .._base.wake import finite_seconds
from .._tasks.waits import Wait, block
from .._transport.stream import Stream
from .event_source import BROKEN, EventSource, read_event
from .handle import Handle

# Seconds after which a silent node is abandoned; nodes send a comment every 15 s.
READ_TIMEOUT = 45.0
RECONNECT_DELAY = 0.1  # seconds
URL_TTL = 3600.0  # seconds
MAX_URL_DAYS, MAX_STREAM_DAYS = 7, 30
NOW = "now"


@dataclass(frozen=True)
class StreamEvent:
    """An event of an agent's output stream, as a :class:`StreamReader` yields it."""

    type: str
    """The kind of the event.

    ``"chunk"`` has a value. ``"reset"`` discards the earlier chunks of its step, and ``"commit"``
    completes a step. ``"expired"`` means that older events have expired, and ``"end"`` is the last
    event.
    """
    id: str
    """Pass this id to ``follow_stream(after=...)`` to resume after the event."""
    step: str = ""
    """The step of a chunk, a reset or a commit."""
    value: Any = None
    """The streamed value of a chunk."""
    version: int = 0
    """The version that has committed a turn, or 0."""
    reason: str = ""
    """Why the stream has ended.

    It is ``"finished"``, ``"cancelled"``, ``"failed"``, ``"deleted"`` or ``"closed"``.
    """


@dataclass(frozen=True)
class StreamURL:
    """A signed URL that reads one stream without a token. Its ``repr`` omits the signature."""

    url: str = field(repr=False)
    """The URL at the node that has signed it."""
    path: str = field(repr=False)
    """The path and the query, which are valid at every node and behind a proxy."""
    expires: datetime.datetime


def ttl_millis(ttl: float | datetime.timedelta, what: str, max_days: int) -> int:
    """Return a lifetime in milliseconds, or raise Invalid if it is out of range."""
    seconds = finite_seconds(
        ttl.total_seconds() if isinstance(ttl, datetime.timedelta) else ttl, f"seconds for {what}"
    )
    if not 1 <= seconds <= max_days * 86400:
        raise Invalid(f"{what} must be between 1 second and {max_days} days, not {ttl!r}")
    return int(1000 * seconds)


def sign(agent: Handle, ttl: float | datetime.timedelta) -> StreamURL:
    """Request a signed URL for an agent's stream."""
    body = json.dumps({"ttl_ms": ttl_millis(ttl, "the ttl of a signed URL", MAX_URL_DAYS)})
    signed = agent._db.call("POST", "stream-urls/" + agent.name, body=body).json()
    return StreamURL(signed["url"], signed["path"], moment(signed["expires"]))


class StreamReader(EventSource):
    """An iterator that yields a stream's events up to its end.

    If a node fails, it continues at another node. A ``with`` block connects at its start, and
    closes the reader at its end.
    """

    def __init__(self, agent: Handle, after: str | None) -> None:
        super().__init__(agent._db, after)
        self._agent = agent
        self._events: collections.deque[StreamEvent] = collections.deque()

    def __iter__(self) -> Self:
        return self

    def __enter__(self) -> Self:
        block(self._connect())
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    @property
    def position(self) -> str:
        """The id of the last event that has arrived.

        With ``after="now"``, a ``with`` block starts with the stream's last id.
        """
        return self._after

    def close(self) -> None:
        """Stop reading. Any thread may call this."""
        self._close()

    def __next__(self) -> StreamEvent:
        block(self._fill())
        if not self._events:
            raise StopIteration
        return self._events.popleft()

    async def _fill(self) -> None:
        """Wait until there are events, the stream has ended, or the reader is closed."""
        while not (self._events or self._closed):
            await (self._read() if self._stream else self._connect())

    async def _connect(self) -> None:
        """Connect with retries.

        For "now", also read the position from which the reader can resume.
        """
        self._db._transport.on_close(self.close)
        while not (self._closed or self._stream):
            query = {"after": self._after} if self._after else {}
            if not await self._open("streams/" + self._agent.name, query, READ_TIMEOUT):
                self.close()  # the status 204 means that the position is the end
            while self._stream and self._after == NOW:
                await self._read()

    async def _read(self) -> None:
        """Read all events that have arrived, or wait for one. Disconnect after a failure."""
        try:
            while stream := self._stream:
                await self._read_event(stream)
                if not stream.has_buffered(b"\n\n"):
                    return
        except HawserError as error:
            self._disconnect()
            # If events are pending, the next connection reports the error again.
            if error.retry == "never" and not self._events:
                raise
        except BROKEN:
            self._disconnect()
        except BaseException:
            # A part of an event is lost, so the reader must resume from its position.
            self._disconnect()
            raise
        if not self._closed:
            await Wait(RECONNECT_DELAY)

    async def _read_event(self, stream: Stream) -> None:
        position, data = await read_event(stream)
        if position is not None:
            self._after = position
        if data:
            known = {
                name: data[name] for name in ("step", "value", "version", "reason") if name in data
            }
            self._events.append(StreamEvent(data["type"], self._after, **known))
            if data["type"] == "end":
                self.close()
