# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Workflows whose runs 0.1.0 has left in old_shop.json, stuck in every way that 0.1.0 allows.

To write that file, run this one with the package of 0.1.0 (bc06c10a) in PYTHONPATH.
"""

from __future__ import annotations

import asyncio
import contextlib
import dataclasses
import datetime
import decimal
import json
import pathlib
from typing import Any

from hawserdb import durable, testing

RUNS = pathlib.Path(__file__).with_suffix(".json")
calls: list[str] = []
trouble: dict[str, BaseException] = {}


class Death(BaseException):
    """Leaves a run in the same state as a crash of its process."""


@dataclasses.dataclass
class Parcel:
    weight: int


def call(key: str, result: Any) -> Any:
    calls.append(key)
    if key in trouble:
        raise trouble[key]
    return result


@durable.workflow
def order(run: durable.Run, day: Any) -> Any:
    packed = run.step("pack", lambda _: call("pack", Parcel(2)), (day, {1}))
    # 0.1.0 returned the first step's result here.
    run.step("pack", lambda _: call("pack", Parcel(2)), (day, {1}))
    paid = run.step("pay", lambda: call("pay", "receipt"), once=True)
    if run.ask("Ship it?", choices=["yes", "no"]) == "yes":
        return [
            day,
            paid,
            packed["weight"],
            run.step("ship", lambda: call("ship", Parcel(3)))["weight"],
        ]
    return None


@durable.workflow
def price(run: durable.Run) -> Any:
    return str(run.step("price", lambda: call("price", decimal.Decimal("9.90"))))


@durable.workflow
def poll(run: durable.Run) -> Any:
    while run.step("status", lambda: call("status", "pending" if trouble else "done")) != "done":
        call("sleep", None) if trouble else None
    return "done"


@durable.workflow
async def report(run: durable.AsyncRun) -> Any:
    return await asyncio.gather(
        *(run.step(key, lambda key=key: call(key, key)) for key in ("ropes", "knots"))
    )


@durable.workflow
def cards(run: durable.Run) -> Any:
    try:
        paid = run.step("old card", lambda: call("old card", "old"))
    except ValueError:
        paid = run.step("new card", lambda: call("new card", "new"))
    return [paid, run.ask("Ship it?")]


def record() -> None:
    day = datetime.date(2026, 1, 2)
    with testing.server() as hawser:

        def leave(run: str, workflow: Any, *args: Any, **troubles: BaseException) -> None:
            trouble.clear()
            trouble.update({key.replace("_", " "): error for key, error in troubles.items()})
            workflow.start(run, *args, hawser=hawser)
            with contextlib.suppress(BaseException), hawser.agent(f"runs/{run}").claim() as own:
                workflow._continue(own)

        order.start("new", day, hawser=hawser)
        leave("asks", order, day)
        leave("in-doubt", order, day, pay=Death())
        leave("in-doubt", order, day)
        leave("failed", order, day, pack=ValueError("no box"))
        for run, troubles in (("died", {"ship": Death()}), ("done", {})):
            leave(run, order, day)
            durable.answer(run, "yes", hawser=hawser)
            leave(run, order, day, **troubles)
        leave("decimal", price)
        leave("loop", poll, sleep=Death())
        leave("caught", cards, old_card=ValueError())
        leave("comment", report, ropes=Death())
        report._code = "with a comment"
        leave("comment", report)
        runs = {
            found.name: {
                "labels": found.version.labels,
                "state": hawser.agent(found.name).load(as_=bytes).decode(),
            }
            for found in hawser.agents("runs")
            if found.version
        }
    RUNS.write_text(json.dumps(runs, indent=1) + "\n")


if __name__ == "__main__":
    record()
