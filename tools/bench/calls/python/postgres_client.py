# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The calls that have a counterpart in PostgreSQL, through psycopg."""

from __future__ import annotations

import json
import os
from typing import Any

import psycopg
from protocol import Call, Input, Json, Operation, apply, obey

cursor = psycopg.RawCursor(psycopg.connect(os.environ["POSTGRES_URL"], autocommit=True))


def execute(given: Input, statement: str, *arguments: object) -> list[tuple[Any, ...]]:
    """Execute a prepared statement, and return its rows."""
    cursor.execute(given["sql"][statement], arguments, prepare=True)
    return cursor.fetchall() if cursor.description else []


def encode(value: object) -> str:
    """Return compact JSON."""
    return json.dumps(value, separators=(",", ":"), ensure_ascii=False)


def load(given: Input, version: int = 0) -> Any:
    """Return that version of the agent's state, or the newest."""
    if version:
        return json.loads(execute(given, "load-version", given["agent"], version)[0][0])
    return json.loads(execute(given, "load", given["agent"])[0][0])


def _turn(given: Input) -> Call:
    def call(number: int) -> None:
        execute(given, "send", given["agent"], encode(given["edits"][number]))
        [(message, payload, text)] = execute(given, "claim", given["agent"])
        state = json.loads(text)
        apply(state, json.loads(payload))
        execute(given, "finish", given["agent"], message, encode(state))

    return call


def _save(given: Input) -> Call:
    state: Json = load(given)

    def call(number: int) -> None:
        apply(state, given["edits"][number])
        execute(given, "save", given["agent"], encode(state))

    return call


def _diff(given: Input) -> Call:
    def call(number: int) -> int:
        old, new = load(given, number + 1), load(given, number + 2)
        return sum(old[key] != new[key] for key in old)

    return call


OPERATIONS: dict[str, Operation] = {
    "turn": _turn,
    "step": _save,
    "save": _save,
    "update": lambda given: lambda number: _save(given)(number),
    "load": lambda given: lambda _: load(given),
    "load-old": lambda given: lambda number: load(given, len(given["edits"]) - number),
    "diff": _diff,
    "versions": lambda given: lambda _: len(execute(given, "versions", given["agent"])),
    "list": lambda given: lambda _: len(execute(given, "list", given["prefix"])),
    "list-tag": lambda given: lambda _: len(execute(given, "list-tag", given["prefix"])),
    "send": lambda given: lambda _: execute(given, "send", given["agent"], encode(given["text"])),
}

if __name__ == "__main__":
    obey(OPERATIONS)
