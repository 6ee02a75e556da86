# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Authenticates a request, checks its options, and calls its route."""

from __future__ import annotations

import dataclasses
import re

from starlette.authentication import AuthCredentials
from starlette.exceptions import HTTPException
from starlette.requests import ClientDisconnect, Request
from starlette.responses import Response
from starlette.types import Message, Receive, Scope, Send

from ....errors import Busy, Conflict, HawserError, Invalid, NotFound, TooLarge, VersionGone
from .._access.auth import SERVER, Caller, authenticate
from .._access.local import CALLER, acting_as
from .._access.user import permissions_of
from .._common.log import log
from .._common.response import error_response, json_response
from .._common.wire import checked, decode, from_query, unsupported
from .._project.config import HeaderPatterns
from .._project.headers import select_headers
from .._project.loader import Project
from .._resources.backend import ApiCall, Backend
from .routes import Row

STATUSES = (
    (TooLarge, 413),
    (Invalid, 422),
    (NotFound, 404),
    (VersionGone, 404),
    (Conflict, 409),
    (Busy, 409),
)
UNSUPPORTED = ("mcp", "a2a", "ui")  # the first segments of paths
# The thread protocol's clients can try to open a WebSocket here.
THREAD_EVENTS = re.compile(r"/threads/[^/]+/stream/events")
HEALTH = "/ok"
# This key in a scope contains the routes of http.app, after the request has passed its middleware.
OWN_ROUTES = "hawserdb.routes"
# This key in a scope contains the caller, if authentication has preceded that middleware.
AUTHENTICATED = "hawserdb.authenticated"
MAX_DEPTH = 100  # of nested JSON


async def _body(request: Request) -> bytes:
    try:
        return await request.body()
    except ClientDisconnect:
        raise HTTPException(400, "the request is incomplete") from None


async def buffered(scope: Scope, receive: Receive) -> tuple[Request, Receive]:
    """Return a request whose body is read, and a ``receive`` that repeats the body.

    A WebSocket's request is its handshake.
    """

    async def receive_nothing() -> Message:
        return {"type": "http.request"}

    if scope["type"] == "websocket":
        return Request({**scope, "type": "http", "method": "GET"}, receive_nothing), receive
    request = Request(scope, receive)
    unread: list[Message] = [{"type": "http.request", "body": await _body(request)}]

    async def receive_again() -> Message:
        return unread.pop() if unread else await receive()

    return request, receive_again


async def identify(backend: Backend, request: Request) -> tuple[Caller, object]:
    """Return the caller, and the decoded body or the ValueError of its decoding."""
    try:
        body = decode(await _body(request) or b"{}")
    except ValueError as error:
        body = error
    if body is None:  # Python's sync client before 0.4.10 sends null instead of no body
        body = {}
    offered = None if isinstance(body, ValueError) else body
    known = request.scope.get(CALLER) or request.scope.get(AUTHENTICATED)
    return known or await authenticate(backend.project.auth, request, offered), body


def has_public_routes(project: Project) -> bool:
    """Report whether the routes of ``http.app`` need no authentication."""
    return project.app is not None and project.http.enable_custom_route_auth is False


def route_path(scope: Scope) -> str:
    """Return the path of a request without ``http.mount_prefix``."""
    return str(scope["path"].removeprefix(scope.get("root_path", "")))


def set_user(scope: Scope, caller: Caller) -> None:
    """Set ``request.user`` and ``request.auth``.

    Without a user, keep those that the project's middleware has set.
    """
    if caller.user:
        scope.update(user=caller.user, auth=AuthCredentials())
        scope["auth"].scopes = permissions_of(caller.user)
    else:
        scope.setdefault("user", None)


def _check_depth(body: object) -> None:
    level = [body]
    for _ in range(MAX_DEPTH):
        children = (
            each.values() if isinstance(each, dict) else each
            for each in level
            if isinstance(each, (dict, list))
        )
        level = [item for items in children for item in items]
        if not level:
            return
    raise HTTPException(422, f"the body is nested more than {MAX_DEPTH} levels deep")


async def dispatch(backend: Backend, row: Row, request: Request) -> Response:
    """Serve a route of the table."""
    caller, body = await identify(backend, request)
    if isinstance(body, ValueError):
        raise HTTPException(422, f"the body must be a JSON object: {body}")
    _check_depth(body)
    patterns = backend.project.http.configurable_headers or HeaderPatterns(None, None)
    headers = select_headers(request.headers, patterns.includes, patterns.excludes)
    caller = dataclasses.replace(caller, headers=headers)
    if isinstance(body, list) and "items" in row.fields:
        body = {"items": body}
    query = {
        name: from_query(request.query_params.getlist(name), row.fields.get(name))
        for name in request.query_params
    }
    given = {**query, **body} if isinstance(body, dict) else body
    options = checked(given, row.fields, required=row.required)
    result = await row.handle(ApiCall(backend, caller, request, row.permission, options))
    if isinstance(result, Response):
        return result
    return Response(status_code=204) if result is None else json_response(result)


async def dispatch_other(backend: Backend, scope: Scope, receive: Receive, send: Send) -> None:
    """Pass a request for any other path to ``http.app``, with the user in ``request.user``."""
    app = backend.project.app
    if has_public_routes(backend.project):
        caller = scope.get(CALLER) or SERVER
    else:
        request, receive = await buffered(scope, receive)
        caller, _ = await identify(backend, request)
    if scope["type"] == "websocket" and (not app or THREAD_EVENTS.fullmatch(route_path(scope))):
        raise unsupported("the transport websocket")
    if not app:
        segment = route_path(scope).removeprefix("/").partition("/")[0]
        if segment in UNSUPPORTED:
            raise unsupported(f"/{segment}")
        raise HTTPException(404, "the server has no such route")
    set_user(scope, caller)
    scope["router"] = app.router  # url_for searches the router
    with acting_as(caller), backend.providing_store(caller):
        await scope.get(OWN_ROUTES, app)(scope, receive, send)


async def on_error(request: Request, error: Exception) -> Response:
    """Return the response for an HTTPException or a HawserError.

    Details about the cluster appear only in the log.
    """
    if isinstance(error, HTTPException):
        return error_response(error)
    for kind, status in STATUSES:
        if isinstance(error, kind):
            return error_response(HTTPException(status, str(error)))
    log.warning(
        "%s %r has failed: %s", request.scope.get("method", "GET"), request.scope["path"], error
    )
    code = error.code if isinstance(error, HawserError) else "internal"
    return error_response(
        HTTPException(503, f"the request to Hawser has failed ({code}); see the server's log")
    )
