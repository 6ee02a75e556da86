# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The capability that makes an agent durable."""

from __future__ import annotations

import collections
import contextlib
import contextvars
import dataclasses
import threading
import weakref
from collections.abc import AsyncIterable, Awaitable, Callable
from typing import Any

from pydantic import ConfigDict, TypeAdapter
from pydantic_ai import (
    ApprovalRequired,
    DeferredToolRequests,
    DeferredToolResults,
    ModelResponse,
    ModelResponseRejectedEvent,
    ModelRetry,
    PartDeltaEvent,
    PartStartEvent,
    RunContext,
    TextPart,
    TextPartDelta,
    ToolCallPart,
    ToolDefinition,
    ToolDenied,
    ToolFailed,
    ToolReturn,
)
from pydantic_ai.capabilities import WrapperCapability
from pydantic_ai.capabilities.abstract import leaf_capabilities
from pydantic_ai.durable_exec import (
    DurableOperationId,
    JournalCallableOperationBackend,
    RoleBasedOperationConfig,
)
from pydantic_ai.exceptions import ToolFailedError, ToolRetryError

from .._adapters.agent_call import begin_call
from .._adapters.approval import Approvals, Recorded
from ..durable import AsyncRun
from ..durable._journal.failure import unpack_error
from ..durable.run import current
from . import compat, spans
from .changes import Changes, note, replay
from .request import Request, is_in_step, record_history, request_of
from .steps import Steps, outcome_of, raise_recorded

# Without a type parameter, the adapter supports images and files.
RETURNED: TypeAdapter[ToolReturn[Any]] = TypeAdapter(ToolReturn)
# Bytes become base64, as for the model. Only a union can pass a config on to a dataclass.
RECORDED: TypeAdapter[ToolReturn[Any] | None] = TypeAdapter(
    ToolReturn | None, config=ConfigDict(ser_json_bytes="base64")
)
# The errors that a tool may report to the model instead of a result.
ERRORS = {"retry": ModelRetry, "failed": ToolFailed}

_steps: contextvars.ContextVar[Steps | None] = contextvars.ContextVar(
    "hawserdb agent", default=None
)
# Counts agent runs per replay, for the keys of their records.
_begun: weakref.WeakKeyDictionary[object, collections.Counter[str]] = weakref.WeakKeyDictionary()
# A worker starts runs on several threads, and a method that is wrapped twice records twice.
_patching = threading.Lock()


