# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The agents whose runs record.py records. The recording contains a copy of this file.

Each agent serves one customer. Its model calls ``look``, then ``check`` and ``pay`` at once, and
then repeats their receipts. ``pay`` needs an approval.
"""

from __future__ import annotations

import asyncio
import concurrent.futures
import re
from collections.abc import Callable
from typing import Any, NamedTuple

import agents
import pydantic_ai
from agents.testing import ScriptedModel, assistant_message, function_call
from langchain.agents import create_agent
from langchain_core.language_models import BaseChatModel
from langchain_core.messages import AIMessage
from langchain_core.outputs import ChatGeneration, ChatResult
from pydantic_ai.models.function import FunctionModel

from hawserdb import durable
from hawserdb.langchain import HawserMiddleware
from hawserdb.openai import run_agent
from hawserdb.pydantic_ai import HawserDurability

CUSTOMERS = ("ann", "ben")
CALLS: list[str] = []  # the receipts of the calls of models and tools


def answer_to(question: str) -> str:
    """Approve the payment for ann, and refuse that for ben."""
    asked = re.search(r"wants to call pay.*\b(ann|ben)\b", question)
    assert asked, f"the run asks: {question}"
    return "yes" if asked[1] == "ann" else "no"


def receipt(call: str, customer: str) -> str:
    CALLS.append(text := f"[{call} for {customer}]")
    return text


def look(customer: str) -> str:
    """Find an order."""
    return receipt("look", customer)


def check(customer: str) -> str:
    """Check an order."""
    return receipt("check", customer)


def pay(customer: str) -> str:
    """Refund an order."""
    return receipt("pay", customer)


class Job(NamedTuple):
    customer: str
    prompt: str
    options: dict[str, str]  # for the adapter
    has_tools: bool = True

    def respond(self, results: list[Any]) -> tuple[str, list[tuple[str, dict[str, str], str]]]:
        """Return the model's text, and the name, arguments and id of each tool call."""
        if not self.has_tools:
            return receipt("verdict", self.customer), []
        receipts = sorted(re.findall(r"\[\w+ for \w+\]", str(results)))
        text = " ".join([receipt(f"answer{len(results)}", self.customer), *receipts])
        tools = {0: ["look"], 1: ["check", "pay"]}.get(len(results), [])
        arguments = {"customer": self.customer}
        return text, [(tool, arguments, f"{tool}-{self.customer}") for tool in tools]


async def with_openai(run: Any, job: Job) -> str:
    class Model(ScriptedModel):
        async def get_response(self, system_instructions, input, *args, **kwargs):  # noqa: A002
            text, calls = job.respond([item["output"] for item in input if "output" in item])
            items = [function_call(name, given, call_id=key) for name, given, key in calls]
            scripted = ScriptedModel([[assistant_message(text), *items]])
            return await scripted.get_response(system_instructions, input, *args, **kwargs)

    agents.set_tracing_disabled(True)
    tools = [agents.function_tool(tool, needs_approval=tool is pay) for tool in (look, check, pay)]
    agent = agents.Agent(name="clerk", tools=tools, model=Model([]))
    return (await run_agent(run, agent, job.prompt, **job.options)).final_output


async def with_pydantic_ai(run: Any, job: Job) -> str:
    async def respond(messages: list[Any], info: Any) -> pydantic_ai.ModelResponse:
        parts = [part for message in messages for part in message.parts]
        text, calls = job.respond(
            [part.content for part in parts if part.part_kind == "tool-return"]
        )
        items = [pydantic_ai.ToolCallPart(*call) for call in calls]
        return pydantic_ai.ModelResponse([pydantic_ai.TextPart(text), *items])

    agent = pydantic_ai.Agent(
        FunctionModel(respond),
        name="clerk",
        tools=[look, check, pydantic_ai.Tool(pay, requires_approval=True)],
        capabilities=[HawserDurability(run, **job.options)],
    )
    return (await agent.run(job.prompt)).output


async def with_pydantic_ai_without_run(run: Any, job: Job) -> str:
    return await with_pydantic_ai(None, job)


def langchain_agent(run: Any, job: Job) -> Any:
    class Model(BaseChatModel):
        _llm_type = "scripted"

        def bind_tools(self, tools, **_):
            return self

        def _generate(self, messages, *_, **__):
            text, calls = job.respond([item.content for item in messages if item.type == "tool"])
            items = [{"name": name, "args": given, "id": key} for name, given, key in calls]
            message = AIMessage(text, tool_calls=items)
            return ChatResult(generations=[ChatGeneration(message=message)])

    middleware = HawserMiddleware(run, ask=["pay"], **job.options)
    return create_agent(Model(), [look, check, pay], middleware=[middleware])


async def with_langchain(run: Any, job: Job) -> str:
    state = await langchain_agent(run, job).ainvoke({"messages": [job.prompt]})
    return state["messages"][-1].content


def in_turn(serve: Any, jobs: list[Job]) -> Callable[..., Any]:
    async def workflow(run: durable.AsyncRun) -> list[str]:
        return [await serve(run, job) for job in jobs]

    return workflow


def in_tasks(serve: Any, jobs: list[Job]) -> Callable[..., Any]:
    async def workflow(run: durable.AsyncRun) -> list[str]:
        return await asyncio.gather(*(serve(run, job) for job in jobs))

    return workflow


def after_equal_agents(serve: Any) -> Callable[..., Any]:
    """Return a workflow whose branches begin with agents that have one key and one prompt."""

    async def workflow(run: durable.AsyncRun) -> list[str]:
        turn = asyncio.Lock()  # 0.5.0 refuses simultaneous requests with one key

        async def branch(job: Job) -> str:
            async with turn:
                verdict = await serve(run, job._replace(options={}, has_tools=False))
            return f"{verdict} {await serve(run, job)}"

        return await asyncio.gather(*map(branch, WITH_KEYS))

    return workflow


def langchain_on_threads(run: durable.Run) -> list[str]:
    def serve(job: Job) -> str:
        return langchain_agent(run, job).invoke({"messages": [job.prompt]})["messages"][-1].content

    with concurrent.futures.ThreadPoolExecutor() as pool:
        return list(pool.map(serve, WITH_KEYS))


WITH_KEYS = [Job(name, "Refund?", {"key": name}) for name in CUSTOMERS]
WITHOUT_KEYS = [Job(name, f"Refund {name}?", {}) for name in CUSTOMERS]

FUNCTIONS: dict[str, Callable[..., Any]] = {
    "langchain-threads": langchain_on_threads,
    "pydantic_ai_without_run-parallel": in_tasks(with_pydantic_ai_without_run, WITHOUT_KEYS),
    "pydantic_ai_without_run-numbered": in_turn(with_pydantic_ai_without_run, WITHOUT_KEYS),
}
for adapter in (with_openai, with_pydantic_ai, with_pydantic_ai_without_run, with_langchain):
    framework = adapter.__name__.removeprefix("with_")
    FUNCTIONS[f"{framework}-consecutive"] = in_turn(adapter, [WITHOUT_KEYS[0], WITH_KEYS[1]])
    FUNCTIONS[f"{framework}-parallel-equal"] = after_equal_agents(adapter)
    FUNCTIONS[f"{framework}-parallel-keys"] = in_tasks(adapter, WITH_KEYS)
WORKFLOWS = {name: durable.workflow(name=name)(function) for name, function in FUNCTIONS.items()}
