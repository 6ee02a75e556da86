# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""OpenTelemetry spans for durable runs and for the runs of the LangGraph server.

A run has three kinds of spans:

    start NAME      creates the run, which stores this span's context
    execute NAME    one execution of the run in one process
    step NAME       one attempt of a step

Executions and steps are both children of the start. A killed process never exports the span of
its execution, so steps below that span would lose their place in the trace.

The functions do nothing unless the application has imported OpenTelemetry and set a tracer
provider. They log the errors of the provider instead of raising them.
"""

from __future__ import annotations

import contextlib
import logging
import secrets
import sys
import threading
from collections.abc import Iterator, Mapping
from types import TracebackType
from typing import TYPE_CHECKING, Any, Literal, TypedDict, cast

from .scrub import scrub

if TYPE_CHECKING:
    from opentelemetry import trace as otel

SCOPE = "hawserdb"  # the instrumentation scope of all spans
MAX_TEXT = 500  # characters of a name or an attribute
MAX_TRACESTATE = 512  # characters; W3C Trace Context lets a system shorten a longer value
LONG_ENTRY = 128  # characters; longer entries of a tracestate are removed first
FLUSH_TIMEOUT = 2.0  # seconds

RUN_ID = "hawser.run.id"
RUN_EXISTED = "hawser.run.existed"
STEP_KEY = "hawser.step.key"
STEP_ATTEMPT = "hawser.step.attempt"
OUTCOME = "hawser.outcome"
ERROR_TYPE = "error.type"

Attributes = Mapping[str, str | int | bool]
Outcome = Literal["ok", "error", "waiting", "cancelled", "stopped"]

log = logging.getLogger("hawserdb")
_has_warned = threading.Event()


class TraceContext(TypedDict, total=False):
    """The W3C headers that identify a span. A run stores those of its start."""

    traceparent: str
    """The ids of the trace and the span, and the sampling decision."""
    tracestate: str
    """The entries of tracing vendors. It is absent if there are none."""


class Span:
    """A started span. A ``with`` block makes it the current span, and ends it."""

    def __init__(
        self,
        tracer: otel.Tracer,
        name: str,
        attributes: Attributes,
        parent: otel.Span,
        **options: Any,
    ) -> None:
        from opentelemetry import trace

        self.inner: otel.Span = trace.NonRecordingSpan(parent.get_span_context())
        """OpenTelemetry's span. If the tracer fails, it only passes on the parent's context."""
        self._has_outcome = False
        self._current = contextlib.ExitStack()
        with _LoggedErrors():
            self.inner = tracer.start_span(
                _clean(name),
                trace.set_span_in_context(parent),
                attributes={key: _clean_value(value) for key, value in attributes.items()},
                **options,
            )

    def __enter__(self) -> Span:
        self._current.enter_context(_using(self.inner))
        return self

    def __exit__(
        self,
        kind: type[BaseException] | None,
        error: BaseException | None,
        traceback: TracebackType | None,
    ) -> None:
        self._current.close()
        if not self._has_outcome:
            self.record_error(error)
        with _LoggedErrors():
            self.inner.end()

    def context(self) -> TraceContext | None:
        """Return the headers that identify this span, or None if it belongs to no trace."""
        return _context_of(self.inner)

    def set(self, key: str, value: str | int | bool) -> None:
        """Set an attribute."""
        with _LoggedErrors():
            self.inner.set_attribute(key, _clean_value(value))

    def record(self, outcome: Outcome) -> None:
        """Record how the work has ended."""
        self._has_outcome = True
        self.set(OUTCOME, outcome)

    def record_error(self, error: BaseException | None) -> None:
        """Record the outcome for an error or for None. Only an ``Exception`` is a failure."""
        if isinstance(error, Exception):
            self.record_failure(type(error).__name__)
        else:
            self.record("ok" if error is None else "stopped")

    def record_failure(self, kind: str) -> None:
        """Record only the class of an error, because messages often quote arguments or results."""
        from opentelemetry import trace

        self.record("error")
        self.set(ERROR_TYPE, kind)
        with _LoggedErrors():
            self.inner.set_status(trace.Status(trace.StatusCode.ERROR, _clean(kind)))


class ExecutionTrace:
    """The spans of one execution of a run. Any thread may use it."""

    def __init__(
        self, tracer: otel.Tracer, name: str, attributes: Attributes, stored: object
    ) -> None:
        from opentelemetry import trace

        self._tracer = tracer
        self._attributes = attributes
        self._steps: dict[str, Span] = {}  # the latest attempt of each running step, by key
        self.new_context: TraceContext | None = None
        """The context of the trace that this execution has begun, if the run had none."""
        self._start = _span_of(stored)
        if not _is_valid(self._start):
            with _start_span(tracer, name, attributes, trace.INVALID_SPAN) as start:
                self.new_context = start.context()
            self._start = trace.NonRecordingSpan(start.inner.get_span_context())
        caller = trace.get_current_span()
        has_other_trace = _is_valid(caller) and not _share_trace(caller, self._start)
        self.span = Span(
            tracer,
            f"execute {name}",
            attributes,
            self._start,
            kind=trace.SpanKind.CONSUMER,
            links=[trace.Link(caller.get_span_context())] if has_other_trace else [],
        )
        """The span of the execution. The caller enters it."""

    @contextlib.contextmanager
    def step(self, name: str, key: str, attempt: int, outer: str = "") -> Iterator[Span]:
        """Make a block the span of an attempt. ``outer`` is the key of the step around it."""
        attributes = {**self._attributes, STEP_KEY: key, STEP_ATTEMPT: attempt}
        with Span(self._tracer, f"step {name}", attributes, self._parent(outer)) as span:
            self._steps[key] = span
            try:
                yield span
            finally:
                self._steps.pop(key, None)

    def start_child(self, name: str, attributes: Attributes) -> Span:
        """Return the span that starts a child run."""
        return _start_span(self._tracer, name, attributes, self._parent())

    def _parent(self, outer: str = "") -> otel.Span:
        """Return the parent for the caller's next span. A pool's thread has no current span."""
        from opentelemetry import trace

        current = trace.get_current_span()
        if current is not self.span.inner and _share_trace(current, self._start):
            return current
        enclosing = self._steps.get(outer)
        return enclosing.inner if enclosing else self._start


def start_run(name: str, attributes: Attributes, requested: object = None) -> Span | None:
    """Return the span that starts a run, or None without a tracer.

    Its parent is the current span, unless the context ``requested`` belongs to another trace.
    """
    tracer = _tracer()
    return _start_span(tracer, name, attributes, _caller(requested)) if tracer else None


def execute_run(name: str, attributes: Attributes, stored: object) -> ExecutionTrace | None:
    """Begin an execution in the trace of a run's stored context. Return None without a tracer."""
    tracer = _tracer()
    return ExecutionTrace(tracer, name, attributes, stored) if tracer else None


