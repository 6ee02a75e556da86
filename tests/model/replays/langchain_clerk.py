# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The clerk in LangChain."""

from langchain.agents import create_agent
from langchain_core.language_models import BaseChatModel
from langchain_core.messages import AIMessage
from langchain_core.outputs import ChatGeneration, ChatResult

from hawserdb.langchain import HawserMiddleware
from model.replays import script


class Model(BaseChatModel):
    _llm_type = "scripted"
    repeats: bool

    def bind_tools(self, tools, **_):
        return self

    def _generate(self, messages, *_, **__):
        results = [message.content for message in messages if message.type == "tool"]
        response = script.respond(results, repeats=self.repeats)
        if isinstance(response, str):
            message = AIMessage(response)
        else:
            call = {"name": "pay", "args": response.arguments, "id": response.id}
            message = AIMessage("", tool_calls=[call])
        return ChatResult(generations=[ChatGeneration(message=message)])


def make(run, report, *, approvals=False, repeats=False):
    middleware = HawserMiddleware(run, ask=["pay"] if approvals else [])
    agent = create_agent(Model(repeats=repeats), [script.tool(report)], middleware=[middleware])

    async def converse(customer, prompt):
        script.customer.set(customer)
        return (await agent.ainvoke({"messages": [prompt]}))["messages"][-1].content

    return converse
