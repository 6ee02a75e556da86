# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Users of the LangGraph server's example during a deploy. Runs in the example's image.

The program prints "ready" once a question waits, a long run streams, and every user has chatted.
Send SIGTERM after the deploy: the program then checks the threads, and prints a summary. It uses
the official client and adds no retry, so it fails at the first error that a user would see.
"""

from __future__ import annotations

import asyncio
import json
import os
import signal
import time
from typing import Any

from langgraph_sdk import get_client
from langgraph_sdk.client import LangGraphClient

URL = "http://langgraph-app:8000"
USERS = 4
MAX_STEPS = 10_000  # of one second each, which outlasts every deploy
# langgraph_images.py writes the second release.
OLD_REPLY, NEW_REPLY, NEW_APPROVAL = "You wrote: ", "You said: ", "Refund granted."


def connect() -> LangGraphClient:
    """Return a client with its own connections."""
    (key,) = json.loads(os.environ["API_KEYS"])
    return get_client(url=URL, api_key=None, headers={"Authorization": f"Bearer {key}"})


def say(text: str) -> dict[str, Any]:
    """Return the input for a user's message."""
    return {"messages": [{"role": "user", "content": text}]}


async def stored_texts(client: LangGraphClient, thread: str) -> list[str]:
    """Return the texts of a thread's messages."""
    values = (await client.threads.get_state(thread))["values"]
    assert isinstance(values, dict)
    return [message["content"] for message in values["messages"]]


async def streamed_reply(client: LangGraphClient, thread: str, text: str) -> str:
    """Send a message, and return all tokens that the stream delivers."""
    reply = ""
    parts = client.runs.stream(thread, "chat", input=say(text), stream_mode="messages-tuple")
    async for event, data, _ in parts:
        assert event != "error", data
        if event == "messages":
            reply += data[0]["content"]
    return reply


async def chat(ready: asyncio.Barrier, deployed: asyncio.Event) -> list[float]:
    """Chat until the deploy has ended, and return the seconds of each turn.

    Each token must arrive once, and the thread must contain exactly the messages that the user saw.
    """
    client = connect()
    thread = (await client.threads.create())["thread_id"]
    seen: list[str] = []
    seconds: list[float] = []

    async def turn(*beginnings: str) -> None:
        text = f"message {len(seconds)}"
        began = time.monotonic()
        reply = await streamed_reply(client, thread, text)
        seconds.append(time.monotonic() - began)
        assert reply in [beginning + text for beginning in beginnings], (text, reply)
        seen.extend([text, reply])
        stored = await stored_texts(client, thread)
        assert stored == seen, (stored, seen)

    await turn(OLD_REPLY)
    await ready.wait()
    while not deployed.is_set():
        await turn(OLD_REPLY, NEW_REPLY)
    await turn(NEW_REPLY)
    return seconds


async def approve(ready: asyncio.Barrier, deployed: asyncio.Event) -> None:
    """Let the old release ask a question, and give the answer to the new release."""
    client = connect()
    thread = (await client.threads.create())["thread_id"]
    await client.runs.wait(thread, "chat", input=say("A refund, please"))
    (question,) = (await client.threads.get_state(thread))["interrupts"]
    await ready.wait()
    await deployed.wait()
    assert (await client.threads.get(thread))["status"] == "interrupted"
    assert (await client.threads.get_state(thread))["interrupts"] == [question]
    await client.runs.wait(thread, "chat", command={"resume": {question["id"]: "yes"}})
    stored = await stored_texts(client, thread)
    assert stored == ["A refund, please", NEW_APPROVAL], stored


async def count(ready: asyncio.Barrier, deployed: asyncio.Event) -> int:
    """Read one run's stream through the whole deploy, and return the number of its steps.

    Both the run and the stream must therefore move to a new server.
    """
    client = connect()
    thread = (await client.threads.create())["thread_id"]
    parts = client.runs.stream(
        thread, "counter", input={"count": -MAX_STEPS}, config={"recursion_limit": MAX_STEPS}
    )
    run = (await anext(parts)).data["run_id"]
    steps = 0

    async def read_step() -> None:
        nonlocal steps
        part = await anext(parts)
        # A server that continues a run first sends the state at which it continues.
        while (part.event, part.data) == ("values", {"count": steps - 1 - MAX_STEPS}):
            part = await anext(parts)
        assert (part.event, part.data) == ("values", {"count": steps - MAX_STEPS}), (steps, part)
        steps += 1

    await read_step()
    await ready.wait()
    while not deployed.is_set():
        await read_step()
    values = (await client.threads.get_state(thread))["values"]
    assert isinstance(values, dict)
    # Only a new server can execute the step after the stored one.
    while steps - MAX_STEPS <= values["count"] + 1:
        await read_step()
    await client.runs.cancel(thread, run, wait=True)
    async for _ in parts:
        pass
    return steps


async def main() -> None:
    """Run all users."""
    ready = asyncio.Barrier(USERS + 3)  # also approve, count and main
    deployed = asyncio.Event()
    asyncio.get_running_loop().add_signal_handler(signal.SIGTERM, deployed.set)
    async with asyncio.TaskGroup() as group:
        chats = [group.create_task(chat(ready, deployed)) for _ in range(USERS)]
        group.create_task(approve(ready, deployed))
        steps = group.create_task(count(ready, deployed))
        await ready.wait()
        print("ready")
    turns = [seconds for each in chats for seconds in each.result()]
    print(
        f"{len(turns)} turns of {min(turns):.1f} to {max(turns):.1f} s, "
        f"and {steps.result()} steps of one run"
    )


if __name__ == "__main__":
    asyncio.run(main())
