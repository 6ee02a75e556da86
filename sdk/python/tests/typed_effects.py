# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""A program for the type checker: the annotations of effects name the types that calls return."""

from __future__ import annotations

import datetime
import enum
from dataclasses import dataclass
from typing import Any, assert_type

from hawserdb import Agent, AsyncAgent, AsyncTurn, Turn


@dataclass
class Receipt:
    number: int


class Color(str, enum.Enum):
    RED = "red"


def pay(number: int, *, currency: str = "EUR") -> Receipt:
    return Receipt(number)


async def pay_async(number: int) -> Receipt:
    return Receipt(number)


async def count() -> int:
    return 1


def with_agent(agent: Agent) -> None:
    assert_type(agent.effect("a", pay, 17, currency="USD", as_=Receipt), Receipt)
    assert_type(agent.effect("b", pay, 17), Any)
    assert_type(agent.effect("c", lambda: "text"), str)
    assert_type(agent.effect("d", lambda: Color.RED), str)
    assert_type(agent.effect("e", datetime.datetime.now), Any)
    assert_type(agent.effect("f", lambda: (1, 2)), Any)
    assert_type(agent.effect("g", lambda: [pay(1)], as_=list[Receipt]), list[Receipt])
    agent.effect("h", pay, 17, as_=Receipt | None)


def with_turn(turn: Turn[int]) -> None:
    assert_type(turn.effect("a", pay, 17, as_=Receipt), Receipt)
    assert_type(turn.effect("b", pay, 17), Any)
    assert_type(turn.effect("c", len, "text"), int)
    assert_type(turn.effect("d", lambda: True), bool)


async def with_async_agent(agent: AsyncAgent) -> None:
    assert_type(await agent.effect("a", pay_async, 17, as_=Receipt), Receipt)
    assert_type(await agent.effect("b", pay_async, 17), Any)
    assert_type(await agent.effect("c", count), int)
    assert_type(await agent.effect("d", len, "text"), int)


async def with_async_turn(turn: AsyncTurn[int]) -> None:
    assert_type(await turn.effect("a", pay_async, number=17, as_=Receipt), Receipt)
    assert_type(await turn.effect("b", pay, 17), Any)
    assert_type(await turn.effect("c", count), int)
