# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The steps of one run of an agent."""

from __future__ import annotations

import asyncio
import collections
import dataclasses
from collections.abc import Awaitable, Callable
from typing import Any

import anyio
from pydantic_ai import ApprovalRequired, CallDeferred, ModelRetry, RunContext, ToolCallPart

from .._adapters.agent_call import step_of
from .._adapters.approval import ToolCall
from .._adapters.context import TrackedStep
from .._adapters.text_stream import StepText
from .._engine.operation import AgentCall, AgentStep
from ..durable import AsyncRun
from ..durable._driver.policy import Policy
from ..durable._journal.failure import pack_error, unpack_error
from . import compat

HANDLER = Policy(replays=True)  # Pydantic AI refuses a second call of a handler
# Errors after which the agent continues, keeping the step's changes.
CONTROL_FLOW_ERRORS = (ModelRetry, ApprovalRequired, CallDeferred)


class _Unfinished(BaseException):
    """Ends a step without recording an outcome; ``__cause__`` is the reason.

    A replay makes the call again.
    """


async def outcome_of(
    call: Awaitable[dict[str, Any]], raised: list[BaseException]
) -> dict[str, Any]:
    """Return the result of a call.

    An error after which the agent continues becomes a result, and is added to ``raised``.
    """
    try:
        return await call
    except CONTROL_FLOW_ERRORS as error:
        raised.append(error)
        return {"raised": pack_error(error)}


def raise_recorded(outcome: dict[str, Any], raised: list[BaseException]) -> None:
    """Raise the error of a result of outcome_of, if it has one."""
    if "raised" in outcome:
        raise raised[0] if raised else unpack_error(outcome["raised"])


@dataclasses.dataclass
class Steps:
    """The steps of one run of an agent."""

    owner: object
    run: AsyncRun
    name: str
    counts: collections.Counter[tuple[str, str]]
    call: AgentCall
    responses: int = 0  # the number of model requests that have begun
    deps: Any = None  # for steps that get no RunContext
    # The text of the latest model request, if that request streams and is not replayed.
    text: StepText | None = None
    # The ids of the calls in the latest response that have raised ApprovalRequired, that have
    # needed an approval, and that have a question.
    deferred: set[str] = dataclasses.field(default_factory=set)
    decided: set[str] = dataclasses.field(default_factory=set)
    asked: set[str] = dataclasses.field(default_factory=set)
    # Whether the journal has taken precedence over the approval rule of a deferred call.
    has_overruled: bool = False

    def begin_response(self) -> None:
        """Forget the approvals of the previous response."""
        self.responses += 1
        self.deferred, self.decided, self.asked, self.has_overruled = set(), set(), set(), False

    def next(self, kind: str) -> AgentStep:
        """Return the next step of a kind.

        Nested steps have their own counters, because a replay skips them.
        """
        key = self.run.sync._execution.scope().outer, kind
        self.counts[key] += 1
        return step_of(self.call, kind, f"{self.name}: {kind} {self.counts[key]}")

    def of_tool(self, call: ToolCallPart) -> AgentStep:
        """Return the step of a tool call in the latest response."""
        key = f"{call.tool_name} {call.tool_call_id}"
        return step_of(self.call, f"{self.responses}: {key}", key)

    def tool_call(self, call: ToolCallPart) -> ToolCall:
        """Describe a tool call in the latest response for its approval."""
        return ToolCall(
            call.tool_name, call.tool_call_id, [self.of_tool(call)], call.args_as_json_str()
        )

    def tracked(self, label: str, ctx: RunContext[Any] | None) -> TrackedStep:
        """Return a step that records its changes to ``deps``."""
        return TrackedStep(self.run, label, deps=ctx.deps if ctx else self.deps)

    async def step(
        self,
        ctx: RunContext[Any],
        tracked: TrackedStep,
        key: AgentStep,
        call: Callable[[], Awaitable[dict[str, Any]]],
        args: Any,
        policy: Policy = HANDLER,
    ) -> tuple[dict[str, Any], bool]:
        """Return the result of a step, and whether it comes from the record without a call.

        A step ends when its agent is cancelled, and ``ctx.cancel()`` is recorded as its outcome. If
        the caller is cancelled because the run stops, a tool still runs to its end, so that it is
        not called twice.
        """
        working: list[Any] = []  # the task of the call, once it has begun
        is_given_up = False

        async def work(_: Any) -> dict[str, Any]:
            if is_given_up:
                raise _Unfinished from asyncio.CancelledError()
            working.append(asyncio.current_task())
            try:
                result = await call()
            except (Exception, asyncio.CancelledError) as error:
                if compat.has_cancelled_itself(ctx):
                    return {"cancelled": True}
                if isinstance(error, (asyncio.CancelledError, compat.OutputSubmitted)):
                    raise _Unfinished from error
                raise
            return {"cancelled": True} if compat.has_cancelled_itself(ctx) else result

        step = asyncio.ensure_future(tracked.acall(key, work, [args], policy))
        # The caller may no longer await the step.
        step.add_done_callback(lambda _: step.cancelled() or step.exception())
        try:
            outcome = await asyncio.shield(step)
        except _Unfinished as unfinished:
            raise unfinished.__cause__ or unfinished from None
        except asyncio.CancelledError:
            is_given_up = not ctx.tool_call_id or compat.cancellation(ctx).cancel_requested
            (working[-1] if working and is_given_up else step).cancel()
            # Record the step before the workflow continues.
            with anyio.CancelScope(shield=True):
                await asyncio.wait([step])
            raise
        if outcome.get("cancelled"):
            compat.cancellation(ctx).cancel()
            await anyio.sleep_forever()
        return outcome, not working
