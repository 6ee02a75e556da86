# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Served agents vote in transactions, in sync and async workers."""

from __future__ import annotations

import asyncio
import contextlib
import contextvars
import dataclasses
import datetime
import inspect
import threading

import pytest
from wait import until

from hawserdb import Aborted, AsyncHawser, Done, Hawser, Invalid, TxnRequest, VoteNo
from hawserdb._agents.stored_votes import StoredVotes
from hawserdb._tasks.calls import in_thread
from hawserdb._transport.endpoint import Endpoint
from hawserdb._workers.loop import ClaimLoop

pytestmark = pytest.mark.usefixtures("long_leases")

LONG = 120  # seconds; no claim or transaction expires on a busy machine
POLL_DELAY = "hawserdb._agents.stored_votes.POLL_DELAY"

each_form = pytest.mark.parametrize("stored_votes", [False, True])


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
def serving(hawser, prefix, step=pay, prepare=note, client=None, **options):
    """Serve a prefix during a block. ``client`` replaces ``hawser`` for a synchronous step."""
    stop = threading.Event()
    options = {"start": [], "ttl": LONG, "concurrency": 1, "stop": stop, **options}

    async def prepare_async(state, request):
        return prepare(state, request)

    async def serve_async():
        await AsyncHawser(hawser.url).serve(
            prefix, step, prepare=prepare and prepare_async, **options
        )

    if inspect.iscoroutinefunction(step):
        served = in_thread(asyncio.run, serve_async())
    else:
        served = in_thread(
            lambda: (client or hawser).serve(prefix, step, prepare=prepare, **options)
        )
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
@each_form
def test_sleeping_agents_vote_with_one_slot_and_keep_their_timers(
    hawser, agent, step, stored_votes
):
    found = accounts(hawser, agent.name, 4, wake=(agent.name, datetime.timedelta(hours=1)))
    labels = found[0].show().version.labels
    with serving(hawser, agent.name, step, stored_votes=stored_votes):
        transact(hawser, found)
        with pytest.raises(Aborted, match="refused"):
            transact(hawser, found, "no")
    assert [account.load() for account in found] == [["paid"]] * 4
    assert labels.items() <= found[0].show().version.labels.items()


@pytest.mark.parametrize("step", [pay, pay_async])
@each_form
def test_steps_that_pay_each_other_finish_with_one_slot(
    hawser, agent, step, monkeypatch, stored_votes
):
    monkeypatch.setattr(POLL_DELAY, 10 * LONG)  # a paying step does not wait for it
    found = accounts(hawser, agent.name, 4)
    for n, account in enumerate(found):
        account.send(found[n - 1].name)
    with serving(hawser, agent.name, step, stored_votes=stored_votes):
        until(lambda: all("booked" in account.load() for account in found))
    assert [len(account.load()) for account in found] == [3] * 4


def test_one_claim_votes_in_all_queued_transactions(hawser, agent):
    [account] = accounts(hawser, agent.name, 1)
    calls = [in_thread(transact, hawser, [account]) for _ in range(4)]
    until(lambda: hawser.call("GET", "votes/" + account.name).json().get("queued") == 4)
    with serving(hawser, agent.name, concurrency=2, stored_votes=True):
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
    with serving(Counting(hawser.url), agent.name, concurrency=2, stored_votes=True):
        transact(hawser, found)
    others = [call for call in calls if call[1] not in ("queues", "leases", "renew")]
    assert others == [("GET", "votes"), ("PUT", "votes")]


@each_form
def test_a_failing_prepare_is_retried_and_blocks_no_other_agent(
    hawser, agent, caplog, stored_votes
):
    first, second = accounts(hawser, agent.name, 2)
    has_failed = threading.Event()

    def prepare(state, request):
        if request.json() == "late" and not second.load():
            has_failed.set()
            raise ConnectionError("the database is down")
        note(state, request)

    with serving(hawser, agent.name, prepare=prepare, stored_votes=stored_votes):
        late = in_thread(transact, hawser, [first], "late")
        assert has_failed.wait(LONG)
        transact(hawser, [second])
        late.result(LONG)
    assert first.load() == ["late"]
    assert f"agent {first.name!r}: prepare failed in transaction" in caplog.text


