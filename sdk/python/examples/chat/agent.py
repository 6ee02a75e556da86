# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The chat: one durable run for each conversation, and one step for each turn."""

import asyncio
import itertools
import json
from collections.abc import Callable

import mocks
from mocks import Message

from hawserdb import durable


@durable.workflow(stream_questions=True)
async def chat(run: durable.AsyncRun) -> None:
    history: list[Message] = []
    incoming = asyncio.create_task(run.receive(key="0"))

    def is_interrupted() -> bool:
        return incoming.done() and incoming.result()["interrupt"]

    async def turn(text: str) -> list[Message]:
        return await reply(run, history, text, is_interrupted)

    for number in itertools.count(1):
        text = (await incoming)["text"]
        # Waits for the next message during this turn.
        incoming = asyncio.create_task(run.receive(key=str(number)))
        await run.stream({"type": "user", "text": text})
        history += await run.step(f"turn {number}", turn, text)
        await run.stream({"type": "done"})


async def reply(
    run: durable.AsyncRun, history: list[Message], text: str, is_interrupted: Callable[[], bool]
) -> list[Message]:
    """Answer one message, and return the messages of the turn."""
    messages: list[Message] = [{"role": "user", "content": text}]

    async def generate() -> Message:
        answer: Message = {"role": "assistant", "content": ""}
        async for piece in mocks.model(history + messages):  # call your model here
            if is_interrupted():  # only a step may check this, because a replay has other timing
                return {"role": "assistant", "content": answer["content"]}
            if isinstance(piece, str):
                await run.stream(piece)
                answer["content"] += piece
            else:
                answer.setdefault("tool_calls", []).append(piece)
        return answer

    while True:
        messages.append(answer := await run.step(f"model {len(messages)}", generate))
        if "tool_calls" not in answer:
            return messages
        for call in answer["tool_calls"]:
            result = await refund(run, call)
            messages.append({"role": "tool", "tool_call_id": call["id"], "content": result})


async def refund(run: durable.AsyncRun, call: Message) -> str:
    """Pay a refund if a person allows it."""
    arguments = json.loads(call["function"]["arguments"])
    data = {"tool": "refund", "arguments": arguments, "call_id": call["id"]}
    if (
        await run.ask(f"Refund order {arguments['order']}?", choices=["yes", "no"], data=data)
        == "no"
    ):
        return "the refund was declined"
    return await run.step(f"refund {call['id']}", mocks.refund, arguments["order"], call["id"])
