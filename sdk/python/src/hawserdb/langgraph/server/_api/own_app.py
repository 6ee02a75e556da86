# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Applies the middleware of ``http.app`` to all routes, and finds the routes that it replaces.

A request enters ``http.app``, and passes its middleware. The last middleware hands the request to
the server's router, which serves the request, or returns it to the routes of ``http.app``.
"""

from __future__ import annotations

import uuid
from collections.abc import Container
from dataclasses import dataclass

from starlette.applications import Starlette
from starlette.exceptions import HTTPException
from starlette.middleware import Middleware
from starlette.requests import Request
from starlette.routing import BaseRoute, Match
from starlette.types import ASGIApp, Message, Receive, Scope, Send

from .._access.auth import SERVER, Caller
from .._access.local import CALLER, acting_as
from .._common.response import error_response
from .._resources.backend import Backend
from .dispatch import (
    AUTHENTICATED,
    HEALTH,
    OWN_ROUTES,
    buffered,
    has_public_routes,
    identify,
    route_path,
    set_user,
)

PROGRESS = "hawserdb.progress"  # the key of a _ResponseState in the scope
OTHER_SEGMENT = "-"
SAMPLE_ID = "0a0a0a0a-0a0a-4a0a-8a0a-0a0a0a0a0a0a"


@dataclass
class _ResponseState:
    is_cut: bool = False
    """Whether the route has returned without completing its response."""


def _is_last(message: Message) -> bool:
    return message["type"] == "http.response.body" and not message.get("more_body")


class _Handover:
    """The last middleware of ``http.app``."""

    def __init__(self, own_routes: ASGIApp, router: ASGIApp) -> None:
        self._own_routes, self._router = own_routes, router

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        """Pass a request to the server's router."""
        is_open = False

        async def send_watched(message: Message) -> None:
            nonlocal is_open
            is_open = message["type"] == "http.response.start" or bool(message.get("more_body"))
            await send(message)

        if scope["type"] == "lifespan":
            await self._own_routes(scope, receive, send)
            return
        scope[OWN_ROUTES] = self._own_routes
        with acting_as(None):
            await self._router(scope, receive, send_watched)
        scope.get(PROGRESS, _ResponseState()).is_cut = is_open


class OwnMiddleware:
    """Passes requests through the middleware of ``http.app``.

    The requests of the project's own code skip it.
    """

    def __init__(self, router: ASGIApp, backend: Backend, app: Starlette) -> None:
        self._router = router
        self._backend = backend
        self._app = app
        app.user_middleware.append(Middleware(_Handover, router))
        app.middleware_stack = None  # Starlette builds the stack again at the next request

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        """Serve a request."""
        if scope["type"] == "lifespan" or scope.get(CALLER):
            await self._router(scope, receive, send)
            return
        progress = scope[PROGRESS] = _ResponseState()

        async def send_unless_cut(message: Message) -> None:
            """Keep a cut response incomplete.

            BaseHTTPMiddleware completes it, and clients would not reconnect.
            """
            if not (progress.is_cut and _is_last(message)):
                await send(message)

        try:
            request, receive = await buffered(scope, receive)
            caller = await self._authenticate_first(scope, request)
        except HTTPException as error:
            await error_response(error)(scope, receive, send)
            return
        with acting_as(caller), self._backend.providing_store(caller):
            await self._app(scope, receive, send_unless_cut)

    async def _authenticate_first(self, scope: Scope, request: Request) -> Caller:
        """Authenticate a request if ``middleware_order`` asks for it.

        Return the caller as which the middleware acts.
        """
        project = self._backend.project
        if project.http.middleware_order != "auth_first":
            return SERVER
        matches = (route.matches(request.scope) for route in scope["app"].routes)
        route = next((found for match, found in matches if match is Match.FULL), None)
        if route_path(scope) == HEALTH or (route is None and has_public_routes(project)):
            return SERVER
        request.scope["path_params"] = route["path_params"] if route else {}
        caller, _ = await identify(self._backend, request)
        scope[AUTHENTICATED] = caller
        set_user(scope, caller)
        return caller


def _matches(route: BaseRoute, method: str, segments: list[str]) -> bool:
    scope = {
        "type": "http",
        "method": method,
        "path": "/".join(segments),
        "root_path": "",
        "headers": [],
        "query_string": b"",
    }
    return route.matches(scope)[0] is Match.FULL


def serves(app: Starlette, method: str, path: str) -> bool:
    """Report whether an application has a route or a mount for a request.

    One that matches any first segment does not count.
    """
    segments = path.split("/")
    other = ["", OTHER_SEGMENT, *segments[2:]]
    return any(
        _matches(route, method, segments) and not _matches(route, method, other)
        for route in app.routes
    )


def sample_path(template: str) -> str:
    """Return a path that matches a route of the server."""
    return "/".join(SAMPLE_ID if each.startswith("{") else each for each in template.split("/"))


def _is_id(segment: str) -> bool:
    try:
        uuid.UUID(segment)
    except ValueError:
        return False
    return True


def has_priority(
    app: Starlette, method: str, template: str, path: str, graphs: Container[str]
) -> bool:
    """Report whether an application gets a request that also matches a route of the server.

    That needs a word in the place of an id, as in ``/threads/export``. If the word is valid for the
    server, such as the name of a graph, a pattern that matches every id does not suffice.
    """
    segments = path.split("/")
    for index, (parameter, word) in enumerate(zip(template.split("/"), segments, strict=False)):
        if not parameter.startswith("{") or _is_id(word):
            continue
        is_valid = parameter == "{namespace}" or (parameter == "{assistant_id}" and word in graphs)
        if not is_valid and serves(app, method, path):
            return True
        with_id = [*segments[:index], SAMPLE_ID, *segments[index + 1 :]]
        matching = (route for route in app.routes if _matches(route, method, segments))
        if any(not _matches(route, method, with_id) for route in matching):
            return True
    return False


def replaces(app: Starlette, method: str, path: str) -> bool:
    """Report whether an application has a route for exactly this path.

    A mount or a wider pattern does not count.

    FastAPI hides the routes of included routers, so this probes with sample paths.
    """
    template = path.split("/")
    sample = sample_path(path).split("/")
    literals = [i for i, segment in enumerate(template) if segment and segment == sample[i]]
    others = [
        [*sample, OTHER_SEGMENT],
        *([*sample[:i], OTHER_SEGMENT, *sample[i + 1 :]] for i in literals),
    ]
    return any(
        _matches(route, method, sample)
        and not any(_matches(route, method, other) for other in others)
        for route in app.routes
    )
