# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The model and the tool that the clerks of all frameworks share.

Each ``*_clerk`` module has a function ``make``, which returns ``converse(customer, prompt)``. All
conversations of one such function share an agent and its key.
"""

from __future__ import annotations

import contextvars
import uuid
from collections.abc import Callable
from typing import NamedTuple

from model.replays.grammar import TURNS

customer: contextvars.ContextVar[str] = contextvars.ContextVar("customer")


class Call(NamedTuple):
    id: str
    arguments: dict[str, int]


def respond(results: list[object], *, repeats: bool) -> Call | str:
    """Return the next call of the tool, or a final text that differs for each request."""
    if len(results) < TURNS:
        return Call(f"pay:{0 if repeats else len(results)}", {"part": len(results)})
    return f"{uuid.uuid4().hex} {results}"


def tool(report: Callable[[str], None]) -> Callable[..., object]:
    async def pay(part: int) -> str:
        """Pay a part of the customer's order."""
        report(order := f"{customer.get()} {part}")
        return f"paid {order}"

    return pay
