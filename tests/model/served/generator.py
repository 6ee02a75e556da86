# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Generates plans. Each plan enables a few features, and nests their events in random ways."""

from __future__ import annotations

import random
from typing import Any

from model.plans import Plan
from model.served import program
from model.served.program import WOKE, Field, Op

LANGUAGES = {"python": 11, "go": 6, "typescript": 4}
# The probability that a plan has each feature.
FEATURES = {
    "timers": 0.6, "send": 0.35, "ask": 0.35, "effect": 0.3, "stream": 0.35, "fail": 0.25,
    "finish": 0.12, "outage": 0.6, "deploy": 0.55, "hold": 0.35, "node": 0.15, "restore": 0.15,
    "hurry": 0.25,
}  # fmt: skip
EDITS = {"add": 4, "extend": 7, "remove": 1, "reorder": 1, "rename": 1, "move": 1}
TYPES = ("number", "text", "enum", "list")
RECORDS = ("", "", "profile", "profile.address")
# Minutes. Together with MAX_EVENTS they keep a plan below a day, the lifetime of streams and of
# senders' sessions.
SLEEPS, ADVANCES = (10, 20, 40), (15, 45, 45, 60)
MAX_EVENTS = 20


def generate(rng: random.Random) -> Plan:
    """Return a random plan."""
    return _Generator(rng).plan()


