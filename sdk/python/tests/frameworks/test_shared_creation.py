# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Two processes create one agent of an adapter, while a request of the first one fails."""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Coroutine
from typing import Any

from relay import Relay

from hawserdb import Hawser, testing
from hawserdb.adk import HawserSessionService
from hawserdb.claude import HawserSessionStore

KEY: Any = {"project_key": "p", "session_id": "s"}


def race(hawser: testing.Server, write: Callable[[Hawser, str], Coroutine[Any, Any, Any]]) -> None:
    """Write "slow", whose first save fails after another client has written "fast"."""
    overtakers = [lambda: asyncio.run(write(hawser, "fast"))]

    def fail_first_save() -> None:
        if overtakers and "Hawser-Instance" in relay.requests[-1]:
            relay.faults.append(overtakers.pop())

    with Relay(hawser.url) as relay, Hawser(relay.url) as db:
        relay.on_request = fail_first_save
        asyncio.run(write(db, "slow"))


def test_a_transcript_gets_both_entries(hawser: testing.Server) -> None:
    async def append(db: Hawser, name: str) -> None:
        await HawserSessionStore(db, prefix="raced").append(KEY, [{"type": name}])

    race(hawser, append)
    entries = asyncio.run(HawserSessionStore(hawser, prefix="raced").load(KEY))
    assert entries == [{"type": "fast"}, {"type": "slow"}]


def test_a_user_gets_the_state_of_both_sessions(hawser: testing.Server) -> None:
    user = {"app_name": "raced", "user_id": "ada"}

    async def create(db: Hawser, name: str) -> None:
        await HawserSessionService(db).create_session(**user, state={f"user:{name}": 1})

    race(hawser, create)
    assert asyncio.run(HawserSessionService(hawser).get_user_state(**user)) == {
        "fast": 1,
        "slow": 1,
    }


def test_a_transcript_that_a_crash_has_left_empty_does_not_exist(db: Hawser) -> None:
    store = HawserSessionStore(db, project="p")
    for name in ("claude/p/s", "claude/p/s/sub"):
        db.agent(name).save(b"")
    assert asyncio.run(store.load(KEY)) is None
    assert asyncio.run(store.list_sessions("p")) == []
    assert asyncio.run(store.list_subkeys(KEY)) == []
    asyncio.run(store.delete(KEY))
    assert list(db.agents("claude")) == []
