# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The same agent in each framework.

Its model calls the tools of one turn in parallel, turn after turn. A tool is a function of the
context. A tool whose name starts with "charge" needs an approval.
"""

from __future__ import annotations

import inspect
import itertools
from typing import Any

import agents
import pydantic_ai
from agents.testing import ScriptedModel, assistant_message, function_call
from langchain.agents import create_agent
from langchain.tools import ToolRuntime, tool
from langchain_core.language_models import BaseChatModel
from langchain_core.messages import AIMessage
from langchain_core.outputs import ChatGeneration, ChatResult
from pydantic_ai.models.function import FunctionModel

from hawserdb import durable
from hawserdb.langchain import HawserMiddleware
from hawserdb.openai import run_agent
from hawserdb.pydantic_ai import HawserDurability

FRAMEWORKS = ["openai", "pydantic_ai", "langchain", "langchain_sync"]


def next_calls(turns, results):
    """Return the names of the tools to call after a number of results."""
    starts = itertools.accumulate(map(len, turns), initial=0)
    return next(
        (
            [one.__name__ for one in turn]
            for start, turn in zip(starts, turns, strict=False)
            if start == results
        ),
        [],
    )


def adapted(function, annotation, attribute):
    """Return a tool that passes an attribute of the framework's object to a function."""

    def call(runtime):
        return function(getattr(runtime, attribute)) or "ok"

    async def acall(runtime):
        return await function(getattr(runtime, attribute)) or "ok"

    made = acall if inspect.iscoroutinefunction(function) else call
    made.__name__, made.__doc__, made.__annotations__ = (
        function.__name__,
        "A tool.",
        {"runtime": annotation},
    )
    return made


def needs_approval(function):
    return function.__name__.startswith("charge")


def openai_agent(turns, instructions=None, **options):
    class Model(ScriptedModel):
        async def get_response(self, system_instructions, input, *args, **kwargs):  # noqa: A002
            names = next_calls(
                turns, sum(item.get("type") == "function_call_output" for item in input)
            )
            answer = [function_call(name, {}, call_id=name) for name in names] or [
                assistant_message("done")
            ]
            return await ScriptedModel([answer]).get_response(
                system_instructions, input, *args, **kwargs
            )

    agents.set_tracing_disabled(True)
    tools = [
        agents.function_tool(
            adapted(one, agents.RunContextWrapper, "context"),
            needs_approval=needs_approval(one),
            failure_error_function=None,
        )
        for one in itertools.chain(*turns)
    ]
    return agents.Agent(
        name="clerk", instructions=instructions, tools=tools, model=Model([]), **options
    )


def pydantic_agent(turns, instructions=None, **options):
    def answer(messages, info):
        names = next_calls(
            turns,
            sum(part.part_kind == "tool-return" for message in messages for part in message.parts),
        )
        return pydantic_ai.ModelResponse(
            [pydantic_ai.ToolCallPart(name, {}, name) for name in names]
            or [pydantic_ai.TextPart("done")]
        )

    tools = [
        pydantic_ai.Tool(
            adapted(one, pydantic_ai.RunContext, "deps"),
            takes_ctx=True,
            requires_approval=needs_approval(one),
        )
        for one in itertools.chain(*turns)
    ]
    return pydantic_ai.Agent(
        FunctionModel(answer), name="clerk", instructions=instructions, tools=tools, **options
    )


def langchain_agent(run, turns, instructions=None, attribute="context", middleware=(), **options):
    class Model(BaseChatModel):
        _llm_type = "scripted"

        def bind_tools(self, tools, **_):
            return self

        def _generate(self, messages, *_, **__):
            names = next_calls(turns, sum(message.type == "tool" for message in messages))
            message = AIMessage(
                "" if names else "done",
                tool_calls=[{"name": name, "args": {}, "id": name} for name in names],
            )
            return ChatResult(generations=[ChatGeneration(message=message)])

    functions = list(itertools.chain(*turns))
    hawser = HawserMiddleware(run, ask=[one.__name__ for one in functions if needs_approval(one)])
    tools = [tool(adapted(one, ToolRuntime[Any, Any], attribute)) for one in functions]
    return create_agent(
        Model(), tools, system_prompt=instructions, middleware=[*middleware, hawser], **options
    )


def workflow_of(
    framework,
    make_context,
    turns,
    *,
    result=lambda context: context,
    caught=(),
    given=lambda: (None, "Go!"),
):
    """Return a workflow that runs the agent, asks "Good?", and returns the context.

    ``given`` returns instructions and input.
    """

    async def converse(run, context, instructions, prompt):
        if framework == "openai":
            await run_agent(run, openai_agent(turns, instructions), prompt, context=context)
        elif framework == "pydantic_ai":
            await pydantic_agent(turns, instructions).run(
                prompt, deps=context, capabilities=[HawserDurability(run)]
            )
        else:
            await langchain_agent(run, turns, instructions).ainvoke(
                {"messages": [prompt]}, context=context
            )

    async def shop(run):
        context = make_context()
        try:  # noqa: SIM105
            await converse(run, context, *given())
        except caught:
            pass
        await run.ask("Good?")
        return result(context)

    def shop_sync(run):
        context, (instructions, prompt) = make_context(), given()
        try:  # noqa: SIM105
            langchain_agent(run, turns, instructions).invoke(
                {"messages": [prompt]}, context=context
            )
        except caught:
            pass
        run.ask("Good?")
        return result(context)

    return durable.workflow(name=f"shop:{framework}")(
        shop_sync if framework == "langchain_sync" else shop
    )
