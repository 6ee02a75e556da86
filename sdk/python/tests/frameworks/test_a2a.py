# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

from __future__ import annotations

import asyncio
import random
from typing import Any

import pytest
from a2a.auth.user import User
from a2a.server.cluster import ConcurrentTaskModificationError, TaskVersion
from a2a.server.context import ServerCallContext
from a2a.server.tasks import (
    InMemoryPushNotificationConfigStore,
    InMemoryTaskStore,
    TaskManager,
    TaskStore,
)
from a2a.types.a2a_pb2 import (
    Artifact,
    ListTasksRequest,
    Task,
    TaskArtifactUpdateEvent,
    TaskPushNotificationConfig,
    TaskState,
    TaskStatusUpdateEvent,
)
from a2a.utils.errors import InvalidParamsError
from outages import check_in_outages
from seed import chosen_seed

from hawserdb import testing
from hawserdb.a2a import (
    HawserPushNotificationConfigStore,
    HawserTaskStore,
    HawserVersionedTaskStore,
)


class Named(User):
    def __init__(self, name: str) -> None:
        self._name = name

    @property
    def is_authenticated(self) -> bool:
        return True

    @property
    def user_name(self) -> str:
        return self._name


CALLERS = [
    ServerCallContext(),
    *(ServerCallContext(user=Named(name)) for name in ("%", "me/too ", "." * 600)),
]


def task(rng: random.Random) -> Task:
    found = Task(id=f"task/{rng.randrange(12)}", context_id=rng.choice(["a", "b" * 600, "c\n"]))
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
        found.append(
            (
                [t.SerializeToString(deterministic=True) for t in page.tasks],
                page.total_size,
                page.page_size,
                page.next_page_token,
            )
        )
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
                assert await mine.get(f"task/{n}", caller) == await reference.get(
                    f"task/{n}", caller
                )
            for params in (
                {},
                {"context_id": "a"},
                {"context_id": "c\n"},
                {"context_id": "b" * 600, "status": 2},
                {"status_timestamp_after": {"seconds": 2}},
            ):
                assert await pages(mine, caller, **params) == await pages(
                    reference, caller, **params
                )
        # A page token in the format of 0.1.0.
        assert not (await mine.list(ListTasksRequest(page_token="-1 "), CALLERS[0])).tasks
        with pytest.raises(InvalidParamsError):
            await mine.list(ListTasksRequest(page_token="?"), CALLERS[0])

    asyncio.run(run(chosen_seed()))


def test_tells_the_same_while_leaders_are_killed() -> None:
    check_in_outages(test_tells_what_the_store_in_memory_tells)


def in_state(state: str, name: str = "t") -> Task:
    return Task(id=name, context_id="c", status={"state": f"TASK_STATE_{state}"})


@pytest.mark.parametrize("kind", [HawserTaskStore, HawserVersionedTaskStore])
@pytest.mark.parametrize("state", ["CANCELED", "COMPLETED", "INPUT_REQUIRED"])
def test_no_server_overwrites_another(hawser: testing.Server, kind: Any, state: str) -> None:
    async def run() -> None:
        stores = [kind(hawser, prefix=f"{kind.__name__}-{state}") for _ in range(2)]
        one, two = (TaskManager(store, CALLERS[0], "t", "c", None) for store in stores)
        await one.save_task_event(in_state("WORKING"))
        await two.save_task_event(
            TaskStatusUpdateEvent(task_id="t", context_id="c", status=in_state(state).status)
        )
        if state != "INPUT_REQUIRED" or kind is HawserVersionedTaskStore:
            # A read for a client; the manager keeps its old copy.
            await stores[0].get("t", CALLERS[0])
        with pytest.raises(ConcurrentTaskModificationError):
            await one.save_task_event(
                TaskArtifactUpdateEvent(
                    task_id="t", context_id="c", artifact=Artifact(artifact_id="a")
                )
            )
        one.invalidate()
        assert await one.get_task() == in_state(state)

    asyncio.run(run())


def test_keeps_the_contract_of_versions(hawser: testing.Server) -> None:
    async def run() -> None:
        one, two = (HawserVersionedTaskStore(hawser, prefix="versions") for _ in range(2))

        async def save(
            store: HawserVersionedTaskStore, state: str, version: TaskVersion, name: str = "t"
        ) -> Any:
            try:
                return await store.save(
                    in_state(state, name),
                    event=None,
                    prev=None,
                    prev_version=version,
                    context=CALLERS[0],
                )
            except ConcurrentTaskModificationError:
                return None

        assert await save(one, "CANCELED", TaskVersion.MISSING) is None
        [first] = filter(
            None,
            await asyncio.gather(
                *(save(store, "SUBMITTED", TaskVersion.MISSING) for store in (one, two))
            ),
        )
        [second] = filter(
            None,
            await asyncio.gather(*(save(store, "WORKING", first) for store in (one, two, one))),
        )
        assert second.is_after(first)
        third = await save(two, "CANCELED", first)
        assert await save(one, "CANCELED", third) is None
        stored = await one.get("t", CALLERS[0])
        assert stored
        assert (stored.task.status.state, stored.version) == (TaskState.TASK_STATE_CANCELED, third)
        await two.delete("", CALLERS[0])
        assert (await one.list(ListTasksRequest(), CALLERS[0])).total_size == 1
        await two.delete("t", CALLERS[0])
        assert [
            await save(one, "WORKING", third),
            await one.get("t", CALLERS[0]),
            await one.get("", CALLERS[0]),
        ] == [None] * 3
        assert await save(one, "WORKING", TaskVersion.MISSING)
        assert await save(one, "WORKING", first) is None
        hawser.agent("versions/%/old").save({"id": "old"})  # a task in the format of 0.1.0
        stored = await one.get("old", CALLERS[0])
        assert stored
        assert await save(one, "WORKING", stored.version, "old")
        assert hawser.agent("versions/%/old").load()["contextId"] == "c"

    asyncio.run(run())


def test_keeps_push_configurations_as_the_store_in_memory_does(hawser: testing.Server) -> None:
    async def run(rng: random.Random) -> None:
        mine, reference = (
            [HawserPushNotificationConfigStore(hawser) for _ in range(2)],
            InMemoryPushNotificationConfigStore(),
        )
        for n in range(60):
            name, caller, config_id = (
                rng.choice(["t", "t/1", "t "]),
                rng.choice(CALLERS),
                rng.choice([None, "", "a", "b"]),
            )
            stores: list[Any] = [rng.choice(mine), reference]
            if rng.random() < 0.3:
                results = [await store.delete_info(name, caller, config_id) for store in stores]
            else:
                config = TaskPushNotificationConfig(id=config_id, url=f"http://127.0.0.1/{n}")
                results = [await store.set_info(name, config, caller) for store in stores]
            assert results[0] == results[1]
            assert await mine[0].get_info(name, caller) == await reference.get_info(name, caller)
            found, wanted = [
                sorted(one.url for one in await store.get_info_for_dispatch(name))
                for store in stores
            ]
            assert found == wanted
        assert await mine[0].get_info_for_dispatch("") == []

    asyncio.run(run(random.Random(chosen_seed())))
