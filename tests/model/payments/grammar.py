# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Generates the plans of crews that pay each other."""

from __future__ import annotations

import random
from typing import Any

from model.payments.audit import TOO_MUCH
from model.plans import Plan

OPTIONAL = {"stops", "back", "c", "served", "stored"}
LANGUAGES = ["python", "go", "typescript"]
KINDS = ["burst", "careless", "spoil", "deploy", "cut", "rollback"]
POINTS = ["decided", "saved", "asked", "paid", "booked"]
FAULTS = ["fail", "kill", "kill_payee", "cut", "rollback"]


def generate(rng: random.Random) -> Plan:
    members = {name: rng.choice(LANGUAGES) for name in "abc"[: rng.randint(2, 3)]}
    kinds = ["pay", "pay", *rng.sample(KINDS, rng.randint(1, 4))]
    faults = rng.sample(FAULTS, rng.randint(1, 4))

    def transfer() -> dict[str, Any]:
        payer, payee = rng.sample(list(members), 2)
        return {"by": payer, "to": payee, "amount": rng.randint(1, 9)}

    def order() -> dict[str, Any]:
        points = rng.choices(POINTS, k=rng.randint(0, 2))
        made = {**transfer(), "stops": [{"at": at, "then": rng.choice(faults)} for at in points]}
        return {**made, "amount": TOO_MUCH} if rng.random() < 0.15 else made

    def event(kind: str) -> dict[str, Any]:
        match kind:
            case "pay":
                return {"orders": [order() for _ in range(rng.randint(1, 4))]}
            case "burst":
                return {**transfer(), "count": rng.randint(2, 8)}
            case "careless" | "spoil":
                return transfer()
            case "deploy":
                return {"by": rng.choice(list(members))}
            case "rollback":
                return {"back": rng.randint(0, 2)}
        return {}

    chosen = rng.choices(kinds, k=rng.randint(4, 8))
    events = [{"kind": kind, **event(kind)} for kind in chosen]
    # A served member cannot keep a spoiled state, because each claim checks it.
    spoilers = {each["by"] for each in events if each["kind"] == "spoil"}
    served = [name for name in members if name not in spoilers and rng.random() < 0.5]
    stored = [name for name in members if rng.random() < 0.3]
    return {"members": members, "served": served, "stored": stored, "events": events}


def sources(_: Plan) -> dict[str, str]:
    """Return no files, because the workers get each job from the world."""
    return {}
