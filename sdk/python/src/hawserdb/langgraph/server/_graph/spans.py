# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Creates the OpenTelemetry spans of a run's execution, and of each attempt of its nodes."""

from __future__ import annotations

import contextlib
import contextvars
from collections.abc import AsyncIterator, Iterator
from typing import Any

from langgraph.constants import START
from langgraph.errors import GraphBubbleUp, GraphInterrupt, ParentCommand

from ...._base import tracing
from .._common.traces import attributes_of
from .._schema.run import RunOutcome, has_failed
from ..compat import wrap_nodes

_execution = contextvars.ContextVar[tracing.ExecutionTrace | None]("execution_trace", default=None)


@contextlib.contextmanager
def executing(graph_id: str, thread_id: str, run_id: str, stored: object) -> Iterator[None]:
    """Make a block the span of an execution, in the trace of the run's stored context."""
    trace = tracing.execute_run(graph_id, attributes_of(graph_id, thread_id, run_id), stored)
    if not trace:
        yield
        return
    wrap_nodes(_traced)
    token = _execution.set(trace)
    try:
        with trace.span:
            yield
    finally:
        _execution.reset(token)


def record_outcome(outcome: RunOutcome | None) -> None:
    """Record the run's outcome on the current execution. None means that the run has not ended."""
    trace = _execution.get()
    if not trace:
        return
    if outcome is None:
        trace.span.record("stopped")
    elif has_failed(outcome):
        trace.span.record_failure(outcome["error"]["error"])
    elif outcome["status"] == "interrupted":
        trace.span.record("cancelled")
    else:
        trace.span.record("waiting" if outcome.get("is_paused") else "ok")


def _traced(node: Any, name: str, task_id: str) -> Any:
    """Return the runnable that LangGraph is to call for a task."""
    trace = _execution.get()
    return _TracedNode(node, name, task_id, trace) if trace and name != START else node


class _TracedNode:
    """The runnable of one task. LangGraph calls one of its methods for each attempt."""

    def __init__(self, node: Any, name: str, task_id: str, trace: tracing.ExecutionTrace) -> None:
        self._node = node
        self._name = name
        self._task_id = task_id
        self._trace = trace
        self._attempts = 0

    def __getattr__(self, name: str) -> Any:
        return getattr(self._node, name)

    def invoke(self, *args: Any, **options: Any) -> Any:
        """Call the node."""
        with self._attempt():
            return self._node.invoke(*args, **options)

    async def ainvoke(self, *args: Any, **options: Any) -> Any:
        """Await the node."""
        with self._attempt():
            return await self._node.ainvoke(*args, **options)

    async def astream(self, *args: Any, **options: Any) -> AsyncIterator[Any]:
        """Yield the chunks of the node."""
        with self._attempt():
            async for chunk in self._node.astream(*args, **options):
                yield chunk

    @contextlib.contextmanager
    def _attempt(self) -> Iterator[None]:
        self._attempts += 1
        with self._trace.step(self._name, self._task_id, self._attempts) as span:
            try:
                yield
            except GraphBubbleUp as signal:  # control flow, whose message contains state
                span.record(_outcome_of(signal))
                raise


def _outcome_of(signal: GraphBubbleUp) -> tracing.Outcome:
    if isinstance(signal, GraphInterrupt):
        return "waiting"
    return "ok" if isinstance(signal, ParentCommand) else "stopped"