class _Generator:
    def __init__(self, rng: random.Random) -> None:
        self.rng = rng
        self.language = self.pick(LANGUAGES)
        self.features = {name for name, share in FEATURES.items() if rng.random() < share}
        self.agents = list(
            "abcd"[: rng.randint(2, 4) if "ask" in self.features else rng.choice((1, 1, 2, 3))]
        )
        self.steps = [f"s{number}" for number in range(rng.randint(1, 3))]
        if self.language == "go":
            first = rng.choice((0, 0, 0, 1, 1, 2, 3, 4))
            self.fields, self.go_edits = program.go_states()[first], program.GO_EDITS[first:]
        else:
            self.fields = [
                Field.of(self.field(f"f{n}", "enum" if n == 0 else rng.choice(TYPES)))
                for n in range(rng.randint(1, 3))
            ]
        self.ids = [field.id for field in self.fields]  # also of the fields that deploys add

    def pick(self, weights: dict[str, int]) -> str:
        return self.rng.choices(list(weights), list(weights.values()))[0]

    def maybe(self, share: float, key: str, value: Any = True) -> Op:
        return {key: value} if self.rng.random() < share else {}

    def some(self, items: list[str], share: float) -> list[str]:
        return [item for item in items if self.rng.random() < share] or [self.rng.choice(items)]

    def field(self, name: str, kind: str) -> Op:
        record = self.rng.choice(RECORDS)
        return {"name": name, "type": kind, **({"in": record} if record else {})}

    def plan(self) -> Plan:
        rng, has_timers = self.rng, "timers" in self.features
        fields = [
            {"name": f.name, "type": f.type}
            | ({"in": f.record} if f.record else {})
            | ({"size": f.size} if f.size > 2 else {})
            for f in self.fields
        ]
        events = [{"kind": "start"} for _ in range(rng.choice((0, 1, 1, 1, 1, 2)))] + [self.send()]
        for _ in range(rng.randint(2, 3)):
            events += self.episode(2)
        events = [
            event | self.maybe(0.4 * ("hurry" in self.features), "hurry")
            for event in events[:MAX_EVENTS]
        ]
        return {
            "language": self.language,
            **self.maybe(0.3 * (self.language == "python"), "async"),
            **self.maybe(0.3, "schema"),
            **self.maybe(
                0.8 if "ask" in self.features else 0.3, "slots", rng.choice((1, 1, 2, 2, 3))
            ),
            "fields": fields,
            "steps": [
                {"name": name, "ops": self.ops(name)} for name in [WOKE] * has_timers + self.steps
            ],
            "agents": [
                {
                    "name": name,
                    **self.maybe(0.2, "saved"),
                    **self.maybe(0.4 * has_timers, "wake", rng.choice(SLEEPS)),
                }
                for name in self.agents
            ],
            "events": events,
        }

    def ops(self, step: str) -> list[Op]:
        rng = self.rng
        later = [name for name in self.steps if step == WOKE or name > step] or [program.IDLE]
        choices = [
            (
                "timers",
                0.7,
                {"kind": "sleep", "minutes": rng.choice(SLEEPS), **self.maybe(0.4, "absolute")},
            ),
            ("timers", 0.12, {"kind": "clear"}),
            (
                "send",
                0.6,
                {"kind": "send", "to": rng.choice(self.agents), "step": rng.choice(later)},
            ),
            (
                "send",
                0.2,
                {"kind": "send", "to": rng.choice(self.agents), "step": rng.choice(later)},
            ),
            (
                "ask",
                0.7,
                {
                    "kind": "ask",
                    "to": rng.choice([*self.agents[1:], self.agents[-1]]),
                    "step": rng.choice(later),
                },
            ),
            ("effect", 0.8, {"kind": "effect"}),
            ("stream", 0.8, {"kind": "stream"}),
            ("stream", 0.4, {"kind": "stream"}),
            ("fail", 0.6, {"kind": "fail"}),
            ("finish", 0.4, {"kind": "finish", "agents": self.some(self.agents, 0.3)}),
        ]
        ops = [
            op
            for feature, share, op in choices
            if feature in self.features and rng.random() < share
        ]
        ops.append({"kind": "set", "fields": self.some(self.ids, 0.8)})
        rng.shuffle(ops)
        return ops

    def send(self) -> Op:
        return {
            "kind": "send",
            "to": self.some(self.agents, 0.7),
            "step": self.rng.choice(self.steps),
        }

    def traffic(self) -> list[Op]:
        """Return messages and advances of the clock, in any order."""
        if "timers" not in self.features:
            return [self.send()]
        advance = {"kind": "advance", "minutes": self.rng.choice(ADVANCES)}
        return [
            self.send() if kind == "s" else advance
            for kind in self.rng.choice(("s", "a", "sa", "sa", "as", "sas", "sa"))
        ]

    def episode(self, depth: int) -> list[Op]:
        """Return events that begin a situation, continue within it, and end it."""
        rng = self.rng
        kinds = sorted(self.features & {"outage", "deploy", "hold", "node", "restore"})
        if not kinds or not depth or (depth < 2 and rng.random() < 0.6):
            return self.traffic()
        kind = rng.choice(kinds)
        if kind == "outage":
            return self.outage(depth)
        if kind == "deploy":
            begin = {"kind": "deploy", "edits": self.edits(), **self.maybe(0.3, "keep")}
            end = [{"kind": "rollback", **self.maybe(0.2, "keep")}, self.send()] * (
                rng.random() < 0.8
            )
            return [
                begin,
                self.send(),
                *(self.episode(depth - 1) if rng.random() < 0.3 else ()),
                *end,
            ]
        if kind == "hold":
            points = (
                ["begin", "end", "end"]
                + ["effect"] * ("effect" in self.features)
                + ["answer"] * ("ask" in self.features)
            )
            begin = {
                "kind": "hold",
                "at": rng.choice(points),
                **self.maybe(0.3, "agent", rng.choice(self.agents)),
            }
            fault = self.outage(1) if rng.random() < 0.5 else self.episode(depth - 1)
            return [begin, self.send(), *fault, {"kind": "release"}]
        if kind == "node":
            return [
                *self.traffic(),
                {"kind": rng.choice(("kill_node", "pause_node")), **self.maybe(0.5, "release")},
            ]
        end = {"kind": "restore", **self.maybe(0.5, "keep"), **self.maybe(0.3, "keep_sender")}
        inner = self.episode(depth - 1)
        inner.insert(rng.choice((0, rng.randint(0, len(inner)))), {"kind": "backup"})
        return [*inner, end, *self.traffic()]

    def outage(self, depth: int) -> list[Op]:
        kind = self.pick({"stop": 2, "kill": 2, "pause": 1})
        begin = {"kind": kind, **self.maybe(0.2, "worker", self.rng.randrange(2))}
        end = [{"kind": "start"}] * (kind != "pause" or self.rng.random() < 0.5) + [
            {"kind": "resume"}
        ] * (kind == "pause")
        return [begin, *self.episode(depth - 1), *end]

    def edits(self) -> list[Op]:
        edits = []
        for _ in range(self.rng.choice((1, 1, 2, 3))):
            if edit := self.edit():
                edits.append(edit)
                self.fields = program.edited(self.fields, edit)
                self.ids += [edit["name"]] if edit["kind"] == "add" else []
        return edits

    def edit(self) -> Op | None:
        if self.language == "go":
            return self.go_edits.pop(0) if self.go_edits else None
        kind = self.pick(EDITS)
        fields = [field for field in self.fields if kind != "extend" or field.type == "enum"]
        if kind == "add" or not fields:
            return {"kind": "add", **self.field(f"f{len(self.ids)}", self.rng.choice(TYPES))}
        if kind == "reorder":
            return {"kind": kind}
        return {"kind": kind, "field": self.rng.choice(fields).id} | (
            {"to": self.rng.choice(RECORDS)} if kind == "move" else {}
        )