class HawserDurability(compat._Durability):
    """Records the work of an agent as steps of a durable run.

    Each model response, tool result, processed history and durable operation is a step. Pass it to
    ``agent.run`` with the ``run``, or add it to the agent without a run. In the second case it
    finds the current run itself, and does nothing outside a coroutine workflow. Tools that require
    an approval ask a person. Changes that steps make to ``deps`` are recorded with their results.
    ``key`` names the agent in the run's records; the default is the agent's name. With
    ``stream``, the model's text goes to the run's output stream while the model writes it.
    """

    engine_spec = compat.ENGINE_SPEC

    def __init__(self, run: AsyncRun | None = None, *, key: str = "", stream: bool = False) -> None:
        if not isinstance(run, AsyncRun | None):
            raise TypeError(
                "HawserDurability requires the run of an `async def` workflow, "
                f"not a {type(run).__name__}"
            )
        super().__init__(name=key or "agent")
        self._run, self._key, self._stream = run, key, stream
        # All agents that get this capability with a run share these counts.
        self._counts: collections.Counter[Any] = collections.Counter()
        with _patching:
            compat.watch_contexts(note)
            compat.surround_hooks(request_of)
            compat.guard_capability_state(is_in_step)
            spans.defer_instrumentation(_has_traced_steps)

    @property
    def in_durable_context(self) -> bool:
        """Whether the caller is in a workflow."""
        return (self._run or current.get()) is not None

    def get_durable_operation_backend(self) -> _Backend:
        """Return the backend that records Pydantic AI's operations as steps."""
        return _Backend(self)

    def get_ordering(self) -> Any:
        """Keep the position in the list of capabilities if a run was given.

        Later capabilities' wrap hooks run inside steps.
        """
        return None if self._run else super().get_ordering()

    def external_event_waiter(self) -> Any:
        """Wait for external events as an agent does without Hawser. The wait is not recorded."""
        return compat.default_waiter()

    def _begin(self, agent: Any) -> Steps:
        name = self._key or (agent and agent.name) or "agent"
        if self._run:
            return Steps(
                self, self._run, name, self._counts, begin_call(self._run, name, in_subtask=True)
            )
        run = current.get()
        assert run  # noqa: S101
        begun = _begun.setdefault(run.sync._execution.scope(), collections.Counter())
        begun[name] += 1
        numbered = f"{name} #{begun[name]}" if begun[name] > 1 else name
        return Steps(
            self, run, numbered, collections.Counter(), begin_call(run, name, in_subtask=True)
        )

    def _current(self) -> Steps:
        steps = _steps.get()
        return steps if steps and steps.owner is self else self._begin(self.agent)

    async def before_run(self, ctx: RunContext[Any]) -> None:
        """Accept a cancellation token, which the base class refuses.

        A continued run is not cancelled by an earlier token.
        """

    async def wrap_run(self, ctx: RunContext[Any], *, handler: Any) -> Any:
        """Number the steps of one run of the agent."""
        if not self.in_durable_context:
            return await handler()
        for capability in leaf_capabilities(ctx.root_capability) if ctx.root_capability else ():
            while isinstance(capability, WrapperCapability):
                capability = capability.wrapped
            compat.wrap_history(type(capability), record_history)
        model = ctx.model
        compat.refresh_client(model)
        token = _steps.set(dataclasses.replace(self._begin(ctx.agent), deps=ctx.deps))
        try:
            async with compat.run_scope(model):
                return await super().wrap_run(ctx, handler=handler)
        finally:
            _steps.reset(token)

    async def wrap_model_request(
        self, ctx: RunContext[Any], *, request_context: Any, handler: Any
    ) -> ModelResponse:
        """Return the recorded response, or call the model."""
        if not self.in_durable_context:
            return await super().wrap_model_request(
                ctx, request_context=request_context, handler=handler
            )
        handler = spans.instrumented(spans.MODEL_REQUEST, ctx, handler)
        return await Request(self._current(), ctx, request_context).answer(
            handler, stream=self._stream
        )

    @property
    def has_wrap_run_event_stream(self) -> bool:
        """Whether Pydantic AI must stream the model's responses."""
        return self._stream and self.in_durable_context

    async def wrap_run_event_stream(
        self, ctx: RunContext[Any], *, stream: AsyncIterable[Any]
    ) -> AsyncIterable[Any]:
        """Pass on the events of the agent, and write their text to the run's output stream."""
        steps = _steps.get()
        events: Any = super().wrap_run_event_stream(ctx, stream=stream)
        async with contextlib.aclosing(events):
            async for event in events:
                text = steps.text if steps and steps.owner is self else None
                if text:
                    if isinstance(event, PartStartEvent) and isinstance(event.part, TextPart):
                        text.write(event.part.content)
                    elif isinstance(event, PartDeltaEvent) and isinstance(
                        event.delta, TextPartDelta
                    ):
                        text.write(event.delta.content_delta)
                    elif isinstance(event, ModelResponseRejectedEvent):
                        text.replace("")
                yield event

    async def before_model_request(self, ctx: RunContext[Any], request_context: Any) -> Any:
        """Leave the model unchanged.

        The base class would replace it with one that cannot stream.
        """
        return request_context

    prepare_model_request = before_model_request

    async def wrap_tool_execute(
        self,
        ctx: RunContext[Any],
        *,
        call: ToolCallPart,
        tool_def: ToolDefinition,
        args: dict[str, Any],
        handler: Any,
    ) -> Any:
        """Return the recorded result, or call the tool.

        Errors that the tool reports to the model are recorded too.
        """
        if not self.in_durable_context:
            return await handler(args)
        steps = self._current()
        if ctx.tool_call_approved:  # perhaps by another capability
            await self._pass_deferral(ctx, call)
        is_undecided = call.tool_call_id not in steps.decided
        approvals = Approvals(steps.run)
        if is_undecided and approvals.recorded(steps.tool_call(call)) is Recorded.QUESTION:
            steps.has_overruled = True
            if not ctx.tool_call_approved:
                raise ApprovalRequired
            if not await self._allows(ctx, call):  # another capability has approved the call
                return ToolDenied()
        handler = spans.instrumented(spans.TOOL_CALL, ctx, handler)
        try:
            return await self._call_tool(ctx, call, lambda: handler(args))
        except ApprovalRequired:
            steps.deferred.add(call.tool_call_id)
            raise

    async def _call_tool(
        self, ctx: RunContext[Any], call: ToolCallPart, tool: Callable[[], Awaitable[Any]]
    ) -> Any:
        raised: list[BaseException] = []

        async def run() -> Any:
            try:
                result = await tool()
            except ToolRetryError as error:
                content = error.tool_retry.content
                return {"retry": content if isinstance(content, str) else str(error)}
            except ToolFailedError as error:
                return {"failed": str(error)}
            returned = result if isinstance(result, ToolReturn) else ToolReturn(result)
            return RECORDED.dump_python(returned, mode="json")

        async def noted() -> dict[str, Any]:
            changes = Changes(ctx, with_history=False)
            outcome = await outcome_of(run(), raised) | changes.end()
            return outcome | {"approved": True} if raised and ctx.tool_call_approved else outcome

        steps = self._current()
        key = steps.of_tool(call)
        outcome, is_replayed = await steps.step(
            ctx, steps.tracked(f"tool {call.tool_name!r}", ctx), key, noted, call.args_as_dict()
        )
        if is_replayed:
            await replay(ctx, outcome)
        raise_recorded(outcome, raised)
        for kind, error in ERRORS.items():
            if kind in outcome:
                raise error(outcome[kind])
        if is_replayed:
            compat.count_tool_call(ctx)  # as the handler did, for the usage and its limits
        return RETURNED.validate_python(outcome)

    async def handle_deferred_tool_calls(
        self, ctx: RunContext[Any], *, requests: DeferredToolRequests
    ) -> DeferredToolResults | None:
        """Ask a person about each tool call that needs an approval."""
        if not self.in_durable_context:
            return None
        results = DeferredToolResults()
        for call in requests.approvals:
            results.approvals[call.tool_call_id] = await self._allows(ctx, call)
        return results

    async def _allows(self, ctx: RunContext[Any], call: ToolCallPart) -> bool:
        """Report whether a call may run, and ask a person unless the call has already run."""
        steps = self._current()
        approvals = Approvals(steps.run)
        await self._pass_deferral(ctx, call)
        steps.decided.add(call.tool_call_id)
        if approvals.recorded(steps.tool_call(call)) is Recorded.OUTCOME:
            steps.has_overruled = True
        else:
            steps.asked.add(call.tool_call_id)
        return await approvals.aallows(steps.tool_call(call))

    async def _pass_deferral(self, ctx: RunContext[Any], call: ToolCallPart) -> None:
        """Replay the step in which a tool has requested its approval.

        This is needed if another rule has deferred the call in this replay.
        """
        steps = self._current()
        if call.tool_call_id in steps.deferred:
            return
        recorded = Approvals(steps.run).next_record(steps.of_tool(call)).get("result")
        if not _is_deferral(recorded):
            return
        steps.has_overruled = True
        steps.deferred.add(call.tool_call_id)
        with contextlib.suppress(ApprovalRequired):
            await self._call_tool(ctx, call, _require_approval)


