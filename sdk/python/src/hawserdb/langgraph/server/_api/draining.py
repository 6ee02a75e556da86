# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Moves the clients of a draining process to other processes."""

from __future__ import annotations

import asyncio
import http
import logging

from starlette.datastructures import MutableHeaders
from starlette.types import ASGIApp, Message, Receive, Scope, Send


def closing_connections(app: ASGIApp, draining: asyncio.Event) -> ASGIApp:
    """Add ``Connection: close`` to responses once ``draining`` is set.

    A TCP load balancer moves only new connections. A client would keep its connection until the
    process closes it, and a request that the client sends at that moment fails.

    Streams do not get the header, because ``fetch`` of Node.js then takes a cut body as complete.
    """

    async def serve(scope: Scope, receive: Receive, send: Send) -> None:
        async def send_closing(message: Message) -> None:
            if message["type"] == "http.response.start" and draining.is_set():
                headers = MutableHeaders(raw=list(message.get("headers", ())))
                if "content-length" in headers or message["status"] == http.HTTPStatus.NO_CONTENT:
                    headers["connection"] = "close"
                message = {**message, "headers": headers.raw}
            await send(message)

        await app(scope, receive, send_closing)

    return serve


def hide_cut_streams(drained: asyncio.Event) -> None:
    """Drop uvicorn's error for each stream that a drained process cuts, so that it reconnects."""

    def is_logged(record: logging.LogRecord) -> bool:
        is_cut = record.msg == "ASGI callable returned without completing response."
        return not (is_cut and drained.is_set())

    logging.getLogger("uvicorn.error").addFilter(is_logged)
