# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Agents of Pydantic AI within durable runs."""

from __future__ import annotations

import collections
import contextvars
import dataclasses
import functools
import weakref
from collections.abc import Awaitable, Callable, Mapping
from typing import Any

from ._extra import extra
from .durable import AsyncRun
from .durable.journal import is_old_record
from .durable.run import current
from .durable.step import Policy

with extra("pydantic-ai"):
    from pydantic import TypeAdapter
    from pydantic_ai import (
        DeferredToolRequests,
        DeferredToolResults,
        ModelMessage,
        ModelResponse,
        ModelRetry,
        RunContext,
        ToolCallPart,
        ToolDefinition,
        ToolFailed,
        ToolReturn,
        UserError,
    )
    from pydantic_ai._enqueue import UnitSideEffects, recording_unit_side_effects, unit_bodies_run_here
    from pydantic_ai.agent import EventStreamHandler
    from pydantic_ai.capabilities import AbstractCapability, ModelFallback, WrapperCapability
    from pydantic_ai.capabilities.abstract import leaf_capabilities
    from pydantic_ai.durable_exec import (
        JSON_CODEC,
        BaseDurabilityCapability,
        DurabilityEngineSpec,
        DurableOperationId,
        JournalCallableOperationBackend,
        ModelRequestId,
        RoleBasedOperationConfig,
        durable_unit_scope,
    )
    from pydantic_ai.durable_exec._capability_operation import get_durable_operation_marker
    from pydantic_ai.durable_exec._toolset import apply_unit_side_effects, guarding_run_context
    from pydantic_ai.exceptions import ToolFailedError, ToolRetryError
    from pydantic_ai.models import Model

MESSAGES, ANSWER = TypeAdapter(list[ModelMessage]), TypeAdapter(ModelResponse)
RETURNED: TypeAdapter[ToolReturn[Any]] = TypeAdapter(ToolReturn)  # without a parameter it knows images and files
HANDLER = Policy(replays=True)  # Pydantic AI refuses a second call of a handler
ERRORS = {"retry": ModelRetry, "failed": ToolFailed}  # what a tool may tell the model instead of a result


@dataclasses.dataclass
class _Steps:
    """The steps of one run of an agent."""

    owner: HawserDurability
    run: AsyncRun
    name: str
    counts: collections.Counter[str]
    asked: list[Any] = dataclasses.field(default_factory=list)  # the messages of the current request, before hooks change them
    has_fallback: bool = False
    old_answer: Any = None  # to the current request, if commit bc06c10a has recorded it

    def next(self, kind: str) -> str:
        self.counts[kind] += 1
        return f"{self.name}: {kind} {self.counts[kind]}"

    async def unit(
        self, ctx: RunContext[Any], key: str, call: Callable[[], Awaitable[dict[str, Any]]], args: Any, policy: Policy
    ) -> dict[str, Any]:
        """Return the result of a step. What the step has queued and emitted is recorded with it, and happens in each replay."""

        async def work(_: Any) -> dict[str, Any]:
            with durable_unit_scope(), recording_unit_side_effects() as effects:
                result = await call()
            return {**result, "effects": TypeAdapter(UnitSideEffects).dump_python(effects, mode="json")} if effects else result

        with unit_bodies_run_here() as run_here:
            found: dict[str, Any] = await self.run._step(key, work, [args], policy)
        if "effects" in found:  # an adapter knows only the classes of events that exist when it is made
            await apply_unit_side_effects(
                ctx, TypeAdapter(UnitSideEffects).validate_python(found.pop("effects")), run_here=run_here
            )
        return found


_steps: contextvars.ContextVar[_Steps | None] = contextvars.ContextVar("hawserdb agent", default=None)
_begun: weakref.WeakKeyDictionary[object, collections.Counter[str]] = weakref.WeakKeyDictionary()  # runs of agents, by replay
_recording: weakref.WeakSet[object] = weakref.WeakSet()  # the methods that _record_history has made


