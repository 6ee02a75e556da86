# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Generates plans. Each plan uses a small random subset of the features.

limits      the definitions of the first version, by id; ``hours`` is the interval of a rate, and 0
means 1,000 per second workflows   each has a name, the id of its limit, and a body; a step precedes
the body and follows each of its operations events      what the operator, the service and the
machines do; ``play.Operator`` has a method for each kind
"""

from __future__ import annotations

import random
from typing import Any

from model.plans import Plan

OPTIONAL = frozenset(
    {
        "concurrency",
        "hours",
        "keyed",
        "shared",
        "to",
        "style",
        "backoff",
        "count",
        "pick",
        "outcome",
        "overlap",
        "stale",
        "long",
    }
)

TENANTS = "abc"
MAX_RUNS = 24  # including children
FEATURES = {  # each with its probability
    "rate": 0.5,
    "keyed": 0.7,
    "shared": 0.3,
    "async": 0.35,
    "step": 0.3,
    "sleep": 0.2,
    "ask": 0.2,
    "children": 0.3,
    "script": 0.2,
    "cancel": 0.3,
    "fatal": 0.35,
    "transient": 0.2,
    "deploy": 0.45,
    "overlap": 0.3,
    "worker": 0.2,
    "terminate": 0.12,
    "kill": 0.12,
    "pause": 0.1,
    "outage": 0.1,
    "restore": 0.06,
}


def generate(rng: random.Random) -> Plan:
    return _Grammar(rng).plan()


class _Grammar:
    def __init__(self, rng: random.Random) -> None:
        self.rng = rng
        self.on = {name for name, probability in FEATURES.items() if rng.random() < probability}
        # Limits do not apply to the run of a script, only to its children.
        if "script" in self.on and rng.random() < 0.8:
            self.on.add("children")
        names = [
            f"w{number}"
            for number in range(rng.choice([2, 2, 3] if "children" in self.on else [1, 1, 2]))
        ]
        self.limits = {id_: self.limit(id_) for id_ in ("x", "y")[: rng.randint(1, len(names))]}
        self.workflows = [
            self.workflow(name, names[index + 1 :]) for index, name in enumerate(names)
        ]
        self.runs = 0

    def maybe(self, feature: str, probability: float = 0.7) -> bool:
        return feature in self.on and self.rng.random() < probability

    def plan(self) -> Plan:
        rng = self.rng
        if self.maybe("deploy", 0.1):  # a deploy adds the limit
            self.limits["x"] = {}
        plan = {"limits": dict(self.limits), "workflows": self.workflows}
        weights = {"start": 2, "release": 4, "advance": 1 + ("rate" in self.on)}
        weights |= dict.fromkeys(self.on & {"script", "cancel", "deploy"}, 2)
        weights |= {"answer": 1.5} if "ask" in self.on else {}
        weights |= dict.fromkeys(
            self.on & {"worker", "terminate", "kill", "pause", "outage", "restore"}, 1.5
        )
        weights |= {"retry": 2} if "fatal" in self.on else {}
        weights |= {"resume": 1} if "pause" in self.on else {}
        weights |= {"rollback": 0.5} if "deploy" in self.on else {}
        weights |= {"retire": 1} if {"deploy", "overlap"} <= self.on else {}
        kinds = rng.choices(
            sorted(weights), [weights[kind] for kind in sorted(weights)], k=rng.randint(4, 12)
        )
        kinds[:0] = ["script" if self.maybe("script") else "start", *["start"] * rng.randint(0, 2)]
        if self.maybe("deploy"):  # while there is a backlog
            kinds.insert(rng.randint(1, 2), "deploy")
        for _ in range(1 + bool(self.on & {"kill", "pause"})):
            kinds.insert(
                rng.randint(1, 5) if self.on & {"deploy", "script"} else rng.randint(0, 2), "worker"
            )
        return plan | {"events": [event for kind in kinds if (event := self.event(kind))]}

    def limit(self, id_: str) -> dict[str, Any]:
        limit: dict[str, Any] = (
            {"hours": self.rng.choice([1, 2, 4])} if self.maybe("rate", 0.9) else {}
        )
        if not limit or self.rng.random() < 0.4:
            limit["concurrency"] = self.rng.choice([1, 1, 2, 2, 3])
        return (
            limit
            | ({"keyed": True} if self.maybe("keyed", 0.9) else {})
            | ({"shared": id_} if self.maybe("shared") else {})
        )

    def changed(self, id_: str) -> dict[str, Any]:
        """Return a limit after a deploy: with one other option, replaced, or removed."""
        rng, limit = self.rng, self.limits[id_]
        numbers = [option for option in ("concurrency", "hours", "hours") if option in limit]
        change = (
            rng.choice([*numbers * 4, "shared", "keyed", "replace", "remove"])
            if numbers
            else "replace"
        )
        if change in ("replace", "remove"):
            return self.limit(id_) if change == "replace" else {}
        values = {
            "concurrency": [1, 2, 4],
            "hours": [0, 0, 1, 4],
            "shared": [id_, id_ + "2"],
            "keyed": [True, False],
        }[change]
        return limit | {
            change: rng.choice([value for value in values if value != limit.get(change)])
        }

    def workflow(self, name: str, later: list[str]) -> dict[str, Any]:
        rng = self.rng
        body: list[dict[str, Any]] = [
            {"kind": kind} for kind in ("step", "sleep", "ask") if self.maybe(kind, 0.6)
        ]
        if later and self.maybe("children", 0.9 if name == "w0" else 0.3):
            body.append(
                {
                    "kind": "children",
                    "workflow": rng.choice(later),
                    "count": rng.randint(2, 4 if name == "w0" else 2),
                }
            )
        rng.shuffle(body)
        workflow = {"name": name, "limit": rng.choice(sorted(self.limits)), "body": body}
        workflow |= {"style": rng.choice(["thread", "coroutine"])} if self.maybe("async") else {}
        return workflow | ({"backoff": True} if self.maybe("transient", 0.5) else {})

    def size(self, name: str) -> int:
        """Return the number of runs that one start of a workflow leads to."""
        body = next(workflow["body"] for workflow in self.workflows if workflow["name"] == name)
        return 1 + sum(
            operation["count"] * self.size(operation["workflow"])
            for operation in body
            if "workflow" in operation
        )

    def event(self, kind: str) -> dict[str, Any] | None:
        rng, event = self.rng, {"kind": kind}
        name = "w0" if rng.random() < 0.7 else rng.choice(self.workflows)["name"]
        if kind in ("start", "script"):
            count = min(
                rng.choice([1, 2, 3, 6, 9]) if kind == "start" else 1,
                (MAX_RUNS - self.runs) // self.size(name),
            )
            self.runs += count * self.size(name)
            event |= {
                "workflow": name,
                "tenant": rng.choice(TENANTS),
                **({"count": count} if count > 1 else {}),
            }
            return event | ({"stale": True} if self.maybe("deploy", 0.2) else {}) if count else None
        if kind == "release":
            event |= {"pick": rng.randrange(8), "count": rng.choice([1, 1, 2, 4])}
            return event | next(
                (
                    {"outcome": outcome}
                    for outcome in ("fatal", "transient")
                    if self.maybe(outcome, 0.6)
                ),
                {},
            )
        if kind == "deploy":
            id_ = next(workflow["limit"] for workflow in self.workflows if workflow["name"] == name)
            self.limits[id_] = self.changed(id_)
            event |= {"limit": id_, "to": self.limits[id_]}
        if kind in ("deploy", "rollback"):
            return event | ({"overlap": True} if self.maybe("overlap") else {})
        return event | {
            # A cancel frees no thread.
            "worker": {"threads": rng.choice([1, 1, 1, 2, 2, 4, 8]) + 2 * ("cancel" in self.on)},
            "advance": {"hours": rng.choice([1, 1, 2, 4])},
            "outage": {"how": rng.choice(["kill", "pause"]), "long": rng.random() < 0.5},
            "retry": rng.choice([{"pick": rng.randrange(8)}, {"prefix": True}]),
            "cancel": {"pick": rng.randrange(8), "held": rng.random() < 0.7},
            **{
                other: {"pick": rng.randrange(8)}
                for other in ("answer", "terminate", "kill", "pause")
            },
        }.get(kind, {})
