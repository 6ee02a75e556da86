# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Runs LangChain agents inside durable runs."""

from __future__ import annotations

import base64
import collections
import contextlib
import functools
import json
import threading
from collections.abc import Awaitable, Callable, Collection, Mapping
from typing import Any

from .._adapters.agent_call import begin_call, step_of
from .._adapters.approval import Approvals, Recorded, ToolCall
from .._adapters.context import TrackedStep, ignores_instructions
from .._adapters.text_stream import StepText
from .._base.extra import extra
from .._codec import state as _state
from .._engine.operation import AgentStep
from ..durable import AsyncRun, Run
from ..durable._driver.execution import inside, setting
from ..durable._driver.policy import Policy

with extra("langchain"):
    import langchain as _  # noqa: F401  # a missing framework needs other advice than an unsupported release

from . import compat

with compat.RELEASE.checked({}):
    from langchain.agents.middleware import AgentMiddleware, ModelRequest, ModelResponse
    from langchain.agents.middleware.types import ToolCallRequest
    from langchain_core.messages import (
        BaseMessage,
        SystemMessage,
        ToolMessage,
        messages_from_dict,
        messages_to_dict,
    )
    from langchain_core.outputs import ChatGeneration, LLMResult
    from langchain_core.runnables.config import merge_configs, var_child_runnable_config
    from langgraph.checkpoint.serde.jsonplus import JsonPlusSerializer
    from langgraph.types import Command

    from .._adapters.langchain_tokens import ModelCalls, TokenHandler
    from .invocation import Invocation, current_invocation, schema_with

COMMANDS = JsonPlusSerializer()
# The name in errors for the only code in a model step that receives the context.
MODEL = "the middleware after HawserMiddleware"

Result = ToolMessage | Command[Any]

# A worker starts runs on several threads, and a method that is wrapped twice records twice.
_patching = threading.Lock()


