# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Generates plans: a graph and its requests from the subject ``graphs``, with a protocol and other faults for each request.

A fault happens during the call that its ``at`` selects. Without ``at``, it happens directly after the previous fault.

- ``kill``, ``pause`` and ``drain`` hit the process that executes the run, and ``wake`` continues the paused processes.
- ``expire`` stalls that process until another one has taken the run over, as a busy machine does.
- ``enqueue``, ``reject``, ``interrupt`` and ``rollback`` send another message with that strategy.
- ``cancel`` stops the run and sends another message. ``undo`` cancels the run with a rollback.
- ``repeat`` sends the run's answer or approval again.

A request with ``pinned`` names the newest checkpoint, as agent-chat-ui does.
"""

from __future__ import annotations

import random

from model.graphs import grammar
from model.graphs.grammar import Part, walk
from model.plans import Plan

OPTIONAL = (*grammar.OPTIONAL, "protocol", "pinned")
CRASHES = ("kill", "pause", "drain")
CANCELS = ("interrupt", "rollback", "cancel", "undo")
MAX_EVENTS = 4


def generate(rng: random.Random) -> Plan:
    """Return a random plan."""
    needed = rng.choice(["say", "ask"])
    plan = grammar.generate(rng)
    while not any(part["kind"] == needed for part in walk(plan["graph"])):
        plan = grammar.generate(rng)
    for part in walk(plan["graph"]):
        part.pop("cache", None)  # a cached answer needs a fixed id, which LangChain replaces in the thread protocol
    events = [_request(rng, event) for event in plan["events"] if event["kind"] not in ("edit", "deploy")]
    return {key: plan[key] for key in ("graph", "async", "before", "after") if key in plan} | {"events": events[:MAX_EVENTS]}


def _protocol(rng: random.Random) -> Part:
    return rng.choice([{}, {"protocol": "thread"}])


def _request(rng: random.Random, event: Part) -> Part:
    request = {key: event[key] for key in event if key not in ("thread", "console", "faults")} | _protocol(rng)
    kinds = rng.choices([*CRASHES, "expire"], k=rng.choice([0, 0, 1, 1, 1, 2]))
    kinds += rng.choices(["enqueue", "reject", "repeat" if event["kind"] == "continue" else "enqueue"], k=rng.choice([0, 0, 1, 2]))
    rng.shuffle(kinds)
    if "pause" in kinds and rng.random() < 0.5:
        kinds.append("wake")
    if rng.random() < 0.35:
        kinds.append(rng.choice(CANCELS))
    if {"kill", "pause", "expire", *CANCELS}.intersection(kinds):
        request.pop("durability", None)  # otherwise timing would decide which steps are saved
    faults: list[Part] = [{"kind": kind, "at": rng.randrange(60)} for kind in kinds]
    for index, fault in enumerate(faults):
        if fault["kind"] not in (*CRASHES, "expire", "wake"):
            fault |= _protocol(rng)
            if index and kinds[index - 1] != "drain" and rng.random() < 0.4:
                del fault["at"]
    if event["kind"] != "regenerate" and "protocol" not in request and rng.random() < 0.4:
        request["pinned"] = True
    return request | ({"faults": faults} if faults else {})
