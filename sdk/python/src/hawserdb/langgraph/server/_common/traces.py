# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Continues the OpenTelemetry trace of a request in the run that the request creates."""

from __future__ import annotations

import contextlib
import contextvars
from collections.abc import Iterator

from starlette.datastructures import Headers
from starlette.types import ASGIApp, Receive, Scope, Send

from ...._base import tracing
from ...._base.tracing import TraceContext as TraceContext
from ...._base.tracing import flush as flush

GRAPH_ID = "hawser.graph.id"
THREAD_ID = "hawser.thread.id"

# The context in the headers of the current request, unchecked. It does not become the current
# span, because an instrumentation of ``http.app`` would then treat the request as an internal call.
_requested = contextvars.ContextVar[TraceContext | None]("requested_trace", default=None)
_local_caller = contextvars.ContextVar[TraceContext | None]("local_callers_trace", default=None)


class TraceHeaders:
    """Middleware that keeps the W3C trace context of a request for the runs that it creates."""

    def __init__(self, app: ASGIApp) -> None:
        self._app = app

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        """Serve a request."""
        headers = Headers(raw=list(scope.get("headers", ())))
        # Always set the value, because a request can inherit the context of an earlier request.
        requested = _local_caller.get()
        if "traceparent" in headers:
            state = ",".join(headers.getlist("tracestate"))
            requested = {"traceparent": headers["traceparent"], "tracestate": state}
        token = _requested.set(requested)
        try:
            await self._app(scope, receive, send)
        finally:
            _requested.reset(token)


def context_for_local_request() -> contextvars.Context:
    """Return a context that contains only the caller's position in its trace."""
    context = contextvars.Context()
    context.run(_local_caller.set, tracing.context_of_caller(_requested.get()))
    return context


def attributes_of(graph_id: str, thread_id: str, run_id: str) -> tracing.Attributes:
    """Return the attributes of all spans of a run."""
    return {GRAPH_ID: graph_id, THREAD_ID: thread_id, tracing.RUN_ID: run_id}


@contextlib.contextmanager
def starting(
    graph_id: str, thread_id: str, run_id: str, *, is_cron: bool
) -> Iterator[TraceContext | None]:
    """Make a block the span that starts a run, and yield the context for the run's record."""
    attributes = attributes_of(graph_id, thread_id, run_id)
    with tracing.without_current_span() if is_cron else contextlib.nullcontext():
        span = tracing.start_run(graph_id, attributes, None if is_cron else _requested.get())
    with span or contextlib.nullcontext():
        yield span.context() if span else None
