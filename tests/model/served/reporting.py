# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The part of a Python worker that all builds share: its reports to the world, and migrations."""

from __future__ import annotations

import functools
import os
from collections.abc import Callable
from typing import Any

from model import clients

WORKER = os.environ.get("HAWSER_INSTANCE")


def ready() -> None:
    clients.send({"kind": "ready", "worker": WORKER})


def migration(moves: list[tuple[str, str]]) -> Callable[[Any], Any]:
    """Return a function that moves fields to new dotted paths, or drops them for an empty path."""

    def locate(state: Any, path: str) -> tuple[dict[str, Any], str]:
        *records, name = path.split(".")
        return functools.reduce(
            lambda record, key: record.setdefault(key, {}), records, state
        ), name

    def migrate(state: Any) -> Any:
        for old, new in moves:
            record, name = locate(state, old)
            if (value := record.pop(name, None)) is not None and new:
                record, name = locate(state, new)
                record[name] = value
        return state

    return migrate


class _Attempt:
    """One execution of a step. Its cause is the id of its message, or a name for its wake time."""

    def __init__(self, turn: Any, message: Any) -> None:
        self.agent = turn.agent.name.rpartition("/")[2]
        body = (
            message.json()
            if message
            else {"id": f"{self.agent}-wake-{len(turn.state.log)}", "step": "woke"}
        )
        self.cause, self.step = body["id"], body["step"]
        self.receipt = self.now = 0

    def id(self, index: int) -> str:
        """Return the name of an operation, which is the same in every attempt."""
        return f"{self.cause}.{index}"

    def message(self, index: int, step: str) -> dict[str, str]:
        return {"id": self.id(index), "step": step}

    def _call(self, kind: str, index: int, value: Any) -> dict[str, Any]:
        about = {
            "worker": WORKER,
            "agent": self.agent,
            "cause": self.cause,
            "step": self.step,
            "receipt": self.receipt,
        }
        return {"kind": kind, "index": index, "value": value, **about}


class Attempt(_Attempt):
    def report(self, kind: str, index: int = 0, value: Any = None) -> Any:
        return clients.send(self._call(kind, index, value))

    def __enter__(self) -> Attempt:
        self.receipt, self.now = self.report("begin")
        return self

    def __exit__(self, error: object, *_: object) -> None:
        self.report("error" if error else "end")


class AsyncAttempt(_Attempt):
    async def report(self, kind: str, index: int = 0, value: Any = None) -> Any:
        return await clients.POOL.send(self._call(kind, index, value))

    async def __aenter__(self) -> AsyncAttempt:
        self.receipt, self.now = await self.report("begin")
        return self

    async def __aexit__(self, error: object, *_: object) -> None:
        await self.report("error" if error else "end")
