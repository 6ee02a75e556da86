# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Runs the application in uvicorn, and ends the process after a signal."""

from __future__ import annotations

import asyncio
import functools
import gc
import logging
import os
import signal
import socket
import sys
import threading
from types import FrameType
from typing import Any

import uvicorn

from ...errors import Invalid
from ._app import create_app
from ._backend import GRACE, Backend
from ._crashes import save_excuse
from ._guard import is_loopback
from ._records import log, retried

MAX_GRACE = 86400  # seconds
EXCUSE_TIMEOUT = 3.0  # seconds for saving that the attempts of an exiting process are no crashes
CLEANUP = 4.0  # further seconds for requests and the project's lifespan, if no run outlasts the grace period
MARGIN = 60.0  # seconds by which the worker's own timeout, which cancels nodes, follows the exit


class _Server(uvicorn.Server):
    def __init__(self, config: uvicorn.Config, backend: Backend, grace: float) -> None:
        super().__init__(config)
        self._backend, self._grace = backend, grace
        self._is_forced = threading.Event()
        self._deadline = threading.Thread(target=self._exit_after_grace, name="hawserdb grace", daemon=True)

    async def on_tick(self, counter: int) -> bool:
        """Also exit if the worker has failed."""
        return await super().on_tick(counter) or self._backend.drained.is_set()

    def handle_exit(self, sig: int, frame: FrameType | None) -> None:
        """Start the grace period on a thread, because a node can block the event loop. A second Ctrl-C ends the period."""
        is_first = not self.should_exit
        super().handle_exit(sig, frame)
        if is_first:
            self._deadline.start()
        elif self.force_exit:
            self._is_forced.set()

    def handle_first_signal(self, sig: int, frame: FrameType | None) -> None:
        """Handle a signal while uvicorn's own handlers are not installed."""
        if not self.should_exit:
            self.handle_exit(sig, frame)

    async def shutdown(self, sockets: list[socket.socket] | None = None) -> None:
        """Drain before the port closes, because a node may call the server."""
        self._backend.draining.set()
        logging.getLogger("uvicorn.error").info("Shutting down after the current steps, within %g s", self._grace)
        await self._backend.drained.wait()
        await super().shutdown(sockets)

    def _exit_after_grace(self) -> None:
        """End the process as a kill would. Any other way raises an exception in the running nodes, or waits for them."""
        self._is_forced.wait(self._grace)
        if not self._backend.attempts:
            self._is_forced.wait(CLEANUP)
        try:
            if attempts := tuple(self._backend.attempts):
                log.warning("the grace period has ended; another process continues the unfinished runs: %d", len(attempts))
                excusing = threading.Thread(target=asyncio.run, args=[self._excuse(attempts)], daemon=True)
                excusing.start()
                excusing.join(EXCUSE_TIMEOUT)
            sys.stdout.flush()
        finally:
            os._exit(0)

    async def _excuse(self, attempts: tuple[tuple[str, str, int], ...]) -> None:
        saves = (retried(functools.partial(save_excuse, self._backend.records, *attempt)) for attempt in attempts)
        await asyncio.gather(*saves, return_exceptions=True)


def listen(host: str, port: int, grace: float = GRACE, **options: Any) -> int:
    """Serve until SIGTERM or SIGINT, and return the exit code. ``options`` are those of ``create_app``."""
    if not 0 <= port < 1 << 16:
        raise Invalid(f"--port must be from 0 to 65535, not {port}")
    if not 0 <= grace <= MAX_GRACE:
        raise Invalid(f"--grace must be from 0 to {MAX_GRACE} seconds, not {grace:g}")
    app = create_app(**options)
    backend: Backend = app.state.backend
    if not (backend.project.auth or options.get("allow_unauthenticated") or is_loopback(host)):
        raise Invalid(
            f"--host {host} would let other machines read every thread; add auth to langgraph.json, or pass --allow-unauthenticated"
        )
    logging.basicConfig(format="%(asctime)s %(levelname)s %(message)s")
    backend.grace = grace + MARGIN
    config = uvicorn.Config(app, host, port, ws="none", lifespan="on", timeout_graceful_shutdown=int(grace) + 2)
    server = _Server(config, backend, grace)
    for number in (signal.SIGTERM, signal.SIGINT):  # uvicorn raises the signal again after its shutdown
        signal.signal(number, server.handle_first_signal)
    gc.freeze()  # otherwise each full collection scans all imported modules, and stalls every stream
    server.run()
    return 0 if server.started and server.should_exit else 1
