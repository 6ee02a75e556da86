# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The types and the arguments of effects."""

from __future__ import annotations

import asyncio
import collections
import datetime
import enum
import json
import uuid
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from decimal import Decimal
from typing import Annotated, Any, Generic, Literal, NamedTuple, NewType, TypedDict, TypeVar

import pytest

from hawserdb import AsyncHawser, Done, EffectUnknown, Hawser, Invalid

T = TypeVar("T")
UserId = NewType("UserId", uuid.UUID)
NOON = datetime.datetime(2026, 1, 31, 12, tzinfo=datetime.UTC)


class Color(enum.Enum):
    RED = "red"


@dataclass(frozen=True)
class PaymentReceipt:
    number: int


@dataclass(frozen=True)
class Refund:
    number: int


@dataclass(frozen=True)
class SignedReceipt(PaymentReceipt):
    by: str = ""


@dataclass
class Order:
    receipts: list[PaymentReceipt]
    at: datetime.datetime
    color: Color
    pair: tuple[int, str]
    parent: Order | None = None


@dataclass
class Price:
    amount: Decimal
    tags: set[str]
    receipt: PaymentReceipt


@dataclass
class Cents:
    amount: int
    doubled: int = field(init=False)

    def __post_init__(self):
        self.amount *= 100
        self.doubled = 2 * self.amount


@dataclass
class Page(Generic[T]):
    items: list[T]


@dataclass
class Loose:
    anything: Any


class Point(NamedTuple):
    x: int
    at: datetime.date


class Row(TypedDict):
    receipt: PaymentReceipt


ORDER = Order([PaymentReceipt(1)], NOON, Color.RED, (1, "a"), Order([], NOON, Color.RED, (2, "b")))
PLAIN = [
    (PaymentReceipt(17), PaymentReceipt),
    (ORDER, Order),
    ([PaymentReceipt(1), PaymentReceipt(2)], list[PaymentReceipt]),
    ([PaymentReceipt(1)], Sequence[PaymentReceipt]),
    ({"a": [PaymentReceipt(1)]}, dict[str, list[PaymentReceipt]]),
    ({Color.RED: PaymentReceipt(1)}, Mapping[Color, PaymentReceipt]),
    ((PaymentReceipt(1), NOON), tuple[PaymentReceipt, datetime.datetime]),
    ((1, 2, 3), tuple[int, ...]),
    ((1, 2), tuple),
    (None, PaymentReceipt | None),
    (SignedReceipt(1, "me"), PaymentReceipt | SignedReceipt),
    (Cents(3), Cents),
    (Page([PaymentReceipt(1)]), Page[PaymentReceipt]),
    (Point(1, NOON.date()), Point),
    ({"receipt": PaymentReceipt(1)}, Row),
    (uuid.UUID(int=7), UserId),
    (Color.RED, Literal[Color.RED]),
    (PaymentReceipt(1), Annotated[PaymentReceipt, "paid"]),
    (collections.Counter(a=2), collections.Counter[str]),
]
TYPED = [  # plain JSON cannot hold these, or the hint does not describe them completely
    (Price(Decimal("9.99"), {"new"}, PaymentReceipt(1)), Price),
    ({1: (PaymentReceipt(1),)}, dict[int, tuple[PaymentReceipt]]),
    (frozenset({PaymentReceipt(1)}), frozenset[PaymentReceipt]),
    (b"\xff", bytes),
    (SignedReceipt(1, "me"), PaymentReceipt),
    ([Refund(1), PaymentReceipt(1)], list[PaymentReceipt | Refund]),
    (Loose((NOON, PaymentReceipt(1))), Loose),
    (NOON, str | datetime.datetime),
]


def recorded(agent, name):
    return json.loads(
        agent._db.call("GET", "effects/" + agent.name, query={"id": name}).json()["effects"][0][
            "result"
        ]
    )


def first_and_replay(hawser, agent, value, as_):
    agent.save(0)
    first = agent.effect("pay", lambda: value, as_=as_)
    with Hawser(hawser.url) as other:
        return [first, other.agent(agent.name).effect("pay", pytest.fail, as_=as_)]


@pytest.mark.parametrize(("value", "as_"), PLAIN + TYPED)
def test_the_first_call_and_a_replay_return_the_value(hawser, agent, value, as_):
    results = first_and_replay(hawser, agent, value, as_)
    assert results == [value, value]
    assert [type(result) for result in results] == [type(value)] * 2


@pytest.mark.parametrize(("value", "as_"), PLAIN)
def test_as_does_not_change_the_record(agent, value, as_):
    agent.save(0)
    without = agent.effect("without", lambda: value)
    agent.effect("with", lambda: value, as_=as_)
    assert recorded(agent, "with") == recorded(agent, "without") == without
    assert agent.effect("without", pytest.fail, as_=as_) == value


def test_a_result_that_does_not_match_is_recorded_and_refused(agent):
    agent.save(0)
    for call in (lambda: [{"number": "secret"}], pytest.fail):
        with pytest.raises(
            Invalid, match=r"was executed.*result\[0\].number: cannot convert str to int$"
        ):
            agent.effect("pay", call, as_=list[PaymentReceipt])
    assert agent.effect("pay", pytest.fail) == [{"number": "secret"}]


def test_a_resolved_result_and_a_long_result_are_converted(agent):
    agent.save(0)
    with pytest.raises(ZeroDivisionError):
        agent.effect("pay", lambda: 1 / 0)
    with pytest.raises(EffectUnknown):
        agent.effect("pay", pytest.fail, as_=PaymentReceipt)
    agent.resolve_effect("pay", "done", result={"number": 7, "other": 1}, reason="found")
    assert agent.effect("pay", pytest.fail, as_=PaymentReceipt) == PaymentReceipt(7)
    long = SignedReceipt(1, "x" * 1_100_000)
    assert [
        agent.effect("long", call, as_=SignedReceipt) for call in (lambda: long, pytest.fail)
    ] == [long, long]


def test_keywords_reach_the_function(hawser, agent):
    def pay(number, *, currency, name="", key=""):
        return [number, currency, name, bool(key)]

    async def pay_async(number, **kwargs):
        return Loose(pay(number, **kwargs))

    def step(turn):
        turn.state = turn.effect("turn", pay, 2, currency="USD", key_as="key")
        raise Done

    async def async_step(turn):
        result = await turn.effect("async", pay_async, number=3, currency="CHF", as_=Loose)
        turn.state = result.anything
        raise Done

    agent.save([])
    assert agent.effect("agent", pay, 1, currency="EUR", name="me") == [1, "EUR", "me", False]
    assert hawser.run(agent.name, step, start=[]) == [2, "USD", "", True]
    assert asyncio.run(AsyncHawser(hawser.url).run(agent.name, async_step, start=[])) == [
        3,
        "CHF",
        "",
        False,
    ]


def test_a_wrong_keyword_is_refused_before_the_effect_begins(hawser, agent):
    def pay(key="none"):
        return key

    agent.save(0)
    with pytest.raises(TypeError, match="on_unkown"):
        agent.effect("pay", pay, on_unkown="retry")
    with pytest.raises(TypeError, match="on_unkown"):
        asyncio.run(AsyncHawser(hawser.url).agent(agent.name).effect("pay", pay, on_unkown="retry"))
    with pytest.raises(TypeError, match="idempotency key"):
        agent.effect("pay", pay, key="mine", key_as="key")
    assert agent.effect("pay", pay) == "none"
