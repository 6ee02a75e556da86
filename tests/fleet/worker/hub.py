# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The agents of hub.go, under AsyncHawser.serve. See Worker in workers.py for the protocol."""

from __future__ import annotations

import asyncio
import json
import sys

from hawserdb import AsyncHawser, AsyncServeTurn

PER_SENDER = 5
REPORT_INTERVAL = 0.25

counts = {"steps": 0, "failures": 0}


async def step(turn: AsyncServeTurn[dict[str, int]]) -> None:
    counts["steps"] += 1
    tally = turn.state
    if turn.woke:
        for position in range(PER_SENDER):
            turn.send("crew/hub", {"sender": tally["total"], "position": position})
    elif message := await turn.receive():
        finding = message.json()
        tally["misplaced"] += finding["position"] != tally["count"] % PER_SENDER
        tally["count"] += 1
        tally["total"] += finding["sender"]


async def serve(db: AsyncHawser) -> None:
    try:
        await db.serve("crew", step, start={})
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
