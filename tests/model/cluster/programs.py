# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Random programs, and the values and errors that their steps return.

A program is a list of nodes. Each node has a unique key and one of these kinds:

    step      a call with a random policy, an optional error handler, and possibly a repetition
    question  one question, or the same question twice
    branches  parallel programs
    twins     identical parallel calls of a decorated function
    sleep     a step, a short sleep that the new code has removed, a long sleep, and another step
    wait_for  a step under asyncio.wait_for, and a step that acts on the result or the timeout
    race      a step against another step or a sleep, and a step that acts on the winner
    block     code that blocks the event loop, if possible while calls of other runs are in flight
"""

from __future__ import annotations

import dataclasses
import datetime
import decimal
import enum
import itertools
import pathlib
import random
import uuid
from collections.abc import Iterator
from typing import Any

SECRET = "sk-live-4f9a8b7c6d5e4f3a2b1c"
TIMEOUT = 0.5  # seconds, for steps with a timeout
SHORT_SLEEP, LONG_SLEEP = 0.4, 1.5  # seconds; only the old code has the short sleep

Node = dict[str, Any]


class Color(enum.Enum):
    RED = 1


@dataclasses.dataclass(frozen=True)
class Line:
    price: decimal.Decimal
    sizes: tuple[int, ...]


class Declined(Exception):
    def __init__(self, receipt: int, *, key: str) -> None:
        super().__init__(f"receipt {receipt} with {key}")
        self.receipt = receipt


VALUES = [
    None,
    "half \ud83d",
    b"\xff\x00",
    float("inf"),
    {3},
    {1: Color.RED},
    uuid.UUID(int=7),
    pathlib.Path("a/b"),
    datetime.datetime(2026, 1, 2, tzinfo=datetime.UTC),
    Line(decimal.Decimal("9.90"), (1, 2)),
    "long " * 20_000,
]


def generate(
    rng: random.Random, is_async: bool, numbers: Iterator[int] | None = None, depth: int = 0
) -> list[Node]:
    """Return a random program."""
    numbers = numbers or itertools.count()
    weights = {
        "step": 10,
        "question": 3,
        "twins": 1,
        "branches": 4 * (depth < 2),
        "sleep": 2 * (depth == 0),
    }
    weights |= {"wait_for": 3, "race": 4, "block": 2 * (depth == 0)} if is_async else {}
    program = []
    for kind in rng.choices(
        list(weights), list(weights.values()), k=rng.randint(1, 2) if depth else rng.randint(3, 5)
    ):
        node: Node = {"kind": kind, "key": f"s{next(numbers)}"}
        if kind == "branches":
            node["branches"] = [
                generate(rng, is_async, numbers, depth + 1) for _ in range(rng.randint(2, 3))
            ]
        elif kind in ("question", "twins"):
            node["times"] = rng.choice([1, 2] if kind == "question" else [2, 3])
        elif kind == "wait_for":
            node["seconds"] = rng.choice([0.02, 0.15, 0.5])
        elif kind == "race":
            node |= {
                "sleep": rng.choice([None, None, 0.1, 3600]),
                "awaits_loser": rng.random() < 0.5,
            }
        elif kind == "step":
            once = rng.random() < 0.35
            node["policy"] = {
                "once": once,
                "retries": rng.choice([None, 0, 2]),
                "timeout": rng.choice([None, None, TIMEOUT]),
            }
            node["handler"] = (
                (generate(rng, is_async, numbers, 2) if depth < 2 else [])
                if rng.random() < 0.7
                else None
            )
            node["times"] = 1 if once or node["handler"] else rng.choice([1, 1, 2])
            node["decorated"] = rng.random() < 0.4
        node["client"] = (
            rng.choice(["blocking", "thread", "pool", "pool"]) if is_async else "blocking"
        )
        program.append(node)
    return program


def keys_of(node: Node) -> list[str]:
    """Return the keys of the repetitions of a step or a question."""
    return [node["key"], f"{node['key']} #2"][: node["times"]]


def show(outcome: object) -> str:
    """Return a value or an error as text that can be compared across processes."""
    if isinstance(outcome, BaseException):
        return f"{type(outcome).__name__}: {outcome}" + (
            f" ({outcome.receipt})" if isinstance(outcome, Declined) else ""
        )
    return ascii(outcome)[:200]
