# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""A transaction with an id commits at most once, and can be looked up."""

from __future__ import annotations

import asyncio
import uuid
from concurrent.futures import ThreadPoolExecutor
from typing import Any

import aged
import pytest
from relay import Relay
from test_votes import LONG, credits_of, pay, wallet

from hawserdb import (
    Aborted,
    Agent,
    AsyncHawser,
    AsyncTurn,
    Done,
    Hawser,
    HawserError,
    Invalid,
    NotFound,
    OutcomeUnknown,
    Turn,
    TxnRequest,
    Undone,
    testing,
)


@pytest.fixture
def txn(hawser: testing.Server) -> str:
    return uuid.uuid4().hex


def test_a_repeat_returns_the_first_commit(hawser: testing.Server, agent: Agent, txn: str) -> None:
    with pytest.raises(NotFound):
        hawser.show_transaction(txn)
    with wallet(hawser, agent.name):
        for is_repeat in (False, True):
            result = hawser.transact({agent.name: -30}, id=txn, timeout=LONG)
            assert result == {agent.name: aged.version(2)}
            assert (result.id, result.repeated) == (txn, is_repeat)
        with pytest.raises(HawserError) as other:
            hawser.transact({agent.name: -31}, id=txn, timeout=LONG)
        assert other.value.code == "request_mismatch"
    assert credits_of(hawser, agent.name) == [70]
    found = hawser.show_transaction(txn)
    assert (found.state, found.once, found.participants[0].version) == (
        "COMMITTED",
        True,
        aged.version(2),
    )

    with agent.claim(ttl=30) as own:
        own.rollback(aged.version(1))
    with pytest.raises(Undone):
        hawser.transact({agent.name: -30}, id=txn, timeout=LONG)
    assert hawser.show_transaction(txn).undone


def test_an_abort_may_be_tried_again(hawser: testing.Server, agent: Agent, txn: str) -> None:
    alice, bob = agent.name + "/a", agent.name + "/b"
    with wallet(hawser, alice), wallet(hawser, bob):
        # The id stays occupied until the deadline. On a starved machine, the call times out.
        with pytest.raises((Aborted, OutcomeUnknown)):
            hawser.transact({alice: -1000, bob: 1000}, id=txn, timeout=2)
        hawser.transact({alice: 1}, timeout=LONG)
        assert not hawser.transact({alice: -101, bob: 101}, id=txn, timeout=LONG).repeated
    assert credits_of(hawser, alice, bob) == [0, 201]


def test_a_lost_response_is_no_repeat(hawser: testing.Server, agent: Agent, txn: str) -> None:
    with wallet(hawser, agent.name), Relay(hawser.url) as relay, Hawser(relay.url) as client:

        def lose_the_commit() -> None:
            if "transactions" in relay.requests[-1]["Path"] and not relay.lost:
                relay.faults = ["lose"]

        relay.on_request = lose_the_commit
        assert not client.transact({agent.name: -30}, id=txn, timeout=LONG).repeated
        assert relay.lost
    assert credits_of(hawser, agent.name) == [70]


def test_one_of_several_callers_commits(hawser: testing.Server, agent: Agent, txn: str) -> None:
    with wallet(hawser, agent.name), ThreadPoolExecutor(4) as pool:
        calls = [
            pool.submit(hawser.transact, {agent.name: -1}, id=txn, timeout=LONG) for _ in range(4)
        ]
        assert sorted(call.result().repeated for call in calls) == [False, True, True, True]
    assert credits_of(hawser, agent.name) == [99]


def test_a_repeated_step_pays_once(hawser: testing.Server, agent: Agent, txn: str) -> None:
    def step(turn: Turn[Any]) -> None:
        if not turn.transact({agent.name: -30}, id=txn, timeout=LONG).repeated:
            raise ConnectionError
        raise Done

    assert hawser.run(agent.name, step, start={"credits": 100}, prepare=pay, ttl=30) == {
        "credits": 70
    }


def test_async(hawser: testing.Server, agent: Agent, txn: str) -> None:
    async def step(turn: AsyncTurn[Any]) -> None:
        assert not (await turn.transact({agent.name: -30}, id=txn, timeout=LONG)).repeated
        raise Done

    async def main() -> None:
        async with AsyncHawser(hawser.url) as db:
            await db.run(agent.name, step, start={"credits": 100}, prepare=pay, ttl=30)
            assert (await db.transact({agent.name: -30}, id=txn, timeout=LONG)).repeated
            assert (await db.show_transaction(txn)).state == "COMMITTED"

    asyncio.run(main())


@pytest.mark.usefixtures("txn")
@pytest.mark.parametrize("bad", ["", "..", "a/b", "a b?", 7])
def test_an_invalid_id_is_refused(hawser: testing.Server, agent: Agent, bad: Any) -> None:
    with pytest.raises(Invalid):
        hawser.transact({agent.name: 1}, id=bad)
    with pytest.raises(Invalid):
        hawser.show_transaction(bad)


def test_a_failing_prepare_is_reported(hawser: testing.Server, agent: Agent, txn: str) -> None:
    def prepare(state: Any, request: TxnRequest) -> None:
        state["log"] = hawser.show_transaction(request.id).participants[0].reason
        if not state["log"]:
            raise ConnectionError("the bank\nis down")

    with wallet(hawser, agent.name, prepare=prepare):
        hawser.transact({agent.name: 1}, id=txn, timeout=LONG)
    assert agent.load()["log"] == "ConnectionError: the bank is down"


def test_without_an_id_the_result_is_a_plain_dict(hawser: testing.Server, agent: Agent) -> None:
    with wallet(hawser, agent.name):
        assert type(hawser.transact({agent.name: -30}, timeout=LONG)) is dict
