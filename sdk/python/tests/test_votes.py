# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Owners vote on transactions, and their steps stay atomic."""

from __future__ import annotations

import asyncio
import contextlib
import dataclasses
import functools
import json
import socket
import threading
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from typing import Any

import aged
import pytest
from relay import Relay
from wait import until

from hawserdb import (
    Aborted,
    Agent,
    AsyncHawser,
    AsyncTurn,
    Done,
    Hawser,
    Invalid,
    NotFound,
    Turn,
    TxnRequest,
    VoteNo,
    testing,
)
from hawserdb._agents.stored_votes import StoredVotes
from hawserdb._base.transient import is_transient

LONG = 120  # seconds; a timeout that must not expire on a busy machine


def pay(state: Any, request: TxnRequest) -> None:
    state["credits"] += request.json()
    if state["credits"] < 0:
        raise VoteNo("no funds")


def idle(turn: Turn[Any]) -> None:
    turn.receive()
    raise Done


@contextlib.contextmanager
def wallet(
    db: Hawser, name: str, step: Callable[[Turn[Any]], object] = idle, prepare: Any = pay
) -> Iterator[None]:
    """Run an agent with 100 credits until it gets a message at the end of the block."""
    with ThreadPoolExecutor() as pool:
        running = pool.submit(
            db.run, name, step, start={"credits": 100, "log": []}, prepare=prepare, ttl=30
        )
        try:
            until(lambda: running.done() or db.agent(name).load(default=None))
            yield
        finally:
            db.agent(name).send("end")
            running.result(LONG)


def credits_of(db: Hawser, *names: str) -> list[int]:
    return [db.agent(name).load()["credits"] for name in names]


def test_an_undeleted_agent_votes(hawser, agent):
    alice, bob = agent.name + "/a", agent.name + "/b"
    handle = hawser.agent(alice)
    handle.save({"credits": 100, "log": []})
    handle.delete()
    handle.undelete()
    with wallet(hawser, alice), wallet(hawser, bob):
        with pytest.raises(Aborted, match="no funds"):
            hawser.transact({alice: 101, bob: -101}, timeout=LONG)
        versions = hawser.transact({alice: -30, bob: 30}, timeout=LONG)
        assert versions == {alice: aged.version(3), bob: aged.version(2)}
    assert credits_of(hawser, alice, bob) == [70, 130]


def test_all_change_or_none(hawser: testing.Server, agent: Agent) -> None:
    alice, bob = agent.name + "/alice", agent.name + "/bob"
    with wallet(hawser, alice), wallet(hawser, bob):
        versions = hawser.transact({alice: -30, bob: 30}, timeout=LONG)
        assert versions == {alice: aged.version(2), bob: aged.version(2)}
        with pytest.raises(Aborted, match="no funds") as no:
            hawser.transact({alice: -71, bob: 71}, timeout=LONG)
        assert (no.value.agent, no.value.reason, is_transient(no.value)) == (
            alice,
            "no funds",
            False,
        )
        with pytest.raises(Aborted, match="prepare failed with TypeError"):
            hawser.transact({alice: "much", bob: 1}, timeout=LONG)
        hawser.transact({alice: -70, bob: 70}, timeout=LONG)
    assert credits_of(hawser, alice, bob) == [0, 200]  # also after their last steps


def test_a_partner_that_is_away_is_transient(hawser: testing.Server, agent: Agent) -> None:
    with pytest.raises(NotFound) as absent:
        hawser.transact({agent.name: 1}, timeout=LONG)
    agent.save({})
    # The second message occurs on a starved machine.
    with pytest.raises(Exception, match=r"prepare=|may have committed") as silent:
        hawser.transact({agent.name: 1}, timeout=0.5)
    assert is_transient(absent.value)
    assert is_transient(silent.value)


def test_a_vote_saves_nothing_of_the_step_that_waits(hawser: testing.Server, agent: Agent) -> None:
    other = hawser.agent(agent.name + "/other")
    other.save({})
    agent.save({"credits": 100, "log": []})
    agent.send("order")
    seen = []

    def outside() -> str:
        with pytest.raises(Aborted, match="no funds"):  # the step has spent them
            hawser.transact({agent.name: -60}, timeout=LONG)
        hawser.transact({agent.name: -10}, timeout=LONG)
        seen.append(agent.load())
        return "answer"

    def step(turn: Turn[Any]) -> None:
        turn.state["log"].append(turn.receive().json())
        turn.send(other.name, "job")
        turn.state["credits"] -= 50
        # The list was looked up before the transaction.
        turn.state["log"].append(turn.wait(outside))
        if len(seen) == 1:
            raise ConnectionError
        raise Done

    assert hawser.run(agent.name, step, start={}, prepare=pay, ttl=30) == {
        "credits": 40,
        "log": ["order", "answer"],
    }
    assert seen == [{"credits": 90, "log": []}] * 2
    assert (len(other._inbox(0, 0)), agent._inbox(0, 0)) == (1, [])


