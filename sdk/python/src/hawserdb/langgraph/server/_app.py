# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Assembles the application, and starts and stops its background work."""

from __future__ import annotations

import asyncio
import concurrent.futures
import contextlib
import functools
import os
import pathlib
from collections.abc import AsyncIterator, Iterator, Sequence
from typing import Any

from starlette.applications import Starlette
from starlette.exceptions import HTTPException
from starlette.requests import Request
from starlette.responses import Response
from starlette.routing import Match, Route
from starlette.types import ASGIApp, Receive, Scope, Send

from ...aio import AsyncHawser
from ...errors import HawserError, Invalid
from ._access.auth import SERVER
from ._access.local import CALLER, LocalApp, acting_as
from ._api.dispatch import HEALTH, dispatch, dispatch_other, on_error, route_path
from ._api.guard import Guard
from ._api.own_app import OwnMiddleware, has_priority, replaces, sample_path, serves
from ._api.routes import ADDED_ROUTES, ROUTES
from ._api.try_page import TryPage
from ._common.log import log
from ._common.response import error_response, json_response
from ._common.tasks import background
from ._common.traces import TraceHeaders
from ._graph.deferral import ignore_other_formats
from ._graph.exits import catch_exits_of_tasks
from ._project.loader import Project
from ._resources.backend import Backend
from ._startup import has_common_ids, log_notes, record_project
from ._storage.retention import set_missing_policies
from ._worker.sweeper import sweep
from ._worker.worker import work
from .compat import allow_subgraphs_without_checkpoints, connect_local_clients

FOLDER = "langgraph.hawser"
THREADS = 500  # for sync nodes and searches; asyncio's default allows only a few runs at a time
# Seconds in which readers receive the last events of a drained worker, and busy clients move away.
LAST_EVENTS = 0.5


class _Route(Route):
    project: Project | None = None
    """The project whose own routes can have priority."""

    def matches(self, scope: Scope) -> tuple[Match, Scope]:
        """Treat another method like another path.

        Such a request is then authenticated, and can reach ``http.app``.
        """
        match, child = super().matches(scope)
        if match is not Match.FULL:
            return Match.NONE, {}
        if self._yields(scope["method"], route_path(scope)):
            return Match.NONE, {}
        return match, child

    def _yields(self, method: str, path: str) -> bool:
        project = self.project
        if not project or not project.app:
            return False
        if (method, self.path) in ADDED_ROUTES and serves(project.app, method, path):
            return True
        return has_priority(project.app, method, self.path, path, project.graphs)


class _DisabledRoute(_Route):
    def matches(self, scope: Scope) -> tuple[Match, Scope]:
        """Match only the requests of the project's own clients."""
        return super().matches(scope) if CALLER in scope else (Match.NONE, {})


class _Prefix:
    """Serves all routes below ``http.mount_prefix``.

    Health checks and the project's own clients can omit the prefix.
    """

    def __init__(self, app: ASGIApp, prefix: str) -> None:
        self._app, self._prefix = app, prefix

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        """Serve or refuse a request."""
        app = self._app
        if scope["type"] != "lifespan" and CALLER not in scope and route_path(scope) != HEALTH:
            if f"{route_path(scope)}/".startswith(f"{self._prefix}/"):
                scope["root_path"] = scope.get("root_path", "") + self._prefix
            else:
                detail = f"all routes begin with http.mount_prefix, which is {self._prefix}"
                app = error_response(HTTPException(404, detail))
        await app(scope, receive, send)


