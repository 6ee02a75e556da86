# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Generates the jobs of naive agents, and the plans that interrupt them."""

from __future__ import annotations

import random
from typing import Any

from model.plans import Plan
from model.wallets.books import Job, Op, walk

OPTIONAL = {"stops", "served", "from", "effect", "client", "copies", "cards", "withdraw"}
LANGUAGES = ["python", "go", "typescript"]
FEATURES = [
    *("twice", "effect", "client", "others", "cards", "fee", "keep", "hold"),
    *("save", "ask", "request"),
]
FAULTS = ["fail", "kill", "evict", "deposit", "fork"]
CARD_CHANGES = ["edit", "copy", "rotate"]
# Amounts are multiples of UNIT, and the fees of a step add up to less. So a step never writes the
# very balance that a commit has written, which no runner can tell from leaving it unchanged.
UNIT = 1000


class Jobs:
    """Generates jobs with a subset of FEATURES."""

    def __init__(self, rng: random.Random, names: list[str], features: list[str]) -> None:
        self._rng = rng
        self._names = names
        self._features = features

    def job(self, by: str) -> Job:
        ops: list[Op] = []
        for _ in range(self._rng.randint(1, 3)):
            if ops and self._has("save"):
                ops.append({"kind": "save"})
            if self._has("request"):
                ops.append(self._request(by))
            ops += self._held(by)
        return {"by": by, "ops": ops}

    def _request(self, by: str) -> Op:
        to = self._rng.choice([name for name in self._names if name != by])
        op: Op = {"kind": "request", "to": to}
        if self._rng.random() < 0.3:
            op["withdraw"] = True
        return op

    def _has(self, feature: str, chance: float = 0.3) -> bool:
        return feature in self._features and self._rng.random() < chance

    def _held(self, by: str) -> list[Op]:
        ops = self._charged(by)
        if self._has("hold"):
            part = self._rng.choice(["current", "cards", "pages"])
            return [{"kind": "hold", "part": part, "ops": ops}]
        return ops

    def _charged(self, by: str) -> list[Op]:
        ops, fee = self._waits(by), self._rng.randint(1, 9)
        if self._has("keep"):
            return [{"kind": "keep", "fee": fee, "ops": ops}]
        if self._has("fee"):
            ops.insert(self._rng.randint(0, len(ops)), {"kind": "fee", "fee": fee})
        return ops

    def _waits(self, by: str) -> list[Op]:
        later = [name for name in self._names if name > by]  # a cycle of questions would block
        if later and self._has("ask"):
            return [
                {"kind": "ask", "to": self._rng.choice(later), "copies": self._rng.randint(1, 3)}
            ]
        if self._rng.random() < 0.3:
            return [{"kind": "think"}]
        payment = self._payment(by)
        return [payment, dict(payment)] if self._has("twice") else [payment]

    def _payment(self, by: str) -> Op:
        others = self._rng.sample([name for name in self._names if name != by], 2)
        op = {"kind": "pay", "to": others[0], "amount": UNIT * self._rng.randint(1, 2)}
        if self._has("others"):
            op["from"] = others[1]
        if self._has("cards", 0.6):
            op["cards"] = self._rng.choice(CARD_CHANGES)
        if self._has("effect"):
            op["effect"] = True
        if self._has("client"):
            op["client"] = True
            if self._has("twice"):
                op["copies"] = 2
        return op


def generate(rng: random.Random) -> Plan:
    members = {name: rng.choice(LANGUAGES) for name in "abc"}
    features = rng.sample(FEATURES, rng.randint(3, len(FEATURES)))
    faults = rng.sample(FAULTS, rng.randint(1, 4))
    return {
        "members": members,
        "served": [name for name in members if rng.random() < 0.5],
        "rounds": [_round(rng, list(members), features, faults) for _ in range(rng.randint(2, 4))],
    }


def _round(
    rng: random.Random, names: list[str], features: list[str], faults: list[str]
) -> dict[str, Any]:
    is_undone = rng.random() < 0.25
    if is_undone:
        # A rollback undoes neither the record of an effect nor a fork, and repeats no deposit.
        features = [name for name in features if name != "effect"]
        faults = [name for name in faults if name not in ("deposit", "fork")]
        faults += ["cut", "rollback"]
    jobs = Jobs(rng, names, features)
    made = [jobs.job(rng.choice(names)) for _ in range(rng.randint(1, 4))]
    for op in (op for job in made for op in walk(job["ops"])):
        if rng.random() < 0.4:
            op["stops"] = [_stop(rng, op, rng.choice(faults)) for _ in range(rng.randint(1, 2))]
    return {"jobs": made}


def _stop(rng: random.Random, op: Op, fault: str) -> dict[str, str]:
    points = ["after"]
    if op["kind"] == "think" or "effect" in op:
        points.append("inside")
    if op["kind"] == "pay":
        points.append("vote")
    if fault != "deposit":
        return {"at": rng.choice(points), "then": fault}
    if op["kind"] != "think":  # only a waiting step votes for the deposit
        return {"at": "after", "then": "fail"}
    return {"at": "inside", "then": fault, "cards": rng.choice(CARD_CHANGES)}


def sources(_: Plan) -> dict[str, str]:
    """Return no files, because the workers get each job in a message."""
    return {}