def test_transactions_come_between_busy_steps(hawser: testing.Server, agent: Agent) -> None:
    steps = []

    def step(turn: Turn[Any]) -> None:
        if turn.agent.receive(timeout=0):  # receive does not let a transaction run
            raise Done
        turn.state["credits"] += 1000
        steps.append(1)

    with wallet(hawser, agent.name, step):
        for _ in range(10):
            hawser.transact({agent.name: 1}, timeout=LONG)
    assert credits_of(hawser, agent.name) == [110 + 1000 * len(steps)]


def test_a_step_that_changes_its_state_within_wait_runs_again(
    hawser: testing.Server, agent: Agent
) -> None:
    attempts = []

    def step(turn: Turn[Any]) -> None:
        attempts.append(1)
        if len(attempts) == 1:
            with contextlib.suppress(Exception):
                turn.wait(
                    lambda: (
                        hawser.transact({agent.name: 5}, timeout=LONG),
                        turn.state.update(more=1),
                    )
                )
        raise Done

    assert hawser.run(agent.name, step, start={"credits": 0}, prepare=pay, ttl=30) == {"credits": 5}


@pytest.mark.parametrize(("start", "end"), [(0, 10), ({"credits": 0}, {"credits": 12})])
def test_a_step_that_overwrites_a_transaction_runs_again(
    hawser: testing.Server, agent: Agent, start: Any, end: Any
) -> None:
    payments = [{agent.name: 5}]

    def earn() -> int:
        if payments:
            hawser.transact(payments.pop(), timeout=LONG)
        return 7 if start else 5

    def step(turn: Turn[Any]) -> None:
        if start:
            turn.state["credits"] += turn.wait(earn)
        else:
            turn.state += turn.wait(earn)
        raise Done

    result = hawser.run(
        agent.name,
        step,
        start=start,
        prepare=pay if start else lambda n, asked: n + asked.json(),
        ttl=30,
    )
    assert result == end


def test_a_question_is_not_asked_again_after_a_transaction(
    hawser: testing.Server, agent: Agent
) -> None:
    expert = hawser.agent(agent.name + "/expert")
    expert.save({})
    amounts = iter([1, 2, 3])

    def step(turn: Turn[Any]) -> None:
        turn.ask(expert.name, "Why?", timeout=0)
        turn.transact({agent.name: next(amounts)}, timeout=LONG)
        raise KeyError

    for _ in range(3):
        with pytest.raises(KeyError):
            hawser.run(agent.name, step, start={"credits": 0}, prepare=pay, ttl=30)
    assert (len(expert._inbox(0, 0)), credits_of(hawser, agent.name)) == (1, [6])


@pytest.mark.parametrize("prepare", [pay, None])
def test_the_yes_of_an_earlier_owner_binds(
    hawser: testing.Server, agent: Agent, prepare: Any
) -> None:
    late = hawser.agent(agent.name + "/late")
    late.save({})
    agent.save({"credits": 100})

    def vote(method: str, name: str, body: Any, headers: dict[str, str]) -> None:
        txn = hawser.call("GET", "votes/" + name, query={"wait_ms": 60000}, wait=60).json()["turn"][
            "txn"
        ]
        hawser.call(
            method,
            "votes/" + name,
            query={"txn": txn},
            body=json.dumps(body).encode(),
            headers=headers,
        )

    def step(turn: Turn[Any]) -> None:
        if not decision.done():
            # The save is locked, or comes too late.
            threading.Timer(0.1, vote, ("POST", late.name, {"yes": True}, {})).start()
        turn.state["credits"] += 1
        raise Done

    with ThreadPoolExecutor() as pool:
        decision = pool.submit(hawser.transact, {agent.name: -30, late.name: 0}, timeout=LONG)
        with agent.claim(ttl=30) as own:
            vote(
                "PUT",
                agent.name,
                {"credits": 70},
                {
                    "Content-Type": "application/json",
                    "If-Match": f'"{aged.version(1)}"',
                    **own._fence(),
                },
            )
        steps = iter([step])
        once = lambda turn: next(steps, lambda turn: (decision.result(LONG), step(turn)))(turn)  # noqa: E731
        assert hawser.run(agent.name, once, start={}, prepare=prepare, ttl=30) == {"credits": 71}


