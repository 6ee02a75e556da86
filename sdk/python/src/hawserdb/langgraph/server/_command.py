# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Runs the application in uvicorn, and ends the process after a signal."""

from __future__ import annotations

import asyncio
import contextlib
import contextvars
import functools
import gc
import logging
import os
import pathlib
import re
import shlex
import signal
import socket
import sys
import threading
import urllib.parse
from types import FrameType
from typing import Any

import uvicorn
from starlette.applications import Starlette
from starlette.types import ASGIApp, Receive, Scope, Send

from ..._base.program import find_program
from ...errors import HawserError, Invalid
from ._api.draining import closing_connections, hide_cut_streams
from ._api.guard import is_loopback
from ._api.try_page import page_address
from ._app import FOLDER, create_app
from ._common import traces
from ._common.log import log
from ._project.config import LANGGRAPH_FILE, CannotStart, Findings, read_config
from ._project.loader import Project
from ._project.reload import Reloader
from ._resources.backend import GRACE, Backend
from ._storage.records import retried
from ._worker.crashes import save_excuse

MAX_GRACE = 86400  # seconds
EXCUSE_TIMEOUT = 3.0  # seconds for saving that the attempts of an exiting process are no crashes
# Further seconds for requests and the project's lifespan, if no run outlasts the grace period.
CLEANUP = 4.0
KEEP_ALIVE = 75  # seconds; many load balancers reuse a connection that was idle for up to 60 s


class _Server(uvicorn.Server):
    def __init__(
        self, config: uvicorn.Config, backend: Backend, grace: float, public_page: bool
    ) -> None:
        super().__init__(config)
        self._backend, self._grace, self._public_page = backend, grace, public_page
        self.reloader: Reloader | None = None
        """Set if a changed file has caused the shutdown."""
        self.has_signal = False
        self._is_forced = threading.Event()
        self._deadline = threading.Thread(
            target=self._exit_after_grace, name="hawserdb grace", daemon=True
        )

    async def startup(self, sockets: list[socket.socket] | None = None) -> None:
        """Also print the summary."""
        await super().startup(sockets)
        if self.started:
            port = self.servers[0].sockets[0].getsockname()[1]
            summary = _summary(self._backend.project, self.config.host, port, self._public_page)
            sys.stderr.write(summary)

    async def on_tick(self, counter: int) -> bool:
        """Also exit if the worker has failed."""
        return await super().on_tick(counter) or self._backend.drained.is_set()

    def handle_exit(self, sig: int, frame: FrameType | None) -> None:
        """Start the grace period on a thread, because a node can block the event loop.

        A second Ctrl-C ends the period.
        """
        is_first = not self.should_exit
        self.reloader, self.has_signal = None, True
        super().handle_exit(sig, frame)
        if is_first:
            self._deadline.start()
        elif self.force_exit:
            self._is_forced.set()

    def handle_first_signal(self, sig: int, frame: FrameType | None) -> None:
        """Handle a signal while uvicorn's own handlers are not installed."""
        if not self.should_exit:
            self.handle_exit(sig, frame)

    def reload(self, reloader: Reloader) -> None:
        """Shut down as after a signal, and then restart the process."""
        if not self.should_exit:
            self.should_exit, self.reloader = True, reloader
            self._deadline.start()

    async def shutdown(self, sockets: list[socket.socket] | None = None) -> None:
        """Drain before the port closes, because a node may call the server."""
        hide_cut_streams(self._backend.drained)
        self._backend.draining.set()
        logging.getLogger("uvicorn.error").info(
            "Shutting down after the current steps, within %g s", self._grace
        )
        await self._backend.drained.wait()
        await super().shutdown(sockets)

    def _exit_after_grace(self) -> None:
        """End the process as a kill would.

        Any other way raises an exception in the running nodes, or waits for them.
        """
        self._is_forced.wait(self._grace)
        if not self._backend.attempts:
            self._is_forced.wait(CLEANUP)
        try:
            if attempts := tuple(self._backend.attempts):
                log.warning(
                    "the grace period has ended; another process continues the unfinished runs: %d",
                    len(attempts),
                )
                excusing = threading.Thread(
                    target=asyncio.run, args=[self._excuse(attempts)], daemon=True
                )
                excusing.start()
                excusing.join(EXCUSE_TIMEOUT)
            traces.flush()
            sys.stdout.flush()
            if self.reloader:
                self.reloader.restart()
        finally:
            os._exit(0)

    async def _excuse(self, attempts: tuple[tuple[str, str, int], ...]) -> None:
        saves = (
            retried(functools.partial(save_excuse, self._backend.records, *attempt))
            for attempt in attempts
        )
        await asyncio.gather(*saves, return_exceptions=True)


def _location(project: Project) -> tuple[str, dict[str, str]]:
    """Describe where the data is. Also return the variables that select it for ``hawser``."""
    url = os.environ.get("HAWSER_URL", "")
    context = os.environ.get("HAWSER_CONTEXT", "")
    namespace = os.environ.get("HAWSER_NAMESPACE", "")
    if context and not url:
        place = f"the context {context}"
        variables = {"HAWSER_CONTEXT": context}
    elif url and not url.startswith("file:"):
        place = re.sub(r"(?<=//)[^/,]*@", "", url)  # removes the credentials
        variables = {"HAWSER_URL": place}
    else:
        folder = pathlib.Path(url.removeprefix("file:")).resolve() if url else None
        place = str(folder or project.folder / FOLDER)
        variables = {"HAWSER_URL": f"file:{place}"}
    if namespace:
        place += f", namespace {namespace}"
        variables["HAWSER_NAMESPACE"] = namespace
    return place, variables


