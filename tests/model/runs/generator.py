# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Draws plans.

Each plan has a random subset of the features, so that one fault does not hide the others.
"""

from __future__ import annotations

import itertools
import random
from collections.abc import Mapping
from typing import Any

from model.plans import Plan
from model.runs import programs
from model.runs.hosts import BLOCKERS
from model.runs.programs import Op

KINDS = {
    "sleep": 4,
    "receive": 6,
    "ask": 3,
    "child": 4,
    "gather": 5,
    "race": 3,
    "pool": 3,
    "connect": 3,
    "fork": 1,
}
HOSTS = ["sqlite", "sqlalchemy", "heartbeat", "subprocess"]
HOMES, NAMES = (
    ["stock", "fraud", "billing"],
    ["check", "charge", "fetch", "notify", "reserve", "ship", "audit", "rank"],
)
EDITS = {
    "step": [
        "add",
        "add",
        "add",
        "remove",
        "remove",
        "swap",
        "rename",
        "rekey",
        "argument",
        "move",
    ],
    "sleep": ["add", "remove", "swap", "duration", "key"],
    "receive": ["add", "remove", "remove", "swap"],
    "ask": ["add", "remove", "swap"],
    "child": ["add", "remove", "swap"],
}
FAULTS = {
    "kill": 3,
    "terminate": 2,
    "pause": 1,
    "outage": 3,
    "kill-node": 1,
    "pause-node": 1,
    "backup": 1,
    "cancel": 1,
}
STYLES = [None, None, "decorated", "decorated", "decorated", "decorated", "named", "object"]
MAX_OPERATIONS = 12

# A plan's theme makes some features likelier, and its focus makes some kinds of operations
# frequent.
FOCUS = {
    "deploys": [
        ["step"],
        ["step"],
        ["step"],
        ["receive"],
        ["receive"],
        ["sleep"],
        ["sleep"],
        ["ask"],
        ["child"],
    ],
    "hosts": [["step"]],
    "failures": [["step"], ["child"], ["child"]],
    "streams": [["step"]],
    "parallel": [
        ["pool"],
        ["pool", "ask"],
        ["pool", "sleep"],
        ["gather", "connect", "receive"],
        ["gather", "connect", "sleep"],
        ["race"],
        ["gather", "child", "ask"],
    ],
}
THEMES = [
    "deploys",
    "deploys",
    "deploys",
    "hosts",
    "hosts",
    "failures",
    "parallel",
    "parallel",
    "parallel",
    "streams",
]


def generate(rng: random.Random) -> Plan:
    while True:
        state = rng.getrandbits(64)
        # Keep the features, so that rejections do not make the demanding ones rare.
        for _ in range(30):
            if programs.is_sound(plan := Generator(random.Random(state), rng).plan()):
                return plan


class Generator:
    def __init__(self, features: random.Random, rng: random.Random) -> None:
        self.rng, self.numbers = rng, itertools.count(1)
        self.size = 0
        self.functions: set[tuple[str, str]] = set()

        theme = features.choice(THEMES)

        def has(chance: float, **themes: float) -> bool:
            return features.random() < themes.get(theme, chance)

        self.is_async = 1 if has(0.5, hosts=1, parallel=0.8) else features.choice([0, 0.5])
        focus = features.choice(FOCUS[theme])
        self.kinds = {"step": 10} | {
            kind: weight for kind, weight in KINDS.items() if has(0.06 if kind == "fork" else 0.3)
        }
        self.kinds |= dict.fromkeys(focus, 10)
        self.hosts = [None]
        if has(0.1, hosts=1):
            self.hosts = [
                *features.sample(HOSTS, 2),
                *(features.choices(BLOCKERS, [3, 2]) if has(0.85) else ["client"]),
            ]
        self.styles = features.sample(STYLES, features.randint(1, 2))
        self.names = features.sample(NAMES, features.choice([2, len(NAMES), len(NAMES)]))
        self.timeouts = features.choice([0.2, 0.9])  # how often a first wait gets no message
        self.failures = 0.4 * has(0.2, failures=1)
        self.once, self.stream = 0.3 * has(0.2, failures=0.4), 0.5 * has(0.2)
        if theme == "streams":
            # The stream would expire during a wait.
            self.once, self.stream, self.kinds = 0.7, 0.9, {"step": 10}
        self.edits = features.choice([1, 1, 2, 3]) * has(0.15, deploys=1)
        self.edited = [kind for kind in focus if kind in EDITS] if has(0.7) else []
        self.faults = {
            kind: weight
            for kind, weight in FAULTS.items()
            if has(0.3 if kind in ("kill", "outage") else 0.15)
        }
        self.faults |= {"terminate": 2} if has(0, parallel=0.6) else {}
        self.faults |= {"pause": 6} if has(0, streams=0.8) else {}
        self.options = {
            "uvloop": has(0.1, hosts=0.5),
            "field": self.edits and has(0.3),
            "threads": 2 * has(0.1),
        }
        self.options["workers"] = 2 * has(0.1, hosts=0)
        self.options["announce"] = "ask" in self.kinds and has(0.7)

    def plan(self) -> Plan:
        workflows = [
            self.workflow({"id": f"w{number}"}, 0) for number in range(self.rng.choice([1, 1, 2]))
        ]
        for workflow in workflows:
            self.edit(workflow)
        plan = {"workflows": workflows, "events": self.events(workflows)}
        return plan | {name: value for name, value in self.options.items() if value}

    def workflow(self, head: Op, depth: int) -> Op:
        is_async = self.rng.random() < self.is_async
        return (
            head
            | ({"async": True} if is_async else {})
            | {"body": self.body(is_async, depth, *((1, 2) if depth else (3, 6)))}
        )

    def body(
        self, is_async: bool, depth: int, least: int, most: int, is_branch: bool = False
    ) -> list[Op]:
        excluded = (
            {"child", "gather", "pool", "race"}
            if depth > 1 or self.size > MAX_OPERATIONS
            else set()
        )
        if not is_async:
            excluded |= {*programs.ASYNC_KINDS, *(["receive", "ask"] if is_branch else [])}
        kinds = {kind: weight for kind, weight in self.kinds.items() if kind not in excluded}
        return [
            self.op(self.draw(kinds), is_async, depth, is_branch)
            for _ in range(self.rng.randint(least, most))
        ]

    def op(self, kind: str, is_async: bool, depth: int, is_branch: bool) -> Op:
        rng, op = self.rng, self.head(kind)
        if kind == "step":
            op |= self.function(is_async)
            op |= (
                {} if op.get("style") == "object" else self.some(once=self.once, stream=self.stream)
            )
            if rng.random() < self.failures:
                op["failure"] = (
                    "final"
                    if "once" in op
                    else rng.choice(["final", "final", "final", "transient"])
                )
        elif kind in ("sleep", "receive", "ask"):
            # Each wait has its own duration.
            op["hours"] = rng.choice([1, 30, 900]) + int(op["id"].removeprefix(kind))
            op |= self.some(key=1 if is_branch and not is_async else 0.2) if kind == "sleep" else {}
        elif kind == "child":
            op = self.workflow(op | self.some(spawn=0.3), depth + 1)
        elif kind == "gather":
            op["branches"] = [
                self.body(is_async, depth + 1, 1, 2, is_branch=True)
                for _ in range(rng.randint(2, 3))
            ]
        elif kind == "race":
            waits = [
                self.op(wait, is_async, 2, True)
                for wait in rng.sample(programs.WAITS, rng.randint(0, 2))
            ]
            op["body"] = [
                *waits,
                *(self.head("step") | self.function(is_async) for _ in range(2 - len(waits))),
            ]
        elif kind == "pool":
            op |= (
                self.function(is_async)
                | self.some(chained=0.7, jitter=0.6, keyed=0.5)
                | {"width": rng.randint(1, 3)}
            )
            op |= rng.choice([{}, {"group": True}, {"as_completed": True}, {"as_completed": True}])
            op["body"] = [
                self.head("item")
                for _ in range(rng.randint(3, 4) if "chained" in op else rng.randint(4, 8))
            ]
            self.size -= 0 if "chained" in op else len(op["body"])
        if programs.can_fail(op) and (is_branch or rng.random() < 0.55):
            op["handler"] = self.body(is_async, 2, 0, 1, is_branch)
        return op

    def head(self, kind: str) -> Op:
        self.size += 1
        return {"kind": kind, "id": f"{kind}{next(self.numbers)}"}

    def function(self, is_async: bool) -> Op:
        """Return the function of a step.

        Different functions often have the same name in different modules.
        """
        free = [
            (home, name)
            for name in self.names
            for home in HOMES
            if (home, name) not in self.functions
        ]
        home, name = self.rng.choice(free) if free else (HOMES[0], f"task{len(self.functions)}")
        self.functions.add((home, name))
        style, host = self.rng.choice(self.styles), self.rng.choice(self.hosts)
        host = host if style != "object" and (is_async or host in programs.BLOCKING_HOSTS) else None
        return {
            key: value
            for key, value in {"home": home, "name": name, "style": style, "host": host}.items()
            if value
        }

    def edit(self, workflow: Op) -> None:
        """Add edits to a workflow and its children.

        An early edit meets more runs in progress, so it is likelier.
        """
        bodies = [each["body"] for each in programs.workflows_of([workflow])][::-1]
        bodies += [
            branch
            for op in programs.operations(workflow["body"])
            for branch in op.get("branches", ())
        ]
        ops = [op for body in bodies for op in body if op["kind"] in EDITS]
        ops = [op for op in ops if op["kind"] in self.edited] or ops
        for _ in range(self.edits if ops else 0):
            op = ops[min(self.rng.randrange(len(ops)), self.rng.randrange(len(ops)))]
            op["edit"] = self.rng.choice(EDITS[op["kind"]])
            op.pop("kept", None)  # from an earlier edit
            if op["edit"] == "key":
                op["key"] = True
            # The anchor of the wait changes too.
            if op["edit"] in ("duration", "key") and self.rng.random() < 0.6:
                body = next(body for body in bodies if op in body)
                step = (
                    self.head("step")
                    | self.function(is_async=False)
                    | {"edit": self.rng.choice(["add", "add", "remove"])}
                )
                body.insert(body.index(op), step)
            if op["kind"] == "step" and op["edit"] in ("add", "remove"):
                op |= self.some(kept=0.6 if op["edit"] == "remove" else 0.2)
                namesake = self.rng.choice(ops)  # half of these steps have the name of another one
                function = f"{op['home']}_{op['id']}", namesake.get("name")
                if namesake["kind"] == "step" and self.rng.random() < 0.5:
                    op["home"], op["name"] = function

    def events(self, workflows: list[Op]) -> list[dict[str, Any]]:
        rng, kinds = (
            self.rng,
            {
                op["kind"]
                for each in programs.workflows_of(workflows)
                for op in programs.operations(each["body"])
            },
        )
        inputs = {
            "send": 4 * ("receive" in kinds),
            "answer": 2 * ("ask" in kinds),
            "advance": 4 * bool(kinds & set(programs.WAITS)),
        }
        inputs["retry"] = 3 * bool(self.failures)
        weights = {"release": 8, "feed": 6, **inputs, **self.faults}
        events = [
            self.event(self.draw(weights), inputs, workflows) for _ in range(rng.randint(3, 10))
        ]
        # The second deploy is a rollback.
        for number in range(rng.choice([1, 1, 2]) if self.edits else 0):
            events.insert(
                rng.randint(0, len(events) if number else 2),
                self.event("deploy", inputs, workflows),
            )
        for index in [index for index, event in enumerate(events) if event["kind"] == "backup"][:1]:
            events.insert(rng.randint(index + 1, len(events)), {"kind": "restore"})
        return [self.event("start", inputs, workflows) for _ in range(rng.randint(2, 4))] + events

    def event(self, kind: str, inputs: Mapping[str, int], workflows: list[Op]) -> dict[str, Any]:
        event: dict[str, Any] = {"kind": kind}
        if kind == "start":
            event["workflow"] = self.rng.choice(workflows)["id"]
            event["events"] = [
                {"kind": "feed", **self.some(timeout=self.timeouts)}
                for _ in range(self.rng.randint(0, 4))
            ]
        elif kind in ("outage", "deploy"):
            stop = self.rng.choice(
                ["terminate", "terminate", "kill", *([None] if kind == "deploy" else [])]
            )
            count = self.rng.randint(kind == "outage", 3) if stop and any(inputs.values()) else 0
            event |= {"stop": stop} if stop else {}
            event["events"] = [
                self.event(self.draw(inputs), inputs, workflows) for _ in range(count)
            ]
        elif kind in (
            "release",
            "feed",
            "send",
            "answer",
            "retry",
            "cancel",
            "kill",
            "terminate",
            "pause",
        ) and (pick := self.rng.randrange(4)):
            event["pick"] = pick
        options = {
            "release": {"all": 0.4, "hasty": 0.15},
            "retry": {"prefix": 0.6},
            "advance": {"short": 0.2},
        }
        options["feed"] = {"timeout": 0.4}
        return event | self.some(**options.get(kind, {}))

    def draw(self, weights: Mapping[str, int]) -> str:
        return self.rng.choices(list(weights), list(weights.values()))[0]

    def some(self, **chances: float) -> dict[str, bool]:
        """Return the flags that their chances have set."""
        return {name: True for name, chance in chances.items() if self.rng.random() < chance}
