# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Creates the OpenTelemetry spans of a durable run. :mod:`hawserdb._base.tracing` lists them."""

from __future__ import annotations

import contextlib
from collections.abc import Callable, Iterator
from typing import Any

from ..._base import tracing
from ..._base.tracing import Span, TraceContext
from .._journal.journal import Journal
from ..stopped import Stopped
from .execution import Execution

WORKFLOW = "hawser.workflow.name"

OnBegin = Callable[[Execution], object]
Create = Callable[[TraceContext | None], Any]
"""Saves a new run with a trace context. If the run exists, it returns the run's state instead."""


def start_run(workflow: str, run_id: str, create: Create) -> Any:
    """Call ``create`` in a new child span of the current span, and return its result."""
    span = tracing.start_run(workflow, _attributes_of(workflow, run_id))
    return _create_in(span, create) if span else create(None)


def start_child(workflow: str, run_id: str, create: Create, parent: Execution) -> None:
    """Call ``create`` in the parent's trace. Without a tracer, pass on the parent's context."""
    if parent.trace:
        attributes = _attributes_of(workflow, run_id)
        _create_in(parent.trace.start_child(workflow, attributes), create)
    else:
        create(parent.journal.about.get("trace"))


def _create_in(span: Span, create: Create) -> Any:
    with span:
        found = create(span.context())
        if found is not None:
            span.set(tracing.RUN_EXISTED, True)
        return found


@contextlib.contextmanager
def executing(workflow: str, journal: Journal, on_begin: OnBegin) -> Iterator[OnBegin]:
    """Trace the ``with`` block as one execution of a run.

    Yield a wrapper of ``on_begin`` that also sets ``Execution.trace``. If the run has no stored
    trace context, a new context is stored, so that later executions join the same trace.
    """
    attributes = _attributes_of(workflow, journal.id)
    trace = tracing.execute_run(workflow, attributes, journal.about.get("trace"))
    if not trace:
        yield on_begin
        return
    if trace.new_context:
        journal.set_trace(trace.new_context)

    def on_traced_begin(execution: Execution) -> None:
        execution.trace = trace
        on_begin(execution)

    with trace.span as span:
        try:
            yield on_traced_begin
        except Stopped:
            span.record("waiting" if journal.open_questions() else "stopped")
            raise
        span.record("cancelled" if "cancelled" in journal.about else "ok")


def _attributes_of(workflow: str, run_id: str) -> tracing.Attributes:
    return {WORKFLOW: workflow, tracing.RUN_ID: run_id}
