# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Workflows whose runs 0.1.0 started.

old_agents.json contains these runs, each waiting at its question.
"""

from __future__ import annotations

from typing import Any

import agents
import pydantic_ai
from agents.testing import ScriptedModel, assistant_message, function_call
from langchain.agents import create_agent
from langchain.agents.middleware import SummarizationMiddleware
from langchain.tools import tool
from langchain_core.language_models.fake_chat_models import FakeMessagesListChatModel
from langchain_core.messages import AIMessage
from openai.types.responses import ResponseCustomToolCall
from pydantic_ai.capabilities import Hooks, ProcessHistory
from pydantic_ai.models.function import FunctionModel

from hawserdb import durable
from hawserdb.langchain import HawserMiddleware
from hawserdb.openai import run_agent
from hawserdb.pydantic_ai import HawserDurability

made: list[str] = []  # the calls that this process has executed


def look() -> str:
    """Look."""
    made.append("look")
    return "a rope"


@durable.workflow
async def with_openai(run: durable.AsyncRun) -> list[str]:
    agents.set_tracing_disabled(True)
    note = agents.CustomTool("note", "Note.", lambda context, text: "noted")
    noting = ResponseCustomToolCall(type="custom_tool_call", call_id="n", name="note", input="this")
    inner = ScriptedModel([[function_call("look", {}, call_id="l")], [assistant_message("seen")]])
    scout = agents.Agent(name="scout", model=inner, tools=[agents.function_tool(look)]).as_tool(
        "scout", "Scout."
    )
    model = ScriptedModel(
        [
            [noting],
            [function_call("scout", {"input": "go"}, call_id="s")],
            [assistant_message("done")],
        ]
    )
    result = await run_agent(
        run, agents.Agent(name="boss", model=model, tools=[note, scout]), "Go!"
    )
    made.extend("answer" for _ in model.calls)
    return [result.final_output, await run.ask("Good?")]


@durable.workflow
async def with_pydantic_ai(run: durable.AsyncRun) -> list[str]:
    def answer(messages: list[Any], info: Any) -> pydantic_ai.ModelResponse:
        made.append("answer")
        return pydantic_ai.ModelResponse(
            [
                pydantic_ai.TextPart("done")
                if messages[1:]
                else pydantic_ai.ToolCallPart("look", {}, "l")
            ]
        )

    agent = pydantic_ai.Agent(
        FunctionModel(answer),
        name="boss",
        tools=[look],
        capabilities=[ProcessHistory(lambda found: found)],
    )
    return [
        (await agent.run("Go!", capabilities=[HawserDurability(run)])).output,
        await run.ask("Good?"),
    ]


@durable.workflow
async def with_a_hook(run: durable.AsyncRun) -> list[str]:
    def answer(messages: list[Any], info: Any) -> pydantic_ai.ModelResponse:
        made.append("answer")
        return pydantic_ai.ModelResponse([pydantic_ai.TextPart("do")])

    async def finish(
        context: Any, *, request_context: Any, response: Any
    ) -> pydantic_ai.ModelResponse:
        return pydantic_ai.ModelResponse([pydantic_ai.TextPart(response.text + "ne")])

    agent = pydantic_ai.Agent(
        FunctionModel(answer), name="boss", capabilities=[Hooks(after_model_request=finish)]
    )
    return [
        (await agent.run("Go!", capabilities=[HawserDurability(run)])).output,
        await run.ask("Good?"),
    ]


class Listed(FakeMessagesListChatModel):
    def bind_tools(self, tools: Any, **_: Any) -> Any:
        return self


@durable.workflow
def with_langchain(run: durable.Run) -> list[str]:
    model = Listed(
        responses=[
            AIMessage("", tool_calls=[{"name": "look", "args": {}, "id": "l"}]),
            AIMessage("done"),
        ]
    )
    summarize = SummarizationMiddleware(
        Listed(responses=[AIMessage("short")]), trigger=("messages", 3), keep=("messages", 2)
    )
    agent: Any = create_agent(model, [tool(look)], middleware=[summarize, HawserMiddleware(run)])
    return [agent.invoke({"messages": ["Go!"]})["messages"][-1].content, run.ask("Good?")]
