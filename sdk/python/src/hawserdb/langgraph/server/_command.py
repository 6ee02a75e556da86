# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Runs the application in uvicorn."""

from __future__ import annotations

import gc
import logging
import signal
import socket
from typing import Any

import uvicorn

from ...errors import Invalid
from ._app import create_app
from ._backend import Backend
from ._guard import is_loopback
from ._worker import GRACE


class _Server(uvicorn.Server):
    backend: Backend

    async def on_tick(self, counter: int) -> bool:
        """Also exit if the worker has failed."""
        return await super().on_tick(counter) or self.backend.drained.is_set()

    async def shutdown(self, sockets: list[socket.socket] | None = None) -> None:
        """Drain first, because uvicorn waits for the open streams before it ends the lifespan."""
        self.backend.drain()
        await super().shutdown(sockets)


def listen(host: str, port: int, **options: Any) -> int:
    """Serve until SIGTERM or SIGINT, and return the exit code. ``options`` are those of ``create_app``."""
    if not 0 <= port < 1 << 16:
        raise Invalid(f"--port must be from 0 to 65535, not {port}")
    app = create_app(**options)
    if not (app.state.backend.project.auth or options.get("allow_unauthenticated") or is_loopback(host)):
        raise Invalid(
            f"--host {host} would let other machines read every thread; add auth to langgraph.json, or pass --allow-unauthenticated"
        )
    logging.basicConfig(format="%(asctime)s %(levelname)s %(message)s")
    server = _Server(uvicorn.Config(app, host, port, ws="none", lifespan="on", timeout_graceful_shutdown=int(GRACE) + 2))
    server.backend = app.state.backend
    for number in (signal.SIGTERM, signal.SIGINT):  # uvicorn raises the signal again after its shutdown
        signal.signal(number, server.handle_exit)
    gc.freeze()  # otherwise each full collection scans all imported modules, and stalls every stream
    server.run()
    return 0 if server.started and server.should_exit else 1
