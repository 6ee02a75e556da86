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

from hawserdb import Agent, AsyncHawser, Conflict, Done, Turn, TxnRequest, testing
from hawserdb._agents.changed_fields import ChangedFields
from hawserdb._agents.parts import path_of

LONG = 120  # seconds; a timeout that must not expire on a busy machine


@pytest.mark.parametrize("exists", [False, True])
def test_a_claim_does_not_hide_another_writers_save(
    hawser: testing.Server, agent: Agent, exists: bool
) -> None:
    if exists:
        agent.save(0)
    agent.load(default=None)
    deposit = hawser.agent(agent.name).save(1, overwrite=True)
    writes: list[Callable[[Agent], object]] = [
        lambda own: own.save(2),
        lambda own: hawser.save_all({own: 2}),
    ]
    for write in writes:
        with agent.claim(ttl=30) as own, pytest.raises(Conflict) as conflict:
            write(own)
        assert (conflict.value.head, conflict.value.version) == (deposit.number, deposit)
    with agent.claim(ttl=30) as own:
        assert own.save(2, overwrite=True).parent == deposit.number


def test_a_claim_of_a_deleted_agent_can_create_it(hawser: testing.Server, agent: Agent) -> None:
    agent.save(0)
    agent.delete()
    with agent.claim(ttl=30) as own:
        own.save(1)
    assert hawser.agent(agent.name).load() == 1


def test_a_claim_with_a_current_state_can_save(hawser: testing.Server, agent: Agent) -> None:
    agent.save(0)
    for load in (Agent.load, lambda own: own.load(version=own.head), lambda _: agent.load()):
        with hawser.agent(agent.name).claim(ttl=30) as other:
            other.save(1)
        with agent.claim(ttl=30) as own:
            own.save(load(own))
        with agent.claim(ttl=30) as own:
            own.save(2)
        assert hawser.agent(agent.name).load() == 2


def test_a_stale_async_save_conflicts(hawser: testing.Server, agent: Agent) -> None:
    async def repair() -> None:
        async with AsyncHawser(hawser.url) as db:
            handle = db.agent(agent.name)
            state = await handle.load()
            agent.save(2, schema="cents")
            async with handle.claim(ttl=30) as own:
                await own.save(state)

    agent.save(1, schema="cents")
    with pytest.raises(Conflict):
        asyncio.run(repair())


@pytest.mark.parametrize("way", ["save", "save_all", "claim", "send"])
def test_a_save_keeps_the_schema_and_the_wake_time(
    hawser: testing.Server, agent: Agent, way: str
) -> None:
    wake = (agent.name, datetime.timedelta(days=1))
    first = agent.save(1, schema="cents", wake=wake, labels={"step": "1", "hawser.topic": "a, b"})
    other = hawser.agent(agent.name)
    other.load()
    for _ in range(2):
        if way == "claim":
            with other.claim(ttl=30) as own:
                saved = own.save(2)
        elif way == "save_all":
            [saved] = hawser.save_all({other: 2})
        else:
            saved = other.save(2, send=[(agent.name, 0)] if way == "send" else [])
        assert saved.schema == "cents"
        assert saved.labels == {key: text for key, text in first.labels.items() if key != "step"}


def test_a_save_can_remove_the_schema_and_the_wake_time(agent: Agent) -> None:
    for labels in ({}, {"step": "2"}):
        agent.save(1, schema="cents", wake=(agent.name, datetime.timedelta(days=1)))
        saved = agent.save(2, schema="", labels=labels)
        assert (saved.schema, saved.labels) == ("", labels)


def test_a_claim_without_a_load_keeps_only_the_wake_time(
    hawser: testing.Server, agent: Agent
) -> None:
    first = agent.save(1, schema="cents", wake=(agent.name, datetime.timedelta(days=1)))
    with hawser.agent(agent.name).claim(ttl=30) as own:
        saved = own.save(2)
    assert (saved.schema, saved.labels) == ("", first.labels)


def deposit(state: Any, request: TxnRequest) -> None:
    state["credits"] += request.json()


def test_a_commit_does_not_let_a_stale_save_succeed(hawser: testing.Server, agent: Agent) -> None:
    def step(turn: Turn[Any]) -> None:
        loaded = turn.agent.load()
        turn.transact({agent.name: 30}, timeout=LONG)
        with pytest.raises(Conflict):
            turn.agent.save(loaded)
        raise Done

    state = hawser.run(agent.name, step, start={"credits": 100}, prepare=deposit, ttl=30)
    assert state == {"credits": 130}


@pytest.mark.parametrize(
    ("states", "now", "path"),
    [
        ([1, 2], 3, "/"),
        ([[1], [1, 2]], [1, 2, 3], None),
        ([[1], [1, 2]], [1, 3], "/1"),
        ([{"a": 1}, {}], {"a": 1}, "/a"),
        ([{}, {"a": {"b": 1}}], {"a": {}}, "/a/b"),
        ([{}, {"a": []}], {}, "/a"),
        ([{"a": 1}, {"a": 2}, {"a": [3]}], {"a": [3, 4]}, None),
    ],
)
def test_changed_fields(states: list[Any], now: Any, path: str | None) -> None:
    fields = ChangedFields()
    for before, after in itertools.pairwise(states):
        fields.add(before, after)
    keys = fields.changed_in(now)
    assert (None if keys is None else path_of(keys)) == path


def test_a_block_changes_only_what_it_changed(hawser: testing.Server, agent: Agent) -> None:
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
