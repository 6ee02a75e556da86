# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Serves the page for trying a graph, whose source is in sdk/python/page.

The files contain no data of the project, and a browser cannot add a token when it opens a link.
They therefore need no authentication. The page calls the server's routes like any other client.
All files share one path, and the query selects a file.
"""

from __future__ import annotations

import functools
import importlib.resources

from starlette.applications import Starlette
from starlette.datastructures import QueryParams
from starlette.exceptions import HTTPException
from starlette.responses import RedirectResponse, Response
from starlette.routing import Host, Match
from starlette.types import ASGIApp, Message, Receive, Scope, Send

from .._common.response import error_response
from .dispatch import HEALTH, route_path
from .guard import is_local

PATH = "/try"
FILE = "try"  # the query parameter that names a file
INDEX = "index.html"
MEDIA_TYPES = {
    INDEX: "text/html",
    "page.js": "text/javascript",
    "page.css": "text/css",
    "icon.svg": "image/svg+xml",
    "licences.txt": "text/plain",
}
POLICY = (
    "default-src 'none'",
    *(f"{kind}-src 'self'" for kind in ("script", "style", "img", "connect")),
    "base-uri 'none'",
    "form-action 'none'",
    "frame-ancestors 'none'",
    "require-trusted-types-for 'script'",
)
HEADERS = {
    "Content-Security-Policy": "; ".join(POLICY),
    "X-Content-Type-Options": "nosniff",
    "Cache-Control": "no-cache",
}
UNSERVED = (401, 403, 404)  # the statuses of a path without a route, with and without ``auth``
ONLY_LOCAL = "the page for trying a graph is served only to localhost; see --public-page"


def page_address(own_app: Starlette | None) -> str:
    """Return the path and the query of the page. No project can replace the health check's path."""
    return f"{HEALTH}?{FILE}" if _may_serve_path(own_app) else PATH


def _may_serve_path(own_app: Starlette | None) -> bool:
    """Report whether ``http.app`` may answer at the page's path. Middleware can answer anywhere."""
    if own_app is None:
        return False
    # A router redirects the first path to the second.
    return bool(own_app.user_middleware) or _has_route(own_app, PATH, f"{PATH}/")


def _has_route(own_app: Starlette, *paths: str) -> bool:
    if any(isinstance(route, Host) for route in own_app.routes):
        return True
    request = {"type": "http", "method": "GET", "root_path": "", "headers": [], "query_string": b""}
    return any(
        route.matches({**request, "path": path})[0] is not Match.NONE
        for route in own_app.routes
        for path in paths
    )


@functools.cache
def _content(name: str) -> bytes:
    return (importlib.resources.files("hawserdb.langgraph.server") / f"_page/{name}").read_bytes()


class TryPage:
    """The middleware that serves the page's files, and passes on all other requests."""

    def __init__(self, app: ASGIApp, own_app: Starlette | None, is_public: bool) -> None:
        self._app, self._own_app, self._is_public = app, own_app, is_public

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        """Serve a file, or pass a request on."""
        is_read = scope["type"] == "http" and scope["method"] in ("GET", "HEAD")
        if is_read and self._is_for_page(scope):
            await self._response(scope)(scope, receive, send)
        elif is_read and self._is_for_free_root(scope):
            await self._redirect_unless_served(scope, receive, send)
        else:
            await self._app(scope, receive, send)

    def _is_for_free_root(self, scope: Scope) -> bool:
        if route_path(scope) not in ("", "/") or not (self._is_public or is_local(scope)):
            return False
        return self._own_app is None or not _has_route(self._own_app, "/")

    async def _redirect_unless_served(self, scope: Scope, receive: Receive, send: Send) -> None:
        """Redirect to the page, unless the project's middleware or error handler answers."""
        # The address is relative, because a proxy may have removed a prefix.
        last_segment = scope["path"].rpartition("/")[2]
        redirect = RedirectResponse(f"./{last_segment}".rstrip("/") + page_address(self._own_app))
        is_unserved = False

        async def send_if_served(message: Message) -> None:
            nonlocal is_unserved
            is_unserved = is_unserved or message.get("status") in UNSERVED
            if not is_unserved:
                await send(message)

        await self._app(scope, receive, send_if_served)
        if is_unserved:
            await redirect(scope, receive, send)

    def _is_for_page(self, scope: Scope) -> bool:
        if route_path(scope) == HEALTH:
            return FILE in QueryParams(scope["query_string"])
        return route_path(scope) == PATH and not _may_serve_path(self._own_app)

    def _response(self, scope: Scope) -> Response:
        if not (self._is_public or is_local(scope)):
            return error_response(HTTPException(403, ONLY_LOCAL))
        name = QueryParams(scope["query_string"]).get(FILE) or INDEX
        if name not in MEDIA_TYPES:
            return error_response(HTTPException(404, "the page has no such file"))
        return Response(_content(name), headers=HEADERS, media_type=MEDIA_TYPES[name])