@each_form
def test_a_step_cannot_wait_for_a_commit_and_a_finished_agent_votes_no(hawser, agent, stored_votes):
    def step(turn):
        with pytest.raises(Invalid, match="pass a function"):
            turn.wait()
        turn.state.append(turn.receive().json())
        raise Done

    [account] = accounts(hawser, agent.name, 1)
    account.send("close")
    with serving(hawser, agent.name, step, stored_votes=stored_votes):
        until(account.load)
        with pytest.raises(Aborted, match="the agent has finished"):
            transact(hawser, [account])


@pytest.mark.parametrize("reason", ["the agent is quarantined", "its state cannot be decoded"])
@each_form
def test_a_timeout_names_why_the_agent_cannot_vote(hawser, agent, reason, stored_votes):
    [account] = accounts(hawser, agent.name, 1, schema="newer")
    if "quarantined" in reason:
        # Without the label, only the worker of a claim notices the quarantine.
        labels = {} if stored_votes else {"action": "quarantine"}
        hawser.agent("recovery/" + account.name).save({"quarantined": True}, labels=labels)

    def is_named():
        with pytest.raises(Aborted) as aborted:
            transact(hawser, [account], timeout=1)
        return reason in str(aborted.value) and "An owner votes only" not in str(aborted.value)

    with serving(hawser, agent.name, stored_votes=stored_votes):
        until(is_named)  # on a busy machine, the worker may miss a transaction


@pytest.mark.parametrize("is_async", [False, True])
def test_short_steps_ask_for_votes_once_and_keep_their_connections(
    hawser, agent, monkeypatch, is_async
):
    steps, waits, connections = [], [], []
    poll, connect = StoredVotes._poll_requests, Endpoint._connect

    async def step_async(turn):
        steps.append(await turn.receive())

    for n in range(50):
        for _ in range(2):
            hawser.agent(f"{agent.name}/{n}").send("hello", create=True)
    monkeypatch.setattr(POLL_DELAY, LONG)  # every step is short, also on a busy machine
    monkeypatch.setattr(StoredVotes, "_poll_requests", lambda v, s: waits.append(s) or poll(v, s))
    monkeypatch.setattr(Endpoint, "_connect", lambda *a: connections.append(1) or connect(*a))
    step = step_async if is_async else lambda turn: steps.append(turn.receive())
    with serving(hawser, agent.name, step, stored_votes=True):
        until(lambda: len(steps) == 100, LONG)
    assert len(connections) < 15
    assert waits == [0] * 100


@pytest.mark.parametrize("wait", ["long", "long async", "momentary"])
@each_form
def test_a_served_step_votes_while_it_waits(hawser, agent, wait, stored_votes):
    [account] = accounts(hawser, agent.name, 1)
    began, paid = threading.Event(), threading.Event()

    def step(turn):
        turn.receive()
        began.set()
        if wait == "long":
            turn.wait(paid.wait, LONG)
        while not paid.wait(0.01):
            turn.wait(lambda: None)
        turn.state.append("stepped")

    async def step_async(turn):
        await turn.receive()
        began.set()
        await turn.wait(asyncio.to_thread, paid.wait, LONG)
        turn.state.append("stepped")

    account.send("hello")
    with serving(
        hawser, agent.name, step_async if "async" in wait else step, stored_votes=stored_votes
    ):
        assert began.wait(LONG)
        try:
            transact(hawser, [account])
        finally:
            paid.set()
    assert account.load() == ["paid", "stepped"]


