# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Measures the client's CPU time for a step that adds one message to a state of 1 MB.

It compares dataclasses with dicts, and pydantic models with pydantic's own round trip through JSON.
``MESSAGES`` is the number of messages in the state, ``STEPS`` the number of steps in a round, and
``ROUNDS`` the number of rounds.
"""

from __future__ import annotations

import dataclasses
import itertools
import random
import statistics
import time
import uuid
from collections.abc import Callable
from typing import Any

import pydantic
from common import System, setting

import hawserdb

WARM_UP = 3  # steps, which encode and decode the whole state


@dataclasses.dataclass
class Message:
    """A message as a dataclass."""

    role: str
    content: str


@dataclasses.dataclass
class Chat:
    """A state as a dataclass."""

    messages: list[Message]


class MessageModel(pydantic.BaseModel):
    """A message as a model."""

    role: str
    content: str


class ChatModel(pydantic.BaseModel):
    """A state as a model."""

    messages: list[MessageModel]


def median_ms(times: list[float]) -> float:
    """Return the median interval between readings of the CPU clock."""
    return 1000 * statistics.median(b - a for a, b in itertools.pairwise(times[WARM_UP:]))


def run(db: hawserdb.Hawser, start: Any, message: Callable[..., Any], steps: int) -> float:
    """Return the milliseconds of a step under ``run``."""
    times = []

    def step(turn: hawserdb.Turn[Any]) -> None:
        times.append(time.process_time())
        if len(times) > WARM_UP + steps:
            raise hawserdb.Done
        messages = turn.state["messages"] if message is dict else turn.state.messages
        messages.append(message(role="user", content=str(len(times))))

    db.run(uuid.uuid4().hex, step, start=start, ttl=30)
    return median_ms(times)


def round_trip(state: ChatModel, steps: int) -> float:
    """Return the milliseconds in which pydantic encodes and decodes a state."""
    times = []
    for _ in range(WARM_UP + steps + 1):
        times.append(time.process_time())
        state = ChatModel.model_validate_json(state.model_dump_json())
    return median_ms(times)


def main() -> None:
    """Print the median of each figure over the rounds, and the two ratios."""
    count, steps, rng = setting("MESSAGES", 2000), setting("STEPS", 30), random.Random(1)
    size = (1_000_000 // count - len('{"role":"user","content":""},')) // 2
    old = [{"role": "user", "content": rng.randbytes(size).hex()} for _ in range(count)]
    chat, model = (
        Chat([Message(**each) for each in old]),
        ChatModel.model_validate({"messages": old}),
    )
    with System("Hawser") as system:
        system.start_hawser()
        with hawserdb.Hawser(system.env["HAWSER_URL"]) as db:
            rounds = [
                (
                    run(db, {"messages": old}, dict, steps),
                    run(db, chat, Message, steps),
                    run(db, model, MessageModel, steps),
                    round_trip(model, steps),
                )
                for _ in range(setting("ROUNDS", 5))
            ]
    dicts, classes, models, own = map(statistics.median, zip(*rounds, strict=True))
    print(f"dicts {dicts:.2f} ms, dataclasses {classes:.2f} ms: {classes / dicts:.2f} times")
    print(f"pydantic's round trip {own:.2f} ms, models {models:.2f} ms: {models / own:.2f} times")


if __name__ == "__main__":
    main()
