# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Compares the commands that read an archive with the live commands of the same names."""

from __future__ import annotations

import json
from collections.abc import Iterator
from typing import Any

from model.crews.operator import CANARY
from model.crews.program import Program
from model.crews.reference import Reference
from model.invariants import Invariant, Violation
from model.stage import Stage

# An archive has no claims, and does not record which versions have moved messages.
NOT_ARCHIVED = ("fenced", "moved_messages")


def compare(stage: Stage, program: Program, reference: Reference) -> None:
    """Write an archive of a cluster without workers, and compare the commands' output."""
    archive = stage.node.backup()
    for noun, verb, *arguments in _queries(program, reference):
        before = None  # the live output before the archive was written
        while True:
            offline = _output(stage, "snapshot", noun, verb, archive, *arguments)
            live = _output(stage, noun, verb, *arguments)
            if offline == live:
                break
            if live == before:
                message = f"{noun} {verb} {' '.join(arguments)}: {_difference(live, offline)}"
                raise Violation(Invariant.RESTORES, f"offline-{noun}", message)
            # The node's background work may have changed a stored size since the archive.
            before, archive = live, stage.node.backup()
            stage.count("repeated archives")
        stage.count(f"offline {noun} {verb}", bool(live))


def _output(stage: Stage, *words: Any) -> Any:
    try:
        return json.loads(stage.node.cli(*words, "-o", "json"), object_hook=_archived)
    except RuntimeError as error:
        raise Violation(Invariant.RESTORES, "offline-refused", str(error)) from None


def _queries(program: Program, reference: Reference) -> Iterator[tuple[str, ...]]:
    yield "agent", "list"
    yield "message", "list", CANARY
    yield "cut", "list"
    yield "retention", "show"
    yield "txn", "list", "--log"
    for cut in reference.cuts:
        yield "cut", "show", cut
    for name, agent in reference.agents.items():
        if agent.content:
            path = program.path(name)
            yield "state", "versions", path
            yield "message", "list", path
            yield "effect", "list", path
            if agent.effects:
                yield "effect", "show", path, min(agent.effects)


def _archived(record: dict[str, Any]) -> dict[str, Any]:
    return {key: value for key, value in record.items() if key not in NOT_ARCHIVED}


def _difference(live: Any, offline: Any, path: str = "") -> str:
    """Describe the first difference between two unequal JSON values."""
    if isinstance(live, list) and isinstance(offline, list):
        live, offline = dict(enumerate(live)), dict(enumerate(offline))
    if isinstance(live, dict) and isinstance(offline, dict):
        for key in live | offline:
            if live.get(key) != offline.get(key):
                return _difference(live.get(key), offline.get(key), f"{path}/{key}")
    return f"{path} is {live} in the cluster, but {offline} in the archive"
