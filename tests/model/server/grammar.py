# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Generates plans: a project, the requests of its two users, and the faults during those requests.

README.md describes the events and the faults. A fault happens during the call that its ``at``
selects. Without ``at``, it happens directly after the previous fault.
"""

from __future__ import annotations

import random
from collections.abc import Iterator

from model.graphs import grammar
from model.graphs.grammar import Part, walk
from model.plans import Plan
from model.server.programs import QUESTIONS, Programs, kinds_of

OPTIONAL = (
    *grammar.OPTIONAL,
    *(
        "state",
        "schemas",
        "context_schema",
        "factory",
        "assistant",
        "routes",
        "lifespan",
        "index",
        "key",
        "goto",
        "defer",
    ),
    *("identity", "handlers", "store_handler", "own_prefix", "tenant"),
    *(
        "user",
        "protocol",
        "pinned",
        "modes",
        "exit",
        "spoil",
        "wrong",
        "waived",
        "inside",
        "direct",
        "cron",
        "at_breakpoint",
    ),
)
CRASHES = ("kill", "pause", "drain", "overdue")  # each needs another process
CANCELS = ("interrupt", "rollback", "cancel", "undo")
# In which a request can name a checkpoint.
PLACES = ("checkpoint", "checkpoint_id", "configurable", "thread protocol")
MODES = ("updates", "custom", "tasks", "checkpoints", "debug", "events")

# A plan enables a few features, which it draws with these weights.
FEATURES = {
    "parallel": 3, "send": 2, "subgraph": 3, "loop": 1, "agent": 2, "retry": 1, "redact": 1,
    "rewrite": 1, "whisper": 1, "react": 1, "subagent": 3, "catch": 4, "gather": 2, "goto": 2,
    "tasks": 1, "notes": 2, "store": 5, "client": 1, "ask": 4, "form": 3, "waiver": 2,
    "inner-edit": 3, "compiled-breakpoint": 1, "request-breakpoint": 1, "outage": 2, "exit": 3,
    "validation": 4, "regenerate": 3, "edit": 1, "durability": 1, "config": 2, "restore": 4,
    "overdue": 1, "untracked": 2, "unsaved": 2, "watch": 1, "functional": 1, "cron": 2,
    "review": 4,
}  # fmt: skip
BREAKPOINTS = {"compiled-breakpoint", "request-breakpoint"}
IMPLIED = {"send": "parallel", "subagent": "agent"}
MAX_CRASHES = 4  # in a plan, because each takes seconds


def generate(rng: random.Random) -> Plan:
    """Return a random plan."""
    return _Generator(rng).plan()


class _Generator:
    def __init__(self, rng: random.Random) -> None:
        self._rng, self._crashes = rng, 0
        self._features = set(
            rng.choices(list(FEATURES), list(FEATURES.values()), k=rng.randint(3, 6))
        )
        self._features |= {IMPLIED[feature] for feature in self._features & IMPLIED.keys()}
        if "send" in self._features:  # a takeover fails a run whose Send has an untracked value
            self._features.discard("untracked")
        self._programs = Programs(rng, self._features)

    def _uses(self, feature: str, chance: float = 1) -> bool:
        return feature in self._features and self._rng.random() < chance

    def _maybe(self, chance: float, **options: object) -> Part:
        return options if self._rng.random() < chance else {}

    def plan(self) -> Plan:
        rng = self._rng
        self._plan = plan = {"graph": self._programs.graph(), **self._project(), **self._auth()}
        if plan.get("handlers") == "general" and "store_handler" not in plan:
            # No client can create a namespace, so a repeated node would find its own.
            for part in walk(plan["graph"]):
                part["kind"] = "recall" if part["kind"] == "browse" else part["kind"]
        if self._uses("compiled-breakpoint"):
            plan |= self._programs.breakpoint(plan)
        ann, bob = {}, {"user": "bob"}
        events = [
            event | user
            for user in (ann, bob, *rng.choices([ann, bob], k=rng.randint(1, 2)))
            for event in self._turn()
        ]
        events.insert(rng.randint(1, 3), {"kind": "snoop"})
        events.append({"kind": "snoop", **bob})
        if self._uses("restore"):
            self._add_restore(events)
        return plan | {"events": events}

    def _project(self) -> Part:
        rng = self._rng
        project: Part = {"async": True} if self._uses("client") or rng.random() < 0.6 else {}
        if self._uses("validation"):
            project["state"] = "pydantic"
        else:
            project |= self._maybe(
                0.5, state=rng.choice(["pydantic", "dataclass", "delta"])
            ) | self._maybe(0.2, schemas=True)
        project |= self._maybe(0.4, context_schema=rng.choice(["dataclass", "pydantic"]))
        project |= self._maybe(0.4, factory=rng.choice(["function", "coroutine", "manager"]))
        project |= (
            self._maybe(0.25, assistant=True)
            | self._maybe(0.15, routes=True)
            | self._maybe(0.1, lifespan=True)
        )
        project |= self._maybe(0.07, key=True)
        return project | ({"index": True} if self._uses("store", 0.3) else {})

    def _auth(self) -> Part:
        rng = self._rng
        if not self._features & {"store", "client"} and rng.random() < 0.08:
            return {"handlers": "none"}
        auth = self._maybe(0.7, handlers=rng.choice(["general", "general", "actions", "members"]))
        auth |= self._maybe(
            0.8, store_handler=rng.choice(["check", "always", "prefix"])
        ) | self._maybe(0.3, own_prefix=True)
        if auth.get("store_handler") == "check":
            auth |= self._maybe(0.6, tenant=True)
        # A handler that a run calls gets an error if it reads a field without a JSON form.
        runs_ask_owner = self._uses("client") or self._uses("cron")
        return auth | self._maybe(
            0.6,
            identity=rng.choice(["dict", "object", "dict" if runs_ask_owner else "organisation"]),
        )

    def _add_restore(self, events: list[Part]) -> None:
        """Add a backup between two events or during a run, and a later restore."""
        rng = self._rng
        first, last = sorted(rng.sample(range(len(events)), 2))
        events.insert(last, {"kind": "restore"})
        faults = events[first].get("faults", [])
        if events[first]["kind"] in ("message", "continue") and not any(
            fault["kind"] in CANCELS for fault in faults
        ):
            events[first]["faults"] = [*faults, {"kind": "backup", "at": rng.randrange(60)}]
        events.insert(first, {"kind": "backup"})

    def _turn(self) -> Iterator[Part]:
        """Yield a user's message, and the events that follow it.

        The player skips those that do not apply.
        """
        rng, plan = self._rng, self._plan
        if self._uses("validation", 0.25):
            yield {"kind": "invalid", **self._protocol()}
        yield self._request("message", topic=rng.choice(["ropes", "knots"]))
        stops = sum(part["kind"] in QUESTIONS for part in walk(plan["graph"]))
        stops += bool(self._features & {"outage", *BREAKPOINTS})
        for _ in range(rng.choice([stops // 2, stops, stops]) if stops < 5 else 4):
            if self._uses("inner-edit", 0.7):
                yield {"kind": "edit", "inside": True}
            if self._uses("edit", 0.2):
                yield {"kind": "edit"}
            if self._uses("form", 0.6):
                yield {"kind": "continue", "wrong": True, **self._protocol()}
            yield self._request(
                "continue",
                **self._maybe(0.4, by_id=True),
                **({"waived": True} if self._uses("waiver", 0.4) else {}),
            )
            if rng.random() < 0.25:
                yield self._stale()
        if self._uses("edit", 0.5):
            yield {"kind": "edit"}
        if self._uses("regenerate", 0.6):
            yield self._request("regenerate", back=rng.randrange(6))
            if stops:
                yield rng.choice([self._stale(), self._request("continue")])
        if self._features & BREAKPOINTS and rng.random() < 0.6:
            yield self._request("regenerate", back=rng.randrange(6), at_breakpoint=True)
            yield self._request("continue")

    def _stale(self) -> Part:
        rng = self._rng
        return {
            "kind": "stale",
            "back": rng.choice([0, 0, 1, 2]),
            "place": rng.choice(PLACES),
            **self._maybe(0.5, by_id=True),
        }

    def _protocol(self) -> Part:
        return self._maybe(0.4, protocol="thread")

    def _request(self, kind: str, **fields: object) -> Part:
        rng, plan = self._rng, self._plan
        request = self._programs.request(plan, kind) | fields | self._protocol()
        if kind == "message" and self._uses("cron", 0.5):
            request = {key: value for key, value in request.items() if key != "protocol"} | {
                "cron": True
            }
        if "protocol" not in request:
            request |= self._maybe(0.3, modes=rng.sample(MODES, 2))
            request |= self._maybe(0.4, pinned=True) if kind != "regenerate" else {}
        if self._uses("exit", 0.3):
            request |= self._programs.failure("exit", plan)
        if self._uses("validation", 0.25):
            request["spoil"] = True
        if "gather" in kinds_of(plan["graph"]) or "spoil" in request:
            request.pop("recursion_limit", None)
        faults = self._faults(kind)
        if {"kill", "pause", "expire", "overdue", *CANCELS}.intersection(
            fault["kind"] for fault in faults
        ):
            request.pop("durability", None)  # otherwise timing would decide which steps are saved
        return request | ({"faults": faults} if faults else {})

    def _faults(self, request_kind: str) -> list[Part]:
        rng = self._rng
        # Three crashes at one checkpoint would fail the run.
        if not self._crashes and self._uses("overdue", 0.5):
            self._crashes = MAX_CRASHES
            return [{"kind": "overdue", "at": at} for at in (rng.randrange(60), 0, 0)]
        if request_kind == "continue" and self._crashes < MAX_CRASHES and self._uses("review", 0.5):
            self._crashes += 1  # the first calls belong to the node that has asked
            return [{"kind": "kill", "at": rng.randrange(3)}]
        count = min(rng.choice([0, 0, 0, 1, 1, 2]), MAX_CRASHES - self._crashes)
        self._crashes += count
        kinds = rng.choices(["kill", "kill", "pause", "expire", "drain", "drain", "drain"], k=count)
        overlaps = [
            "enqueue",
            "reject",
            "snoop",
            "other",
            "repeat" if request_kind == "continue" else "enqueue",
        ]
        kinds += rng.choices(overlaps, k=rng.choice([0, 0, 0, 1, 2]))
        rng.shuffle(kinds)
        if "pause" in kinds and rng.random() < 0.5:
            kinds.append("wake")
        if rng.random() < 0.15:
            kinds.append(rng.choice(CANCELS))
        faults: list[Part] = [{"kind": kind, "at": rng.randrange(60)} for kind in kinds]
        for index, fault in enumerate(faults):
            if fault["kind"] == "other" and self._uses("exit", 0.5):
                fault |= self._programs.failure("exit", self._plan)
            if fault["kind"] not in (*CRASHES, "expire", "wake"):
                fault |= self._protocol()
                if index and kinds[index - 1] != "drain" and rng.random() < 0.4:
                    del fault["at"]
        return faults
