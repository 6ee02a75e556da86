# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Random programs, and the workflows that interpret them. Each call goes to the world of the test, which says how it ends."""

from __future__ import annotations

import asyncio
import concurrent.futures
import dataclasses
import datetime
import decimal
import enum
import itertools
import json
import os
import pathlib
import random
import secrets
import socket
import time
import uuid
from collections.abc import Iterator
from typing import Any

from hawserdb import durable

SECRET = "sk-live-4f9a8b7c6d5e4f3a2b1c"
TIMEOUT = 0.5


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
    datetime.datetime(2026, 1, 2, tzinfo=datetime.timezone.utc),
    Line(decimal.Decimal("9.90"), (1, 2)),
    "long " * 20_000,
]


def make(chance: random.Random, numbers: Iterator[int] | None = None, depth: int = 0) -> list[dict[str, Any]]:
    """Return a random program: a list of steps, questions and parallel programs."""
    numbers = numbers or itertools.count()
    program: list[dict[str, Any]] = []
    for _ in range(chance.randint(1, 2) if depth else chance.randint(3, 5)):
        key, kind = f"s{next(numbers)}", chance.random()
        if kind < 0.2 and depth < 2:
            program.append({"branches": [make(chance, numbers, depth + 1) for _ in range(chance.randint(2, 3))]})
        elif kind < 0.3:
            program.append({"question": key})
        else:
            once = chance.random() < 0.35
            policy = {"once": once, "retries": chance.choice([None, 0, 2]), "timeout": chance.choice([None, None, TIMEOUT])}
            handler = (make(chance, numbers, 2) if depth < 2 else []) if chance.random() < 0.7 else None
            times = 1 if once or handler else chance.choice([1, 1, 2])
            program.append({"key": key, "times": times, "policy": policy, "handler": handler, "awaits": chance.random() < 0.3})
    return program


def keys_of(node: dict[str, Any]) -> list[str]:
    """Return the keys of the records of a step in a loop."""
    return [node["key"], f"{node['key']} #2"][: node["times"]]


def show(outcome: object) -> str:
    """Return what a program can see of a value or an error."""
    if isinstance(outcome, BaseException):
        return f"{type(outcome).__name__}: {outcome}" + (f" ({outcome.receipt})" if isinstance(outcome, Declined) else "")
    return ascii(outcome)[:200]


def tell(**message: Any) -> Any:
    with socket.create_connection(("127.0.0.1", int(os.environ["WORLD"]))) as world, world.makefile() as answer:
        world.sendall(json.dumps({**message, "pid": os.getpid()}).encode() + b"\n")
        return json.loads(answer.readline())


class Interpreter:
    """One execution of a program. It tells the world every outcome that it sees."""

    def __init__(self, run: durable.Run) -> None:
        self.run, self.id = run, secrets.token_hex(8)

    def call(self, key: str, node: dict[str, Any]) -> Any:
        attempt = (self.run._execution.journal.step(key) or {}).get("began")
        order = tell(call=key, run=self.run.id, execution=self.id, attempt=attempt, node=node)
        time.sleep(order["seconds"])
        if order["end"] == "declined":
            raise Declined(order["receipt"], key=SECRET)
        if order["end"] == "broken":
            raise ConnectionResetError(f"receipt {order['receipt']}")
        return object() if order["end"] == "unkeepable" else [order["receipt"], VALUES[order["value"]]]

    def saw(self, key: str, outcome: object) -> list[str]:
        tell(saw=key, run=self.run.id, outcome=show(outcome))
        return [f"{key}={show(outcome)}"]

    def failed(self, key: str, node: dict[str, Any], error: Exception) -> list[str]:
        seen = self.saw(key, error)
        if node["handler"] is None:
            raise error
        return seen

    def block(self, program: list[dict[str, Any]]) -> list[str]:
        seen: list[str] = []
        for node in program:
            if "branches" in node:
                with concurrent.futures.ThreadPoolExecutor(3) as threads:
                    seen += itertools.chain(*threads.map(self.block, node["branches"]))
            elif "question" in node:
                seen += self.saw(node["question"], self.run.ask(f"Number for {node['question']}?"))
            for key in keys_of(node) if "key" in node else ():
                try:
                    value = self.run.step(node["key"], lambda k=key, n=node: self.call(k, n), pause=0.02, **node["policy"])
                except (Declined, OSError) as error:
                    seen += self.failed(key, node, error) + self.block(node["handler"])
                else:
                    seen += self.saw(key, value)
        return seen

    async def await_block(self, run: durable.AsyncRun, program: list[dict[str, Any]]) -> list[str]:
        seen: list[str] = []
        for node in program:
            if "branches" in node:
                seen += itertools.chain(*await asyncio.gather(*(self.await_block(run, branch) for branch in node["branches"])))
            elif "question" in node:
                seen += self.saw(node["question"], await run.ask(f"Number for {node['question']}?"))
            for key in keys_of(node) if "key" in node else ():

                def call(key: str = key, node: dict[str, Any] = node) -> Any:
                    return asyncio.to_thread(self.call, key, node) if node["awaits"] else self.call(key, node)

                try:
                    value = await run.step(node["key"], call, pause=0.02, **node["policy"])
                except (Declined, OSError) as error:
                    seen += self.failed(key, node, error) + await self.await_block(run, node["handler"])
                else:
                    seen += self.saw(key, value)
        return seen


def workflows(team: str) -> list[durable.WorkflowFunction]:
    """Return the workflows of a team of workers."""

    def blocking(run: durable.Run, program: list[dict[str, Any]]) -> list[str]:
        return Interpreter(run).block(program)

    async def awaiting(run: durable.AsyncRun, program: list[dict[str, Any]]) -> list[str]:
        return await Interpreter(run.sync).await_block(run, program)

    return [durable.workflow(function, name=f"{team}:{function.__name__}") for function in (blocking, awaiting)]


BLOCKING, AWAITING = workflows(os.environ.get("TEAM", "none"))
