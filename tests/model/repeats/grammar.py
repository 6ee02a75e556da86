# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Generates orders, and the commands that interrupt them. README.md describes the keys."""

from __future__ import annotations

import itertools
import json
import random
from typing import Any

from model.plans import Plan

Event = dict[str, Any]

OPTIONAL = (
    *("api", "back", "by_prefix", "by_time", "copy", "delayed", "forward", "hurried"),
    *("killed", "old_version", "once", "pick", "plain", "purge", "question", "spawn"),
)
PREFIXES = {
    "run": ["runs"],
    "desk": ["desk"],
    "thread": ["server", "langgraph"],
    "transfer": ["bank"],
    "note": ["notes"],
}
WAYS = ("restore", "copy", "rollback", "cut", "undelete", "delete", "erase", "lose")
MAX_DEPTH = 2  # of child runs


def generate(rng: random.Random) -> Plan:
    return {"events": _Generator(rng).events()}


def sources(plan: Plan) -> dict[str, str]:
    if not has(plan, "thread"):
        return {}
    return {
        "shop.py": "from model.repeats.graph import graph\n",
        "langgraph.json": json.dumps({"graphs": {"shop": "./shop.py:graph"}}),
    }


def has(plan: Plan, kind: str) -> bool:
    return any(event["kind"] == kind for event in plan["events"])


class _Generator:
    def __init__(self, rng: random.Random) -> None:
        self._rng = rng
        self._ids = (f"o{number}" for number in itertools.count(1))
        self._kinds = rng.choices(list(PREFIXES), [6, 5, 2, 2, 1], k=rng.choice([1, 1, 2, 3]))
        self._ways = rng.sample(WAYS, rng.choice([1, 2, 3, len(WAYS)]))
        self._faults = [kind for kind in ("hold", "kill", "stop", "restart") if rng.random() < 0.4]

    def events(self) -> list[Event]:
        events: list[Event] = []
        for _ in range(self._rng.randint(1, 3)):
            events += [*self._work(), self._order()]
            prefixes = PREFIXES[events[-1]["kind"]]
            events += [*self._work(), {"kind": "mark"}, *self._work()]
            if self._rng.random() < 0.6:
                events.append({"kind": "drain"})
            for _ in range(self._rng.randint(1, 2)):
                events += self._commands(self._rng.choice(prefixes))
        return events

    def _flags(self, **chances: float) -> Event:
        return {name: True for name, chance in chances.items() if self._rng.random() < chance}

    def _work(self) -> list[Event]:
        choices = ["order", "order", "advance", "answer", *self._faults]
        kinds = self._rng.choices(choices, k=self._rng.randint(0, 2))
        return [self._order() if kind == "order" else {"kind": kind} for kind in kinds]

    def _order(self) -> Event:
        kind = self._rng.choice(self._kinds)
        order = {"kind": kind, "id": next(self._ids)}
        if kind == "run":
            return order | {"steps": self._steps(0)}
        chances = {
            "desk": {"delayed": 0.6, "forward": 0.3, "plain": 0.2},
            "thread": {"delayed": 0.3, "question": 0.5},
        }
        return order | {"to": self._rng.choice("aab")} | self._flags(**chances.get(kind, {}))

    def _steps(self, depth: int) -> list[Event]:
        kinds = ["pay", "sleep", "ask", "receive", *["child"] * (MAX_DEPTH - depth)]
        steps = []
        for kind in [*self._rng.choices(kinds, k=self._rng.randint(1, 2)), "pay"]:
            step: Event = {"kind": kind, "id": next(self._ids)}
            if kind == "pay":
                step |= self._flags(once=0.5)
            if kind == "child":
                step |= {"steps": self._steps(depth + 1)} | self._flags(spawn=0.4)
            steps.append(step)
        return steps

    def _commands(self, prefix: str) -> list[Event]:
        """Return a command that goes back, and sometimes the loss that precedes it."""
        rng = self._rng
        target = {"prefix": prefix, "pick": rng.choice([0, rng.randrange(6)])}

        def command(kind: str, **chances: float) -> Event:
            return {"kind": kind, **target, **self._flags(**chances)}

        back = {"back": rng.choice([0, 0, 0, 1, 2])} | self._flags(hurried=0.15)
        restore = back | command(
            "restore", by_prefix=0.5, by_time=0.25, old_version=0.2, copy=0.1, killed=0.15
        )
        delete = command("delete", by_prefix=0.6)
        erase = command("delete", by_prefix=0.2, api=0.5) | {"purge": True}
        undelete = command("undelete", by_prefix=0.5, api=0.3, killed=0.15)
        events = {
            "restore": [restore],
            "copy": [restore | {"copy": True}],
            "rollback": [back | command("rollback", by_time=0.3, old_version=0.5)],
            "cut": [back | command("rollback_cut", by_prefix=0.5)],
            "undelete": [delete, undelete],
            "delete": [delete, restore],
            "erase": [erase, restore],
            "lose": [{"kind": rng.choice(["lose", "restore_all"])}, restore],
        }[rng.choice(self._ways)]
        if prefix == "bank" and rng.random() < 0.3:
            events.append({"kind": "permit"})
        return events
