# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Generates plans: a graph, the requests of its users, and the faults during those requests.

``graph`` is a list of blocks, which run in order. A block is a ``node`` with a list of actions, a
``subgraph``, an ``agent``, a ``loop`` or a ``parallel`` block. source.py shows the code of each.

An event is a request for a thread, or a ``deploy``. The ``at`` of a fault selects a call of the
request's run, during which the fault happens. Each further fault happens at the same call or a
later one, so it hits the takeover.

A ``continue`` with ``console`` answers a single question through the node, and resumes the thread
with ``saver.answered``.
"""

from __future__ import annotations

import itertools
import random
from collections.abc import Iterator
from typing import Any

from model.plans import Plan

Part = dict[str, Any]

OPTIONAL = (
    *(
        "async",
        "stream",
        "writers",
        "takeover",
        "store_context",
        "before",
        "after",
        "retry",
        "cache",
        "tool",
        "send",
        "memory",
    ),
    *(
        "thread",
        "context",
        "configurable",
        "metadata",
        "recursion_limit",
        "durability",
        "outage",
        "by_id",
        "faults",
        "elsewhere",
    ),
    "console",
)

# A plan enables a few features, which it draws with these weights.
FEATURES = {
    "parallel": 3, "subgraph": 3, "loop": 1, "agent": 2, "ask": 3, "retry": 2, "outage": 2,
    "deploy": 1, "compiled-breakpoint": 2, "request-breakpoint": 2, "regenerate": 2, "edit": 1,
    "durability": 1, "unusual-id": 1, "console": 2, "send": 1,
}  # fmt: skip
STREAM_FEATURES = {
    "cache": 6,
    "redact": 1,
    "rewrite": 1,
    "whisper": 1,
    "unusual-id": 3,
    "regenerate": 5,
    "parallel": 4,
    "outage": 7,
}
FAULT_FEATURES = {
    "config": 5,
    "overlap": 4,
    "node": 2,
    "one-writer": 1,
    "compiled-breakpoint": 5,
    "request-breakpoint": 6,
}
UNUSUAL_IDS = [
    "team/7",
    "issue#12",
    "zoë",
    "50%",
    "a?b",
    "..",
    "ends in a space ",
    "user:1@example.com",
    "x" * 300,
    7,
]
CRASHES = ["kill", "kill", "kill", "pause", "pause", "drain"]


def generate(rng: random.Random) -> Plan:
    """Return a random plan."""
    return Generator(rng).plan()


def walk(parts: list[Part], *, into_parallel: bool = True) -> Iterator[Part]:
    """Yield blocks and actions, with those inside them."""
    for part in parts:
        if into_parallel or part["kind"] != "parallel":
            yield part
            yield from walk(part.get("body", []), into_parallel=into_parallel)


def root_nodes(blocks: list[Part]) -> Iterator[str]:
    """Yield the names of the root graph's nodes."""
    for block in blocks:
        if block["kind"] in ("parallel", "loop"):
            yield from root_nodes(block["body"])
        else:
            yield block["name"]


