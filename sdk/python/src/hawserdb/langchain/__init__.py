# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Runs LangChain agents inside durable runs."""

from __future__ import annotations

import base64
import collections
import contextlib
import functools
import json
import secrets
import threading
import weakref
from collections.abc import Awaitable, Callable, Collection, Mapping
from typing import Annotated, Any

from .._adapters.approval import Approvals, Recorded, ToolCall
from .._adapters.context import TrackedStep, ignores_instructions
from .._adapters.text_stream import StepText
from .._base.extra import extra
from .._codec import state as _state
from ..durable import AsyncRun, Run
from ..durable._driver.execution import inside, setting
from ..durable._driver.policy import Policy

with extra("langchain"):
    import langchain as _  # noqa: F401  # a missing framework needs other advice than an unsupported release

from . import compat

with compat.RELEASE.checked({}):
    from langchain.agents.middleware import AgentMiddleware, ModelRequest, ModelResponse
    from langchain.agents.middleware.types import PrivateStateAttr, ToolCallRequest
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
    from langgraph.managed.base import ManagedValue
    from langgraph.types import Command
    from typing_extensions import NotRequired, TypedDict

    from .._adapters.langchain_tokens import ModelCalls, TokenHandler

COMMANDS = JsonPlusSerializer()
# A state field with the middleware's token; it appears in no input, output or checkpoint.
FIELD = "hawser_middleware"
# The name in errors for the only code in a model step that receives the context.
MODEL = "the middleware after HawserMiddleware"

Result = ToolMessage | Command[Any]

_by_token: weakref.WeakValueDictionary[str, HawserMiddleware] = weakref.WeakValueDictionary()
# A worker starts runs on several threads, and a method that is wrapped twice records twice.
_patching = threading.Lock()


class HawserMiddleware(AgentMiddleware[Any, Any, Any]):
    """Records each model response and each tool result as a step of a durable run.

    Put it last in the middleware list of an agent that is invoked within the run. ``ask`` names the
    tools that need a person's approval, and ``key`` distinguishes two agents in one run. Calls that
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
        self._model_policy = Policy(agent=key)
        self._counts: collections.Counter[str] = collections.Counter()
        # Whether each call that needs an approval may run.
        self._decisions: dict[tuple[int, str, str], bool] = {}
        self._is_replaying = True  # the last response of the model came from a record
        # The values of the agent's state; LangGraph passes each node a new dict of them.
        self._state: dict[str, Any] = {}
        self._attempt = inside.get()  # the attempt of the step that encloses the agent, if any
        token = secrets.token_hex(8)
        _by_token[token] = self
        self.state_schema = _schema_with(token)
        with _patching:
            _record_other_calls()

    def wrap_model_call(
        self, request: ModelRequest[Any], handler: Callable[..., ModelResponse[Any]]
    ) -> ModelResponse[Any]:
        """Return the recorded response, or call the model."""

        def ask(_: Any) -> Any:
            self._is_replaying = False
            with self._streaming():
                return _dump(handler(request))

        self._is_replaying = True
        step = self._tracked(self._sync, MODEL, request)
        key, asked = self._next("answer"), [self._asked(request)]
        return _answer(request, step.call(key, ask, asked, self._model_policy))

    async def awrap_model_call(
        self, request: ModelRequest[Any], handler: Callable[..., Awaitable[ModelResponse[Any]]]
    ) -> ModelResponse[Any]:
        """Return the recorded response, or call the model."""

        async def ask(_: Any) -> Any:
            self._is_replaying = False
            with self._streaming():
                return _dump(await handler(request))

        self._is_replaying = True
        step = self._tracked(self._async, MODEL, request)
        key, asked = self._next("answer"), [self._asked(request)]
        return _answer(request, await step.acall(key, ask, asked, self._model_policy))

    def wrap_tool_call(self, request: ToolCallRequest, handler: Callable[..., Result]) -> Result:
        """Return the recorded result, or call the tool."""
        run, decision = self._sync, self._decision_key(request)
        if self._must_ask(request):
            self._decisions[decision] = Approvals(run).allows(_call_of(request))
        if not self._decisions.get(decision, True):
            return _refusal(request)
        step = self._tracked(run, f"tool {request.tool_call['name']!r}", request)
        return _result(
            step.call(
                _key(request), lambda _: _plain(handler(request)), [request.tool_call["args"]]
            )
        )

    async def awrap_tool_call(
        self, request: ToolCallRequest, handler: Callable[..., Awaitable[Result]]
    ) -> Result:
        """Return the recorded result, or call the tool."""

        async def call(_: Any) -> Any:
            return _plain(await handler(request))

        run, decision = self._async, self._decision_key(request)
        if self._must_ask(request):
            self._decisions[decision] = await Approvals(run).aallows(_call_of(request))
        if not self._decisions.get(decision, True):
            return _refusal(request)
        step = self._tracked(run, f"tool {request.tool_call['name']!r}", request)
        return _result(await step.acall(_key(request), call, [request.tool_call["args"]]))

    def _must_ask(self, request: ToolCallRequest) -> bool:
        """Report whether a call needs a decision.

        A call that other middleware retries keeps its decision.
        """
        if self._decision_key(request) in self._decisions:
            return False
        if request.tool_call["name"] in self._ask:
            return True
        try:
            call = _call_of(request)  # only its arguments show that a call repeats a refused call
        except (TypeError, ValueError):  # other middleware has added arguments that are not JSON
            call = ToolCall(request.tool_call["name"], request.tool_call["id"], [_key(request)])
        if self._is_replaying and Approvals(self._run).has_skipped_question(call):
            # For example, a deploy has removed HumanInTheLoopMiddleware.
            return True
        return Approvals(self._run).recorded(call) is Recorded.QUESTION

    def _decision_key(self, request: ToolCallRequest) -> tuple[int, str, str]:
        return self._counts["answer"], _key(request), repr(request.tool_call["args"])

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
        self._state.update(request.state if isinstance(request.state, Mapping) else {})
        return TrackedStep(
            run, label, context=getattr(request.runtime, "context", None), state=self._state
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

    def _next(self, kind: str) -> str:
        self._counts[kind] += 1
        return f"{self._key}: {kind} {self._counts[kind]}"


def _schema_with(token: str) -> Any:
    """Return a state schema through which each node of the agent can find the middleware."""

    class Token(ManagedValue[str]):
        @staticmethod
        def get(scratchpad: Any) -> str:
            return token

    make: Any = TypedDict
    return make("HawserState", {FIELD: NotRequired[Annotated[str, PrivateStateAttr, Token]]})


def _other_call() -> tuple[HawserMiddleware, str] | None:
    """Return the middleware and step key for a model call outside an agent's steps, or None."""
    config = var_child_runnable_config.get() or {}
    try:
        middleware = _by_token[compat.read_state(config, FIELD)]
    except KeyError:  # the call is in no graph, or in a graph without the middleware
        return None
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
        value = _state.convert(value, wanted.schema)  # runs of 0.1.0 store the value as JSON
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


def _key(request: ToolCallRequest) -> str:
    return f"{request.tool_call['name']} {request.tool_call['id']}"


def _call_of(request: ToolCallRequest) -> ToolCall:
    call = request.tool_call
    return ToolCall(call["name"], call["id"], [_key(request)], json.dumps(call["args"]))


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
