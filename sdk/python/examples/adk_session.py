# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""A Google ADK agent that keeps its session across restarts. Run it twice. It needs no API key."""

import asyncio

from google.adk.agents import LlmAgent
from google.adk.models import BaseLlm, LlmResponse
from google.adk.runners import Runner
from google.genai.types import Content, Part

from hawserdb.adk import HawserSessionService


class Counter(BaseLlm):
    """A fake model that counts the questions in the history."""

    model: str = "counter"

    async def generate_content_async(self, llm_request, stream=False):
        """Answer the last question."""
        count = sum(content.role == "user" for content in llm_request.contents)
        yield LlmResponse(
            content=Content(role="model", parts=[Part(text=f"You have asked {count} times.")])
        )


async def main() -> None:
    """Ask one question."""
    agent = LlmAgent(name="counter", model=Counter())
    runner = Runner(
        app_name="count",
        agent=agent,
        session_service=HawserSessionService(),
        auto_create_session=True,
    )
    question = Content(role="user", parts=[Part(text="How often have I asked?")])
    async for event in runner.run_async(user_id="me", session_id="user-7", new_message=question):
        print(event.content.parts[0].text)
    await runner.close()


if __name__ == "__main__":
    asyncio.run(main())