def context_of_caller(requested: object = None) -> TraceContext | None:
    """Return the context of the parent that :func:`start_run` would choose."""
    return _context_of(_caller(requested)) if _tracer() else None


def without_current_span() -> contextlib.AbstractContextManager[None]:
    """Return a block in which each started run begins a new trace."""
    if not _tracer():
        return contextlib.nullcontext()
    from opentelemetry import trace

    return _using(trace.INVALID_SPAN)


def flush() -> None:
    """Export the ended spans before an exit that skips ``atexit``. Wait at most FLUSH_TIMEOUT."""
    provider: Any = _provider()
    if not hasattr(provider, "force_flush"):
        return

    def export() -> None:
        with _LoggedErrors():
            provider.force_flush()

    thread = threading.Thread(target=export, name="hawserdb flush", daemon=True)
    thread.start()
    thread.join(FLUSH_TIMEOUT)


def _provider() -> otel.TracerProvider | None:
    """Return the tracer provider that the application has set, or None."""
    if sys.modules.get("opentelemetry.trace") is None:
        return None
    with _LoggedErrors():
        from opentelemetry import trace

        provider = trace.get_tracer_provider()
        if not isinstance(provider, (trace.ProxyTracerProvider, trace.NoOpTracerProvider)):
            return provider
    return None


def _tracer() -> otel.Tracer | None:
    if provider := _provider():
        with _LoggedErrors():
            tracer = provider.get_tracer(SCOPE)
            _replace_default_ids(tracer)
            return tracer
    return None


