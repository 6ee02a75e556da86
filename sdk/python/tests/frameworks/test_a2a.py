# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

from __future__ import annotations

import asyncio
import random
from typing import Any

import pytest
from a2a.auth.user import User
from a2a.server.context import ServerCallContext
from a2a.server.tasks import InMemoryTaskStore, TaskStore
from a2a.types.a2a_pb2 import ListTasksRequest, Task
from a2a.utils.errors import InvalidParamsError
from outages import check_in_outages
from seed import chosen_seed

from hawserdb import testing
from hawserdb.a2a import HawserTaskStore


class Named(User):
    def __init__(self, name: str) -> None:
        self._name = name

    @property
    def is_authenticated(self) -> bool:
        return True

    @property
    def user_name(self) -> str:
        return self._name


CALLERS = [ServerCallContext(), *(ServerCallContext(user=Named(name)) for name in ("%", "me/too", ".."))]


def task(rng: random.Random) -> Task:
    found = Task(id=f"task/{rng.randrange(12)}", context_id=rng.choice(["a", "b" * 600]))
    found.status.state = rng.choice([1, 2, 3])
    if rng.random() < 0.8:
        found.status.timestamp.FromNanoseconds(rng.randrange(5) * 10**9)
    found.metadata.update({"emoji": "🪢", "n": rng.random()})
    return found


async def pages(store: TaskStore, caller: ServerCallContext, **params: Any) -> list[Any]:
    """Return all pages of a list."""
    found: list[Any] = []
    token = ""
    while not found or token:
        page = await store.list(ListTasksRequest(page_token=token, page_size=3, **params), caller)
        found.append(([t.SerializeToString(deterministic=True) for t in page.tasks], page.total_size, page.page_size))
        token = page.next_page_token
    return found


def test_tells_what_the_store_in_memory_tells(hawser: testing.Server) -> None:
    """Save, delete and read at random, as several callers."""

    async def run(seed: int) -> None:
        rng = random.Random(seed)
        mine, reference = HawserTaskStore(hawser, prefix=f"a2a-{seed}"), InMemoryTaskStore()
        for _ in range(150):
            caller, one = rng.choice(CALLERS), task(rng)
            if rng.random() < 0.2:
                await mine.delete(one.id, caller)
                await reference.delete(one.id, caller)
            else:
                await mine.save(one, caller)
                await reference.save(one, caller)
        for caller in CALLERS:
            for n in range(13):
                assert await mine.get(f"task/{n}", caller) == await reference.get(f"task/{n}", caller)
            for params in (
                {},
                {"context_id": "a"},
                {"context_id": "b" * 600, "status": 2},
                {"status_timestamp_after": {"seconds": 2}},
            ):
                assert await pages(mine, caller, **params) == await pages(reference, caller, **params)
        with pytest.raises(InvalidParamsError):
            await mine.list(ListTasksRequest(page_token="?"), CALLERS[0])

    asyncio.run(run(chosen_seed()))


def test_tells_the_same_while_leaders_are_killed() -> None:
    check_in_outages(test_tells_what_the_store_in_memory_tells)
