# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""A Pydantic AI agent that repeats no finished call.

Kill it while it searches, and start it again. It needs no API key.
"""

import time

from pydantic_ai import Agent, ModelResponse, TextPart, ToolCallPart
from pydantic_ai.models.function import FunctionModel

from hawserdb import durable
from hawserdb.pydantic_ai import HawserDurability


def answer(messages, info):
    """Simulate a model: search for two topics, and then report the results."""
    print("the model is asked")
    found = [
        part.content
        for message in messages
        for part in message.parts
        if part.part_kind == "tool-return"
    ]
    if not found:
        return ModelResponse(
            [ToolCallPart("search", {"topic": topic}) for topic in ("ropes", "knots")]
        )
    return ModelResponse([TextPart(" and ".join(found))])


agent = Agent(FunctionModel(answer))


@agent.tool_plain
def search(topic: str) -> str:
    """Search for a topic."""
    print("searching for", topic)
    time.sleep(1)
    return f"facts about {topic}"


@durable.workflow
async def research(run, question):
    """Answer a question."""
    result = await agent.run(question, capabilities=[HawserDurability(run)])
    return result.output


if __name__ == "__main__":
    print(research.run("research-pydantic-ai", "What is a hawser?"))
