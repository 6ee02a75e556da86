# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Renders a build as a Python module."""

from __future__ import annotations

import re

from model.plans import Plan
from model.served import program
from model.served.program import PREFIX, Build, Field, Op

# The templates are async. For a program with threads, render() removes the keywords.
HEAD = """\
import asyncio, dataclasses, enum, signal, threading
from hawserdb import AsyncHawser, Done, Hawser
from model.served.reporting import {attempt}, migration, ready
"""

STEP = """\
async def step(turn):
    message = None if turn.woke else await turn.receive()
    if not (turn.woke or message):
        return
    async with {attempt}(turn, message) as world:
        turn.state.log.append(world.receipt)
        if message:
            turn.answer(message, world.receipt)
        return await globals()[world.step](turn, world)
"""

MAIN = """\
async def main():
    stop = {stop}
    {handle}(signal.SIGTERM, lambda *_: stop.set())
    ready()
    await {client}().serve({options}, stop=stop)

{run}
"""


def render(plan: Plan, build: Build) -> dict[str, str]:
    """Return the module of a build."""
    options = (
        f"{PREFIX!r}, step, start=State(), concurrency={program.slots(plan)}, "
        f"ttl={program.ttl(plan)}, grace={program.GRACE}"
    )
    if build.schema:
        migrations = ", ".join(
            f"{schema!r}: migration({moves})" for schema, moves in build.migrations.items()
        )
        options += f", schema={build.schema!r}, migrations={{{migrations}}}"
    words = {
        "attempt": "Attempt",
        "stop": "threading.Event()",
        "handle": "signal.signal",
        "client": "Hawser",
        "run": "main()",
    }
    if plan.get("async"):
        words = {
            "attempt": "AsyncAttempt",
            "stop": "asyncio.Event()",
            "client": "AsyncHawser",
            "run": "asyncio.run(main())",
        }
        words["handle"] = "asyncio.get_running_loop().add_signal_handler"
    parts = [HEAD.format(**words), *_types(build.fields)]
    for name, ops in build.steps.items():
        lines = [line for op in ops for line in _guarded(op)] or ["pass"]
        parts.append(
            f"async def {name}(turn, world):\n" + "".join(f"    {line}\n" for line in lines)
        )
    text = "\n".join([*parts, STEP.format(**words), MAIN.format(options=options, **words)])
    return {"app.py": text if plan.get("async") else re.sub(r"\b(async|await) ", "", text)}


def _class(path: str) -> str:
    return path.rpartition(".")[2].title() or "State"


def _types(fields: list[Field]) -> list[str]:
    enums = [field for field in fields if field.type == "enum"]
    types = [
        (
            f"{_class(f.path)} = enum.Enum({_class(f.path)!r}, "
            f"{ {value: value for value in f.values} })\n"
        )
        for f in enums
    ]
    for path, members in program.records(fields).items():
        lines = [f"{name}: {_declaration(member)}" for name, member in members.items()]
        lines += [] if path else ["log: list[int] = dataclasses.field(default_factory=list)"]
        types.append(
            f"@dataclasses.dataclass\nclass {_class(path)}:\n"
            + "".join(f"    {line}\n" for line in lines)
        )
    return types


def _declaration(member: Field | str) -> str:
    if isinstance(member, str):
        return f"{_class(member)} = dataclasses.field(default_factory={_class(member)})"
    return {
        "number": "int = 0",
        "text": "str = ''",
        "enum": f"{_class(member.path)} = {_class(member.path)}.v0",
        "list": "list[int] = dataclasses.field(default_factory=list)",
    }[member.type]


def _guarded(op: Op) -> list[str]:
    return (
        [f"if world.agent in {op['only']}:", *(f"    {line}" for line in _lines(op))]
        if "only" in op
        else _lines(op)
    )


def _lines(op: Op) -> list[str]:
    kind, index = op["kind"], op.get("index")
    if kind == "set":
        values = {"number": "world.receipt", "text": "world.cause", "list": "[world.receipt]"}
        return [
            (
                f"turn.state.{op['path']} = "
                f"{values.get(op['type']) or _class(op['path']) + '.' + op['value']}"
            )
        ]
    if kind == "sleep":
        seconds = 60 * op["minutes"]
        return [
            f"turn.sleep_until(world.now + {seconds})"
            if op.get("absolute")
            else f"turn.sleep_for({seconds})"
        ]
    if kind == "send":
        return [
            f"turn.send('{PREFIX}/{op['to']}', world.message({index}, {op['step']!r}), create=True)"
        ]
    if kind == "ask":
        return [
            f"await world.report('ask', {index}, {op['to']!r})",
            (
                f"answer = await turn.ask('{PREFIX}/{op['to']}', world.message({index}, "
                f"{op['step']!r}))"
            ),
            f"await world.report('answer', {index}, answer.json())",
        ]
    if kind == "effect":
        return [
            (
                f"result = await turn.effect(world.id({index}), world.report, 'effect', {index}, "
                "on_unknown='retry')"
            ),
            f"await world.report('result', {index}, result)",
        ]
    return {
        "clear": ["turn.sleep_until(None)"],
        "stream": [f"await turn.stream(f'{{world.receipt}}.{index}')"],
        "fail": [
            f"if await world.report('fail', {index}):",
            "    raise RuntimeError('the plan fails this attempt')",
        ],
        "finish": ["return Done"],
    }[kind]