class HawserMiddleware(AgentMiddleware[Any, Any, Any]):
    """Records each model response and each tool result as a step of a durable run.

    Put it last in the middleware list of an agent that is invoked within the run. ``ask`` names the
    tools that need a person's approval, and ``key`` names the agent in the records. Calls that
    other middleware makes to chat models, such as summaries, are steps too. Changes that tools make
    in place to ``runtime.context`` or to the values of the state are recorded with their results.
    With ``stream``, the model's text goes to the run's output stream while the model writes it.
    """

    def __init__(
        self,
        run: Run | AsyncRun,
        *,
        ask: Collection[str] = (),
        key: str = "agent",
        stream: bool = False,
    ) -> None:
        self._run, self._ask, self._key, self._stream = run, ask, key, stream
        self._counts: collections.Counter[str] = collections.Counter()
        self._attempt = inside.get()  # the attempt of the step that encloses the agent, if any
        self.state_schema = schema_with(self._begin)
        with _patching:
            _record_other_calls()

    def wrap_model_call(
        self, request: ModelRequest[Any], handler: Callable[..., ModelResponse[Any]]
    ) -> ModelResponse[Any]:
        """Return the recorded response, or call the model."""

        def ask(_: Any) -> Any:
            invocation.is_replaying = False
            with self._streaming():
                return _dump(handler(request))

        invocation = self._begin_response()
        step = self._tracked(self._sync, MODEL, request)
        key, asked = self._next("answer"), [self._asked(request)]
        return _answer(request, step.call(key, ask, asked))

    async def awrap_model_call(
        self, request: ModelRequest[Any], handler: Callable[..., Awaitable[ModelResponse[Any]]]
    ) -> ModelResponse[Any]:
        """Return the recorded response, or call the model."""

        async def ask(_: Any) -> Any:
            invocation.is_replaying = False
            with self._streaming():
                return _dump(await handler(request))

        invocation = self._begin_response()
        step = self._tracked(self._async, MODEL, request)
        key, asked = self._next("answer"), [self._asked(request)]
        return _answer(request, await step.acall(key, ask, asked))

    def wrap_tool_call(self, request: ToolCallRequest, handler: Callable[..., Result]) -> Result:
        """Return the recorded result, or call the tool."""
        run, decisions = self._sync, self._invocation.decisions
        key = self._step_of(request)
        decision = key, repr(request.tool_call["args"])  # it also counts for retries of the call
        if decision not in decisions and self._must_ask(request, key):
            decisions[decision] = Approvals(run).allows(_call_of(request, key))
        if not decisions.get(decision, True):
            return _refusal(request)
        step = self._tracked(run, f"tool {request.tool_call['name']!r}", request)
        return _result(
            step.call(key, lambda _: _plain(handler(request)), [request.tool_call["args"]])
        )

    async def awrap_tool_call(
        self, request: ToolCallRequest, handler: Callable[..., Awaitable[Result]]
    ) -> Result:
        """Return the recorded result, or call the tool."""

        async def call(_: Any) -> Any:
            return _plain(await handler(request))

        run, decisions = self._async, self._invocation.decisions
        key = self._step_of(request)
        decision = key, repr(request.tool_call["args"])
        if decision not in decisions and self._must_ask(request, key):
            decisions[decision] = await Approvals(run).aallows(_call_of(request, key))
        if not decisions.get(decision, True):
            return _refusal(request)
        step = self._tracked(run, f"tool {request.tool_call['name']!r}", request)
        return _result(await step.acall(key, call, [request.tool_call["args"]]))

    def _begin(self) -> Invocation:
        return Invocation(self, begin_call(self._run, self._key))

    @functools.cached_property
    def _default(self) -> Invocation:
        """The invocation for hooks that other code calls in place of the agent's graph."""
        return self._begin()

    @property
    def _invocation(self) -> Invocation:
        invocation = current_invocation()
        return invocation if invocation and invocation.middleware is self else self._default

    def _begin_response(self) -> Invocation:
        invocation = self._invocation
        invocation.responses += 1
        invocation.is_replaying = True
        return invocation

    def _step_of(self, request: ToolCallRequest) -> AgentStep:
        """Return the step of a tool call in the latest response."""
        invocation = self._invocation
        key = f"{request.tool_call['name']} {request.tool_call['id']}"
        return step_of(invocation.call, f"{invocation.responses}{_position(request)}: {key}", key)

    def _must_ask(self, request: ToolCallRequest, step: AgentStep) -> bool:
        """Report whether a call needs a decision."""
        if request.tool_call["name"] in self._ask:
            return True
        try:
            call = _call_of(request, step)  # only its arguments show that it repeats a refused call
        except TypeError, ValueError:  # other middleware has added arguments that are not JSON
            call = ToolCall(request.tool_call["name"], request.tool_call["id"], [step])
        if self._invocation.is_replaying and Approvals(self._run).has_skipped_question(call):
            # For example, a deploy has removed HumanInTheLoopMiddleware.
            return True
        return Approvals(self._run).recorded(call) is Recorded.QUESTION

    def _streaming(self) -> contextlib.AbstractContextManager[None]:
        """Return a block in which chat models stream to the caller's step, if requested."""
        if not self._stream:
            return contextlib.nullcontext()
        calls = ModelCalls(StepText())
        config = merge_configs(
            var_child_runnable_config.get(), {"callbacks": [TokenHandler(lambda _: calls)]}
        )
        return setting(var_child_runnable_config, config)

    def _tracked(
        self, run: Run | AsyncRun, label: str, request: ModelRequest[Any] | ToolCallRequest
    ) -> TrackedStep:
        state = self._invocation.state
        state.update(request.state if isinstance(request.state, Mapping) else {})
        return TrackedStep(
            run, label, context=getattr(request.runtime, "context", None), state=state
        )

    def _asked(self, request: ModelRequest[Any]) -> list[Any]:
        return self._compared(
            [*([request.system_message] if request.system_message else []), *request.messages]
        )

    def _compared(self, messages: list[BaseMessage]) -> list[Any]:
        """Return the parts of messages that must be the same on replay.

        Ids change, and system prompts may, as a date does.
        """
        if ignores_instructions(self._blocking):
            messages = [message for message in messages if not _is_instruction(message)]
        return [
            {**dumped, "data": {**dumped["data"], "id": None}}
            for dumped in messages_to_dict(messages)
        ]

    @property
    def _blocking(self) -> Run:
        return self._run.sync if isinstance(self._run, AsyncRun) else self._run

    @property
    def _sync(self) -> Run:
        if not isinstance(self._run, Run):
            raise TypeError("the workflow is a coroutine function; use await agent.ainvoke(...)")
        return self._run

    @property
    def _async(self) -> AsyncRun:
        if not isinstance(self._run, AsyncRun):
            raise TypeError("the workflow is not a coroutine function; use agent.invoke(...)")
        return self._run

    def _next(self, kind: str) -> AgentStep:
        self._counts[kind] += 1
        return step_of(self._invocation.call, kind, f"{self._key}: {kind} {self._counts[kind]}")


