# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Responses: JSON, and bodies that stay open while a run continues."""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import AsyncGenerator, Awaitable, Callable, Mapping

from starlette.exceptions import HTTPException
from starlette.responses import Response
from starlette.types import Message, Receive, Scope, Send

from ....errors import HawserError
from .log import log
from .tasks import background
from .wire import encode

SSE, JSON = "text/event-stream", "application/json"
HEARTBEAT = 5.0  # seconds
MAX_BUFFERED = 8 << 20  # bytes of a list that are encoded before its response begins
MAX_WRITE = 1 << 20  # bytes; the ASGI server copies each write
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


class ListResponse(Response):
    """A JSON list whose items are produced while it is sent.

    An error in a short list becomes an error response. After MAX_BUFFERED bytes the response has
    begun, so an error leaves both the body and the JSON incomplete.
    """

    def __init__(self, items: AsyncGenerator[object]) -> None:
        self.status_code = 200
        self.media_type = JSON
        self._items = items
        self.init_headers()

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        """Send the response."""
        unsent = [b"["]
        size = 0
        has_begun = False

        async def flush() -> None:
            while unsent:
                data = unsent.pop(0)
                for start in range(0, len(data), MAX_WRITE):
                    body = data[start : start + MAX_WRITE]
                    await send({"type": "http.response.body", "body": body, "more_body": True})

        try:
            async with contextlib.aclosing(self._items):
                async for item in self._items:
                    unsent += [b"," if size else b"", encode(item)]
                    size += len(unsent[-1])
                    del item  # it can be large
                    if size <= MAX_BUFFERED:
                        continue
                    if not has_begun:
                        has_begun = True
                        await send(_start_of(self))
                    await flush()
        except (HawserError, HTTPException) as error:
            if not has_begun:
                raise
            _log_early_end(scope, error)
            return
        if has_begun:
            await send({"type": "http.response.body", "body": b"]"})
        else:
            await Response(b"".join([*unsent, b"]"]), media_type=JSON)(scope, receive, send)


def _start_of(response: Response) -> Message:
    return {"type": "http.response.start", "status": 200, "headers": response.raw_headers}


def _log_early_end(scope: Scope, error: Exception) -> None:
    log.warning("the response to %r has ended early: %s", scope["path"], error)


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

        await send(_start_of(self))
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
            _log_early_end(scope, error)