def _page_link(project: Project, url: str) -> str:
    """Return the link to the page. It names a graph if ``auth`` may hide the list of graphs."""
    link = url + page_address(project.app)
    if project.auth and project.graphs:
        return f"{link}#{urllib.parse.urlencode({'graph': next(iter(project.graphs))})}"
    return link


def _address(host: str) -> str:
    """Return the host of the URL at which this machine reaches the server."""
    if host in ("0.0.0.0", "::"):  # noqa: S104
        return "localhost"
    return f"[{host}]" if ":" in host else host


def _summary(project: Project, host: str, port: int, public_page: bool) -> str:
    place, variables = _location(project)
    assignments = " ".join(f"{name}={shlex.quote(value)}" for name, value in variables.items())
    address = _address(host)
    url = f"http://{address}:{port}{project.http.mount_prefix}"
    has_page = public_page or is_loopback(address.strip("[]"))
    page = _page_link(project, url) if has_page else "needs --public-page with this --host"
    return (
        f"Graphs:   {', '.join(project.graphs)}\n"
        f"URL:      {url}\n"
        f"Try:      {page}\n"
        f"Data:     {place}\n"
        f"Console:  {assignments} hawser console\n"
    )


def _obstacles_of_command(host: str, port: int, grace: float, options: dict[str, Any]) -> list[str]:
    """Return the obstacles that concern the flags and the machine.

    Call this function after the env file is loaded.
    """
    obstacles = []
    if not 0 <= port < 1 << 16:
        obstacles.append(f"--port must be from 0 to 65535, not {port}")
    if not 0 <= grace <= MAX_GRACE:
        obstacles.append(f"--grace must be from 0 to {MAX_GRACE} seconds, not {grace:g}")
    if not (options.get("allow_unauthenticated") or is_loopback(host)):
        with contextlib.suppress(CannotStart):
            config = read_config(pathlib.Path(options.get("config", LANGGRAPH_FILE)), Findings())
            if not config.auth:
                remedy = f"add auth to {config.file.name}, or pass --allow-unauthenticated"
                obstacles.append(
                    f"--host {host} would let other machines read every thread; {remedy}"
                )
    url = os.environ.get("HAWSER_URL", "")
    if url.startswith("file:") or not (url or os.environ.get("HAWSER_CONTEXT")):
        try:
            find_program()
        except HawserError as error:
            obstacles.append(str(error))
    return obstacles


def _checked_app(host: str, port: int, grace: float, options: dict[str, Any]) -> Starlette:
    """Return the application, or raise CannotStart with the project's and the flags' obstacles."""
    try:
        app = create_app(**options)
    except CannotStart as error:
        raise CannotStart.of(
            [*error.obstacles, *_obstacles_of_command(host, port, grace, options)]
        ) from None
    if obstacles := _obstacles_of_command(host, port, grace, options):
        raise CannotStart.of(obstacles)
    return app


def _with_fresh_contexts(app: ASGIApp) -> ASGIApp:
    """Serve each request in a copy of the present context.

    After a large body, asyncio passes a request's context to the later requests of its connection.
    """
    context = contextvars.copy_context()

    async def serve(scope: Scope, receive: Receive, send: Send) -> None:
        serving = app(scope, receive, send)
        if scope["type"] != "lifespan":
            serving = context.copy().run(asyncio.ensure_future, serving)
        await serving

    return serve


def listen(
    host: str,
    port: int,
    grace: float = GRACE,
    reload: bool = False,
    keep_alive: int = KEEP_ALIVE,
    uvloop: bool = True,
    **options: Any,
) -> int:
    """Serve until SIGTERM or SIGINT, and return the exit code.

    ``options`` are those of ``create_app``.
    """
    if keep_alive < 1:
        raise Invalid(f"--keep-alive must be at least 1 second, not {keep_alive}")
    reloader = Reloader(pathlib.Path(options.get("config", LANGGRAPH_FILE))) if reload else None
    try:
        app = _checked_app(host, port, grace, options)
    except HawserError as error:  # also a malformed HAWSER_URL in the env file
        if not reloader:
            raise
        sys.stderr.write(f"{error}\n")
        reloader.restart_after_change()
    backend: Backend = app.state.backend
    logging.basicConfig(format="%(asctime)s %(levelname)s %(message)s")
    config = uvicorn.Config(
        _with_fresh_contexts(closing_connections(app, backend.draining)),
        host,
        port,
        loop="auto" if uvloop else "asyncio",
        ws="auto" if backend.project.app else "none",
        lifespan="on",
        timeout_keep_alive=keep_alive,
        timeout_graceful_shutdown=int(grace) + 2,
    )
    server = _Server(config, backend, grace, bool(options.get("public_page")))
    # uvicorn raises the signal again after its shutdown.
    for number in (signal.SIGTERM, signal.SIGINT):
        signal.signal(number, server.handle_first_signal)
    # Otherwise each full collection scans all imported modules, and stalls every stream.
    gc.freeze()
    if reloader:
        reloader.on_change(functools.partial(server.reload, reloader))
    try:
        server.run()
    except SystemExit:  # uvicorn has logged why it cannot start
        if not reloader:
            raise
    if server.reloader:
        traces.flush()
        server.reloader.restart()
    if reloader and not server.started and not server.has_signal:
        reloader.restart_after_change()
    return 0 if server.started and server.should_exit else 1
