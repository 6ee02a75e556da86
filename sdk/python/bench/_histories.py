# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The agent histories that the benchmarks save.

They are generated, or read from the directory that ``STATES`` names.
"""

from __future__ import annotations

import json
import os
import random
from pathlib import Path
from typing import Any, NamedTuple

State = dict[str, Any]


class Step(NamedTuple):
    """The change that one step makes to a state with a list named ``messages``."""

    fields: State
    """The new values of the other fields."""
    kept: int
    """The number of leading messages that remain."""
    added: list[Any]
    """The messages that follow them."""


class History(NamedTuple):
    """An agent's first state and the steps that follow it."""

    start: State
    steps: list[Step]


def apply(state: State, step: Step) -> None:
    """Change the state in place, as an agent does."""
    state.update(step.fields)
    state["messages"][step.kept :] = step.added


def histories() -> list[History]:
    """Return the histories in ``STATES``, or generated ones if the variable is empty.

    ``STATES`` has one folder per agent, with the files 0001.json, 0002.json and so on. Each file
    contains a JSON object with a list named ``messages``.
    """
    directory = os.environ.get("STATES")
    if not directory:
        return [_generate(random.Random(steps), steps) for steps in (15, 25, 35, 50, 70, 90, 110)]
    found = [
        _read(files)
        for folder in sorted(Path(directory).iterdir())
        if (files := sorted(folder.glob("[0-9]*.json")))
    ]
    if not found:
        raise FileNotFoundError(
            f"STATES={directory} contains no folder with files such as 0001.json"
        )
    return found


def large(size: int, steps: int) -> History:
    """Return a history that starts with size bytes of messages.

    Each step changes a counter and appends 2 KB.
    """
    pool = [
        message
        for history in histories()
        for step in history.steps
        for message in step.added
        if _size(message) < 20_000
    ]
    messages: list[Any] = []
    while size > 0:
        messages.append({"n": len(messages), **pool[len(messages) % len(pool)]})
        size -= _size(messages[-1])
    rng = random.Random(1)
    changes = [
        Step(
            {"step": n + 1},
            len(messages) + n,
            [{"role": "tool", "content": rng.randbytes(1024).hex()}],
        )
        for n in range(steps)
    ]
    return History({"step": 0, "messages": messages}, changes)


def _size(value: object) -> int:
    return len(
        json.dumps(value, ensure_ascii=False, separators=(",", ":")).encode(errors="replace")
    )


def _read(files: list[Path]) -> History:
    steps: list[Step] = []
    previous: list[Any] = []
    for file in files:
        fields = json.loads(file.read_bytes())
        messages = fields.pop("messages")
        pairs = enumerate(zip(previous, messages, strict=False))
        kept = next(
            (index for index, (old, new) in pairs if old != new), min(len(previous), len(messages))
        )
        steps.append(Step(fields, kept, messages[kept:]))
        previous = messages
    return History({**steps[0].fields, "messages": []}, steps)


def _generate(rng: random.Random, count: int) -> History:
    """Return a history of tool calls.

    The sizes of the tools' outputs have a long tail, with a median near 2 KB.
    """
    words = ["".join(rng.choices("etaoinshrdlucmfw", k=rng.randint(2, 9))) for _ in range(3000)] + [
        "\n",
        '"',
        "é",
        "→",
    ] * 30

    def text(size: float) -> str:
        return " ".join(rng.choices(words, k=int(size / 6) + 1))

    steps = []
    for n in range(count):
        call = {
            "id": rng.randbytes(12).hex(),
            "type": "function",
            "function": {"name": "search", "arguments": text(80)},
        }
        usage = {"input_tokens": 900 * n, "output_tokens": rng.randrange(500), "cost": rng.random()}
        request = {
            "role": "assistant",
            "content": text(rng.uniform(100, 900)),
            "tool_calls": [call],
            "usage": usage,
        }
        result = {
            "role": "tool",
            "tool_call_id": call["id"],
            "content": text(min(rng.lognormvariate(7.6, 1.3), 200_000)),
        }
        steps.append(
            Step(
                {"step": n + 1, "scratch": {"last_call": call["id"], "usage": usage}},
                2 * n,
                [request, result],
            )
        )
    return History({**steps[0].fields, "messages": []}, steps)
