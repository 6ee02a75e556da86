# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Refuses requests from other machines and other sites, and requests that are too large."""

from __future__ import annotations

import inspect
import ipaddress
import re
from collections.abc import Sequence

from starlette.datastructures import Headers
from starlette.exceptions import HTTPException
from starlette.middleware.cors import CORSMiddleware
from starlette.types import ASGIApp, Message, Receive, Scope, Send

from .._access.local import CALLER
from .._common.response import error_response
from .._common.wire import Json, unsupported
from .._project.loader import Project

MAX_BODY = 16 << 20  # bytes
LOCAL_HOST = r"(localhost|127(\.\d+){3}|\[::1\])(:\d+)?"
EXPOSED = ("Location", "Content-Location", "X-Pagination-Next")


def is_loopback(host: str) -> bool:
    """Report whether only this machine can reach an address."""
    try:
        return host == "localhost" or ipaddress.ip_address(host.removeprefix("::ffff:")).is_loopback
    except ValueError:
        return False


def is_local(scope: Scope) -> bool:
    """Report whether a request comes from this machine, and names it as its host.

    Another site can point its own name at this machine, so the name must be local too.
    """
    host, peer = Headers(scope=scope).get("host", "").lower(), scope.get("client")
    return bool(re.fullmatch(LOCAL_HOST, host)) and (not peer or is_loopback(peer[0]))


def _own_cors(project: Project) -> Json:
    """Return the options in ``http.cors``, or else those of a CORSMiddleware in ``http.app``."""
    if project.cors or not project.app:
        return project.cors
    for kind, args, options in project.app.user_middleware:
        if kind is CORSMiddleware:
            given = inspect.signature(CORSMiddleware).bind_partial(None, *args, **options).arguments
            return {name: value for name, value in given.items() if name != "app"}
    return project.cors


def _cors_options(project: Project, allow_origins: Sequence[str]) -> Json:
    """Return the project's CORS options, by default for local pages.

    Without auth, only a flag can allow unnamed sites.
    """
    own = _own_cors(project)
    options = {"allow_methods": ["*"], "allow_headers": ["*"], **own}
    origins = own.get("allow_origins", ())
    named = [
        origin
        for origin in ([origins] if isinstance(origins, str) else origins)
        if project.auth or origin != "*"
    ]
    options["allow_origins"] = [origin.removesuffix("/") for origin in (*named, *allow_origins)]
    options["expose_headers"] = [*own.get("expose_headers", ()), *EXPOSED]
    if not (project.auth and own):
        options["allow_origin_regex"] = f"https?://{LOCAL_HOST}"
    return options


def _check_size(size: int) -> None:
    if size > MAX_BODY:
        raise HTTPException(
            413, f"the request exceeds {MAX_BODY >> 20} MiB; pass large files by URL"
        )


class Guard:
    """The middleware in front of all routes."""

    def __init__(
        self,
        app: ASGIApp,
        project: Project,
        allow_unauthenticated: bool,
        allow_origins: Sequence[str],
    ) -> None:
        self._cors = CORSMiddleware(app, **_cors_options(project, allow_origins))
        self._has_auth = bool(project.auth)
        self._is_local = not (project.auth or allow_unauthenticated)

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        """Serve or refuse a request."""
        size = 0

        async def receive_limited() -> Message:
            nonlocal size
            message = await receive()
            size += len(message.get("body", b""))
            _check_size(size)
            return message

        try:
            if scope["type"] != "lifespan" and CALLER not in scope:
                self._check(scope, Headers(scope=scope))
        except HTTPException as error:
            await error_response(error)(scope, receive, send)
        else:
            await self._cors(scope, receive_limited, send)

    def _check(self, scope: Scope, headers: Headers) -> None:
        host, origin = headers.get("host", "").lower(), headers.get("origin")
        if self._is_local and not is_local(scope):
            raise HTTPException(
                403,
                "without auth in langgraph.json, only localhost is served; "
                "see --allow-unauthenticated",
            )
        if origin:
            is_same_site = origin.partition("://")[2] == host
            is_foreign = not is_same_site and not self._cors.is_allowed_origin(origin)
        else:
            is_foreign = not self._has_auth and headers.get("sec-fetch-site") == "cross-site"
        if is_foreign:
            raise HTTPException(
                403,
                "the request comes from a page of another site; "
                "allow that site with --allow-origin",
            )
        # The ASGI server has no WebSockets.
        if scope["type"] == "http" and headers.get("upgrade", "").lower() == "websocket":
            raise unsupported("the transport websocket")
        _check_size(int(headers.get("content-length", 0)))
