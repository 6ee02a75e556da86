# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Serves the clients that a project creates without a URL.

They act as the user of the current run or request.
"""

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

# The key of the caller in the scope of a local request. The value None means that the request must
# be authenticated.
CALLER = "hawserdb.caller"
AWAITED = "hawserdb.awaited"  # the key of the value of run_awaits in that scope
# Every client sends the first of these variables that is set.
DEFAULT_KEYS = ("LANGGRAPH_API_KEY", "LANGSMITH_API_KEY", "LANGCHAIN_API_KEY")
AUTOMATIC_HEADERS = re.compile(  # the headers that clients and tracing libraries add
    "host|accept|accept-encoding|connection|user-agent|content-(type|length)"
    "|cache-control|last-event-id|prefer|x-api-key"
    "|baggage|traceparent|tracestate|(langsmith|sentry)-trace|x-datadog-.*"
)
run_caller = contextvars.ContextVar[Caller | None]("run_caller", default=None)
"""The caller of the run whose graph is executing."""
run_awaits = contextvars.ContextVar[set[str] | None]("run_awaits", default=None)
"""The ids of the threads that the executing graph has read or waited for."""
check_run = contextvars.ContextVar[Callable[[], None]]("check_run", default=lambda: None)
"""Raises OwnershipLost in a graph whose attempt was cancelled or has lost its claims."""
_app_caller = contextvars.ContextVar[Caller | None]("app_caller", default=None)


@contextlib.contextmanager
def acting_as(caller: Caller | None) -> Iterator[None]:
    """Set the caller for the code of ``http.app`` in a block, and for the tasks that it starts."""
    token = _app_caller.set(caller)
    try:
        yield
    finally:
        _app_caller.reset(token)


def _has_credentials(headers: Headers) -> bool:
    """Report whether the project has given a key or a header to a client.

    ``authenticate`` can read any header.
    """
    defaults = {os.environ.get(name, "").strip().strip("\"'") for name in DEFAULT_KEYS}
    has_own_key = headers.get("x-api-key", "") not in {"", *defaults}
    has_own_header = not all(map(AUTOMATIC_HEADERS.fullmatch, headers))
    return has_own_key or has_own_header


class LocalApp:
    """Passes requests to ``app``, which is set after the project has created its clients."""

    app: ASGIApp
    state: Mapping[str, object] = types.MappingProxyType({})
    """The values that the project's lifespan has yielded."""

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        """Serve a request in an empty context.

        LangGraph would otherwise use the config of the calling node.
        """
        check_run.get()()
        caller = run_caller.get()
        if not caller and not _has_credentials(Headers(scope=scope)):
            caller = _app_caller.get()
        scope = {**scope, "root_path": "", "state": dict(self.state), CALLER: caller}
        scope[AWAITED] = run_awaits.get()
        serving = self.app(scope, receive, send)
        await context_for_local_request().run(asyncio.ensure_future, serving)
