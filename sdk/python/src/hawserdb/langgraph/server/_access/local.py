# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Serves the clients that a project creates without a URL. They act as the user of the current run or request."""

from __future__ import annotations

import asyncio
import contextlib
import contextvars
import os
import re
import types
from collections.abc import Callable, Iterator, Mapping

from starlette.datastructures import Headers
from starlette.types import ASGIApp, Receive, Scope, Send

from .._common.traces import context_for_local_request
from .auth import Caller

CALLER = "hawserdb.caller"  # the key in the scope of a local request; the value None means that it must be authenticated
DEFAULT_KEYS = (
    "LANGGRAPH_API_KEY",
    "LANGSMITH_API_KEY",
    "LANGCHAIN_API_KEY",
)  # every client sends the first one that is set
AUTOMATIC_HEADERS = re.compile(  # the headers that clients and tracing libraries add
    "host|accept|accept-encoding|connection|user-agent|content-(type|length)|cache-control|last-event-id|prefer|x-api-key"
    "|baggage|traceparent|tracestate|(langsmith|sentry)-trace|x-datadog-.*"
)
run_caller = contextvars.ContextVar[Caller | None]("run_caller", default=None)
check_run = contextvars.ContextVar[Callable[[], None]]("check_run", default=lambda: None)
"""Raises OwnershipLost in the code of a graph whose attempt was cancelled or has lost its claims."""
_app_caller = contextvars.ContextVar[Caller | None]("app_caller", default=None)


@contextlib.contextmanager
def acting_as(caller: Caller | None) -> Iterator[None]:
    """Set the caller for the code of ``http.app`` in a block, and for the tasks that the block starts."""
    token = _app_caller.set(caller)
    try:
        yield
    finally:
        _app_caller.reset(token)


def _has_credentials(headers: Headers) -> bool:
    """Report whether the project has given a key or a header to a client. ``authenticate`` can read any header."""
    defaults = {os.environ.get(name, "").strip().strip("\"'") for name in DEFAULT_KEYS}
    return headers.get("x-api-key", "") not in {"", *defaults} or not all(
        map(AUTOMATIC_HEADERS.fullmatch, headers)
    )


class LocalApp:
    """Passes requests to ``app``, which is set after the project's modules have created their clients."""

    app: ASGIApp
    state: Mapping[str, object] = types.MappingProxyType({})
    """The values that the project's lifespan has yielded."""

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        """Serve a request in an empty context, because LangGraph would otherwise use the config of the calling node."""
        check_run.get()()
        caller = run_caller.get() or (
            None if _has_credentials(Headers(scope=scope)) else _app_caller.get()
        )
        serving = self.app(
            {**scope, "root_path": "", "state": dict(self.state), CALLER: caller}, receive, send
        )
        await context_for_local_request().run(asyncio.ensure_future, serving)
