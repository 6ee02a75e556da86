# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The scripted agent in LangChain."""

from __future__ import annotations

import contextvars
from typing import Any

from langchain.agents import create_agent
from langchain.agents.middleware import HumanInTheLoopMiddleware
from langchain_core.language_models import BaseChatModel
from langchain_core.messages import AIMessage
from langchain_core.outputs import ChatGeneration, ChatResult
from langchain_core.tools import StructuredTool
from langgraph.checkpoint.memory import InMemorySaver
from langgraph.types import Command

from hawserdb.langchain import HawserMiddleware
from model.agents import scripted
from model.agents.grammar import LIST_AMOUNT

TOOLS = ("refund", "transfer", "delegate")


class Model(BaseChatModel):
    _llm_type = "scripted"

    def bind_tools(self, tools: Any, **_: Any) -> Any:
        return self

    def _generate(self, messages: list[Any], *_: Any, **__: Any) -> ChatResult:
        results = {
            message.tool_call_id: str(message.content)
            for message in messages
            if message.type == "tool"
        }
        if isinstance(response := scripted.respond(messages[0].content, results), str):
            message = AIMessage(response)
        else:
            message = AIMessage(
                "",
                tool_calls=[
                    {"name": call.tool, "args": call.arguments, "id": call.id} for call in response
                ],
            )
        return ChatResult(generations=[ChatGeneration(message=message)])


def _tools(delegate: Any, adelegate: Any = None) -> list[StructuredTool]:
    tools = [
        StructuredTool.from_function(scripted.pay, name=name, description="Pay.")
        for name in ("refund", "transfer")
    ]
    return [
        *tools,
        StructuredTool.from_function(delegate, adelegate, name="delegate", description="Delegate."),
    ]


def _agent(run: Any, rules: dict[str, Any], key: str, *, stream: bool = False) -> Any:
    def delegate(input: str) -> str:  # noqa: A002
        return _agent(run, rules, "assistant").invoke({"messages": [input]})["messages"][-1].content

    async def adelegate(input: str) -> str:  # noqa: A002
        return (await _agent(run, rules, "assistant").ainvoke({"messages": [input]}))["messages"][
            -1
        ].content

    ask = [
        tool
        for tool, rule in rules.items()
        if rule == "always" or scripted.exceeds_budget(LIST_AMOUNT)
    ]
    return create_agent(
        Model(),
        _tools(delegate, adelegate),
        middleware=[HawserMiddleware(run, ask=ask, key=key, stream=stream)],
    )


async def converse(run: Any, rules: dict[str, Any], script: dict[str, Any]) -> list[str]:
    scripted.begin()
    outputs = []
    for name, prompt in scripted.prompts(script).items():
        state = await _agent(run, rules, name, stream=bool(script.get("stream"))).ainvoke(
            {"messages": [prompt]}
        )
        outputs.append(state["messages"][-1].content)
    return outputs


def converse_sync(run: Any, rules: dict[str, Any], script: dict[str, Any]) -> list[str]:
    scripted.begin()
    outputs = []
    for name, prompt in scripted.prompts(script).items():
        state = _agent(run, rules, name, stream=bool(script.get("stream"))).invoke(
            {"messages": [prompt]}
        )
        outputs.append(state["messages"][-1].content)
    return outputs


def _converse_plainly(input: str) -> str:  # noqa: A002
    rule: Any = {
        "allowed_decisions": ["approve", "reject"],
        "when": lambda request: scripted.was_asked(request.tool_call["id"]),
    }
    middleware = HumanInTheLoopMiddleware(dict.fromkeys(TOOLS, rule))
    agent = create_agent(
        Model(), _tools(_delegate_plainly), middleware=[middleware], checkpointer=InMemorySaver()
    )
    config: Any = {"configurable": {"thread_id": "plain"}}
    state = agent.invoke({"messages": [input]}, config)
    while "__interrupt__" in state:
        answers = [scripted.answer_to(call["id"]) for call in state["messages"][-1].tool_calls]
        decisions = [
            {"type": "approve" if answer == "yes" else "reject"} for answer in answers if answer
        ]
        state = agent.invoke(Command(resume={"decisions": decisions}), config)
    return state["messages"][-1].content


def _delegate_plainly(input: str) -> str:  # noqa: A002
    # As a graph of its own, which answers its own interrupts.
    return contextvars.Context().run(_converse_plainly, input)


async def converse_plainly(script: dict[str, Any], prompt: str) -> str:
    return _converse_plainly(prompt)
