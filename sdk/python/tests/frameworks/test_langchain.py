# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

from __future__ import annotations

import asyncio
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from typing import Any

import pytest
from continuing import finish
from langchain.agents import AgentState, create_agent
from langchain.agents.middleware import SummarizationMiddleware, wrap_model_call
from langchain.tools import ToolRuntime, tool
from langchain_core.language_models import BaseChatModel
from langchain_core.messages import AIMessage, BaseMessage, ToolMessage
from langchain_core.outputs import ChatGeneration, ChatResult
from langgraph.checkpoint.memory import InMemorySaver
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
    return AIMessage(
        "",
        tool_calls=[{"name": name, "args": args, "id": name} for name, args in arguments.items()],
    )


def test_keeps_what_the_agent_did(hawser: testing.Server) -> None:
    """One run combines a failure, a change of state, a rejection and structured output.

    The model fails once, a tool changes the agent's state, and a person rejects another tool.
    """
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
        return Command(
            update={
                "place": to,
                "messages": [ToolMessage("moved", tool_call_id=runtime.tool_call_id)],
            }
        )

    @tool
    async def sink() -> str:
        """Sink."""
        raise AssertionError

    @durable.workflow
    async def sail(run: durable.AsyncRun) -> list[Any]:
        middleware = [HawserMiddleware(run, ask=["sink"])]
        agent: Any = create_agent(
            Scripted(answer=answer),
            [move, sink],
            middleware=middleware,
            state_schema=State,
            response_format=Rope,
        )
        with pytest.raises(TypeError, match=r"await agent.ainvoke"):
            agent.invoke({"messages": [("user", "Go!")]})
        result = await agent.ainvoke({"messages": [("user", "Go!")]})
        assert isinstance(result["structured_response"], Rope)
        return [result["place"], result["structured_response"].length, await run.ask("Is it good?")]

    sail.start("harbour", hawser=hawser)
    for question, reply in (("The agent wants to call sink with {} (sink)", "no"), ("Is", "yes")):
        with pytest.raises(Stopped), hawser.agent("runs/harbour").claim(ttl=60) as own:
            sail._continue(own)
        durable.answer("harbour", reply, question=question, hawser=hawser)
    with hawser.agent("runs/harbour").claim(ttl=60) as own:
        assert sail._continue(own) == ["port", 7, "yes"]
    assert made == [
        "answer []",
        "answer []",
        "move",
        "answer ['moved', 'A person has refused this call.']",
    ]


@pytest.mark.parametrize("is_async", [False, True])
def test_summaries_are_recorded(hawser: testing.Server, is_async: bool) -> None:
    """Each summary has different text.

    Two identical agents that run in parallel keep their own summaries.
    """
    made: list[str] = []

    def summarize(messages: list[BaseMessage]) -> AIMessage:
        made.append("summary")
        return AIMessage(f"wording {len(made)}")

    @tool
    def look() -> str:
        """Look."""
        return Scripted(answer=lambda _: AIMessage("a rope")).invoke("What is there?").text

    def agent(run: Any, key: str) -> Any:
        answers = iter(
            [
                *(
                    AIMessage("", tool_calls=[{"name": "look", "args": {}, "id": f"{key}{n}"}])
                    for n in range(2)
                ),
                AIMessage("done"),
            ]
        )
        summaries = SummarizationMiddleware(
            Scripted(answer=summarize), trigger=("messages", 3), keep=("messages", 2)
        )
        middleware: list[Any] = [summaries, HawserMiddleware(run, key=key)]
        return create_agent(
            Scripted(answer=lambda _: next(answers)),
            [look],
            middleware=middleware,
            checkpointer=InMemorySaver(),
        )

    given = ({"messages": ["Go!"]}, {"configurable": {"thread_id": "1"}})

    def work(run: durable.Run) -> Any:
        return [[list(agent(run, key).invoke(*given)) for key in "ab"], run.ask("Good?")]

    async def awork(run: durable.AsyncRun) -> Any:
        return [
            list(
                map(list, await asyncio.gather(*(agent(run, key).ainvoke(*given) for key in "ab")))
            ),
            await run.ask("Good?"),
        ]

    assert finish(hawser, durable.workflow(awork if is_async else work), ("Good?", "yes")) == [
        [["messages"]] * 2,
        "yes",
    ]
    assert made == ["summary"] * 4


def test_takes_a_json_schema_and_records_the_models_of_other_middleware(
    hawser: testing.Server,
) -> None:
    made: list[str] = []
    schema = {
        "title": "Rope",
        "description": "A rope.",
        "type": "object",
        "properties": {"length": {"type": "integer"}},
    }

    @wrap_model_call
    def route(request: Any, handler: Any) -> Any:
        Scripted(answer=lambda _: (made.append("route"), AIMessage("small"))[1]).invoke(
            "Which model?"
        )
        return handler(request)

    @durable.workflow
    def work(run: durable.Run) -> Any:
        model = Scripted(answer=lambda _: calls(Rope={"length": 7}))
        agent: Any = create_agent(
            model, [], response_format=schema, middleware=[route, HawserMiddleware(run)]
        )
        return [agent.invoke({"messages": ["Go!"]})["structured_response"], run.ask("Good?")]

    assert finish(hawser, work, ("Good?", "yes")) == [{"length": 7}, "yes"]
    assert made == ["route"]


def test_a_step_of_other_middleware_is_retried_as_a_whole(hawser: testing.Server) -> None:
    verdicts = iter(["?", "fine"])

    def judge() -> None:
        verdict = Scripted(answer=lambda _: AIMessage(next(verdicts))).invoke("Is it fine?")
        assert verdict.text == "fine"

    @durable.workflow
    def work(run: durable.Run) -> Any:
        @wrap_model_call
        def check(request: Any, handler: Any) -> Any:
            run.step("judge", judge, retries=1, pause=0)
            return handler(request)

        agent: Any = create_agent(
            Scripted(answer=lambda _: AIMessage("done")),
            [],
            middleware=[check, HawserMiddleware(run)],
        )
        return agent.invoke({"messages": ["Go!"]})["messages"][-1].text

    assert finish(hawser, work) == "done"


def test_other_agents_of_the_process_are_left_alone(hawser: testing.Server) -> None:
    """An agent without the middleware runs in a tool of a durable agent, and after the run."""
    plain: Any = create_agent(Scripted(answer=lambda _: AIMessage("plain")), [])

    @tool
    def delegate() -> Any:
        """Delegate."""
        return plain.invoke({"messages": ["Go!"]})["messages"][-1].text

    @durable.workflow
    def work(run: durable.Run) -> Any:
        model = Scripted(
            answer=lambda messages: (
                AIMessage(messages[-1].text) if messages[1:] else calls(delegate={})
            )
        )
        agent: Any = create_agent(model, [delegate], middleware=[HawserMiddleware(run)])
        return agent.invoke({"messages": ["Go!"]})["messages"][-1].text

    assert finish(hawser, work) == "plain"
    assert delegate.invoke({}) == "plain"
    assert asyncio.run(plain.ainvoke({"messages": ["Go!"]}))["messages"][-1].text == "plain"


def test_threads_wrap_the_methods_one_after_the_other(monkeypatch: pytest.MonkeyPatch) -> None:
    seen: list[str] = []

    def slowly() -> None:
        seen.append("begin")
        time.sleep(0.1)
        seen.append("end")

    monkeypatch.setattr("hawserdb.langchain._record_other_calls", slowly)
    with ThreadPoolExecutor(2) as pool:
        list(pool.map(HawserMiddleware, [None, None]))
    assert seen == ["begin", "end"] * 2