def _has_traced_steps(capability: object) -> bool:
    """Report whether a capability records steps in a run that has a trace."""
    if not isinstance(capability, HawserDurability):
        return False
    run = capability._run or current.get()
    return run is not None and run.sync._execution.trace is not None


def _is_deferral(result: object) -> bool:
    """Report whether a tool's recorded result requests an approval that the call lacked."""
    if not isinstance(result, dict) or "raised" not in result or "approved" in result:
        return False
    return isinstance(unpack_error(result["raised"]), ApprovalRequired)


async def _require_approval() -> None:
    raise ApprovalRequired


class _Backend(JournalCallableOperationBackend[None]):
    """Records the durable operations of capabilities as steps."""

    def __init__(self, durability: HawserDurability) -> None:
        super().__init__(
            agent_name="",
            config=RoleBasedOperationConfig(model=None, event=None, capability=None, tool=None),
        )
        self._durability = durability

    async def execute(
        self,
        *,
        operation_id: DurableOperationId,
        name: str,
        body: Callable[[], Awaitable[object]],
        cache_key: tuple[object, ...],
        config: None,
    ) -> object:
        async def work() -> object:
            return await body()

        steps = self._durability._current()
        # Each parallel tool call has its own counter.
        call = getattr(cache_key[-1], "tool_call_id", None) if cache_key else None
        kind = (
            name.strip("_")
            if hasattr(operation_id, "capability_id")
            else type(operation_id).__name__.removesuffix("Id")
        )
        key = steps.next(f"{kind} {call}" if call else kind)
        if steps.run.sync._is_in_old_part():
            return await body()
        return await steps.tracked(f"operation {kind!r}", None).acall(key, work, ())
