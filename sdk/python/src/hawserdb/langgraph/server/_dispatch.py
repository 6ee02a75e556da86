# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Authenticates a request, checks its options, and calls its route."""

from __future__ import annotations

from starlette.exceptions import HTTPException
from starlette.requests import ClientDisconnect, Request
from starlette.responses import Response
from starlette.types import Message, Receive, Scope, Send

from ...errors import Busy, Conflict, HawserError, Invalid, NotFound, TooLarge, VersionGone
from ._auth import Caller, authenticate
from ._backend import Backend, Call
from ._local import CALLER, acting_as
from ._records import log
from ._response import error_response, json_response
from ._routes import Row
from ._wire import checked, decode, from_query, unsupported

STATUSES = ((TooLarge, 413), (Invalid, 422), (NotFound, 404), (VersionGone, 404), (Conflict, 409), (Busy, 409))
UNSUPPORTED = ("mcp", "a2a", "ui")  # the first segments of paths
MAX_DEPTH = 100  # of nested JSON


async def _identify(backend: Backend, request: Request) -> tuple[Caller, object]:
    """Return the caller and the body, which is None if it is not JSON."""
    try:
        body = decode(await request.body() or b"{}")
    except ValueError:
        body = None
    except ClientDisconnect:
        raise HTTPException(400, "the request is incomplete") from None
    return request.scope.get(CALLER) or await authenticate(backend.project.auth, request, body), body


def _check_depth(body: object) -> None:
    level = [body]
    for _ in range(MAX_DEPTH):
        children = (each.values() if isinstance(each, dict) else each for each in level if isinstance(each, (dict, list)))
        if not (level := [item for items in children for item in items]):
            return
    raise HTTPException(422, f"the body is nested more than {MAX_DEPTH} levels deep")


async def dispatch(backend: Backend, row: Row, request: Request) -> Response:
    """Serve a route of the table."""
    caller, body = await _identify(backend, request)
    _check_depth(body)
    if isinstance(body, list) and "items" in row.fields:
        body = {"items": body}
    query = {name: from_query(request.query_params.getlist(name), row.fields.get(name)) for name in request.query_params}
    options = checked({**query, **body} if isinstance(body, dict) else body, row.fields, required=row.required)
    result = await row.handle(Call(backend, caller, request, row.permission, options))
    if isinstance(result, Response):
        return result
    return Response(status_code=204) if result is None else json_response(result)


async def dispatch_other(backend: Backend, scope: Scope, receive: Receive, send: Send) -> None:
    """Pass a request for any other path to the project's ``http.app``, with the user in ``request.user``."""
    request = Request(scope, receive)
    caller, _ = await _identify(backend, request)
    if not backend.project.app:
        segment = scope["path"].removeprefix("/").partition("/")[0]
        raise unsupported(f"/{segment}") if segment in UNSUPPORTED else HTTPException(404, "the server has no such route")
    unread: list[Message] = [{"type": "http.request", "body": await request.body()}]

    async def receive_again() -> Message:
        return unread.pop() if unread else await receive()

    app = backend.project.app
    with acting_as(caller):
        await app({**scope, "user": caller.user, "router": app.router}, receive_again, send)  # url_for searches the router


async def on_error(request: Request, error: Exception) -> Response:
    """Return the response for an HTTPException or a HawserError. Details about the cluster appear only in the log."""
    if isinstance(error, HTTPException):
        return error_response(error)
    if status := next((status for kind, status in STATUSES if isinstance(error, kind)), None):
        return error_response(HTTPException(status, str(error)))
    log.warning("%s %r has failed: %s", request.method, request.scope["path"], error)
    code = error.code if isinstance(error, HawserError) else "internal"
    return error_response(HTTPException(503, f"the request to Hawser has failed ({code}); see the server's log"))
