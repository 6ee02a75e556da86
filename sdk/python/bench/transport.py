# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Compares the client's CPU time for async and sync saves.

It also counts the threads of waiting async agents.

``CALLS`` is the number of saves per round, and ``AGENTS`` the number of waiting agents.
"""

from __future__ import annotations

import asyncio
import concurrent.futures
import resource
import statistics
import threading
import time

from common import setting

from hawserdb import AsyncHawser, AsyncTurn, Hawser, testing

CALLS, ROUNDS, AGENTS = setting("CALLS", 1600), setting("ROUNDS", 3), setting("AGENTS", 1000)


def sync_saves(db: Hawser, callers: int, calls: int) -> None:
    """Save small states from several threads."""

    def save(name: str) -> None:
        agent = db.agent(name)
        agent.load(default=None)
        for number in range(calls // callers):
            agent.save({"step": number})

    with concurrent.futures.ThreadPoolExecutor(callers) as threads:
        list(threads.map(save, [f"sync/{i}" for i in range(callers)]))


async def async_saves(db: AsyncHawser, callers: int, calls: int) -> None:
    """Save small states from several tasks."""

    async def save(name: str) -> None:
        agent = db.agent(name)
        await agent.load(default=None)
        for number in range(calls // callers):
            await agent.save({"step": number})

    await asyncio.gather(*(save(f"async/{i}") for i in range(callers)))


async def count_threads(db: AsyncHawser, agents: int) -> int:
    """Return the number of threads while agents wait for a message inside run."""
    waiting: set[str] = set()

    async def step(turn: AsyncTurn[int]) -> None:
        waiting.add(turn.agent.name)
        await turn.receive()

    tasks = [
        asyncio.ensure_future(db.run(f"waiting/{i}", step, start=0, ttl=60)) for i in range(agents)
    ]
    while len(waiting) < agents and not any(task.done() for task in tasks):
        await asyncio.sleep(0.1)
    threads = threading.active_count()
    for task in tasks:
        task.cancel()
    for end in await asyncio.gather(*tasks, return_exceptions=True):
        if isinstance(end, Exception):
            raise end
    return threads


async def main(url: str) -> None:
    """Measure and print."""
    async with AsyncHawser(url, timeout=60) as db:
        for callers in (1, 32):
            rounds = []
            for _ in range(ROUNDS):
                start = time.process_time()
                sync_saves(db.sync, callers, CALLS)
                middle = time.process_time()
                await async_saves(db, callers, CALLS)
                rounds.append((middle - start, time.process_time() - middle))
            sync, awaited = (
                1e6 * statistics.median(times) / CALLS for times in zip(*rounds, strict=True)
            )
            print(
                f"{callers} at once: CPU time per save: sync {sync:.0f} us, "
                f"async {awaited:.0f} us ({awaited / sync:.2f})"
            )
        print(f"{AGENTS} waiting agents: {await count_threads(db, AGENTS)} threads")


if __name__ == "__main__":
    resource.setrlimit(
        resource.RLIMIT_NOFILE, (8192, resource.getrlimit(resource.RLIMIT_NOFILE)[1])
    )
    with testing.server() as server:
        asyncio.run(main(server.url))
