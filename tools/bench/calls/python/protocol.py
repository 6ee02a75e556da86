# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""What the trial and its clients share. The Go and TypeScript clients declare the same types."""

from __future__ import annotations

import json
from collections.abc import Callable, Mapping
from pathlib import Path
from typing import Any, TypedDict

from common import serve

type Json = dict[str, Any]


class Splice(TypedDict):
    """Replaces ``remove`` messages, starting at the index ``at``."""

    at: int
    remove: int
    insert: list[Json]


class Edit(TypedDict):
    """The change that one call makes to a state. Every edit also increments ``step``."""

    splices: list[Splice]
    seen: dict[str, int]
    """New values for the field ``seen`` of some records."""


class Input(TypedDict):
    """The input of one row at one size."""

    prefix: str
    """Holds the case's agents."""
    agent: str
    """The agent that the calls concern, below the prefix."""
    partner: str
    """The agent that answers questions, or the second participant of a transaction."""
    size: int
    edits: list[Edit]
    """One edit for each call."""
    text: str
    """The payload of a message, or the result of an effect."""
    served: bool
    """Whether the steps run under ``serve``, and not under ``run``."""
    votes: bool
    """Whether the agents vote on transactions."""
    typed: bool
    """Whether Python uses dataclasses. Go always uses structs."""
    sql: dict[str, str]
    """PostgreSQL's statements, by name."""


type Call = Callable[[int], object]
"""Makes the call with that number, and returns a result for the trial to check."""

type Operation = Callable[[Input], Call]
"""Prepares the calls of a case. The trial does not measure the preparation."""


def apply(state: Json, edit: Edit) -> None:
    """Change the state in place."""
    state["step"] += 1
    for splice in edit["splices"]:
        state["messages"][splice["at"] : splice["at"] + splice["remove"]] = splice["insert"]
    for key, seen in edit["seen"].items():
        state["records"][key]["seen"] = seen


def obey(operations: Mapping[str, Operation]) -> None:
    """Answer the trial's commands, which README.md lists, until standard input ends."""
    calls: dict[str, Call] = {}
    results: dict[str, object] = {}

    def prepare(case: str, operation: str, path: str) -> None:
        calls[case] = operations[operation](json.loads(Path(path).read_bytes()))

    def run(case: str, first: int, count: int) -> None:
        for number in range(first, first + count):
            results[case] = calls[case](number)

    serve({"prepare": prepare, "run": run, "result": results.pop})
