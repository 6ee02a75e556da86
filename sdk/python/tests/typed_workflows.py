# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""A program for the type checker.

Each deliberate mistake has an ignore comment, and the checker fails if one is unused.
"""

from __future__ import annotations

import datetime
from typing import assert_type

from hawserdb import Hawser, durable


def pay(number: int, currency: str = "EUR") -> str:
    return f"{number} {currency}"


async def ship(number: int) -> float:
    return number


@durable.workflow
def order(run: durable.Run, number: int, note: str = "", *, gift: bool = False) -> str:
    run.step("wrong", pay, note)  # type: ignore[arg-type]
    assert_type(run.step("pay", pay, number, currency="USD"), str)
    return assert_type(run.step("pay", pay, number, retries=3), str)


@durable.workflow(name="parcel", limit=2)
async def parcel(run: durable.AsyncRun, number: int) -> float:
    assert_type(await run.step("pay", pay, number), str)
    await run.step("wrong", ship, "17")  # type: ignore[arg-type]
    return assert_type(await run.step("ship", ship, number), float)


@durable.workflow
def report(run: durable.Run, day: datetime.datetime) -> None:
    pass


@durable.step(retries=3)
async def search(topic: str, *, limit: int = 5) -> list[str]:
    return [topic] * limit


@durable.workflow
async def research(run: durable.AsyncRun, topic: str) -> list[str]:
    await search(topic, limit="3")  # type: ignore[arg-type]
    assert_type(await run.step("pay", pay, 17, currency="USD"), str)
    assert_type(await run.step("ship", ship, number=17), float)
    return assert_type(await search(topic, limit=3), list[str])


@durable.workflow(limit=durable.Limit(5, key=lambda number: number))
def parent(run: durable.Run, number: int) -> str:
    run.call(order, "17")  # type: ignore[arg-type]
    assert_type(run.spawn(parcel, number).result(), float)
    return assert_type(run.call(order, number, gift=True), str)


@durable.workflow
async def async_parent(run: durable.AsyncRun) -> float:
    assert_type(await (await run.spawn(order, 17)).result(), str)
    return assert_type(await run.call(parcel, 17), float)


async def application() -> None:
    handle = await research.start_async("a", "ropes")
    assert_type(await handle.result(), list[str])
    assert_type(await research.run_async("a", "ropes"), list[str])
    await research.start_async("a", 17)  # type: ignore[call-overload]


assert_type(order.start("a", 17).result(), str)
order.start("a", number=17, gift=True)
order.start("a", 17, hawser=Hawser())
order.start("a", "17")  # type: ignore[call-overload]
order.start("a")  # type: ignore[call-overload]
order.start("a", 17, present=True)  # type: ignore[call-overload]
parcel.run("a", 17, 18)  # type: ignore[call-overload]
assert_type(order.run("a", 17, "fragile"), str)
assert_type(order.run("a", 17, skip_time=True), str)
assert_type(parcel.result("a", timeout=1), float)
report.every("nightly", datetime.timedelta(days=1))
order.every("nightly", datetime.timedelta(days=1))  # type: ignore[misc]
