# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Generates programs that take a size n, and renders their source.

A program is a sequence of parts. Most parts have n operations. A run leaves its worker at each
question and each long sleep, and is replayed afterwards, so n of them in one run are quadratic by
design. A part therefore has either one such wait, or n children with one each.
"""

from __future__ import annotations

import random
from typing import Any

from model.plans import Plan

OPTIONAL = frozenset({"async", "streams", "one_by_one", "gathered", "wait"})
HOUR = 3600

HEAD = f"""\
import asyncio

from hawserdb import durable
from model import clients

gate = durable.Limit(1, name="gate")
operations, reported = [], set()


def counted(value):
    operations.append(None)
    return value


def report(*place):
    if place not in reported:
        reported.add(place)
        clients.send({{"passed": place, "operations": len(operations)}})


async def reporting(awaitable, *place):
    await counted(awaitable)
    report(*place)


def hold(*place):
    clients.send({{"holds": place}})


async def hold_async(*place):
    await clients.POOL.send({{"holds": place}})


@durable.workflow(name="blocker", limit=gate)
def blocker(run, *place):
    run.step("hold", hold, *place)


@durable.workflow(name="child")
def child(run, wait, *place):
    report(*place, "child", run.id)
    if wait == "sleep":
        counted(run.sleep({HOUR}))
    elif wait == "ask":
        counted(run.ask("Continue?"))
    else:
        counted(run.step("hold", hold, *place))


@durable.workflow(name="main", limit=gate)
"""


def generate(rng: random.Random) -> Plan:
    plan: Plan = {"async": True} if rng.random() < 0.6 else {}
    kinds = [
        "steps",
        "sleeps",
        "stream",
        "pause",
        "messages",
        "children",
        "children",
        "children",
        *["gather"] * 2 * len(plan),
    ]
    parts = [_part(rng, kind) for kind in rng.choices(kinds, k=rng.choice([1, 1, 2, 3]))]
    # A larger size shows growth that fixed costs hide.
    is_quick = len(parts) == 1 and "one_by_one" not in parts[0]
    return plan | {"size": rng.choice([3, 10]) if is_quick else 3, "parts": parts}


def _part(rng: random.Random, kind: str) -> dict[str, Any]:
    options = {
        "steps": ["streams"],
        "messages": ["one_by_one"],
        "children": ["one_by_one", "gathered"],
    }.get(kind, [])
    part: dict[str, Any] = {"kind": kind} | {
        option: True for option in options if rng.random() < 0.5
    }
    # A parent polls its children whenever the clock advances.
    if kind in ("pause", "children") and rng.random() < 0.5:
        part["wait"] = "ask" if "one_by_one" in part else rng.choice(["ask", "sleep"])
    return part


def sources(plan: Plan) -> dict[str, str]:
    lines = [
        line
        for index, part in enumerate(plan["parts"])
        for line in _lines(part, index, is_async="async" in plan)
    ]
    body = "".join(f"    {line}\n" for line in [*lines, 'report(n, "end")'])
    return {"app.py": f"{HEAD}{'async ' if 'async' in plan else ''}def main(run, n):\n{body}"}


def kind_of(part: dict[str, Any], *, is_async: bool) -> str:
    """Return the kind of a part. A blocking program makes gathered steps in sequence."""
    return "steps" if part["kind"] == "gather" and not is_async else part["kind"]


def _lines(part: dict[str, Any], index: int, *, is_async: bool) -> list[str]:
    """Return the lines of a part.

    The place of an operation is the size, the index of its part, and its number.
    """
    kind, wait, place = (
        kind_of(part, is_async=is_async),
        "await " if is_async else "",
        f"n, {index}, i",
    )
    key, child = f'f"{index} {{i}}"', f'child, "{part.get("wait", "step")}", {place}'

    def each(operation: str, *more: str) -> list[str]:
        return [
            "for i in range(n):",
            f"    {wait}counted({operation})",
            *(f"    {line}" for line in more),
        ]

    def gathered(operation: str) -> list[str]:
        return [f"await asyncio.gather(*(reporting({operation}, {place}) for i in range(n)))"]

    if kind == "steps":
        stream = "run.sync.stream" if is_async else "run.stream"
        lines = each(f"run.step({key}, {stream if part.get('streams') else 'str'}, i)")
    elif kind == "sleeps":
        lines = each(f"run.sleep(0.001, key={key})")
    elif kind == "stream":
        lines = each("run.stream(i)")
    elif kind == "pause":
        lines = [
            f"{wait}counted(run.sleep({HOUR}))"
            if part.get("wait") == "sleep"
            else f'{wait}counted(run.ask("Pass {index}?"))'
        ]
    elif kind == "messages":
        lines = each("run.receive()", f"report({place})")
    elif kind == "gather":
        lines = gathered(f"run.step({key}, hold_async, {place})")
    elif is_async and part.get("gathered"):
        lines = gathered(f"run.call({child})")
    else:
        lines = [f"children = [{wait}counted(run.spawn({child})) for i in range(n)]"]
        lines += each("children[i].result()", f"report({place})")
    return [f"report(n, {index})", *lines]
