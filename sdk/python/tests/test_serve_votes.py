# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Served agents vote in transactions, in sync and async workers."""

from __future__ import annotations

import asyncio
import contextlib
import datetime
import threading

import pytest
from wait import until

from hawserdb import Aborted, AsyncHawser, Done, Hawser, Invalid, VoteNo
from hawserdb._tasks.calls import in_thread

pytestmark = pytest.mark.usefixtures("long_leases")

LONG = 120  # seconds; no claim or transaction expires on a busy machine


def note(state, request):
    if request.json() == "no":
        raise VoteNo("refused")
    state.append(request.json())


def pay(turn):
    """Pay the agent that a message names, fail, and book the payment in the repeat."""
    name = turn.agent.name
    if name not in turn.state:
        payee = turn.receive().json()
        turn.save()
        turn.transact({name: name, payee: name}, timeout=LONG)
        raise ConnectionError("the step fails after its commit")
    turn.state.append("booked")


async def pay_async(turn):
    name = turn.agent.name
    if name not in turn.state:
        payee = (await turn.receive()).json()
        await turn.save()
        await turn.transact({name: name, payee: name}, timeout=LONG)
        raise ConnectionError("the step fails after its commit")
    turn.state.append("booked")


@contextlib.contextmanager
def serving(hawser, prefix, step=pay, prepare=note, **options):
    stop = threading.Event()
    options = {"start": [], "ttl": LONG, "concurrency": 1, "stop": stop, **options}

    async def prepare_async(state, request):
        return prepare(state, request)

    async def serve_async():
        await AsyncHawser(hawser.url).serve(prefix, step, prepare=prepare_async, **options)

    if step is pay_async:
        served = in_thread(asyncio.run, serve_async())
    else:
        served = in_thread(lambda: hawser.serve(prefix, step, prepare=prepare, **options))
    try:
        yield
    finally:
        stop.set()
        served.result(LONG)


def accounts(hawser, prefix, count, **options):
    found = [hawser.agent(f"{prefix}/{n}") for n in range(count)]
    for account in found:
        account.save([], **options)
    return found


def transact(hawser, agents, payload="paid", timeout=LONG):
    return hawser.transact({agent.name: payload for agent in agents}, timeout=timeout)


@pytest.mark.parametrize("step", [pay, pay_async])
def test_sleeping_agents_vote_with_one_slot_and_keep_their_timers(hawser, agent, step):
    found = accounts(hawser, agent.name, 4, wake=(agent.name, datetime.timedelta(hours=1)))
    labels = found[0].show().version.labels
    with serving(hawser, agent.name, step):
        transact(hawser, found)
        with pytest.raises(Aborted, match="refused"):
            transact(hawser, found, "no")
    assert [account.load() for account in found] == [["paid"]] * 4
    assert labels.items() <= found[0].show().version.labels.items()


@pytest.mark.parametrize("step", [pay, pay_async])
def test_steps_that_pay_each_other_finish_with_one_slot(hawser, agent, step):
    found = accounts(hawser, agent.name, 4)
    for n, account in enumerate(found):
        account.send(found[n - 1].name)
    with serving(hawser, agent.name, step):
        until(lambda: all("booked" in account.load() for account in found))
    assert [len(account.load()) for account in found] == [3] * 4


def test_one_claim_votes_in_all_queued_transactions(hawser, agent):
    [account] = accounts(hawser, agent.name, 1)
    calls = [in_thread(transact, hawser, [account]) for _ in range(4)]
    until(lambda: hawser.call("GET", "votes/" + account.name).json().get("queued") == 4)
    with serving(hawser, agent.name, concurrency=2):
        for call in calls:
            call.result(LONG)
    assert account.load() == ["paid"] * 4
    versions = hawser.call("GET", "versions/" + account.name).json()["versions"]
    assert len({version["epoch"] for version in versions if version.get("txn")}) == 1


def test_a_vote_takes_two_calls_besides_its_claim(hawser, agent):
    calls = []

    class Counting(Hawser):
        def call(self, method, path, **options):
            calls.append((method, path.split("/")[0]))
            return super().call(method, path, **options)

    found = accounts(hawser, agent.name, 1)
    with serving(Counting(hawser.url), agent.name, concurrency=2):
        transact(hawser, found)
    others = [call for call in calls if call[1] not in ("queues", "leases", "renew")]
    assert others == [("GET", "votes"), ("PUT", "votes")]


def test_a_failing_prepare_is_retried_and_blocks_no_other_agent(hawser, agent):
    first, second = accounts(hawser, agent.name, 2)
    has_failed = threading.Event()

    def prepare(state, request):
        if request.json() == "late" and not second.load():
            has_failed.set()
            raise ConnectionError("the database is down")
        note(state, request)

    with serving(hawser, agent.name, prepare=prepare):
        late = in_thread(transact, hawser, [first], "late")
        assert has_failed.wait(LONG)
        transact(hawser, [second])
        late.result(LONG)
    assert first.load() == ["late"]


def test_a_step_cannot_wait_for_a_commit_and_a_finished_agent_votes_no(hawser, agent):
    def step(turn):
        with pytest.raises(Invalid, match="pass a function"):
            turn.wait()
        turn.state.append(turn.receive().json())
        raise Done

    [account] = accounts(hawser, agent.name, 1)
    account.send("close")
    with serving(hawser, agent.name, step):
        until(account.load)
        with pytest.raises(Aborted, match="the agent has finished"):
            transact(hawser, [account])


@pytest.mark.parametrize("reason", ["the agent is quarantined", "its state cannot be decoded"])
def test_a_timeout_names_why_the_agent_cannot_vote(hawser, agent, reason):
    [account] = accounts(hawser, agent.name, 1, schema="newer")
    if "quarantined" in reason:
        hawser.agent("recovery/" + account.name).save({"quarantined": True})

    def is_named():
        with pytest.raises(Aborted) as aborted:
            transact(hawser, [account], timeout=1)
        return reason in str(aborted.value) and "An owner votes only" not in str(aborted.value)

    with serving(hawser, agent.name):
        until(is_named)  # on a busy machine, the worker may miss a transaction
