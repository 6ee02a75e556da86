# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Replaces the events of a plan by the turns of two users and the commands of an operator.

README.md describes them.
"""

from __future__ import annotations

import random

from model.graphs.grammar import UNUSUAL_IDS, Part, walk
from model.plans import Plan

SHARE = 0.3  # of the plans
MARKERS = {"ann": "walrus7391", "bob": "heron2846"}
HANDLERS = ("general", "members", "none", "none")
PROGRAM = (
    "graph",
    "async",
    "stream",
    "state",
    "schemas",
    "context_schema",
    "factory",
    "before",
    "after",
    "index",
    "store_handler",
    "own_prefix",
)


def has_operator(plan: Plan) -> bool:
    return "operator" in plan


def maybe_with_operator(plan: Plan, rng: random.Random, *, is_served: bool) -> Plan:
    """Return a plan, or sometimes its program with an operator."""
    if rng.random() >= SHARE:
        return plan
    if is_served:
        has_store = any(part["kind"] == "remember" for part in walk(plan["graph"]))
    else:
        has_store = rng.random() < 0.5
    fields = _Generator(rng, is_served=is_served, has_store=has_store).fields()
    return {key: plan[key] for key in PROGRAM if key in plan} | fields


class _Generator:
    def __init__(self, rng: random.Random, *, is_served: bool, has_store: bool) -> None:
        self._rng, self._is_served, self._has_store = rng, is_served, has_store

    def _maybe(self, chance: float, **options: object) -> Part:
        return options if self._rng.random() < chance else {}

    def fields(self) -> Part:
        rng = self._rng
        events = [self._turn() | {"user": user} for user in MARKERS]
        events.append(self._with_turn({"kind": "backup"}, 0.5))
        for _ in range(rng.randint(2, 4)):
            events += [self._turn(), self._command()]
        for _ in range(rng.randint(1, 3)):
            events.insert(rng.randint(2, len(events)), self._derivation())
        if rng.random() < 0.8:
            manner = self._maybe(0.4, race=True) | self._maybe(0.5, careful=True)
            erase = self._with_turn({"kind": "erase", **manner}, 0.6)
            position = max(rng.randint(1, len(events)) for _ in range(2))  # often after derivations
            events.insert(position, erase | self._maybe(0.8, user="ann"))
        if self._is_served:
            options = self._maybe(0.25, crowded=True) | self._maybe(0.4, thread_tags=True)
            auth = self._maybe(0.7, handlers=rng.choice(HANDLERS)) | self._maybe(
                0.5, identity="dict"
            )
        else:
            options, auth = {"ids": ["chat-1", rng.choice(UNUSUAL_IDS), "chat-10", "chat-2"]}, {}
            options |= {"memories": True} if self._has_store else {}
        return {"operator": options | self._maybe(0.4, scheduled=True), **auth, "events": events}

    def _thread(self) -> Part:
        return self._maybe(0.35, user="bob") | self._maybe(0.25, slot=1)

    def _turn(self) -> Part:
        kind = self._rng.choice(
            [
                "message",
                "message",
                "answer",
                "answer",
                "stateless" if self._is_served else "message",
            ]
        )
        return {"kind": kind, **self._thread(), **self._maybe(0.2, large=True)}

    def _derivation(self) -> Part:
        """Return an event that puts a user's data into further agents."""
        if self._rng.random() < 0.3:
            kind = self._rng.choice(["retag", "pass_id"])
            return {"kind": kind, **self._thread(), **self._maybe(0.5, keep=True)}
        if not self._is_served or self._rng.random() < 0.25:
            return {"kind": "fork", **self._thread()}
        way = self._rng.choice(["cron", "cron", "node", "copy", "anonymous", "assistant"])
        return {"kind": "derive", "way": way, **self._thread(), **self._maybe(0.5, keep=True)}

    def _with_turn(self, command: Part, chance: float) -> Part:
        """Return a command, or a message during whose run the operator gives that command."""
        if self._rng.random() >= chance:
            return command | self._thread()
        options = self._maybe(0.3, large=True) | (
            self._maybe(0.3, queued=True) if self._is_served else {}
        )
        return {
            "kind": "message",
            **self._thread(),
            **options,
            "during": {**command, "at": self._rng.randrange(4)},
        }

    def _store_command(self) -> Part:
        rng = self._rng
        command = rng.choice(
            [
                {"kind": "forget"},
                {"kind": "restore_store"},
                {"kind": "rollback_store", "back": rng.randint(1, 3)},
            ]
        )
        return self._with_turn(command, 0.25)

    def _removal(self) -> Part:
        rng = self._rng
        ways = ["delete", "prune", "expire"] if self._is_served else ["delete"]
        quota = {"kind": "quota", "limit": rng.choice(["agents", "versions", "bytes"])}
        commands = [{"kind": "erase_thread"}, quota | {"way": rng.choice(ways)}]
        commands += [quota | {"kind": "forget_item"}]
        if self._is_served:
            commands.append({"kind": "reuse"})
        return rng.choice(commands) | self._thread()

    def _command(self) -> Part:
        rng = self._rng
        if self._has_store and rng.random() < 0.35:
            return self._store_command()
        if rng.random() < 0.3:
            return self._removal()
        if rng.random() < 0.15:
            return {"kind": "undo_turn", **self._thread()}
        parts = ["checkpoints", "record", "all"] if self._is_served else ["checkpoints"]
        kind = rng.choice(
            [
                "restore",
                "partial",
                "partial",
                "rollback",
                "rollback",
                "delete",
                "undelete",
                "retention",
                "backup",
            ]
        )
        if kind == "restore":
            return {"kind": kind, **(self._maybe(0.5, outage_hours=2) if self._is_served else {})}
        command: Part = {"kind": kind}
        if kind == "partial":
            command |= {"part": rng.choice([*parts, "all"]), **self._maybe(0.5, at_time=True)}
        elif kind == "rollback":
            command |= {"part": rng.choice(parts[:2]), "back": rng.randint(1, 8)}
        return self._with_turn(
            command, 0.25 if self._is_served or kind in ("backup", "retention") else 0
        )
