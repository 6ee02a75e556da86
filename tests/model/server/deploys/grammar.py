# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Generates a project with an old and a new version, and the events of its deploys.

The new version is the plan's ``graph`` after its ``changes``. A block keeps its ``name`` in both
versions, and its node is called ``renamed`` if it has that key.
"""

from __future__ import annotations

import copy
import itertools
import json
import pprint
import random

from model.graphs.grammar import Part, walk
from model.plans import Plan

SHARE = 0.35  # of the plans
OPTIONAL = (
    "fault",
    "reads",
    "asks",
    "approval",
    "reviewer",
    "audit",
    "catches",
    "reject",
    "pays",
    "handler",
)
VERSIONS = ("old", "new")
FLEETS = (["new"], ["new"], ["old", "new"], ["new", "old"], ["old"])
# The keys of a block that a change can add or remove.
SWITCHES = {"ask": ["waived"], "agent": ["asks", "approval", "approval", "reviewer", "audit"]}
CALL_SWITCHES = ("renames_call", "screens")  # for a node that pays before it asks


def generate(rng: random.Random) -> Plan:
    """Return a random plan."""
    return _Generator(rng).plan()


class _Generator:
    def __init__(self, rng: random.Random) -> None:
        self._rng, self._numbers = rng, itertools.count(1)

    def _maybe(self, chance: float, **options: object) -> Part:
        return options if self._rng.random() < chance else {}

    def plan(self) -> Plan:
        rng = self._rng
        graph = [self._block("agent", 0)] if rng.random() < 0.3 else self._blocks(0)
        changes = [self._change(graph) for _ in range(rng.randint(1, 4))]
        names = ["chat", *(each["name"] for each in changes if each["kind"] == "graph")]
        events = [event for _ in range(3) for event in self._turn(rng.choice(names))]
        plan = {"graph": graph, "changes": changes, "events": events}
        plan |= self._maybe(0.3, reads=rng.choice(["toolless", "empty"]))
        if rng.random() < 0.25:  # a few random changes seldom remove the open question
            plan["changes"] += _without_questions(graph)
        return plan

    def _blocks(self, depth: int) -> list[Part]:
        kinds = ["node", "ask", "ask", "send", "parallel"]
        if depth < 2:
            kinds += ["subgraph", "call", "agent"]
        drawn = self._rng.choices(kinds, k=self._rng.randint(1, 2))
        return [self._block(kind, depth) for kind in (*drawn, "node")]

    def _block(self, kind: str, depth: int) -> Part:
        block: Part = {"kind": kind, "name": f"{kind}{next(self._numbers)}"}
        if kind == "ask":
            block |= self._maybe(0.5, pays=self._rng.choice(["task", "subgraph"]))
            block |= self._maybe(0.25, handler=True)
        elif kind == "parallel":
            ask = {"kind": "ask", "name": f"ask{next(self._numbers)}"}
            block["body"] = [self._block("node", depth), ask]
        elif kind in ("subgraph", "call"):
            block["body"] = self._blocks(depth + 1)
            block |= self._maybe(0.5 * (kind == "call"), catches=True)
        elif kind == "agent":
            block |= self._maybe(0.6, reviewer=True, approval=True) | self._maybe(0.4, audit=True)
            block |= self._maybe(0.5, body=self._blocks(depth + 1)) or self._maybe(0.5, asks=True)
        return block

    def _change(self, graph: list[Part]) -> Part:
        rng = self._rng
        if rng.random() < 0.2:
            return {"kind": "graph", "name": rng.choice(["chat", "billing"])}
        payers = [block["name"] for block in walk(graph) if "pays" in block]
        if payers and rng.random() < 0.4:
            return {"kind": "switch", "name": rng.choice(payers), "key": rng.choice(CALL_SWITCHES)}
        block = rng.choice(list(walk(graph)))
        if block["kind"] in SWITCHES and rng.random() < 0.6:
            key = rng.choice(SWITCHES[block["kind"]])
            return {"kind": "switch", "name": block["name"], "key": key}
        return {"kind": rng.choice(["rename", "rename", "remove", "add"]), "name": block["name"]}

    def _turn(self, graph: str) -> list[Part]:
        rng = self._rng
        cron = self._maybe(0.15, cron=rng.choice(["schedule", "input"]))
        events = [{"kind": "message", "graph": graph} | cron | self._fault()]
        for _ in range(rng.randint(1, 3)):
            if rng.random() < 0.6:
                events.append({"kind": "deploy", "fleet": rng.choice(FLEETS)})
            options = self._maybe(0.3, reject=True) | self._maybe(0.15, user="admin")
            events.append({"kind": "continue", "graph": graph} | options | self._fault())
        if rng.random() < 0.6:
            events += [{"kind": "deploy", "fleet": ["old"]}, {"kind": "continue", "graph": graph}]
        return events

    def _fault(self) -> Part:
        rng = self._rng
        fault = {"kind": rng.choice(["stop", "drain", "kill"]), "at": rng.choice([0, 0, 1, 2])}
        if fault["kind"] != "stop":
            fault["fleet"] = rng.choice(FLEETS)
        return self._maybe(0.5, fault=fault)


def _without_questions(graph: list[Part]) -> list[Part]:
    """Return the changes that remove all questions and approvals from a graph."""
    return [
        {"kind": "switch", "name": block["name"], "key": key}
        for block in walk(graph)
        for key in ("waived", "asks", "approval")
        if key in block or (block["kind"], key) == ("ask", "waived")
    ]


def graphs_of(plan: Plan, version: str) -> set[str]:
    """Return the names under which a version serves its graph."""
    changed = {each["name"] for each in plan["changes"] if each["kind"] == "graph"}
    return {"chat"} ^ changed if version == "new" else {"chat"}


def blocks_of(plan: Plan, version: str) -> list[Part]:
    """Return the root graph of a version."""
    root = {"kind": "root", "body": copy.deepcopy(plan["graph"])}
    for number, change in enumerate(plan["changes"] if version == "new" else ()):
        for parent in list(walk([root])):
            for block in list(parent.get("body", ())):
                if block["name"] == change["name"]:
                    _apply(change, parent, block, number)
    return root["body"]


def _apply(change: Part, parent: Part, block: Part, number: int) -> None:
    body = parent["body"]
    if change["kind"] == "switch":
        if not block.pop(change["key"], False):
            block[change["key"]] = True
    elif change["kind"] == "rename" or parent["kind"] == "parallel":
        block["renamed"] = f"new_{block['name']}"
    elif change["kind"] == "remove":
        body.remove(block)
    else:
        body.insert(body.index(block), {"kind": "node", "name": f"added{number}"})


def sources(plan: Plan) -> dict[str, str]:
    """Return the module and the project's file of each version."""
    files = {}
    for version in VERSIONS:
        files[f"{version}.py"] = (
            "from model.server.deploys.project import served\n\n"
            f"BLOCKS = {pprint.pformat(blocks_of(plan, version), sort_dicts=False)}\n"
            f"graph = served(BLOCKS, {version!r}, reads={plan.get('reads')!r})\n"
        )
        graphs = dict.fromkeys(sorted(graphs_of(plan, version)), f"./{version}.py:graph")
        graphs["echo"] = "model.server.kit:echo"
        auth = {"path": "model.server.deploys.project:auth"}
        files[f"{version}.json"] = json.dumps({"graphs": graphs, "auth": auth})
    return files
