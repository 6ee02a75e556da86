# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""A LangChain agent that repeats no finished call.

Kill it while it searches, and start it again. It needs no API key.
"""

import time

from langchain.agents import create_agent
from langchain_core.language_models import BaseChatModel
from langchain_core.messages import AIMessage
from langchain_core.outputs import ChatGeneration, ChatResult

from hawserdb import durable
from hawserdb.langchain import HawserMiddleware


class Scripted(BaseChatModel):
    """A fake model that searches for two topics, and then reports the results."""

    _llm_type = "scripted"

    def bind_tools(self, tools, **_):
        """Ignore the tools, because the script already names them."""
        return self

    def _generate(self, messages, *_, **__):
        print("the model is asked")
        found = [message.content for message in messages if message.type == "tool"]
        calls = [
            {"name": "search", "args": {"topic": topic}, "id": topic}
            for topic in ("ropes", "knots")
        ]
        message = AIMessage(" and ".join(found)) if found else AIMessage("", tool_calls=calls)
        return ChatResult(generations=[ChatGeneration(message=message)])


def search(topic: str) -> str:
    """Search for a topic."""
    print("searching for", topic)
    time.sleep(1)
    return f"facts about {topic}"


@durable.workflow
def research(run, question):
    """Answer a question."""
    agent = create_agent(Scripted(), [search], middleware=[HawserMiddleware(run)])
    return agent.invoke({"messages": [("user", question)]})["messages"][-1].content


if __name__ == "__main__":
    print(research.run("research-langchain", "What is a hawser?"))
