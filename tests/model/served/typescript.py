# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Renders a build as a module that uses the TypeScript package.

It has no type annotations, so it needs no compiler.
"""

from __future__ import annotations

import json

from model.plans import Plan
from model.served import program
from model.served.program import PREFIX, Build, Field, Op

HEAD = """\
import { done, Hawser } from "hawserdb";
import { attempt, migration, oneOf, ready } from "../reporting.mjs";
"""

MAIN = """\
async function step(turn) {
  const message = turn.woke ? undefined : await turn.receive();
  if (!turn.woke && !message) return;
  return attempt(turn, message, (world) => {
    turn.state.log.push(world.receipt);
    if (message) turn.answer(message, world.receipt);
    return steps[world.step](turn, world);
  });
}

const stop = new AbortController();
process.on("SIGTERM", () => stop.abort());
await ready();
await new Hawser().serve("%s", step, { start: parse({}), parse, %s, signal: stop.signal });
process.exit(0); // the world may still hold a step that has lost its agent
"""


def render(plan: Plan, build: Build) -> dict[str, str]:
    """Return the module of a build."""
    options = (
        f"concurrency: {program.slots(plan)}, ttl: {1000 * program.ttl(plan)}, grace: "
        f"{1000 * program.GRACE}"
    )
    if build.schema:
        migrations = ", ".join(
            f'"{schema}": migration({json.dumps(moves)})'
            for schema, moves in build.migrations.items()
        )
        options += f', schema: "{build.schema}", migrations: {{ {migrations} }}'
    parse = _parser(program.records(build.fields), "", "  ")
    parts = [
        HEAD,
        (
            "// As a zod schema does, parse fills in defaults, drops unknown keys, "
            "and rejects unknown values of an enum."
        ),
        f"const parse = (state) => ({{\n{parse}  log: state.log ?? [],\n}});\n",
        "const steps = {",
    ]
    for name, ops in build.steps.items():
        parts += [
            f"  async {name}(turn, world) {{",
            *(f"    {line}" for op in ops for line in _guarded(op)),
            "  },",
        ]
    return {"app.mjs": "\n".join([*parts, "};\n", MAIN % (PREFIX, options)])}


def _parser(records: dict[str, dict[str, Field | str]], path: str, indent: str) -> str:
    """Return the properties of a record's object literal."""
    text = ""
    for name, member in records[path].items():
        if isinstance(member, str):
            value = f"{{\n{_parser(records, member, indent + '  ')}{indent}}}"
        else:
            stored = "state." + member.path.replace(".", "?.")
            default = {"number": "0", "text": '""', "list": "[]"}.get(member.type)
            value = (
                f"{stored} ?? {default}"
                if default
                else f"oneOf({json.dumps(member.values)}, {stored})"
            )
        text += f"{indent}{name}: {value},\n"
    return text


def _guarded(op: Op) -> list[str]:
    if "only" not in op:
        return _lines(op)
    return [
        f"if ({json.dumps(op['only'])}.includes(world.agent)) {{",
        *(f"  {line}" for line in _lines(op)),
        "}",
    ]


def _lines(op: Op) -> list[str]:
    kind, index = op["kind"], op.get("index")
    if kind == "set":
        values = {
            "number": "world.receipt",
            "text": "world.cause",
            "list": "[world.receipt]",
            "enum": json.dumps(op["value"]),
        }
        return [f"turn.state.{op['path']} = {values[op['type']]};"]
    if kind == "sleep":
        ms = 60_000 * op["minutes"]
        return [
            f"turn.sleepUntil(1000 * world.now + {ms});"
            if op.get("absolute")
            else f"turn.sleepFor({ms});"
        ]
    if kind in ("send", "ask"):
        arguments = f'"{PREFIX}/{op["to"]}", world.message({index}, "{op["step"]}")'
        if kind == "send":
            return [f"turn.send({arguments}, {{ create: true }});"]
        return [
            f'await world.report("ask", {index}, "{op["to"]}");',
            f'await world.report("answer", {index}, (await turn.ask({arguments})).json());',
        ]
    if kind == "effect":
        effect = (
            f'turn.effect(world.id({index}), () => world.report("effect", {index}), {{ onUnknown: '
            f'"retry" }})'
        )
        return [f'await world.report("result", {index}, await {effect});']
    return {
        "clear": ["turn.sleepUntil(null);"],
        "stream": [f"await turn.stream(`${{world.receipt}}.{index}`);"],
        "fail": [
            (
                'if (await world.report("fail", '
                f'{index})) throw new Error("the plan fails this attempt");'
            )
        ],
        "finish": ["return done;"],
    }[kind]
