# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Responses: JSON, and bodies that stay open while a run continues."""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import AsyncGenerator, Awaitable, Callable, Mapping

from starlette.exceptions import HTTPException
from starlette.responses import Response
from starlette.types import Receive, Scope, Send

from ....errors import HawserError
from .log import log
from .tasks import background
from .wire import encode

SSE, JSON = "text/event-stream", "application/json"
HEARTBEAT = 5.0  # seconds
FILLERS = {SSE: ": heartbeat\n\n", JSON: "\n"}


def json_response(
    value: object, headers: Mapping[str, str] | None = None, status: int = 200
) -> Response:
    """Return a complete response."""
    return Response(encode(value), status, headers, JSON)


def error_response(error: HTTPException) -> Response:
    """Return the response for an error."""
    return json_response({"detail": error.detail}, error.headers, error.status_code)


def frame(name: str, text: str, seq: int) -> str:
    """Return a server-sent event with one line of JSON."""
    return f"event: {' '.join(name.splitlines())}\ndata: {text}\nid: {seq}\n\n"


class OpenResponse(Response):
    """A response whose body stays open, with heartbeats.

    At ``stop`` or in an outage the body stays incomplete, because only then do all clients
    reconnect.
    """

    def __init__(
        self,
        media_type: str,
        texts: AsyncGenerator[str],
        stop: asyncio.Event,
        headers: Mapping[str, str] | None = None,
        on_disconnect: Callable[[], Awaitable[object]] | None = None,
    ) -> None:
        self.status_code = 200
        self.media_type = media_type
        self._texts = texts
        self._filler = FILLERS[media_type]
        self._stop = stop
        self._on_disconnect = on_disconnect
        self.init_headers(
            {"Cache-Control": "no-store", "X-Accel-Buffering": "no", **(headers or {})}
        )

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        """Send the response."""

        async def write(text: str) -> None:
            await send({"type": "http.response.body", "body": text.encode(), "more_body": True})

        async def write_all() -> None:
            async with contextlib.aclosing(self._texts):
                async for text in self._texts:
                    if text:
                        await write(text)

        async def await_disconnect() -> None:
            while (await receive())["type"] != "http.disconnect":
                pass

        await send({"type": "http.response.start", "status": 200, "headers": self.raw_headers})
        async with (
            background(write_all()) as body,
            background(await_disconnect()) as gone,
            background(self._stop.wait()) as stop,
        ):
            while True:
                done, _ = await asyncio.wait(
                    [body, gone, stop], timeout=HEARTBEAT, return_when=asyncio.FIRST_COMPLETED
                )
                if done:
                    break
                await write(self._filler)
        try:
            if not body.cancelled():
                body.result()
                await send({"type": "http.response.body"})
            elif stop.cancelled() and self._on_disconnect:
                await self._on_disconnect()
        except (HawserError, HTTPException) as error:
            log.warning("the response to %r has ended early: %s", scope["path"], error)