def _other_call() -> tuple[HawserMiddleware, AgentStep] | None:
    """Return the middleware and step key for a model call outside an agent's steps, or None."""
    config = var_child_runnable_config.get() or {}
    invocation = current_invocation()
    if not invocation:
        return None
    middleware = invocation.middleware
    if inside.get() is not middleware._attempt:
        return None
    key = middleware._next(config.get("metadata", {}).get("langgraph_node", "model"))
    return None if middleware._blocking._is_in_old_part() else (middleware, key)


@functools.cache
def _record_other_calls() -> None:
    """Record the calls of all chat models.

    A call outside of an agent with HawserMiddleware passes through.
    """

    def dump(result: LLMResult) -> Any:
        return [
            messages_to_dict([item.message for item in batch if isinstance(item, ChatGeneration)])
            for batch in result.generations
        ]

    def load(record: Any) -> LLMResult:
        return LLMResult(
            generations=[
                [ChatGeneration(message=item) for item in messages_from_dict(batch)]
                for batch in record
            ]
        )

    def recorded(call: Callable[[], LLMResult], messages: list[list[BaseMessage]]) -> LLMResult:
        record = _other_call()
        if not record:
            return call()
        middleware, key = record
        compared = [middleware._compared(batch) for batch in messages]
        return load(middleware._blocking._step(key, lambda _: dump(call()), [compared], Policy()))

    async def arecorded(
        call: Callable[[], Awaitable[LLMResult]], messages: list[list[BaseMessage]]
    ) -> LLMResult:
        record = _other_call()
        if not record or not isinstance(record[0]._run, AsyncRun):
            return await call()
        middleware, key = record

        async def ask(_: Any) -> Any:
            return dump(await call())

        compared = [middleware._compared(batch) for batch in messages]
        return load(await middleware._async._step(key, ask, [compared], Policy()))

    compat.wrap_chat_models(recorded, arecorded)


def _answer(request: ModelRequest[Any], recorded: Any) -> ModelResponse[Any]:
    """Rebuild the model's response from its record."""
    value, wanted = recorded["structured"], request.response_format
    if isinstance(value, dict) and wanted is not None and not isinstance(wanted.schema, dict):
        value = _state.convert(value, wanted.schema)  # runs of format 1 store the value as JSON
    return ModelResponse(messages_from_dict(recorded["messages"]), value)


def _dump(response: ModelResponse[Any]) -> dict[str, Any]:
    return {
        "messages": messages_to_dict(response.result),
        "structured": response.structured_response,
    }


def _is_instruction(message: BaseMessage) -> bool:
    return isinstance(message, SystemMessage) or getattr(message, "role", None) in (
        "system",
        "developer",
    )


def _position(request: ToolCallRequest) -> str:
    """Return a suffix for the position of a call whose response uses its id twice, or else ""."""
    messages = request.state.get("messages", ()) if isinstance(request.state, Mapping) else ()
    calls = next((each.tool_calls for each in reversed(messages) if each.type == "ai"), ())
    if sum(call["id"] == request.tool_call["id"] for call in calls) < 2:
        return ""
    # The agent starts one task for each call, in the order of the response.
    return f".{request.runtime.config['metadata']['langgraph_path'][1]}"


def _call_of(request: ToolCallRequest, step: AgentStep) -> ToolCall:
    call = request.tool_call
    return ToolCall(call["name"], call["id"], [step], json.dumps(call["args"]))


def _refusal(request: ToolCallRequest) -> ToolMessage:
    call = request.tool_call
    return ToolMessage(
        "A person has refused this call.",
        name=call["name"],
        tool_call_id=call["id"],
        status="error",
    )


def _plain(result: Result) -> Any:
    """Convert a tool's result to JSON.

    A Command can only be serialized in LangGraph's checkpoint format.
    """
    if isinstance(result, ToolMessage):
        return messages_to_dict([result])[0]
    kind, data = COMMANDS.dumps_typed(result)
    return {"type": "command", "kind": kind, "data": base64.b64encode(data).decode()}


def _result(recorded: dict[str, Any]) -> Result:
    if recorded["type"] == "command":
        command: Command[Any] = COMMANDS.loads_typed(
            (recorded["kind"], base64.b64decode(recorded["data"]))
        )
        return command
    [message] = messages_from_dict([recorded])
    assert isinstance(message, ToolMessage)  # noqa: S101
    return message
