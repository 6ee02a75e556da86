# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Records a model request as one step, including the hooks of all capabilities.

A request has two phases: the hooks before it, and the attempts with their hooks. Between the phases
Pydantic AI updates its own state, which it must also do in a replay. So a replay calls Pydantic
AI's handler, and applies the recorded changes of each phase instead of running the hooks.
"""

from __future__ import annotations

import contextvars
from typing import Any

from pydantic import TypeAdapter
from pydantic_ai import ModelMessage, ModelResponse, RunContext, SkipModelRequest, TextPart

from .._adapters.approval import Approvals
from .._adapters.context import ignores_instructions
from .._adapters.text_stream import StepText
from ..durable._driver.policy import Policy
from . import compat
from .changes import Changes, History, collecting, replay, stable_parts, without_instructions
from .order import asked_last, result_ids, sort_results
from .steps import Steps, outcome_of, raise_recorded

ANSWER = TypeAdapter(ModelResponse)

_request: contextvars.ContextVar[Request | None] = contextvars.ContextVar(
    "hawserdb request", default=None
)


class Request:
    """One model request.

    Its record contains the response, and the changes of each phase that began.
    """

    def __init__(self, steps: Steps, ctx: RunContext[Any], request_context: Any) -> None:
        self.steps, self.ctx, self._context = steps, ctx, request_context
        self._key = steps.next("answer")
        self._restore_order(request_context.messages)
        self._order = result_ids(request_context.messages)
        steps.begin_response()
        self.asked = (
            without_instructions if ignores_instructions(steps.run.sync) else stable_parts
        )(request_context.messages)
        self.tracked = steps.tracked("a hook of a model request", ctx)
        self._phases: list[dict[str, Any]] = []
        self._begun = 0
        self._changes: Changes | None = None
        self._recorded: dict[str, Any] | None = None  # set during a replay

    def _restore_order(self, messages: list[ModelMessage]) -> None:
        """Put the last tool results into their recorded order.

        Old records lack that order.
        """
        recorded = Approvals(self.steps.run).next_record(self._key).get("result")
        if not isinstance(recorded, dict):
            return
        if "order" in recorded:
            sort_results(messages, recorded["order"])
        elif self.steps.has_overruled:
            sort_results(messages, asked_last(messages, self.steps.asked))

    async def answer(self, handler: Any, *, stream: bool) -> ModelResponse:
        """Return the recorded response, or call the handler.

        With ``stream``, readers end with the text of the response.
        """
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
                text.replace(
                    "".join(
                        part.content
                        for answer in answers
                        for part in answer.parts
                        if isinstance(part, TextPart)
                    )
                )
            self.end_phase()
            responses = compat.responses(self._context) if raised else None
            if responses:
                outcome["rejected"] = ANSWER.dump_python(responses[-1], mode="json")
            if len(self._order) > 1:
                outcome["order"] = self._order
            return {**outcome, "phases": self._phases}

        token = _request.set(self)
        try:
            outcome, is_replayed = await self.steps.step(
                self.ctx, self.tracked, self._key, call, self.asked
            )
            if is_replayed:
                response = await self._replay(outcome)
                compat.omit_from_span(response)
                return response
        finally:
            _request.reset(token)
        raise_recorded(outcome, raised)
        return answers[0]

    async def _replay(self, outcome: dict[str, Any]) -> ModelResponse:
        # Format 1 records only the response.
        self._recorded, self._phases = outcome, outcome.get("phases", [{}, {}])
        if self._phases:
            try:
                await compat.bare_handler.get()(self._context)
            except SkipModelRequest as skip:
                return skip.response
        return self._recorded_answer(outcome)

    def _recorded_answer(self, outcome: dict[str, Any]) -> ModelResponse:
        if "rejected" in outcome:  # a hook has requested another response
            rejected = ANSWER.validate_python(outcome["rejected"] | {"run_id": self.ctx.run_id})
            compat.add_rejected(self.ctx, rejected)
        raise_recorded(outcome, [])
        return ANSWER.validate_python(outcome)

    @property
    def is_replayed(self) -> bool:
        """Whether the record replaces the hooks."""
        return self._recorded is not None

    async def begin(self, phase: int, ctx: RunContext[Any]) -> None:
        """Begin the first or second phase.

        A replay ends with its last phase.
        """
        if self._recorded is not None:
            await replay(ctx, self._phases[phase])
            if phase == len(self._phases) - 1:
                raise SkipModelRequest(self._recorded_answer(self._recorded))
        elif phase == self._begun:  # otherwise this is a retry
            self._begun, self._changes = phase + 1, Changes(ctx, with_history=True)

    def end_phase(self) -> None:
        """Record the changes of the current phase."""
        if self._changes:
            self._phases.append(self._changes.end())
        self._changes = None


def request_of(ctx: RunContext[Any]) -> Request | None:
    """Return the request that a hook belongs to. An agent that a hook runs has its own."""
    request = _request.get()
    return request if request and request.ctx.run_id == ctx.run_id else None


def is_in_step(ctx: RunContext[Any]) -> bool:
    """Report whether the caller is inside a model request or a tool call of a durable agent."""
    return bool(request_of(ctx) or collecting(ctx))


async def record_history(
    process: compat.Processor, ctx: RunContext[Any], messages: list[ModelMessage]
) -> list[ModelMessage]:
    """Call a capability's ``process_history`` as a step.

    An interrupted request therefore keeps its summary.
    """
    request = request_of(ctx)
    if not request:
        return await process(ctx, messages)
    processed: list[ModelMessage] = []

    async def call() -> dict[str, Any]:
        history, changes = History(ctx, messages), Changes(ctx, with_history=False)
        processed[:] = await process(ctx, list(messages))
        return {"messages": history.difference(processed), **changes.end()}

    steps, tracked = request.steps, request.steps.tracked("a history processor", ctx)
    outcome, is_replayed = await steps.step(
        ctx, tracked, steps.next("history"), call, request.asked, Policy()
    )
    if is_replayed:
        await replay(ctx, outcome)
    return History.restore(ctx, messages, outcome["messages"]) if is_replayed else processed