def _replace_default_ids(tracer: Any) -> None:
    """Keep Hawser's tracer from drawing ids from the module ``random``, as the SDK does by default.

    A replayed step makes no span, so a workflow that seeds ``random`` would get other numbers in a
    replay. Its runs would also repeat each other's ids. An application's own generator stays.
    """
    sdk = sys.modules.get("opentelemetry.sdk.trace.id_generator")
    if sdk and type(getattr(tracer, "id_generator", None)) is sdk.RandomIdGenerator:
        tracer.id_generator = _SystemIds()


class _SystemIds:
    """An ``IdGenerator`` of OpenTelemetry's SDK that uses the operating system's randomness."""

    def generate_span_id(self) -> int:
        """Return 64 random bits. The id 0 is invalid."""
        return secrets.randbits(64) or 1

    def generate_trace_id(self) -> int:
        """Return 128 random bits. The id 0 is invalid."""
        return secrets.randbits(128) or 1

    def is_trace_id_random(self) -> bool:
        """Report that samplers may rely on the randomness of a trace's id."""
        return True


def _start_span(tracer: otel.Tracer, name: str, attributes: Attributes, parent: otel.Span) -> Span:
    from opentelemetry import trace

    return Span(tracer, f"start {name}", attributes, parent, kind=trace.SpanKind.PRODUCER)


def _caller(requested: object) -> otel.Span:
    """Return the current span, unless a valid requested context belongs to another trace."""
    from opentelemetry import trace

    current, remote = trace.get_current_span(), _span_of(requested)
    return remote if _is_valid(remote) and not _share_trace(current, remote) else current


def _span_of(context: object) -> otel.Span:
    """Return the span that a context identifies. A malformed context gives an invalid span."""
    from opentelemetry import trace
    from opentelemetry.trace.propagation.tracecontext import TraceContextTextMapPropagator

    fields = context.items() if isinstance(context, Mapping) else ()
    headers = {name: value for name, value in fields if isinstance(value, str)}
    with _LoggedErrors():
        return trace.get_current_span(TraceContextTextMapPropagator().extract(headers))
    return trace.INVALID_SPAN


def _context_of(span: otel.Span) -> TraceContext | None:
    """Return the headers of a span. The application's propagators could add baggage."""
    from opentelemetry import trace
    from opentelemetry.trace.propagation.tracecontext import TraceContextTextMapPropagator

    headers: dict[str, str] = {}
    with _LoggedErrors():
        TraceContextTextMapPropagator().inject(headers, trace.set_span_in_context(span))
    if state := _shortened(headers.pop("tracestate", "")):
        headers["tracestate"] = state
    return cast("TraceContext", headers) or None


def _shortened(tracestate: str) -> str:
    """Remove entries until a tracestate fits: the long ones first, and each time the last one."""
    entries = tracestate.split(",")
    while len(",".join(entries)) > MAX_TRACESTATE:
        long_entries = [entry for entry in entries if len(entry) > LONG_ENTRY]
        entries.remove((long_entries or entries)[-1])
    return ",".join(entries)


def _is_valid(span: otel.Span) -> bool:
    return span.get_span_context().is_valid


def _share_trace(one: otel.Span, other: otel.Span) -> bool:
    return one.get_span_context().trace_id == other.get_span_context().trace_id


@contextlib.contextmanager
def _using(span: otel.Span) -> Iterator[None]:
    """Make a span the current span in a block."""
    from opentelemetry import context, trace

    token = context.attach(trace.set_span_in_context(span))
    try:
        yield
    finally:
        context.detach(token)


def _clean(text: str) -> str:
    """Return the beginning of a text, without secrets and without lone surrogates."""
    return scrub(text)[:MAX_TEXT].encode(errors="backslashreplace").decode()


def _clean_value(value: str | int | bool) -> str | int | bool:
    return _clean(value) if isinstance(value, str) else value


class _LoggedErrors(contextlib.AbstractContextManager[None]):
    """Suppresses an error of OpenTelemetry. Only the first error of a process is a warning."""

    def __exit__(self, kind: object, error: BaseException | None, traceback: object) -> bool:
        if not isinstance(error, Exception):
            return False
        level = logging.DEBUG if _has_warned.is_set() else logging.WARNING
        _has_warned.set()
        message = "OpenTelemetry has raised %s, so spans may be missing; check the tracer provider"
        log.log(level, message, type(error).__name__)
        return True