class HawserDurability(BaseDurabilityCapability[Any]):
    """Makes each answer of the model, result of a tool, processed history and durable operation a step of a durable run.

    Pass it to ``agent.run`` with the ``run``, or give it to the agent without one: then it finds the
    run by itself, and does nothing outside of a coroutine workflow. Tools that require an approval ask a person.
    ``key`` tells two calls for the same agent apart; the default is the agent's name.
    ``event_stream_handler`` gets the events of an answer while the model writes it.
    """

    # wrap_tool_execute records the tools of all toolsets, so these need no ids and may be added for one run.
    engine_spec = DurabilityEngineSpec(
        engine_name="Hawser",
        durable_unit_noun="step",
        durable_container_noun="workflow",
        codec=JSON_CODEC,
        wrapped_toolset_kinds=frozenset(),
        _records_unit_failures=True,
    )

    def __init__(
        self,
        run: AsyncRun | None = None,
        *,
        key: str = "",
        models: Mapping[str, Model] | None = None,
        event_stream_handler: EventStreamHandler[Any] | None = None,
    ) -> None:
        super().__init__(models=models, event_stream_handler=event_stream_handler, name=key or "agent")
        self._run, self._key = run, key
        self._counts: collections.Counter[str] = collections.Counter()  # of all agents that get this capability with a run

    @property
    def in_durable_context(self) -> bool:
        """Whether the caller is in a workflow."""
        return (self._run or current.get()) is not None

    def get_durable_operation_backend(self) -> _Backend:
        """Return what makes steps of Pydantic AI's operations."""
        return _Backend(self)

    def _begin(self, agent: Any) -> _Steps:
        name = self._key or (agent and agent.name) or "agent"
        if self._run:
            return _Steps(self, self._run, name, self._counts)
        run = current.get()
        assert run  # noqa: S101
        begun = _begun.setdefault(run.sync._execution.scope()[0], collections.Counter())
        begun[name] += 1
        return _Steps(self, run, f"{name} #{begun[name]}" if begun[name] > 1 else name, collections.Counter())

    def _current(self) -> _Steps:
        steps = _steps.get()
        return steps if steps and steps.owner is self else self._begin(self.agent)

    async def before_run(self, ctx: RunContext[Any]) -> None:
        """Accept a cancellation token, which the base class refuses. A continued run is not cancelled by an earlier token."""

    async def wrap_run(self, ctx: RunContext[Any], *, handler: Any) -> Any:
        """Number the steps of one run of the agent."""
        if not self.in_durable_context:
            return await handler()
        steps = self._begin(ctx.agent)
        for capability in leaf_capabilities(ctx.root_capability) if ctx.root_capability else ():
            while isinstance(capability, WrapperCapability):
                capability = capability.wrapped
            steps.has_fallback |= isinstance(capability, ModelFallback)
            _record_history(type(capability))
        token = _steps.set(steps)
        try:
            return await super().wrap_run(ctx, handler=handler)
        finally:
            _steps.reset(token)

    async def wrap_model_request(self, ctx: RunContext[Any], *, request_context: Any, handler: Any) -> ModelResponse:
        """Have the model's answers recorded."""
        if not self.in_durable_context:
            return await super().wrap_model_request(ctx, request_context=request_context, handler=handler)
        steps = self._current()
        steps.asked, steps.old_answer = _steady(request_context.messages), None
        answer = await super().wrap_model_request(ctx, request_context=request_context, handler=handler)
        return ANSWER.validate_python(steps.old_answer) if steps.old_answer else answer  # hooks changed it before it was recorded

    async def wrap_tool_execute(
        self, ctx: RunContext[Any], *, call: ToolCallPart, tool_def: ToolDefinition, args: dict[str, Any], handler: Any
    ) -> Any:
        """Return the recorded result, or call the tool. What it tells the model instead is recorded too."""
        if not self.in_durable_context:
            return await handler(args)

        async def run() -> Any:
            try:
                with guarding_run_context(ctx, unit_noun="step", container_noun="workflow"):
                    result = await handler(args)
            except ToolRetryError as error:
                content = error.tool_retry.content
                return {"retry": content if isinstance(content, str) else str(error)}
            except ToolFailedError as error:
                return {"failed": str(error)}
            returned = result if isinstance(result, ToolReturn) else ToolReturn(result)
            return RETURNED.dump_python(returned, mode="json")

        found = await self._current().unit(ctx, f"{call.tool_name} {call.tool_call_id}", run, call.args_as_dict(), HANDLER)
        for kind, error in ERRORS.items():
            if kind in found:
                raise error(found[kind])
        return RETURNED.validate_python(found)

    async def handle_deferred_tool_calls(
        self, ctx: RunContext[Any], *, requests: DeferredToolRequests
    ) -> DeferredToolResults | None:
        """Have people allow the tools that need it."""
        if not self.in_durable_context:
            return None
        results = DeferredToolResults()
        for call in requests.approvals:
            question = f"The agent wants to call {call.tool_name} with {call.args_as_json_str()} ({call.tool_call_id}). Allow it?"
            results.approvals[call.tool_call_id] = self._current().run.sync._allows(question)
        return results

    # A step runs in the process of its workflow, so models and toolsets need no registration.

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


