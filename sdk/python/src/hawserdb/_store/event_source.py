# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Reads a node's server-sent events, for watches and for the readers of output streams."""

from __future__ import annotations

import http.client
import json
import time
from collections.abc import Mapping
from typing import Any, NamedTuple

from .._base.errors import HawserError, from_problem
from .._transport.connection import Connection
from .._transport.interrupt import Interrupt
from .._transport.stream import Stream

# The errors of a connection that is broken, or has delivered a malformed event.
BROKEN = (OSError, http.client.HTTPException, ValueError)


class ServerEvent(NamedTuple):
    """One server-sent event. A heartbeat has neither an id nor data."""

    id: str | None
    data: Any


async def read_event(stream: Stream | None) -> ServerEvent:
    """Return the next event. Raise the error that it reports, or one of ``BROKEN``."""
    fields: dict[str, str] = {}
    while True:
        line = await stream.readline() if stream else b""
        if line == b"\n":
            break
        if not line.endswith(b"\n"):
            raise ConnectionError("the node closed the stream")
        name, _, value = line[:-1].decode().partition(": ")
        fields[name] = value
    data = json.loads(fields.get("data", "null"))
    if fields.get("event") == "error":
        error = from_problem(data)
        if error.code == "unauthenticated":  # only a rejection of the current token is final
            raise ConnectionError("the token with which the stream began has ended")
        raise error
    return ServerEvent(fields.get("id"), data)


class EventSource:
    """The connection of a reader of events, which another thread may close at any time."""

    def __init__(self, db: Connection, after: str | None) -> None:
        self._db = db
        self._after = after or ""  # the id after which the next connection resumes
        self._stream: Stream | None = None
        self._closed = False
        self._interrupt = Interrupt(time.monotonic)

    async def _open(
        self,
        path: str,
        query: Mapping[str, str],
        read_timeout: float,
        headers: Mapping[str, str] | None = None,
    ) -> bool:
        """Connect with retries, and report whether the node sends events to an open reader."""
        try:
            answer = await self._db._request(
                "GET",
                path,
                query=query,
                headers=headers or {},
                stream=read_timeout,
                interrupt=self._interrupt,
            )
        except HawserError:
            if self._closed:
                return False
            raise
        self._stream = answer.stream
        if self._closed:  # another thread closed the reader during the call
            self._disconnect()
            return False
        return answer.stream is not None

    def _close(self) -> None:
        self._closed = True
        self._interrupt.abort()
        self._disconnect()

    def _disconnect(self) -> None:
        stream, self._stream = self._stream, None
        if stream:
            stream.close()
