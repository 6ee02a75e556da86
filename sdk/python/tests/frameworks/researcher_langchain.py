# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The agent of researcher.py, made with LangChain.

Its workflow is not a coroutine, so its steps run on threads.
"""

from __future__ import annotations

from typing import Any
from urllib.parse import quote

from langchain.agents import create_agent
from langchain.tools import ToolRuntime, tool
from langchain_core.language_models import BaseChatModel
from langchain_core.messages import AIMessage, BaseMessage
from langchain_core.outputs import ChatGeneration, ChatResult
from orders import call

from hawserdb import durable
from hawserdb.langchain import HawserMiddleware


class Scripted(BaseChatModel):
    """Runs two searches in parallel, publishes, and reports the results."""

    run: str

    @property
    def _llm_type(self) -> str:
        return "scripted"

    def bind_tools(self, tools: Any, **_: Any) -> Any:
        return self

    def _generate(self, messages: list[BaseMessage], *_: Any, **__: Any) -> ChatResult:
        found = [str(message.content) for message in messages if message.type == "tool"]
        number = {0: 1, 2: 2, 3: 3}[len(found)]
        call(quote(f"{self.run}/researcher: answer {number}"))
        message = {
            1: AIMessage(
                "",
                tool_calls=[
                    {"name": "search", "args": {"topic": t}, "id": t} for t in ("ropes", "knots")
                ],
            ),
            2: AIMessage("", tool_calls=[{"name": "publish", "args": {}, "id": "p1"}]),
            3: AIMessage(f"found {', '.join(found)}"),
        }[number]
        return ChatResult(generations=[ChatGeneration(message=message)])


@durable.workflow
def research(run: durable.Run) -> Any:
    """Run the agent."""

    @tool
    def search(topic: str) -> int:
        """Search for a topic."""
        return call(quote(f"{run.id}/search {topic}"))

    @tool
    def publish(runtime: ToolRuntime) -> str:
        """Publish what was found."""
        return f"published {call(quote(f'{run.id}/publish {runtime.tool_call_id}'))}"

    steps = HawserMiddleware(run, ask=["publish"], key="researcher")
    agent = create_agent(Scripted(run=run.id), [search, publish], middleware=[steps])
    return agent.invoke({"messages": [("user", "What is a hawser?")]})["messages"][-1].content