@pytest.mark.parametrize("stored_votes", [False, True])
def test_a_vote_whose_answer_is_lost_counts_once(
    hawser: testing.Server, agent: Agent, stored_votes: bool
) -> None:
    with Relay(hawser.url) as relay, Hawser(relay.url) as client:

        def prepare(state: Any, request: TxnRequest) -> None:
            relay.faults = ["lose", "lose"]
            pay(state, request)

        def step(turn: Turn[Any]) -> None:
            turn.wait(lambda: hawser.transact({agent.name: -1}, timeout=LONG))
            raise Done

        options = {"prepare": prepare, "stored_votes": stored_votes, "ttl": 600}
        assert client.run(agent.name, step, start={"credits": 100}, **options) == {"credits": 99}
        assert relay.lost


def test_a_prepare_that_hangs_is_left_behind(
    hawser: testing.Server, agent: Agent, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("hawserdb._agents.prepare.PREPARE_TIME", 0.2)
    thaw = threading.Event()
    first = [lambda *_: thaw.wait()]
    with wallet(hawser, agent.name, prepare=lambda *args: (first.pop() if first else pay)(*args)):
        hawser.transact({agent.name: 1}, timeout=LONG)
    thaw.set()
    assert credits_of(hawser, agent.name) == [101]


@dataclasses.dataclass
class Wallet:
    credits: int
    log: list[str]


def test_asyncio(hawser: testing.Server, agent: Agent) -> None:
    alice, bob = agent.name + "/alice", agent.name + "/bob"

    async def prepare(state: Wallet, request: TxnRequest) -> None:
        state.credits += request.json()

    async def payer(turn: AsyncTurn[Wallet]) -> None:
        state = turn.state
        state.log.append(await turn.wait(asyncio.sleep(0, "thought")))
        await turn.transact({alice: -30, bob: 30}, timeout=LONG)
        state.credits += 1  # after its own transaction, which must not happen again
        state.log.append(f"has {state.credits}")
        raise Done

    async def payee(turn: AsyncTurn[Wallet]) -> None:
        if not turn.state.credits:
            await turn.wait()
        raise Done

    async def main() -> Any:
        async with AsyncHawser(hawser.url) as db:
            runs = ((alice, payer, 100), (bob, payee, 0))
            return await asyncio.gather(
                *(
                    db.run(name, step, start=Wallet(n, []), prepare=prepare, ttl=30)
                    for name, step, n in runs
                )
            )

    assert asyncio.run(main()) == [Wallet(71, ["thought", "has 71"]), Wallet(30, [])]


def test_mistakes_are_named(hawser: testing.Server, agent: Agent) -> None:
    with pytest.raises(Invalid, match="prepare="):
        hawser.run(agent.name, lambda turn: turn.wait(), start={})
    # check= by mistake, instead of checks=.
    mixed_up: dict[str, Any] = {"start": {}, "check": {"disk": print}}
    with pytest.raises(TypeError, match="check= must be a single function"):
        hawser.run(agent.name, lambda _: Done, **mixed_up)
    with (
        wallet(hawser, agent.name, prepare=lambda *_: True),
        pytest.raises(Aborted, match="TypeError"),
    ):
        hawser.transact({agent.name: 1}, timeout=LONG)
    assert credits_of(hawser, agent.name) == [100]


@pytest.mark.parametrize("is_async", [False, True])
def test_the_poll_for_transactions_ends_with_the_claim(
    hawser, agent, monkeypatch, caplog, is_async
):
    """The poll goes to a server that never responds, so only the client can end it."""
    request, vote, polls, has_ended = Hawser._request, StoredVotes.run, [], threading.Event()

    async def observe(votes, **options):
        await vote(votes, **options)
        has_ended.set()

    def redirect(db, method, path, **options):
        is_long_poll = path.startswith("votes/") and options["wait"]
        return request(silent if is_long_poll else db, method, path, **options)

    def step(_):
        with contextlib.suppress(TimeoutError):  # the runner would retry the step
            server.settimeout(LONG)
            polls.append(server.accept()[0])
            polls[0].settimeout(LONG)
            polls[0].recv(1 << 16)
        return Done

    async def main():
        async with AsyncHawser(hawser.url) as db:
            await db.run(
                agent.name,
                functools.partial(asyncio.to_thread, step),
                start=0,
                prepare=pay,
                stored_votes=True,
                ttl=LONG,
            )

    monkeypatch.setattr(Hawser, "_request", redirect)
    monkeypatch.setattr(StoredVotes, "run", observe)
    with (
        socket.create_server(("127.0.0.1", 0)) as server,
        Hawser(f"127.0.0.1:{server.getsockname()[1]}", timeout=600) as silent,
    ):
        if is_async:
            asyncio.run(main())
        else:
            hawser.run(agent.name, step, start=0, prepare=pay, stored_votes=True, ttl=LONG)
        with polls[0] as poll:
            assert poll.recv(1) == b""
    assert has_ended.wait(LONG)
    assert f"{agent.name!r} will retry voting" not in caplog.text
