# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Generates programs for durable runs, and interprets them in a sync and in an async workflow.

Each call of a step's function notes the path that its span must have in the trace.
"""

from __future__ import annotations

import asyncio
import concurrent.futures
import itertools
import random

from span_files import PRIVATE, tracer

from hawserdb import durable

KINDS = ("step", "step", "ask", "sleep", "parallel", "nested", "call", "spawn")
LEAVES = ("step", "ask", "sleep")
calls: list[str] = []


def generate(seed):
    """Return a list of operations, which ends with a question, so that a replay passes them all."""
    rng, numbers = random.Random(seed), itertools.count()

    def operation(kinds, depth):
        kind, key = rng.choice(kinds if depth else LEAVES), f"s{seed}.{next(numbers)}"
        inner = ("step",) if kind == "parallel" else KINDS
        if kind == "nested":
            inner = (*LEAVES, "nested", "call")
        count = 0 if kind in LEAVES else rng.randint(1, 3)
        return {
            "kind": kind,
            "key": key,
            "failures": rng.choice([0, 0, 1, 2]),
            "timeout": rng.choice([None, 600]),
            "is_async": rng.random() < 0.5,
            "inner": [operation(inner, max(depth - 1, kind == "parallel")) for _ in range(count)],
        }

    return [*(operation(KINDS, 2) for _ in range(4)), {"kind": "ask", "key": f"s{seed}.last"}]


def work(op, path, value):
    calls.append(path)
    with tracer.start_as_current_span("call"):
        calls.append(f"{path} > call")
    if calls.count(path) <= op["failures"]:
        raise ConnectionError("the service is down")
    return value


async def work_async(op, path, value):
    await asyncio.sleep(0)
    return work(op, path, value)


def child_of(op, path):
    """Return the workflow and the arguments of a child."""
    workflow = awaiting if op["is_async"] else blocking
    return workflow, op["inner"], f"{path} > start {workflow.name}"


@durable.workflow
def blocking(run, program, path):
    def nested(program, path):
        calls.append(path)
        for op in program:
            perform(op, path)

    def perform(op, path):
        key, own = op["key"], f"{path} > step {op['key']}"
        match op["kind"]:
            case "step":
                run.step(key, work, op, own, PRIVATE, pause=0.001, timeout=op["timeout"])
            case "ask":
                run.ask(f"{key}?")
            case "sleep":
                run.sleep(0.001, key=key)
            case "parallel":
                with concurrent.futures.ThreadPoolExecutor() as pool:
                    list(pool.map(perform, op["inner"], itertools.repeat(path)))
            case "nested":
                run.step(key, nested, op["inner"], own)
            case "call":
                run.call(*child_of(op, path))
            case "spawn":
                run.spawn(*child_of(op, path)).result()

    for op in program:
        perform(op, path)


@durable.workflow
async def awaiting(run, program, path):
    async def nested(program, path):
        calls.append(path)
        for op in program:
            await perform(op, path)

    async def perform(op, path):
        key, own = op["key"], f"{path} > step {op['key']}"
        match op["kind"]:
            case "step":
                function = work_async if op["is_async"] else work
                await run.step(key, function, op, own, PRIVATE, pause=0.001, timeout=op["timeout"])
            case "ask":
                await run.ask(f"{key}?")
            case "sleep":
                await run.sleep(0.001, key=key)
            case "parallel":
                await asyncio.gather(*(perform(inner, path) for inner in op["inner"]))
            case "nested":
                await run.step(key, nested, op["inner"], own)
            case "call":
                await run.call(*child_of(op, path))
            case "spawn":
                await (await run.spawn(*child_of(op, path))).result()

    for op in program:
        await perform(op, path)
