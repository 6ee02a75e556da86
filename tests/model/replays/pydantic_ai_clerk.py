# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The clerk in Pydantic AI."""

from pydantic_ai import Agent, ModelResponse, TextPart, Tool, ToolCallPart
from pydantic_ai.models.function import FunctionModel

from hawserdb.pydantic_ai import HawserDurability
from model.replays import script


def make(run, report, *, approvals=False, repeats=False):
    async def answer(messages, info):
        parts = [part for message in messages for part in message.parts]
        results = [part.content for part in parts if part.part_kind == "tool-return"]
        response = script.respond(results, repeats=repeats)
        if isinstance(response, str):
            return ModelResponse([TextPart(response)])
        return ModelResponse([ToolCallPart("pay", response.arguments, response.id)])

    tool = Tool(script.tool(report), requires_approval=approvals)
    agent = Agent(
        FunctionModel(answer), name="clerk", tools=[tool], capabilities=[HawserDurability()]
    )

    async def converse(customer, prompt):
        script.customer.set(customer)
        return (await agent.run(prompt)).output

    return converse