class _Backend(JournalCallableOperationBackend[None]):
    """Makes steps of the requests to models, and of the durable operations of capabilities."""

    def __init__(self, durability: HawserDurability) -> None:
        super().__init__(agent_name="", config=RoleBasedOperationConfig(model=None, event=None, capability=None, tool=None))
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
        async def work(*_: Any) -> object:
            return await body()

        steps = self._durability._current()
        if isinstance(operation_id, ModelRequestId):
            key = steps.next("answer")
            answer = await steps.run.step(key, work, steps.asked, retries=0 if steps.has_fallback else None)
            steps.old_answer = answer if is_old_record(steps.run.sync._execution.journal.step(key)) else None
            return answer
        call = getattr(cache_key[-1], "tool_call_id", None) if cache_key else None  # parallel tools each count for themselves
        kind = name.strip("_") if hasattr(operation_id, "capability_id") else type(operation_id).__name__.removesuffix("Id")
        key = steps.next(f"{kind} {call}" if call else kind)
        return await body() if steps.run.sync._is_in_old_part() else await steps.run.step(key, work)


def _record_history(kind: type[AbstractCapability[Any]]) -> None:
    """Make a step of the method ``process_history`` of a class, which no hook of Pydantic AI surrounds.

    A call outside of an agent with HawserDurability passes through.
    """
    process = kind.process_history
    if process is AbstractCapability.process_history or process in _recording or get_durable_operation_marker(process):
        return

    @functools.wraps(process)
    async def recorded(self: Any, ctx: RunContext[Any], messages: list[ModelMessage]) -> list[ModelMessage]:
        steps = _steps.get()
        is_from_subclass = type(self).process_history is not recorded  # whose own method is the step
        if not steps or is_from_subclass or HawserDurability.from_run_context(ctx) is not steps.owner:
            return await process(self, ctx, messages)
        key = steps.next("history")
        if steps.run.sync._is_in_old_part():
            return await process(self, ctx, messages)

        async def call() -> dict[str, Any]:
            """Return the new history, with a number for each message that has stayed as it was."""
            before = MESSAGES.dump_python(messages, mode="json")
            places = {id(message): place for place, message in enumerate(messages)}
            with steps.owner._durable_run_context_scope(ctx) as guarded:
                new = await process(self, guarded, list(messages))
            after = zip((places.get(id(message)) for message in new), MESSAGES.dump_python(new, mode="json"), strict=True)
            return {"messages": [place if place is not None and before[place] == one else one for place, one in after]}

        found = await steps.unit(ctx, key, call, steps.asked, Policy())
        return [messages[one] if isinstance(one, int) else MESSAGES.validate_python([one])[0] for one in found["messages"]]

    _recording.add(recorded)
    kind.process_history = recorded  # type: ignore[method-assign]


def _steady(messages: list[ModelMessage]) -> list[Any]:
    """Return what the model sees of messages, without times, which are new in each process."""
    found = MESSAGES.dump_python(messages, mode="json")
    return [[message.get("instructions"), *({**part, "timestamp": None} for part in message["parts"])] for message in found]
