# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""A save does not silently erase a change or a schema."""

from __future__ import annotations

import asyncio
import datetime
import itertools
from collections.abc import Callable
from typing import Any

import pytest

from hawserdb import Agent, AsyncHawser, AsyncTurn, Conflict, Done, Turn, TxnRequest, testing
from hawserdb._agents.changed_fields import ChangedFields
from hawserdb._store.hazards import CHANGED_AGAIN, SCHEMA_DROPPED, SKIPPED

LONG = 120  # seconds; a timeout that must not expire on a busy machine
Logged = Callable[[], list[str]]


@pytest.fixture
def logged(caplog: pytest.LogCaptureFixture) -> Logged:
    hazards = (CHANGED_AGAIN, SCHEMA_DROPPED, SKIPPED)
    return lambda: [hazard for line in caplog.messages for hazard in hazards if hazard in line]


@pytest.mark.parametrize("is_batch", [False, True])
def test_a_claim_that_skips_versions_warns_once(
    hawser: testing.Server, agent: Agent, logged: Logged, is_batch: bool
) -> None:
    agent.load(default=None)
    hawser.agent(agent.name).save(1)
    for _ in range(2):
        with agent.claim(ttl=30) as own:
            _ = hawser.save_all({own: 2}) if is_batch else own.save(2)
        assert logged() == [SKIPPED]
        with hawser.agent(agent.name).claim(ttl=30) as other:
            other.save(3)


def test_a_claim_with_a_current_state_is_silent(
    hawser: testing.Server, agent: Agent, logged: Logged
) -> None:
    agent.save(0)
    for load in (Agent.load, lambda own: own.load(version=own.head), lambda _: agent.load()):
        with hawser.agent(agent.name).claim(ttl=30) as other:
            other.save(1)
        with agent.claim(ttl=30) as own:
            own.save(load(own))
        with agent.claim(ttl=30) as own:
            own.save(2)
    assert logged() == []


def test_an_async_save_warns(hawser: testing.Server, agent: Agent, logged: Logged) -> None:
    async def repair() -> None:
        async with AsyncHawser(hawser.url) as db:
            handle = db.agent(agent.name)
            state = await handle.load()
            agent.save(2, schema="cents")
            async with handle.claim(ttl=30) as own:
                await own.save(state)

    agent.save(1, schema="cents")
    asyncio.run(repair())
    assert logged() == [SKIPPED, SCHEMA_DROPPED]


def test_a_dropped_schema_warns_once(hawser: testing.Server, agent: Agent, logged: Logged) -> None:
    for schema, expected in (("", []), (None, [SCHEMA_DROPPED]), (None, [SCHEMA_DROPPED])):
        agent.save(1, schema="cents", overwrite=True)
        other = hawser.agent(agent.name)
        assert other.save(other.load(), schema=schema).schema == ""
        assert logged() == expected


def deposit(state: Any, request: TxnRequest) -> None:
    state["credits"] += request.json()


@pytest.mark.parametrize(("field", "expected"), [("credits", [CHANGED_AGAIN]), ("seen", [])])
def test_a_value_kept_across_a_wait(
    hawser: testing.Server, agent: Agent, logged: Logged, field: str, expected: list[str]
) -> None:
    def step(turn: Turn[Any]) -> None:
        kept = turn.state["credits"]
        turn.wait(lambda: hawser.transact({agent.name: 30}, timeout=LONG))
        turn.state[field] = kept + 1
        turn.transact({agent.name: 5}, timeout=LONG)  # this must not hide the change
        raise Done

    hawser.run(agent.name, step, start={"credits": 100}, prepare=deposit, ttl=30)
    assert logged() == expected


@pytest.mark.parametrize("reads_first", [False, True])
def test_only_a_step_that_read_before_its_wait_warns(
    hawser: testing.Server, agent: Agent, logged: Logged, reads_first: bool
) -> None:
    async def step(turn: AsyncTurn[Any]) -> None:
        kept = turn.state["credits"] if reads_first else None
        await turn.transact({agent.name: 30}, timeout=LONG)
        turn.state["credits"] = (kept or turn.state["credits"]) + 1
        raise Done

    async def run() -> None:
        async with AsyncHawser(hawser.url) as db:
            await db.run(agent.name, step, start={"credits": 100}, prepare=deposit, ttl=30)

    asyncio.run(run())
    assert logged() == [CHANGED_AGAIN] * reads_first


@pytest.mark.parametrize(
    ("states", "now", "path"),
    [
        ([1, 2], 3, "/"),
        ([[1], [1, 2]], [1, 2, 3], None),
        ([[1], [1, 2]], [1, 3], "/1"),
        ([{"a": 1}, {}], {"a": 1}, "/a"),
        ([{}, {"a": {"b": 1}}], {}, "/a/b"),
        ([{"a": 1}, {"a": 2}, {"a": [3]}], {"a": [3, 4]}, None),
    ],
)
def test_changed_fields(states: list[Any], now: Any, path: str | None) -> None:
    fields = ChangedFields()
    for before, after in itertools.pairwise(states):
        fields.add(before, after)
    assert fields.changed_in(now) == path


def test_a_block_changes_only_what_it_changed(
    hawser: testing.Server, agent: Agent, logged: Logged
) -> None:
    read, text = hawser.agent(agent.name + "/read"), hawser.agent(agent.name + "/text")
    wake = (agent.name, datetime.timedelta(days=1))
    before = {
        agent: agent.save({"sum": 0}, schema="cart", labels={"a": "b, c"}, wake=wake, tags=["t"]),
        read: read._save_encoded(b'{ "amount": 5.00 }', "application/json", schema="cents"),
        text: text._save_encoded(b"a", "text/plain"),
    }
    with hawser.transaction() as t:
        t[agent.name]["sum"] += t[read.name]["amount"]
        t[text.name] += b"b"
    for handle, old in before.items():
        new = next(handle.versions())
        for field in ("schema", "labels", "content_type", "tags"):
            assert getattr(new, field) == getattr(old, field)
        assert (new.sha256 == old.sha256) == (handle is read)
    assert logged() == []


@pytest.mark.parametrize("interfere", [Agent.delete, lambda agent: agent.save(2)])
def test_a_block_conflicts_on_an_agent_that_it_only_read(
    hawser: testing.Server, agent: Agent, interfere: Callable[[Agent], object]
) -> None:
    def copy() -> None:
        with hawser.transaction() as t:
            t[agent.name + "/copy"] = t[agent.name]
            interfere(agent)

    agent.save(1)
    with pytest.raises(Conflict):
        copy()


def test_a_block_does_not_finish_a_fork(hawser: testing.Server, agent: Agent) -> None:
    labels = {"hawser.finished": "true"}
    agent.save(1, labels=labels)
    fork = agent.fork(agent.name + "/fork")
    with hawser.transaction() as t:
        t[fork.name] += t[agent.name]
    assert [next(handle.versions()).labels for handle in (agent, fork)] == [labels, {}]
