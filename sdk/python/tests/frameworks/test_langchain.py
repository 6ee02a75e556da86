# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

from __future__ import annotations

from collections.abc import Callable
from typing import Any

import pytest
from langchain.agents import AgentState, create_agent
from langchain.tools import ToolRuntime, tool
from langchain_core.language_models import BaseChatModel
from langchain_core.messages import AIMessage, BaseMessage, ToolMessage
from langchain_core.outputs import ChatGeneration, ChatResult
from langgraph.types import Command
from pydantic import BaseModel

from hawserdb import durable, testing
from hawserdb.durable.run import Stopped
from hawserdb.langchain import HawserMiddleware


class Rope(BaseModel):
    length: int


class State(AgentState[Any]):
    place: str


class Scripted(BaseChatModel):
    answer: Callable[[list[BaseMessage]], AIMessage]

    @property
    def _llm_type(self) -> str:
        return "scripted"

    def bind_tools(self, tools: Any, **_: Any) -> Any:
        return self

    def _generate(self, messages: list[BaseMessage], *_: Any, **__: Any) -> ChatResult:
        return ChatResult(generations=[ChatGeneration(message=self.answer(messages))])


def calls(**arguments: dict[str, Any]) -> AIMessage:
    return AIMessage("", tool_calls=[{"name": name, "args": args, "id": name} for name, args in arguments.items()])


def test_keeps_what_the_agent_did(hawser: testing.Server) -> None:
    """The model is away once, a tool changes the agent's state, a person refuses another one, and the answer has a structure."""
    made: list[str] = []

    def answer(messages: list[BaseMessage]) -> AIMessage:
        found = [message.content for message in messages if isinstance(message, ToolMessage)]
        made.append(f"answer {found}")
        if len(made) == 1:
            raise ConnectionResetError
        return calls(Rope={"length": 7}) if found else calls(move={"to": "port"}, sink={})

    @tool
    async def move(to: str, runtime: ToolRuntime) -> Command[Any]:
        """Move."""
        made.append("move")
        return Command(update={"place": to, "messages": [ToolMessage("moved", tool_call_id=runtime.tool_call_id)]})

    @tool
    async def sink() -> str:
        """Sink."""
        raise AssertionError

    @durable.workflow
    async def sail(run: durable.AsyncRun) -> list[Any]:
        middleware = [HawserMiddleware(run, ask=["sink"])]
        agent: Any = create_agent(
            Scripted(answer=answer), [move, sink], middleware=middleware, state_schema=State, response_format=Rope
        )
        with pytest.raises(TypeError, match=r"await agent.ainvoke"):
            agent.invoke({"messages": [("user", "Go!")]})
        result = await agent.ainvoke({"messages": [("user", "Go!")]})
        assert isinstance(result["structured_response"], Rope)
        return [result["place"], result["structured_response"].length, await run.ask("Is it good?")]

    sail.start("harbour", hawser=hawser)
    for question, reply in (("The agent wants to call sink with {} (sink)", "no"), ("Is", "yes")):
        with pytest.raises(Stopped), hawser.agent("runs/harbour").claim() as own:
            sail._continue(own)
        durable.answer("harbour", reply, question=question, hawser=hawser)
    with hawser.agent("runs/harbour").claim() as own:
        assert sail._continue(own) == ["port", 7, "yes"]
    assert made == ["answer []", "answer []", "move", "answer ['moved', 'A person has refused this call.']"]
