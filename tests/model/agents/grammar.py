# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Generates plans. An absent key means the simplest behaviour.

A plan has a framework, the versions of its approval rules, and runs, which are played one after the
other.

    version  maps a tool to its rule; a tool without a rule needs no approval
    run      its script, and a list of changes for each of its stops; a stop is a question or a kill
    script   the turns of the model, each a list of parallel calls
    call     its id, tool and amount; the person's answers; and whether it kills its worker
    change   a deploy of a version, or a new budget
"""

from __future__ import annotations

import itertools
import random
from collections.abc import Iterator
from typing import Any

from model.plans import Plan

OPTIONAL = {
    "stream",
    "handoff",
    "twice",
    "sync",
    "kill",
    "kill_model",
    "budget",
    "deploy",
    "refund",
    "transfer",
    "delegate",
    "auto",
}
BUDGETS = (0, 500, 1000)  # every amount is between the first and the last
# The rule "list" asks about all calls of its tool while the budget is below this amount.
LIST_AMOUNT = 500

# A rule "always" asks about every call, and the other rules ask about amounts above the budget.
RULES = {
    "openai": ("always", "function"),
    "pydantic_ai": ("always", "tool", "toolset", "validator"),
    "langchain": ("always", "list"),
}

APP = """\
from hawserdb import durable
from model.agents import {framework}_agent as agent

RULES = {rules!r}


@durable.workflow(name="app:shop")
async def shop(run, script):
    return [await agent.converse(run, RULES, script), await run.ask("Good?")]
"""
SYNC_APP = """

@durable.workflow(name="app:shop_sync")
def shop_sync(run, script):
    return [agent.converse_sync(run, RULES, script), run.ask("Good?")]
"""


def sources(plan: Plan) -> dict[str, str]:
    text = APP + SYNC_APP if plan["framework"] == "langchain" else APP
    return {
        f"v{n}/app.py": text.format(framework=plan["framework"], rules=rules)
        for n, rules in enumerate(plan["versions"])
    }


def generate(rng: random.Random) -> Plan:
    framework = rng.choice(sorted(RULES))
    plan: Plan = {"framework": framework, "versions": [_version(rng, framework, 0.9)]}
    plan["versions"] += [_version(rng, framework, 0.5) for _ in range(2)]
    if framework == "openai":  # the kind of a tool stays the same in all versions
        plan["kinds"] = {"transfer": rng.choice(["function", "mcp", "shell", "custom"])}
    plan["runs"] = [_run(rng, framework) for _ in range(4)]
    return plan


def _version(rng: random.Random, framework: str, density: float) -> dict[str, Any]:
    rules: dict[str, Any] = {
        tool: rng.choice(RULES[framework])
        for tool in ("refund", "transfer")
        if rng.random() < density
    }
    if rng.random() < 0.3:
        rules["delegate"] = "always"
    if framework != "langchain" and density < 0.9 and rng.random() < 0.2:
        rules["auto"] = True  # code approves every call that it can
    return rules


def _run(rng: random.Random, framework: str) -> dict[str, Any]:
    shape = rng.choice(["plain", "plain", "nested", "twice"])
    kills = rng.choice([0, 0, 0.25])
    script: dict[str, Any] = {
        "turns": _turns(rng, itertools.count(1), kills, is_nested=shape == "nested")
    }
    features = {
        "stream": 0.3,
        "handoff": 0.3 * (framework == "openai"),
        "sync": 0.5 * (framework == "langchain"),
    }
    script |= {name: True for name, share in features.items() if rng.random() < share}
    if shape == "twice":  # the second conversation reuses the ids and arguments of the first
        script["twice"] = True
    if rng.random() < kills:
        script["kill_model"] = rng.randrange(len(script["turns"]) + 1)
    share = rng.choice([0, 0.5, 0.9, 0.9])
    stops = [_change(rng) if rng.random() < share else {} for _ in range(8)]
    return {"script": script, "start": _change(rng) if rng.random() < 0.3 else {}, "stops": stops}


def _turns(
    rng: random.Random, numbers: Iterator[int], kills: float, *, is_nested: bool
) -> list[list[dict[str, Any]]]:
    def call() -> dict[str, Any]:
        number = next(numbers)
        made: dict[str, Any] = {
            "id": f"c{number}",
            "answers": [rng.choice(["yes", "no"]) for _ in range(2)],
        }
        if is_nested and rng.random() < 0.4:
            return made | {
                "tool": "delegate",
                "turns": _turns(rng, numbers, kills, is_nested=False),
            }
        made |= {
            "tool": rng.choice(["refund", "transfer"]),
            "amount": rng.choice([100, 600]) + number,
        }
        return made | ({"kill": True} if rng.random() < kills else {})

    return [[call() for _ in range(rng.choice([1, 2, 3]))] for _ in range(rng.choice([1, 1, 2]))]


def _change(rng: random.Random) -> dict[str, int]:
    return {"deploy": rng.randrange(3)} if rng.random() < 0.6 else {"budget": rng.choice(BUDGETS)}
