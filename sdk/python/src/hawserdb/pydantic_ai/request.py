# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Records a model request as one step, including the hooks of all capabilities.

A request has two phases: the hooks before it, and the attempts with their hooks. Between the phases Pydantic AI
updates its own state, which it must also do in a replay. So a replay calls Pydantic AI's handler, and applies the
recorded changes of each phase instead of running the hooks.
"""

from __future__ import annotations

import contextvars
import functools
import weakref
from typing import Any

from pydantic import TypeAdapter
from pydantic_ai import ModelMessage, ModelResponse, RunContext, SkipModelRequest, TextPart, _usage_attribution
from pydantic_ai._appended_messages import append_to_history
from pydantic_ai._enqueue import deliver_asap_messages, resumes_suspended_response
from pydantic_ai.capabilities import AbstractCapability, CombinedCapability
from pydantic_ai.durable_exec._capability_operation import get_durable_operation_marker

from .._adapters.context import ignores_instructions
from .._adapters.text_stream import StepText
from ..durable.policy import Policy
from .changes import Changes, History, replay, stable_parts, without_instructions
from .steps import Steps, outcome_of, raise_recorded

ANSWER = TypeAdapter(ModelResponse)

_bare: contextvars.ContextVar[Any] = contextvars.ContextVar("hawserdb handler")  # without the wrap hooks of capabilities
_request: contextvars.ContextVar[Request | None] = contextvars.ContextVar("hawserdb request", default=None)
_recording: weakref.WeakSet[object] = weakref.WeakSet()  # the methods that record_history has made


class Request:
    """One model request. Its record contains the response, and the changes of each phase that began."""

    def __init__(self, steps: Steps, ctx: RunContext[Any], request_context: Any) -> None:
        self.steps, self.ctx, self._context = steps, ctx, request_context
        self.asked = (without_instructions if ignores_instructions(steps.run.sync) else stable_parts)(request_context.messages)
        self.tracked = steps.tracked("a hook of a model request", ctx)
        self._phases: list[dict[str, Any]] = []
        self._begun = 0
        self._changes: Changes | None = None
        self._recorded: dict[str, Any] | None = None  # set during a replay

    async def answer(self, handler: Any, *, stream: bool) -> ModelResponse:
        """Return the recorded response, or call the handler. With ``stream``, readers end with the text of the response."""
        self.steps.text = None
        raised: list[BaseException] = []
        answers: list[ModelResponse] = []

        async def ask() -> dict[str, Any]:
            try:
                answers.append(await handler(self._context))
            except SkipModelRequest as skip:
                answers.append(skip.response)
            finally:
                self.tracked.resume()
            return dict(ANSWER.dump_python(answers[0], mode="json"))

        async def call() -> dict[str, Any]:
            text = self.steps.text = StepText() if stream else None
            outcome = await outcome_of(ask(), raised)
            if text:  # a hook may have changed or rejected the response
                text.replace("".join(part.content for answer in answers for part in answer.parts if isinstance(part, TextPart)))
            self._end_phase()
            if raised and self._context._usage_responses:
                outcome["rejected"] = ANSWER.dump_python(self._context._usage_responses[-1], mode="json")
            return {**outcome, "phases": self._phases}

        token = _request.set(self)
        try:
            outcome, is_replayed = await self.steps.step(self.ctx, self.tracked, self.steps.next("answer"), call, self.asked)
            if is_replayed:
                return await self._replay(outcome)
        finally:
            _request.reset(token)
        raise_recorded(outcome, raised)
        return answers[0]

    async def _replay(self, outcome: dict[str, Any]) -> ModelResponse:
        self._recorded, self._phases = outcome, outcome.get("phases", [{}, {}])  # 0.1.0 recorded only the response
        if self._phases:
            try:
                await _bare.get()(self._context)
            except SkipModelRequest as skip:
                return skip.response
        return self._recorded_answer(outcome)

    def _recorded_answer(self, outcome: dict[str, Any]) -> ModelResponse:
        if "rejected" in outcome:  # a hook has requested another response
            rejected = ANSWER.validate_python(outcome["rejected"] | {"run_id": self.ctx.run_id})
            append_to_history(self.ctx, rejected)
            _usage_attribution.record_request(self.ctx.usage)
            _usage_attribution.record_usage(self.ctx.usage, rejected.usage)
        raise_recorded(outcome, [])
        return ANSWER.validate_python(outcome)

    async def begin(self, phase: int, ctx: RunContext[Any]) -> bool:
        """Begin the first or second phase, and report whether its hooks have to run. A replay ends with its last phase."""
        if self._recorded is not None:
            await replay(ctx, self._phases[phase])
            if phase == len(self._phases) - 1:
                raise SkipModelRequest(self._recorded_answer(self._recorded))
        elif phase == self._begun:  # otherwise this is a retry
            self._begun, self._changes = phase + 1, Changes(ctx, with_history=True)
        return self._recorded is None

    def _end_phase(self) -> None:
        if self._changes:
            self._phases.append(self._changes.end())
        self._changes = None


def _request_of(ctx: RunContext[Any]) -> Request | None:
    """Return the request that a hook belongs to. An agent that a hook runs has its own."""
    request = _request.get()
    return request if request and request.ctx.run_id == ctx.run_id else None


@functools.cache
def surround_hooks() -> None:
    """Surround the hooks of each agent's root capability. Calls outside of an agent with HawserDurability pass through."""
    kind: Any = CombinedCapability
    wrap, before, prepare = kind.wrap_model_request, kind._before_model_request_step, kind.prepare_model_request

    async def wrapped(self: Any, ctx: RunContext[Any], *, request_context: Any, handler: Any) -> Any:
        token = _bare.set(handler if self is ctx.root_capability else _bare.get(None))
        try:
            return await wrap(self, ctx, request_context=request_context, handler=handler)
        finally:
            _bare.reset(token)

    async def first(self: Any, ctx: RunContext[Any], request_context: Any, **kwargs: Any) -> Any:
        if self is not ctx.root_capability or not (request := _request_of(ctx)):
            return await before(self, ctx, request_context, **kwargs)
        if not resumes_suspended_response(request_context):  # Pydantic AI's own hook does this first
            request_context = deliver_asap_messages(ctx, request_context)
        if await request.begin(0, ctx):
            request_context = await before(self, ctx, request_context, **kwargs)
            request._end_phase()
        else:
            request_context.messages = list(ctx.messages)
        return request_context

    async def second(self: Any, ctx: RunContext[Any], request_context: Any) -> Any:
        if self is ctx.root_capability and (request := _request_of(ctx)):
            request.tracked.resume()
            await request.begin(1, ctx)
            prepared = await prepare(self, ctx, request_context)
            if request_context.streaming:  # the code that reads the stream runs during the step, and again on replay
                request.tracked.suspend()
            return prepared
        return await prepare(self, ctx, request_context)

    def resuming(hook: Any) -> Any:
        async def resumed(self: Any, ctx: RunContext[Any], *args: Any, **kwargs: Any) -> Any:
            if request := _request_of(ctx):
                request.tracked.resume()
            return await hook(self, ctx, *args, **kwargs)

        return resumed

    kind.wrap_model_request, kind._before_model_request_step, kind.prepare_model_request = wrapped, first, second
    kind.after_model_request, kind.on_model_request_error = (
        resuming(kind.after_model_request),
        resuming(kind.on_model_request_error),
    )


def record_history(kind: type[AbstractCapability[Any]]) -> None:
    """Record a class's ``process_history`` as a step, so that an interrupted request keeps its summary."""
    process = kind.process_history
    if process is AbstractCapability.process_history or process in _recording or get_durable_operation_marker(process):
        return

    @functools.wraps(process)
    async def recorded(self: Any, ctx: RunContext[Any], messages: list[ModelMessage]) -> list[ModelMessage]:
        request = _request_of(ctx)
        if not request or type(self).process_history is not recorded:  # the method of a subclass is the step
            return await process(self, ctx, messages)
        processed: list[ModelMessage] = []

        async def call() -> dict[str, Any]:
            history, changes = History(ctx, messages), Changes(ctx, with_history=False)
            processed[:] = await process(self, ctx, list(messages))
            return {"messages": history.difference(processed), **changes.end()}

        steps, tracked = request.steps, request.steps.tracked("a history processor", ctx)
        outcome, is_replayed = await steps.step(ctx, tracked, steps.next("history"), call, request.asked, Policy())
        if is_replayed:
            await replay(ctx, outcome)
        return History.restore(ctx, messages, outcome["messages"]) if is_replayed else processed

    _recording.add(recorded)
    kind.process_history = recorded  # type: ignore[method-assign]