@each_form
def test_a_served_agent_votes_between_the_steps_of_one_claim(
    hawser, agent, monkeypatch, stored_votes
):
    monkeypatch.setattr(POLL_DELAY, LONG)
    monkeypatch.setattr("hawserdb._agents.serve.TIME_SLICE", LONG)
    [account] = accounts(hawser, agent.name, 1)
    calls = []

    def step(turn):
        turn.state.append(turn.receive().json())
        if not calls:
            outside = contextvars.Context()  # the save would wait for the step's own transaction
            calls.append(outside.run(in_thread, transact, hawser, [account]))
            until(lambda: hawser.call("GET", "votes/" + account.name).json().get("turn"))

    account.send("first")
    account.send("second")
    with serving(hawser, agent.name, step, stored_votes=stored_votes):
        until(lambda: len(account.load()) == 3)
    assert account.load() == ["first", "paid", "second"]


@each_form
def test_steps_and_votes_share_one_grace_period(hawser, agent, monkeypatch, stored_votes):
    stepping, voting = accounts(hawser, agent.name, 2)
    hanging, end, timeouts, join = [], threading.Event(), [], ClaimLoop.join

    def hang(*_):
        hanging.append(1)
        end.wait(LONG)

    monkeypatch.setattr(ClaimLoop, "join", lambda loop, s: timeouts.append(s) or join(loop, s))
    stepping.send("hello")
    try:
        with serving(hawser, agent.name, hang, hang, grace=0.2, stored_votes=stored_votes):
            call = in_thread(transact, hawser, [voting])
            until(lambda: len(hanging) == 2)
    finally:
        end.set()
    assert sum(timeouts) <= 0.2
    with serving(
        hawser, agent.name, lambda turn: turn.receive() and None, stored_votes=stored_votes
    ):
        call.result(LONG)  # the stop has released the vote claim


@pytest.mark.parametrize("step", [pay, pay_async])
def test_prepare_learns_its_agent(hawser, agent, step):
    found = accounts(hawser, agent.name, 2)
    with serving(hawser, agent.name, step, lambda state, request: [request.agent]):
        transact(hawser, found)
    assert [account.load() for account in found] == [[account.name] for account in found]


def test_a_request_unpacks_into_three_fields_and_a_copy_keeps_its_agent():
    request = TxnRequest("order-7", b"1", 2, agent="shop/a")
    assert dataclasses.astuple(request) == ("order-7", b"1", 2)
    assert request == TxnRequest("order-7", b"1")
    assert dataclasses.replace(request, payload=b"2").agent == "shop/a"


def ask_outside(turn):
    turn.ask(turn.receive().json(), "price?", timeout=0)
    turn.state.append("asked")


async def ask_outside_async(turn):
    await turn.ask((await turn.receive()).json(), "price?", timeout=0)
    turn.state.append("asked")


def ask_inside(turn):
    turn.wait(turn.ask, turn.receive().json(), "price?")
    turn.state.append("asked")


async def ask_inside_async(turn):
    await turn.wait(turn.ask, (await turn.receive()).json(), "price?")
    turn.state.append("asked")


@pytest.mark.parametrize("step", [ask_outside, ask_outside_async])
@pytest.mark.parametrize("prepare", [note, None])
def test_a_fleet_that_votes_warns_once_of_questions(hawser, agent, caplog, step, prepare):
    [asked] = accounts(hawser, agent.name + "-asked", 1)
    found = accounts(hawser, agent.name, 3)
    for account in found:
        account.send(asked.name)
    with Hawser(hawser.url) as client, serving(hawser, agent.name, step, prepare, client=client):
        until(lambda: all(account.load() for account in found))
    assert caplog.text.count("asks outside of turn.wait") == (1 if prepare else 0)


@pytest.mark.parametrize("step", [ask_inside, ask_inside_async])
def test_an_agent_that_asks_inside_a_wait_votes_without_a_warning(hawser, agent, caplog, step):
    [asked] = accounts(hawser, agent.name + "-asked", 1)
    [account] = accounts(hawser, agent.name, 1)
    account.send(asked.name)

    def answer(turn):
        question = turn.receive(timeout=LONG)
        transact(hawser, [account])
        turn.answer(question, 30)
        raise Done

    with Hawser(hawser.url) as client, serving(hawser, agent.name, step, client=client):
        hawser.run(asked.name, answer, start=[], ttl=LONG, step_limit=LONG)
        until(lambda: account.load() == ["paid", "asked"])
    assert "asks outside" not in caplog.text
