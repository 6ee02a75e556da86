# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Each result of a tool can be recorded and read again.

The model gets a JSON value as it does without Hawser.
"""

from __future__ import annotations

import asyncio
import datetime
import decimal
import json

import agents
import pydantic_ai
import pytest
from agents.testing import ScriptedModel, assistant_message, function_call
from continuing import finish
from langchain.agents import create_agent
from langchain_core.language_models import BaseChatModel
from langchain_core.messages import AIMessage
from langchain_core.outputs import ChatGeneration, ChatResult
from langchain_core.tools import tool
from pydantic_ai.models.function import FunctionModel

from hawserdb import durable
from hawserdb.langchain import HawserMiddleware
from hawserdb.openai import run_agent
from hawserdb.pydantic_ai import HawserDurability

JSON_RESULTS = [
    None,
    "",
    [],
    {},
    False,
    2**70,
    {"result": None, "raised": "a flag", "cancelled": True},
    {"kind": "binary"},
]
OTHER_RESULTS = [
    float("nan"),
    b"\xff\x00",
    (1, 2),
    {1: "a"},
    decimal.Decimal("9.90"),
    datetime.date(2026, 1, 2),
]
RESULTS = JSON_RESULTS + OTHER_RESULTS
IDS = [f"call-{number}" for number in range(len(RESULTS))]

calls: list[int] = []


def look(number: int):
    """Return a result."""
    calls.append(number)
    return RESULTS[number]


async def with_openai(run):
    class Model(ScriptedModel):
        async def get_response(self, system_instructions, input, *args, **kwargs):  # noqa: A002
            seen[:] = [item["output"] for item in input if "output" in item]
            requests = [
                function_call("look", {"number": number}, call_id=call_id)
                for number, call_id in enumerate(IDS)
            ]
            return agents.ModelResponse(
                [assistant_message(json.dumps(seen))] if seen else requests, agents.Usage(), None
            )

    agents.set_tracing_disabled(True)
    seen, agent = (
        [],
        agents.Agent(name="clerk", model=Model([]), tools=[agents.function_tool(look)]),
    )
    return (
        await (run_agent(run, agent, "Go!") if run else agents.Runner.run(agent, "Go!"))
    ).final_output


async def with_pydantic_ai(run):
    def answer(messages, info):
        if seen := [
            part.model_response_str()
            for part in messages[-1].parts
            if part.part_kind == "tool-return"
        ]:
            return pydantic_ai.ModelResponse([pydantic_ai.TextPart(json.dumps(seen))])
        return pydantic_ai.ModelResponse(
            [
                pydantic_ai.ToolCallPart("look", {"number": n}, call_id)
                for n, call_id in enumerate(IDS)
            ]
        )

    agent = pydantic_ai.Agent(FunctionModel(answer), tools=[look])
    return (await agent.run("Go!", capabilities=[HawserDurability(run)] if run else [])).output


async def with_langchain(run):
    class Model(BaseChatModel):
        _llm_type = "scripted"

        def bind_tools(self, tools, **_):
            return self

        def _generate(self, messages, *_, **__):
            seen = [message.content for message in messages if message.type == "tool"]
            requests = [
                {"name": "look", "args": {"number": number}, "id": call_id}
                for number, call_id in enumerate(IDS)
            ]
            return ChatResult(
                generations=[
                    ChatGeneration(
                        message=AIMessage(json.dumps(seen), tool_calls=[] if seen else requests)
                    )
                ]
            )

    agent = create_agent(Model(), [tool(look)], middleware=[HawserMiddleware(run)] if run else [])
    return (await agent.ainvoke({"messages": ["Go!"]}))["messages"][-1].content


@pytest.mark.parametrize("converse", [with_openai, with_pydantic_ai, with_langchain])
def test_each_result_is_recorded_once_and_read_again(hawser, converse):
    @durable.workflow(name=f"results:{converse.__name__}")
    async def work(run):
        return [await converse(run), await run.ask("Good?")][0]

    expected = json.loads(asyncio.run(converse(None)))
    calls.clear()
    seen = json.loads(finish(hawser, work, ("Good?", "yes")))
    assert seen[: len(JSON_RESULTS)] == expected[: len(JSON_RESULTS)]
    assert len(seen) == len(RESULTS)
    assert sorted(calls) == list(range(len(RESULTS)))