def create_app(
    config: str | os.PathLike[str] = "langgraph.json",
    *,
    worker: bool = True,
    allow_unauthenticated: bool = False,
    allow_origins: Sequence[str] = (),
    ttl: float = 3,
    run_timeout: float = 86400,
    replace_storage: bool = False,
    public_page: bool = False,
    deploy_timeout: float = 20,
) -> Starlette:
    """Return the ASGI application that ``python -m hawserdb.langgraph serve`` runs.

    Create only one in a process. It uses the cluster in ``$HAWSER_URL`` or ``$HAWSER_CONTEXT``, or
    else the folder ``langgraph.hawser`` beside ``config``.

    Args:
        config: The path of ``langgraph.json``.
        worker: Execute runs and crons during the application's lifespan.
        allow_unauthenticated: Serve other machines although the project has no ``auth``.
        allow_origins: Further sites whose pages may call the server, such as
            ``https://chat.example.com``.
        ttl: The seconds after which a dead or paused process loses its runs.
        run_timeout: The max seconds for one attempt of a run.
        replace_storage: Start although the project names its own checkpointer or store, whose data
            is then not visible.
        public_page: Serve the page for trying a graph to other machines too.
        deploy_timeout: The max seconds for which a run waits for a process that has its graph and
            its pending nodes.

    Returns:
        The application.

    Raises:
        Invalid: The file cannot be read or has an unsupported key, a duration is out of range, or
            ``$LANGGRAPH_AES_KEY`` is set.
    """
    if not (ttl > 0 and run_timeout > 0 and deploy_timeout > 0):
        raise Invalid("deploy_timeout, ttl and run_timeout must be above 0 seconds")
    local = LocalApp()
    connect_local_clients(local)
    allow_subgraphs_without_checkpoints()
    ignore_other_formats()
    project = Project(pathlib.Path(config), replace_storage=replace_storage)
    has_cluster = os.environ.get("HAWSER_URL") or os.environ.get("HAWSER_CONTEXT")
    hawser = AsyncHawser(None if has_cluster else f"file:{project.folder / FOLDER}")
    backend = Backend(project, hawser, ttl, run_timeout, deploy_timeout)
    app = local.app = Starlette(
        routes=[_Route(HEALTH, functools.partial(_health, backend)), *_routes(backend)],
        exception_handlers={HTTPException: on_error, HawserError: on_error},
        lifespan=lambda _: _lifespan(backend, local, worker),
    )
    if project.app and project.app.user_middleware:
        app.add_middleware(OwnMiddleware, backend, project.app)
    app.add_middleware(TryPage, project.app, public_page)
    if project.http.mount_prefix:
        app.add_middleware(_Prefix, project.http.mount_prefix)
    app.add_middleware(TraceHeaders)
    app.add_middleware(Guard, project, allow_unauthenticated, allow_origins)
    app.router.default = functools.partial(dispatch_other, backend)
    app.state.backend = backend
    return app


def _routes(backend: Backend) -> Iterator[Route]:
    """Yield the server's routes, except those that ``http.app`` replaces."""
    project = backend.project
    for row in ROUTES:
        if project.app and replaces(project.app, row.method, row.path):
            log.warning(
                "http.app replaces the route %s %s, so no authorization handler guards it",
                row.method,
                row.path,
            )
            continue
        kind = _DisabledRoute if row.group in project.http.disabled else _Route
        route = kind(row.path, functools.partial(dispatch, backend, row), methods=[row.method])
        route.project = project
        yield route


def _log_hidden_routes(project: Project) -> None:
    """Name the server's routes that have priority over a matching route of ``http.app``."""
    if not (app := project.app):
        return
    enabled = {(row.method, row.path) for row in ROUTES if row.group not in project.http.disabled}
    kept = [route for route in sorted(enabled - ADDED_ROUTES) if not replaces(app, *route)]
    hiding = [
        f"{method} {path}"
        for method, path in [("GET", HEALTH), *kept]
        if serves(app, method, sample_path(path))
    ]
    if hiding:
        log.warning(
            "the server answers these routes, although http.app also matches them: %s; "
            "to receive such requests, give the project's routes other paths",
            ", ".join(hiding),
        )


async def _health(backend: Backend, _: Request) -> Response:
    is_ok = not backend.draining.is_set()
    return json_response({"ok": is_ok}, status=200 if is_ok else 503)


@contextlib.asynccontextmanager
async def _lifespan(backend: Backend, local: LocalApp, worker: bool) -> AsyncIterator[Any]:
    asyncio.get_running_loop().set_default_executor(concurrent.futures.ThreadPoolExecutor(THREADS))
    catch_exits_of_tasks(asyncio.get_running_loop())
    log_notes(backend.project)
    _log_hidden_routes(backend.project)
    async with backend.hawser:
        await set_missing_policies(backend.hawser)
        backend.project.assistants.shows_common_ids = await has_common_ids(backend.records)
        await record_project(backend.records, backend.project)
        async with (
            background(_run_until_drained(backend, worker)) as running,
            _project_lifespan(backend) as state,
        ):
            local.state = state or {}
            backend.started.set()
            backend.needs_worker.set()
            yield state
            backend.draining.set()
            await running


@contextlib.asynccontextmanager
async def _project_lifespan(backend: Backend) -> AsyncIterator[Any]:
    """Run the lifespan of ``http.app``.

    Its clients act as the server, to which no handler applies.
    """
    app = backend.project.app
    with acting_as(SERVER), backend.providing_store(SERVER):
        async with app.router.lifespan_context(app) if app else contextlib.nullcontext() as state:
            yield state


async def _run_until_drained(backend: Backend, worker: bool) -> None:
    try:
        if worker:
            await backend.needs_worker.wait()
            backend.store.start_ttl_sweeper()
            async with background(sweep(backend)):
                await work(backend)
        await backend.draining.wait()
        await asyncio.sleep(LAST_EVENTS)
    except HawserError as error:
        log.error("the worker has stopped: %s", error)
    finally:
        backend.draining.set()
        backend.drained.set()
        await asyncio.to_thread(backend.store.stop_ttl_sweeper)
