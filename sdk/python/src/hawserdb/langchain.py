# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Agents of LangChain within durable runs."""

from __future__ import annotations

import base64
import json
from collections.abc import Awaitable, Callable, Collection
from typing import Any

from . import _state
from ._extra import extra
from .durable import AsyncRun, Run

with extra("langchain"):
    from langchain.agents.middleware import AgentMiddleware, ModelRequest, ModelResponse
    from langchain.agents.middleware.types import ToolCallRequest
    from langchain_core.messages import BaseMessage, ToolMessage, messages_from_dict, messages_to_dict
    from langgraph.checkpoint.serde.jsonplus import JsonPlusSerializer
    from langgraph.types import Command

COMMANDS = JsonPlusSerializer()

Result = ToolMessage | Command[Any]


class HawserMiddleware(AgentMiddleware[Any, Any, Any]):
    """Makes each answer of the model and each result of a tool a step of a durable run.

    Put it last in the list of an agent that is invoked within the run. ``ask`` names tools that
    a person has to allow, and ``key`` tells two agents of a run apart.
    """

    def __init__(self, run: Run | AsyncRun, *, ask: Collection[str] = (), key: str = "agent") -> None:
        self._run, self._ask, self._key = run, ask, key
        self._answers = 0

    def wrap_model_call(self, request: ModelRequest[Any], handler: Callable[..., ModelResponse[Any]]) -> ModelResponse[Any]:
        """Return the recorded answer, or ask the model."""
        found = self._sync.step(self._next(), lambda _: _dump(handler(request)), _steady(request))
        return self._answer(request, found)

    async def awrap_model_call(
        self, request: ModelRequest[Any], handler: Callable[..., Awaitable[ModelResponse[Any]]]
    ) -> ModelResponse[Any]:
        """Return the recorded answer, or ask the model."""

        async def ask(_: Any) -> Any:
            return _dump(await handler(request))

        return self._answer(request, await self._async.step(self._next(), ask, _steady(request)))

    def wrap_tool_call(self, request: ToolCallRequest, handler: Callable[..., Result]) -> Result:
        """Return the recorded result, or call the tool."""
        if request.tool_call["name"] in self._ask and not self._sync._allows(_question(request)):
            return _refusal(request)
        return _result(self._sync.step(_key(request), lambda _: _plain(handler(request)), request.tool_call["args"]))

    async def awrap_tool_call(self, request: ToolCallRequest, handler: Callable[..., Awaitable[Result]]) -> Result:
        """Return the recorded result, or call the tool."""

        async def call(_: Any) -> Any:
            return _plain(await handler(request))

        if request.tool_call["name"] in self._ask and not self._async.sync._allows(_question(request)):
            return _refusal(request)
        return _result(await self._async.step(_key(request), call, request.tool_call["args"]))

    @property
    def _sync(self) -> Run:
        if not isinstance(self._run, Run):
            raise TypeError("the workflow is a coroutine function; await agent.ainvoke(...) in it")
        return self._run

    @property
    def _async(self) -> AsyncRun:
        if not isinstance(self._run, AsyncRun):
            raise TypeError("the workflow is no coroutine function; call agent.invoke(...) in it")
        return self._run

    def _next(self) -> str:
        return f"{self._key}: answer {self._answers + 1}"

    def _answer(self, request: ModelRequest[Any], found: Any) -> ModelResponse[Any]:
        """Return a recorded answer as the model gave it."""
        self._answers += 1
        value, wanted = found["structured"], request.response_format
        if isinstance(value, dict) and wanted is not None:  # runs of commit bc06c10a keep it as JSON
            value = _state.convert(value, wanted.schema)
        return ModelResponse(messages_from_dict(found["messages"]), value)


def _dump(response: ModelResponse[Any]) -> dict[str, Any]:
    return {"messages": messages_to_dict(response.result), "structured": response.structured_response}


def _steady(request: ModelRequest[Any]) -> list[Any]:
    """Return what the model is asked, without the ids of messages, which are new in each process."""
    messages: list[BaseMessage] = [*([request.system_message] if request.system_message else []), *request.messages]
    return [{**found, "data": {**found["data"], "id": None}} for found in messages_to_dict(messages)]


def _key(request: ToolCallRequest) -> str:
    return f"{request.tool_call['name']} {request.tool_call['id']}"


def _question(request: ToolCallRequest) -> str:
    call = request.tool_call
    return f"The agent wants to call {call['name']} with {json.dumps(call['args'])} ({call['id']}). Allow it?"


def _refusal(request: ToolCallRequest) -> ToolMessage:
    call = request.tool_call
    return ToolMessage("A person has refused this call.", name=call["name"], tool_call_id=call["id"], status="error")


def _plain(result: Result) -> Any:
    """Return what a tool returned as JSON. Commands have no JSON form but that of LangGraph's checkpoints."""
    if isinstance(result, ToolMessage):
        return messages_to_dict([result])[0]
    kind, data = COMMANDS.dumps_typed(result)
    return {"type": "command", "kind": kind, "data": base64.b64encode(data).decode()}


def _result(found: dict[str, Any]) -> Result:
    if found["type"] == "command":
        command: Command[Any] = COMMANDS.loads_typed((found["kind"], base64.b64decode(found["data"])))
        return command
    [message] = messages_from_dict([found])
    assert isinstance(message, ToolMessage)  # noqa: S101
    return message
