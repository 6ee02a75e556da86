# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Generates the plans of crews."""

from __future__ import annotations

import itertools
import random
from typing import Any

from model.crews.program import MEMBERS, Task, twin
from model.plans import Plan

Event = dict[str, Any]

OPTIONAL = (
    "language", "run", "finishes", "keep_last", "key", "first", "without", "linger",
    "back", "by_time", "as_twin", "purge", "then",
)  # fmt: skip

# The weights of events. These events must not change the crew's result.
TRANSPARENT = {
    "cut": 4, "rollback_cut": 6, "delete_cut": 0.5, "takeover": 1, "advance": 4,
    "pin": 3, "backup": 2, "restore_all": 1,
}  # fmt: skip
DISTURBING = {
    "send": 4, "rollback": 4, "fork": 2, "delete": 4, "undelete": 4, "restore": 4, "expire": 2,
}  # fmt: skip
# A plan with one of these themes has its events, and one other kind.
THEMES = {
    "trash": ["delete", "undelete", "expire", "advance", "restore", "fork"],
    "versions": ["pin", "advance", "rollback", "backup", "restore"],
}
NEEDS = {
    "rollback_cut": "cut",
    "delete_cut": "cut",
    "restore": "backup",
    "restore_all": "backup",
    "undelete": "delete",
}
MAX_DEPTH = 2


def generate(rng: random.Random) -> Plan:
    """Return a plan with a random subset of the features."""
    return _Generator(rng).plan()


def sources(_: Plan) -> dict[str, str]:
    """Return no files, because the workers get each instruction from the world."""
    return {}


class _Generator:
    def __init__(self, rng: random.Random) -> None:
        self.rng = rng
        self.ids = itertools.count(1)
        self.members = MEMBERS[: rng.randint(2, len(MEMBERS))]
        self.operations = self.subset(["effect", "send", "ask", "ask", "sleep"]) or ["effect"]
        [self.theme] = rng.choices(["closed", "mixed", "trash", "versions"], [25, 45, 15, 15])
        self.is_closed = self.theme == "closed"
        self.hours = rng.choice([[0], [1, 2], [0, 2, 30, 160]])
        if self.theme == "versions":
            self.hours = [0]  # in 0.5.0, --at rejects the times of an advanced clock
        # Faults need several events on one agent, so the operator prefers one member.
        self.targets = [*self.members, *rng.choice(self.members) * 6]

    def subset(self, items: list[str]) -> list[str]:
        return [item for item in items if self.rng.random() < 0.5]

    def maybe(self, chance: float, **keys: object) -> dict[str, object]:
        return keys if self.rng.random() < chance else {}

    def plan(self) -> Plan:
        rng = self.rng
        languages = rng.choices(["python", "go", "typescript"], k=rng.randint(1, 3))
        members = {
            name: {
                "language": rng.choice(languages),
                **self.maybe(0.2, run=True),
                **self.maybe(0.3, finishes=True),
            }
            for name in self.members
        }
        return {
            "members": members,
            **self.maybe(0.8, keep_last=rng.randint(1, 3)),
            "tasks": [self.task(name) for name in ["a", *rng.choices(self.members, k=2)]],
            "events": self.events(),
        }

    def task(self, to: str, depth: int = 0) -> Task:
        task: Task = {"id": f"t{next(self.ids)}", "to": to, "do": []}
        # An agent asks only later members, so questions never form a cycle.
        recipients = {"send": self.members, "ask": self.members.partition(to[0])[2]}
        for kind in self.rng.choices(self.operations, k=self.rng.randint(1, 3 - depth)):
            if kind == "effect":
                key = f"order-{self.rng.randrange(3)}"
                task["do"].append({"kind": kind, **self.maybe(0.4, key=key)})
            elif kind == "sleep":
                task["do"].append({"kind": kind})
            elif depth < MAX_DEPTH and recipients[kind]:
                inner = self.task(self.rng.choice(recipients[kind]), depth + 1)
                task["do"].append({"kind": kind, "task": inner})
        return task

    def events(self) -> list[Event]:
        rng = self.rng
        weights = TRANSPARENT if self.is_closed else TRANSPARENT | DISTURBING
        kinds = list(dict.fromkeys([*self.subset(list(weights)), "advance"]))
        if self.is_closed:
            kinds.append("rollback_cut")
        elif self.theme in THEMES:
            kinds = [*THEMES[self.theme], rng.choice(kinds)]
        events: list[Event] = []
        for kind in rng.choices(kinds, [weights[kind] for kind in kinds], k=rng.randint(6, 18)):
            if kind in NEEDS and all(event["kind"] != NEEDS[kind] for event in events):
                events += [*self.work(), self.event(NEEDS[kind])]
            events += [*self.work(), self.event(kind)]
        return events

    def work(self) -> list[Event]:
        moves = self.rng.choice([0, 0, 1, 2, 3, 5, 8])
        return [{"kind": "work", "moves": moves, "first": self.rng.randrange(6)}] if moves else []

    def event(self, kind: str) -> Event:
        rng = self.rng
        agent = rng.choice(self.targets)
        back = self.maybe(0.6, back=rng.randint(1, 5))
        version = {"agent": agent, **back, **self.maybe(0.6, by_time=True)}
        keys: dict[str, object] = {}
        match kind:
            case "cut" if not self.is_closed:
                keys = self.maybe(0.3, without=rng.choice(self.members))
            case "rollback_cut":
                keys = back | self.maybe(0.3, linger=True)
            case "delete_cut":
                keys = back
            case "advance":
                keys = {"hours": rng.choice(self.hours)}
            case "takeover" | "pin" | "undelete":
                keys = {"agent": agent}
            case "send":
                keys = {"then": self.task(agent, 1)}
            case "rollback":
                keys = version
            case "delete":
                keys = {"agent": agent, **self.maybe(0.1, purge=True)}
                keys |= self.maybe(0.5, then=self.task(agent, 1))
            case "fork":
                keys = {"agent": agent, **back, **self.copy(agent)}
            case "restore":
                keys = version
                if rng.random() < 0.3:
                    keys |= {"as_twin": True, **self.copy(agent)}
        return {"kind": kind, **keys}

    def copy(self, agent: str) -> dict[str, object]:
        """Make an agent's twin a target of later events, and perhaps send it a task."""
        self.targets.append(twin(agent))
        return self.maybe(0.7, then=self.task(twin(agent), 1))
