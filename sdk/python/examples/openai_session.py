# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""An OpenAI Agents SDK agent that keeps its session across restarts.

Run it twice. It needs no API key.
"""

import asyncio

from agents import Agent, Model, ModelResponse, RunConfig, Runner, Usage
from openai.types.responses import ResponseOutputMessage, ResponseOutputText

from hawserdb.openai import HawserSession


class Counter(Model):
    """A fake model that counts the questions in the history."""

    async def get_response(self, system_instructions, input, *_, **__):  # noqa: A002
        """Answer the last question."""
        count = sum(item.get("role") == "user" for item in input)
        text = ResponseOutputText(
            type="output_text", text=f"You have asked {count} times.", annotations=[]
        )
        message = ResponseOutputMessage(
            id=f"m{count}", type="message", role="assistant", status="completed", content=[text]
        )
        return ModelResponse(output=[message], usage=Usage(), response_id=None)

    async def stream_response(self, *_, **__):
        """Stream a response. This example does not use streaming."""
        raise NotImplementedError
        yield


async def main():
    """Ask one question."""
    session = HawserSession("user-7")  # $HAWSER_URL, or the node on this machine
    agent = Agent(name="counter", model=Counter())
    result = await Runner.run(
        agent,
        "How often have I asked?",
        session=session,
        run_config=RunConfig(tracing_disabled=True),
    )
    print(result.final_output)


if __name__ == "__main__":
    asyncio.run(main())