class Generator:
    """Draws one plan. The subject ``server`` extends its graphs."""

    def __init__(self, rng: random.Random) -> None:
        self._rng, self._numbers = rng, itertools.count(1)
        self._streams = rng.random() < 0.55
        self._has_faults = not self._streams or rng.random() < 0.5
        weights = (
            FEATURES
            | (STREAM_FEATURES if self._streams else {})
            | (FAULT_FEATURES if self._has_faults else {})
        )
        self._features = set(
            rng.choices(
                list(weights),
                list(weights.values()),
                k=rng.randint(2, 5) if self._has_faults else rng.randint(1, 4),
            )
        )

        if "console" in self._features:
            self._features.add("ask")
        if "send" in self._features:
            self._features.add("parallel")

    def _uses(self, feature: str, chance: float = 1) -> bool:
        return feature in self._features and self._rng.random() < chance

    def _part(self, kind: str, **fields: Any) -> Part:
        return {"kind": kind, "name": f"{kind}{next(self._numbers)}", **fields}

    def plan(self) -> Plan:
        rng = self._rng
        plan: Plan = {"graph": self._blocks(rng.randint(2, 3), depth=0)}
        if self._uses("agent", 0.3):
            plan["graph"] = [self._agent()]
        options = {
            "async": rng.random() < 0.4,
            "stream": self._streams,
            "writers": self._uses("one-writer") and "one",
        }
        options["takeover"] = self._has_faults and rng.choice([None, None, "function", "loop"])
        options["store_context"] = self._uses("config", 0.5)
        plan |= {key: value for key, value in options.items() if value}
        if self._uses("compiled-breakpoint"):
            plan |= self._breakpoint(plan)
        ids = ["chat-2", *([rng.choice(UNUSUAL_IDS)] * 2 if self._uses("unusual-id") else [])]
        plan["events"] = []
        for turn in range(rng.randint(2, 3)):
            thread = (
                {"thread": rng.choice(ids)}
                if turn and rng.random() < (0.8 if self._uses("cache") else 0.5)
                else {}
            )
            thread = {"thread": ids[-1]} if self._uses("unusual-id", 0.5) else thread
            plan["events"] += [{**event, **thread} for event in self._turn(plan)]
        return plan

    def _blocks(
        self, count: int, depth: int, *, is_retried: bool = False, is_parallel: bool = False
    ) -> list[Part]:
        """Return blocks in a chain.

        ``is_retried`` means that an enclosing node has a retry policy.
        """
        blocks = []
        for _ in range(count):
            if depth < 2 and not is_parallel and self._uses("parallel", 0.5):
                # If a node fails, the fate of its siblings depends on timing. So each branch
                # retries by itself.
                branches = [
                    self._node(depth + 1, is_retried=False, is_parallel=True)
                    for _ in range(self._rng.randint(2, 3))
                ]
                blocks.append(
                    self._part(
                        "parallel",
                        body=branches,
                        **({"send": True} if self._uses("send", 0.7) else {}),
                    )
                )
            elif not depth and self._uses("loop", 0.4):
                blocks.append(
                    self._part("loop", body=self._blocks(self._rng.randint(1, 2), depth + 1))
                )
            else:
                blocks.append(self._node(depth, is_retried=is_retried, is_parallel=is_parallel))
        return blocks

    def _node(self, depth: int, *, is_retried: bool, is_parallel: bool) -> Part:
        rng = self._rng
        if self._uses("agent", 0.35):
            return self._agent()
        if self._uses("cache", 0.4):
            return self._part("node", cache=True, body=[self._part("say")])
        policy = {"retry": True} if self._uses("retry", 0.5) else {}
        inside = {"is_retried": is_retried or bool(policy), "is_parallel": is_parallel}
        if depth < 2 and self._uses("subgraph", 0.25):
            memory = {"memory": True} if not depth and not policy and rng.random() < 0.3 else {}
            return self._part(
                "subgraph", body=self._blocks(2, depth + 1, **inside), **policy, **memory
            )
        actions = [self._part("say")] if rng.random() < 0.8 else []
        kinds = {"ask": "ask", "redact": "redact", "whisper": "whisper"}
        kinds["rewrite"] = rng.choice(
            ["write", "draft", "replace", "write" if is_parallel else "remove"]
        )
        actions += [self._part(kind) for feature, kind in kinds.items() if self._uses(feature, 0.4)]
        if depth < 2 and self._uses("subgraph", 0.3):
            actions.append(self._part("call", body=self._blocks(2, depth + 1, **inside)))
        if inside["is_retried"] and rng.random() < 0.6:
            actions.append(self._part("flaky"))
        rng.shuffle(actions)
        return self._part("node", body=actions, **policy)

    def _agent(self) -> Part:
        kinds = {"redact": "pii", "rewrite": "guardrail", "ask": "approval"}
        middleware = [
            self._part(kind)
            for feature, kind in kinds.items()
            if self._uses(feature, 0.8) or self._rng.random() < 0.15
        ]
        return self._part(
            "agent", body=middleware, **({"tool": True} if self._rng.random() < 0.7 else {})
        )

    def _breakpoint(self, plan: Plan) -> Part:
        names = list(root_nodes(plan["graph"]))
        side = self._rng.choice(["before", "before", "after"])
        return {side: [self._rng.choice((names[1:] if side == "before" else names[:-1]) or names)]}

    def _turn(self, plan: Plan) -> Iterator[Part]:
        """Yield a user's message, and the events that follow it."""
        rng = self._rng
        yield self._request(plan, "message", topic=rng.choice(["ropes", "ropes", "ropes", "knots"]))
        may_stop = self._features & {
            "ask",
            "agent",
            "outage",
            "compiled-breakpoint",
            "request-breakpoint",
        }
        for _ in range(rng.choice([0, 2, 2, 3, 3, 4]) if may_stop else 0):
            if self._uses("deploy", 0.2):
                yield self._deploy(plan)
            if self._uses("edit", 0.2):
                yield {"kind": "edit", "change": "replace"}
            way = (
                "console"
                if self._uses("console", 0.7)
                else "by_id"
                if self._uses("ask", 0.2)
                else ""
            )
            yield self._request(plan, "continue", **({way: True} if way else {}))
        if self._uses("edit", 0.6):
            yield {"kind": "edit", "change": rng.choice(["replace", "remove", "correct"])}
        if self._uses("regenerate", 0.7):
            yield self._request(plan, "regenerate", back=rng.randrange(4))
        if self._uses("deploy", 0.5):
            yield self._deploy(plan)

    def _deploy(self, plan: Plan) -> Part:
        node = self._rng.choice(list(root_nodes(plan["graph"])))
        return {"kind": "deploy", "change": self._rng.choice(["add", "rename"]), "node": node}

    def _request(self, plan: Plan, kind: str, **fields: Any) -> Part:
        rng, request = self._rng, {"kind": kind, **fields}
        options = {
            "context": {"user": "anna"},
            "configurable": rng.choice(
                [{"tools": ["search"]}, {"budget": {"euros": 5}, "model": "small"}]
            ),
            "metadata": rng.choice([{"trace": "t-1"}, {"model": "label"}]),
            # A parallel node must not fail.
            "recursion_limit": 50 if self._uses("parallel") else rng.choice([2, 50, 50]),
        }
        if rng.random() < 0.3:
            request["configurable"] = {"model": "small", "attempts": 3}
        request |= {key: value for key, value in options.items() if self._uses("config", 0.4)}
        if (
            durability := rng.choice(["sync", "async", "exit"])
            if self._uses("durability")
            else rng.choice(["sync", None])
        ):
            request["durability"] = durability
        if self._uses("request-breakpoint", 0.7):
            request |= self._breakpoint(plan)
        parts = [
            part
            for part in walk(plan["graph"], into_parallel=False)
            if part["kind"] in ("node", "say")
        ]
        if parts and self._uses("outage", 0.2 if kind == "continue" else 0.7):
            # More often a late part.
            request["outage"] = parts[max(rng.randrange(len(parts)) for _ in range(2))]["name"]
        if self._has_faults and rng.random() < (0.4 if kind == "continue" else 0.7):
            request["faults"] = self._faults(
                has_breakpoint=bool({"before", "after"} & {*plan, *request})
            )
        return request

    def _faults(self, *, has_breakpoint: bool) -> list[Part]:
        rng = self._rng
        kinds = [rng.choice(CRASHES) for _ in range(rng.choice([1, 1, 1, 2]))]
        if "pause" in kinds and rng.random() < 0.4:
            kinds.append("wake")
        if self._uses("node", 0.8):
            kinds.insert(rng.randint(0, len(kinds)), rng.choice(["kill-node", "pause-node"]))
        if self._uses("overlap", 0.8):
            kinds = [
                *kinds[: rng.randint(0 if self._uses("one-writer") else 1, 2)],
                rng.choice(["message", "message", "edit"]),
            ]
        faults: list[Part] = [{"kind": kind, "at": rng.randrange(60)} for kind in kinds]
        if faults[-1]["kind"] in ("message", "edit") and rng.random() < 0.6:
            faults[-1]["elsewhere"] = True
        if has_breakpoint and rng.random() < 0.4:
            faults[0]["at"] = "breakpoint"
        return faults
