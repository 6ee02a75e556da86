# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Every use of the private parts of Pydantic AI.

Pydantic AI's interface for durable engines forbids tools and hooks to change their run. The adapter
allows those changes, so it must read them from the run's private state, and reapply them in a
replay.
"""

from __future__ import annotations

import contextlib
import contextvars
import decimal
import functools
import weakref
from collections.abc import Awaitable, Callable
from typing import Any, Protocol

from .._adapters.context import TrackedStep
from .._adapters.release import Release

RELEASE = Release("Pydantic AI", "pydantic-ai-slim", "2.85.0", oldest="2.82")
_IS_2_84 = RELEASE.is_at_least("2.84")
# The first and the last call of the root capability before a model request.
_FIRST_HOOK = "_process_history_step" if _IS_2_84 else "_before_model_request_step"
_LAST_HOOK = "before_model_request" if _IS_2_84 else _FIRST_HOOK

_PATCHED = {
    "RunContext._publish_event": "self event",
    "RunContext._queue_pending": "self pending",
    "capabilities.AbstractCapability.process_history": "self ctx messages",
    f"capabilities.CombinedCapability.{_FIRST_HOOK}": "self ctx request_context",
    f"capabilities.CombinedCapability.{_LAST_HOOK}": "self ctx request_context",
    "capabilities.CombinedCapability.after_model_request": "self ctx",
    "capabilities.CombinedCapability.on_model_request_error": "self ctx",
    "capabilities.CombinedCapability.prepare_model_request": "self ctx request_context",
    "capabilities.CombinedCapability.wrap_model_request": "self ctx request_context handler",
    "capabilities.Instrumentation.wrap_model_request": "self ctx request_context handler",
    "capabilities.Instrumentation.wrap_tool_execute": "self ctx call tool_def args handler",
}
_READ = {  # in addition to the names that the adapter imports
    "RunContext": "_appended_messages _cancellation _compaction_requests _tool_call_order",
    "models.Model": "_refresh_http_client _run_scope",
    "models.ModelRequestContext": "_usage_responses streaming",
    "external_events": "_current_waiter _IN_PROCESS_WAITER",
    "_usage_attribution": "_active record_request record_tool_call record_usage",
    "_cancel.RunCancellation": "cancel cancel_requested timed_out __init__._tokens",
    "_enqueue.PendingMessageQueue": "append_in_call_order __init__._capability_loads",
    "_appended_messages.AppendedMessages": "messages start",
    "_compaction_requests.CompactionRequests": "requested",
    "durable_exec.DurabilityEngineSpec": "_records_unit_failures",
    "durable_exec.BaseDurabilityCapability": (
        "_bind_to_agent _bind_models _find_model_id __init__._models_by_id"
    ),
}
if _IS_2_84:
    _PATCHED["capabilities.CapabilityState._get"] = "self capability ctx"
    _READ["_enqueue"] = "record_hook_enqueue"
PARTS = {
    **{f"pydantic_ai.{path}": parameters for path, parameters in _PATCHED.items()},
    **{f"pydantic_ai.{path}.{name}": "" for path, names in _READ.items() for name in names.split()},
}

with RELEASE.checked(PARTS):
    from pydantic_ai import (
        ModelMessage,
        ModelResponse,
        RunContext,
        RunUsage,
        UserError,
        _enqueue,
        _usage_attribution,
        capabilities,
        external_events,
    )
    from pydantic_ai._agent_graph import _OutputSubmitted
    from pydantic_ai._appended_messages import append_to_history
    from pydantic_ai._compaction_requests import RequestedCompaction as RequestedCompaction
    from pydantic_ai._enqueue import CapabilityLoadRecord as CapabilityLoadRecord
    from pydantic_ai._enqueue import PendingMessage as PendingMessage
    from pydantic_ai._enqueue import UnitSideEffects as UnitSideEffects
    from pydantic_ai._enqueue import deliver_asap_messages, resumes_suspended_response
    from pydantic_ai._enqueue import run_queue as run_queue
    from pydantic_ai.capabilities import AbstractCapability, CombinedCapability, Instrumentation
    from pydantic_ai.durable_exec import JSON_CODEC, BaseDurabilityCapability, DurabilityEngineSpec
    from pydantic_ai.durable_exec._capability_operation import get_durable_operation_marker
    from pydantic_ai.models import Model

OutputSubmitted = _OutputSubmitted  # replaces a model request if the run already has its output
Processor = Callable[[RunContext[Any], list[ModelMessage]], Awaitable[list[ModelMessage]]]

# wrap_tool_execute records the tools of all toolsets, so these need no ids and may be added for one
# run.
ENGINE_SPEC = DurabilityEngineSpec(
    engine_name="Hawser",
    durable_unit_noun="step",
    durable_container_noun="workflow",
    codec=JSON_CODEC,
    wrapped_toolset_kinds=frozenset(),
    _records_unit_failures=True,
)

# The request's handler without the wrap hooks of capabilities.
bare_handler: contextvars.ContextVar[Any] = contextvars.ContextVar("hawserdb handler")
_recording: weakref.WeakSet[object] = weakref.WeakSet()  # the methods that wrap_history has made


class _Durability(BaseDurabilityCapability[Any]):
    """Registers no models and toolsets, because a step runs in the process of its workflow."""

    def _bind_to_agent(self, agent: Any) -> None:
        pass

    def _bind_models(self, agent: Any) -> None:
        self._models_by_id = {}
        if agent.model is not None:
            super()._bind_models(agent)
        self._models_by_id = weakref.WeakValueDictionary(self._models_by_id)  # type: ignore[assignment]

    def _find_model_id(self, model: Model) -> str | None:
        try:
            return super()._find_model_id(model)
        except UserError:
            name = f"{model.model_id} {id(model)}"
            self._models_by_id[name] = model
            return name


def default_waiter() -> Any:
    """Return the waiter for external events that an agent without a durable engine uses."""
    return external_events._current_waiter.get() or external_events._IN_PROCESS_WAITER


def refresh_client(model: Any) -> None:
    """Renew a model's HTTP client.

    Pydantic AI leaves that to an engine, and an earlier run may have used another event loop.
    """
    model._refresh_http_client()


def run_scope(model: Any) -> contextlib.AbstractAsyncContextManager[object]:
    """Return the block in which a model keeps the resources of one run."""
    scope: contextlib.AbstractAsyncContextManager[object] = model._run_scope()
    return scope


def adopt_saved(record: Any, entries: Any, saved_record: Any, saved_entries: list[Any]) -> None:
    """Give the arguments of ``write_record`` the ids that were stored.

    ``save`` passes those ids on to its caller.
    """
    object.__setattr__(record, "revision", saved_record.revision)
    entries[:] = saved_entries


# The state of a run


def cancellation(ctx: RunContext[Any]) -> Any:
    """Return the object that cancels the run."""
    return ctx._cancellation


def has_cancelled_itself(ctx: RunContext[Any]) -> bool:
    """Report whether the program has cancelled the agent.

    A token or a deadline of this process does not cancel a continued run.
    """
    state: Any = ctx._cancellation
    return (
        state.cancel_requested
        and not state.timed_out
        and not any(token.cancelled for token in state._tokens)
    )


def compactions(ctx: RunContext[Any]) -> Any:
    """Return the object whose field ``requested`` holds the pending request for a compaction."""
    return ctx._compaction_requests


def capability_loads(queue: Any) -> list[CapabilityLoadRecord]:
    """Return the list in which the result of ``run_queue`` keeps the loads of capabilities."""
    loads: list[CapabilityLoadRecord] = queue._capability_loads
    return loads


def responses(request_context: Any) -> list[ModelResponse]:
    """Return the responses to a request so far, including those that a hook has rejected."""
    return list(request_context._usage_responses or ())


def appended_messages(ctx: RunContext[Any]) -> list[ModelMessage]:
    """Return the messages that the run has added to the history."""
    return ctx._appended_messages.messages or []


def mark_appended(ctx: RunContext[Any], message: ModelMessage) -> None:
    """Count a message among those that the run has added to the history."""
    ctx._appended_messages.start(ctx.messages).append(message)


def overwrite(message: ModelMessage, source: ModelMessage) -> None:
    """Replace all fields of a message in place, because Pydantic AI tracks messages by identity."""
    vars(message).update(vars(source))


def add_rejected(ctx: RunContext[Any], rejected: ModelResponse) -> None:
    """Add a response that a hook has rejected to the history and to the usage."""
    append_to_history(ctx, rejected)
    _usage_attribution.record_request(ctx.usage)
    _usage_attribution.record_usage(ctx.usage, rejected.usage)
    _subtract_from_span([rejected.usage])


def omit_from_span(replayed: ModelResponse) -> None:
    """Keep the tokens of a replayed response out of the span of the agent's run.

    Pydantic AI adds them to both the run's usage and that span, after all hooks.
    """
    attempts = replayed.failed_attempts or ()
    _subtract_from_span([replayed.usage, *(each.usage for each in attempts if each.usage)])


def _subtract_from_span(usages: list[Any]) -> None:
    if (of_span := _usage_attribution._active.get()) is not None:
        of_span.incr(RunUsage(cost=decimal.Decimal(0)) - sum(usages, RunUsage()))


def count_tool_call(ctx: RunContext[Any]) -> None:
    """Add a tool call to the usage."""
    _usage_attribution.record_tool_call(ctx.usage)


def enqueue(ctx: RunContext[Any], pending: PendingMessage) -> None:
    """Queue a recorded message with its id.

    The messages of parallel tools keep the order of the calls.
    """
    queue = run_queue(ctx)
    if _IS_2_84:
        _enqueue.record_hook_enqueue(queue, pending.enqueue_id)
    order = ctx._tool_call_order()
    queue.append_in_call_order(pending, order) if order else queue.append(pending)


async def publish(ctx: RunContext[Any], event: Any) -> None:
    """Publish a recorded event unchanged."""
    await ctx._publish_event(event)


# Patches


@functools.cache
def watch_contexts(note: Callable[[RunContext[Any], object], None]) -> None:
    """Patch RunContext to report queued messages and events.

    Pydantic AI's own mechanism forbids the other changes.
    """
    queue, publish = RunContext._queue_pending, RunContext._publish_event

    def queued(
        ctx: RunContext[Any], pending: PendingMessage, *, stacklevel: int = 2, **kwargs: Any
    ) -> None:
        queue(ctx, pending, stacklevel=stacklevel + 1, **kwargs)
        note(ctx, pending)

    async def published(ctx: RunContext[Any], event: Any, **kwargs: Any) -> None:
        note(ctx, event)
        await publish(ctx, event, **kwargs)

    RunContext._queue_pending, RunContext._publish_event = queued, published  # type: ignore[method-assign,assignment]


@functools.cache
def guard_capability_state(is_in_step: Callable[[RunContext[Any]], bool]) -> None:
    """Refuse a ``CapabilityState`` inside a step, because a replay would lose its changes."""
    if not _IS_2_84:
        return
    kind: Any = capabilities.CapabilityState
    get = kind._get
    retry_states = vars(capabilities.RetryOnModelErrors).values()  # they last for one request

    def guarded(self: Any, capability: Any, ctx: RunContext[Any]) -> Any:
        if is_in_step(ctx) and self not in retry_states:
            raise UserError(
                f"{type(capability).__name__} uses a CapabilityState in a tool call or a model "
                "request, where HawserDurability cannot record it; keep the value in deps instead"
            )
        return get(self, capability, ctx)

    kind._get = guarded


class Phases(Protocol):
    """A model request that records or replays the hooks of its two phases."""

    tracked: TrackedStep

    @property
    def is_replayed(self) -> bool:
        """Whether the record replaces the hooks."""

    async def begin(self, phase: int, ctx: RunContext[Any]) -> None:
        """Begin a phase."""

    def end_phase(self) -> None:
        """Record the changes of the current phase."""


@functools.cache
def surround_hooks(request_of: Callable[[RunContext[Any]], Phases | None]) -> None:
    """Surround the hooks of each agent's root capability.

    Calls outside of an agent with HawserDurability pass through.
    """
    kind: Any = CombinedCapability
    wrap, prepare = kind.wrap_model_request, kind.prepare_model_request

    async def wrapped(
        self: Any, ctx: RunContext[Any], *, request_context: Any, handler: Any
    ) -> Any:
        token = bare_handler.set(handler if self is ctx.root_capability else bare_handler.get(None))
        try:
            return await wrap(self, ctx, request_context=request_context, handler=handler)
        finally:
            bare_handler.reset(token)

    async def second(self: Any, ctx: RunContext[Any], request_context: Any) -> Any:
        request = request_of(ctx) if self is ctx.root_capability else None
        if request:
            request.tracked.resume()
            await request.begin(1, ctx)
            prepared = await prepare(self, ctx, request_context)
            if request_context.streaming:
                # The code that reads the stream runs during the step, and again on replay.
                request.tracked.suspend()
            return prepared
        return await prepare(self, ctx, request_context)

    def resuming(hook: Any) -> Any:
        async def resumed(self: Any, ctx: RunContext[Any], *args: Any, **kwargs: Any) -> Any:
            request = request_of(ctx)
            if request:
                request.tracked.resume()
            return await hook(self, ctx, *args, **kwargs)

        return resumed

    for name in {_FIRST_HOOK, _LAST_HOOK}:
        setattr(kind, name, _in_first_phase(name, request_of))
    kind.wrap_model_request, kind.prepare_model_request = wrapped, second
    kind.after_model_request, kind.on_model_request_error = (
        resuming(kind.after_model_request),
        resuming(kind.on_model_request_error),
    )


def _in_first_phase(name: str, request_of: Callable[[RunContext[Any]], Phases | None]) -> Any:
    """Return a replacement for a method that the root capability runs before a model request."""
    hook = getattr(CombinedCapability, name)

    async def first(self: Any, ctx: RunContext[Any], request_context: Any, **kwargs: Any) -> Any:
        request = request_of(ctx) if self is ctx.root_capability else None
        if not request:
            return await hook(self, ctx, request_context, **kwargs)
        if name == _FIRST_HOOK:
            if not resumes_suspended_response(request_context):
                # Pydantic AI's own hook does this first.
                request_context = deliver_asap_messages(ctx, request_context)
            await request.begin(0, ctx)
        if request.is_replayed:
            request_context.messages = list(ctx.messages)
            return request_context
        request_context = await hook(self, ctx, request_context, **kwargs)
        if name == _LAST_HOOK:
            request.end_phase()
        return request_context

    return first


def wrap_instrumentation(hook: str, around: Callable[..., Awaitable[Any]]) -> None:
    """Pass each call of a hook of ``Instrumentation`` to ``around``, with the original hook."""
    original = getattr(Instrumentation, hook)

    async def wrapped(self: Any, ctx: RunContext[Any], **arguments: Any) -> Any:
        return await around(original, self, ctx, **arguments)

    setattr(Instrumentation, hook, wrapped)


def wrap_history(
    kind: type[AbstractCapability[Any]],
    around: Callable[
        [Processor, RunContext[Any], list[ModelMessage]], Awaitable[list[ModelMessage]]
    ],
) -> None:
    """Pass each call of a class's ``process_history``, which no hook surrounds, to a function."""
    process = kind.process_history
    is_default = process is AbstractCapability.process_history
    if is_default or process in _recording or get_durable_operation_marker(process):
        return

    @functools.wraps(process)
    async def recorded(
        self: Any, ctx: RunContext[Any], messages: list[ModelMessage]
    ) -> list[ModelMessage]:
        if type(self).process_history is not recorded:  # the method of a subclass is the step
            return await process(self, ctx, messages)
        return await around(functools.partial(process, self), ctx, messages)

    _recording.add(recorded)
    kind.process_history = recorded  # type: ignore[method-assign]
