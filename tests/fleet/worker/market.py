# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The accounts of market.go, under AsyncHawser. See Worker in workers.py for the protocol."""

from __future__ import annotations

import asyncio
import json
import sys
from typing import Any

from hawserdb import Aborted, AsyncHawser, AsyncTurn, NotFound, TxnRequest, VoteNo

REPORT_INTERVAL = 0.25

counts = {"steps": 0, "failures": 0}


async def prepare(account: dict[str, Any], request: TxnRequest) -> None:
    posting = request.json()
    if number := posting["number"]:
        is_open = account["open"] and number == account["open"]["number"]
        if not is_open or number == account["last_paid"]:
            raise VoteNo("the order is not open")
        account["last_paid"] = number
    if account["vote_ms"]:
        await asyncio.sleep(account["vote_ms"] / 1000)
    account["credits"] += posting["change"]


async def buy(turn: AsyncTurn[dict[str, Any]]) -> None:
    account = turn.state
    if not account["open"]:
        if not (message := await turn.receive()):
            return
        account["open"] = message.json()
        await turn.save()
    order = account["open"]
    if account["last_paid"] != order["number"]:
        await pay(turn, order)
    account["open"] = None
    account["last_closed"] = order["number"]
    account["is_done"] = not order["repeats"]
    if order["repeats"]:
        turn.send(turn.agent.name, {**order, "number": order["number"] + 1})


async def pay(turn: AsyncTurn[dict[str, Any]], order: dict[str, Any]) -> None:
    counts["steps"] += 1
    postings = {payee: {"number": 0, "change": 1} for payee in order["payees"]}
    postings[turn.agent.name] = {"number": order["number"], "change": -len(order["payees"])}
    try:
        await turn.transact(postings)
    except Aborted as error:
        if not error.agent:
            raise
    except NotFound:
        pass


async def serve(db: AsyncHawser) -> None:
    try:
        await db.serve("crew", buy, start={}, prepare=prepare)
    finally:
        counts["failures"] += 1


async def report() -> None:
    while True:
        print(json.dumps(counts), flush=True)
        await asyncio.sleep(REPORT_INTERVAL)


async def main() -> None:
    async with AsyncHawser() as db:
        tasks = [asyncio.create_task(work) for work in (report(), serve(db))]
        await asyncio.to_thread(sys.stdin.read)
        for task in tasks:
            task.cancel()


asyncio.run(main())
