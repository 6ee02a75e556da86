# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Generates plans.

A plan has ``runs``, and a run is a list of ``blocks``. A question follows each block, so that the
block is replayed. With ``deploy``, a second version of the code takes over at the first of those
questions: it renames the functions of all branches, or reverses their order. Each block has
an ``id`` and one of these kinds:

    choice   gets 0 or 1 from a ``source`` that no step records, and makes a ``use`` of the value
    replace  books in the first execution, and in a replay books only after a recorded question
    timeout  pays unless a branch gets a refusal, and in a replay ends its ``wait`` for that branch
    shares   lets threads take orders from a shared ``container``, and draw a ticket for each
    queue    lets branches take orders from a shared ``container``, and charge them with a new key
    tickets  lets branches make equal calls with different results
    collect  passes the results of threads to a step, in the order of ``as_completed``
    race     books the first result of ``as_completed``
    cache    calls a step only in the first execution
    agents   lets each branch call an agent whose tool pays. The agents may have ``equal`` prompts,
             need ``approvals``, and have a model that ``repeats`` the ids of its calls.

Only the first five kinds are not deterministic. ``host`` selects how a block starts its branches.
"""

from __future__ import annotations

import itertools
import random
from typing import Any

from model.plans import Plan

Block = dict[str, Any]

OPTIONAL = {"deploy", "equal", "approvals", "repeats", "nested", "sibling", "brief"}
UNPREDICTABLE = ("choice", "replace", "timeout", "shares", "queue")
KINDS = (*UNPREDICTABLE, "choice", "choice", "tickets", "tickets", "collect", "race", "cache")
# A plain step with its own key and arguments is missing, because its replacement equals a cache.
STYLES = ("once", "decorated", "equal", "child")
WAITS = (
    "result",
    "wait",
    "wait_for",
    "asyncio_wait",
    "event",
    "queue",
    "step",
    "sleep",
    "thread_event",
    "join",
    "queues",
    "step_timeout",
)
SOURCES = ("random", "clock", "race", "timeout", "to_thread")
USES = ("book", "book_in_task", "book_in_child", "guard", "guard_in_task", "guard_in_step")
HOSTS = ("pool", "to_thread", "tasks")
FRAMEWORKS = ("openai", "pydantic_ai", "langchain")
WIDTH = 3  # the number of branches in a block
TURNS = 2  # the number of an agent's tool calls


def generate(rng: random.Random) -> Plan:
    framework = rng.choice(FRAMEWORKS) if rng.random() < 0.4 else ""
    deploy = rng.choice(["rename", "reverse"]) * (rng.random() < 0.35)
    # Changed code may take any path, so a deploy meets only deterministic programs.
    kinds = [kind for kind in KINDS if not (deploy and kind in UNPREDICTABLE)]
    kinds += ["agents"] * (len(kinds) if framework else 0)
    numbers = itertools.count(1)

    def run() -> dict[str, Any]:
        chosen = rng.choices(kinds, k=rng.randint(1, 2))
        return {"blocks": [_block(rng, kind, next(numbers), framework) for kind in chosen]}

    plan = {"seed": rng.randrange(1000), "runs": [run() for _ in range(3 if framework else 8)]}
    return plan | ({"deploy": deploy} if deploy else {})


def _block(rng: random.Random, kind: str, number: int, framework: str) -> Block:
    block: Block = {"kind": kind, "id": f"{kind}{number}"}
    chances = {"nested": 0.2}  # the block and its question are inside of a step
    if kind == "choice":
        block |= {"source": rng.choice(SOURCES), "use": rng.choice(USES)}
    elif kind == "replace":
        block["style"] = rng.choice(STYLES)
    elif kind == "timeout":
        block["wait"] = rng.choice(WAITS)
        chances["sibling"] = 0.5  # the waiting code is a branch too
        chances["brief"] = 0.5  # the branch reaches its question soon after the timeout is due
    elif kind == "shares":
        block["host"] = rng.choice(["pool", "to_thread"])
        block["container"] = "Queue"  # the package does not notice other containers
    elif kind == "agents":
        block["framework"] = framework
        # The OpenAI Agents SDK itself rejects an id that one conversation repeats.
        chances |= {"equal": 0.5, "approvals": 0.5, "repeats": 0.5 * (framework != "openai")}
    else:
        block["host"] = rng.choice(HOSTS)
    if kind == "queue":
        block["container"] = rng.choice(["SimpleQueue", "LifoQueue", "Queue"])
    return block | {name: True for name, chance in chances.items() if rng.random() < chance}
