# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

from __future__ import annotations

import asyncio
import itertools
from typing import Any

import pytest
from claude_agent_sdk import SessionKey, list_sessions_from_store, project_key_for_directory
from claude_agent_sdk.testing import run_session_store_conformance
from outages import Outages

from hawserdb import testing
from hawserdb.claude import HawserSessionStore

numbers = itertools.count()


def entry(n: int, text: str = "") -> Any:
    return {
        "type": "user",
        "uuid": f"id-{n}",
        "timestamp": "2026-12-20T12:00:00Z",
        "message": {"content": text or f"question {n}"},
    }


def check_official_suite(hawser: testing.Server) -> None:
    """Run the suite of the SDK, which makes a store for each of its cases."""
    stores = []

    def make() -> HawserSessionStore:
        stores.append(HawserSessionStore(hawser, prefix=f"claude-{next(numbers)}"))
        return stores[-1]

    asyncio.run(run_session_store_conformance(make))
    assert len(stores) - 1 == 14  # the suite uses the first store only to detect its methods


def test_passes_the_official_suite(hawser: testing.Server) -> None:
    check_official_suite(hawser)


def test_passes_the_official_suite_while_leaders_are_killed() -> None:
    with testing.server(nodes=3) as cluster, Outages(cluster) as outages:
        while outages.kills < 3:
            check_official_suite(cluster)


def test_two_processes_add_each_entry_once(hawser: testing.Server) -> None:
    key: SessionKey = {"project_key": "-home-me", "session_id": "shared"}

    async def run() -> None:
        one, two = HawserSessionStore(hawser), HawserSessionStore(hawser)

        async def add(store: HawserSessionStore) -> None:
            for n in range(20):
                await store.append(key, [entry(n), entry(n + 1)])

        await asyncio.gather(add(one), add(two))
        found = await HawserSessionStore(hawser).load(key)
        assert found is not None
        assert sorted(e["uuid"] for e in found) == sorted(f"id-{n}" for n in range(21))

    asyncio.run(run())


def test_lists_sessions_by_their_summaries(hawser: testing.Server) -> None:
    """Summaries are listed without reading transcripts, except for a summary that is too long."""
    loaded = []

    class Store(HawserSessionStore):
        async def load(self, key: SessionKey) -> Any:
            loaded.append(key["session_id"])
            return await super().load(key)

    async def run() -> None:
        store, project = Store(hawser), project_key_for_directory("/")
        sessions = {n: f"00000000-0000-4000-8000-00000000000{n}" for n in range(3)}
        for n, session in sessions.items():
            await store.append({"project_key": project, "session_id": session}, [entry(n)])
        title = {"type": "custom-title", "customTitle": "long " * 2000}
        await store.append({"project_key": project, "session_id": sessions[2]}, [title])  # type: ignore[list-item]
        found = await list_sessions_from_store(store, "/")
        assert [s.summary.strip()[:10] for s in found] == ["long long ", "question 1", "question 0"]
        assert loaded == [sessions[2]]

    asyncio.run(run())


@pytest.mark.parametrize(
    "empty",
    [
        {"session_id": ""},
        {"session_id": None},
        {"project_key": "", "session_id": "p"},
        {"subpath": ""},
        {"subpath": "/"},
    ],
)
def test_an_empty_id_deletes_nothing(hawser: testing.Server, empty: Any) -> None:
    async def run() -> None:
        store, odd = (
            HawserSessionStore(hawser, prefix=f"claude-{next(numbers)}"),
            [entry(1, "half \ud83d")],
        )
        key: Any = {"project_key": "p", "session_id": "s"}
        await store.append(key, odd)
        await store.delete(key | empty)
        assert await store.load(key) == odd
        assert [
            await store.list_sessions(""),
            await store.list_subkeys(key | {"session_id": ""}),
        ] == [[], []]

    asyncio.run(run())


def test_a_session_continues_in_another_folder(
    hawser: testing.Server, caplog: pytest.LogCaptureFixture
) -> None:
    async def run() -> None:
        here, there = (
            {"project_key": project_key_for_directory(folder), "session_id": "moved"}
            for folder in ("/here", "/there")
        )
        await HawserSessionStore(hawser).append(here, [entry(1)])
        assert await HawserSessionStore(hawser).load(there) is None
        assert "another directory" in caplog.text
        await HawserSessionStore(hawser, project=here["project_key"]).append(there, [entry(2)])
        assert await HawserSessionStore(hawser, project=here["project_key"]).load(there) == [
            entry(1),
            entry(2),
        ]

    asyncio.run(run())
