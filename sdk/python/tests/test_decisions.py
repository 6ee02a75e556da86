# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Voters wait at a node for a decision, with one request per transaction and client."""

from __future__ import annotations

import contextlib
import dataclasses
import math
import sys
import time
import traceback

import pytest
from test_serve_votes import LONG, accounts, pay, pay_async, serving, transact
from wait import until

from hawserdb import Aborted, Hawser
from hawserdb._agents import decisions, stored_votes
from hawserdb._agents.attempt import Attempt
from hawserdb._agents.transact import IN_STEP
from hawserdb._base.errors import from_problem
from hawserdb._base.transient import is_transient
from hawserdb._tasks.calls import in_thread
from hawserdb._tasks.waits import block
from hawserdb._transport.http import Transport
from hawserdb._transport.interrupt import Interrupt

pytestmark = pytest.mark.usefixtures("long_leases")


@dataclasses.dataclass
class Reads:
    """Counts the reads of transactions by all clients except that of the fixture hawser."""

    polls: int = 0
    waits: int = 0
    refusal: str = ""  # the code with which every wait fails


@pytest.fixture
def reads(hawser, monkeypatch):
    counts, request = Reads(), Transport.request

    async def counting(transport, method, path, **options):
        is_read = path.startswith("transactions/") and transport is not hawser._transport
        if is_read and "wait_ms" in options["query"]:
            counts.waits += 1
            if counts.refusal:
                raise from_problem({"code": counts.refusal, "retry": "never"})
        answer = await request(transport, method, path, **options)
        counts.polls += is_read and "wait_ms" not in options["query"]
        return answer

    monkeypatch.setattr(Transport, "request", counting)
    monkeypatch.setattr(decisions, "MAX_WAIT", 60)
    monkeypatch.setattr(decisions, "POLL_PERIOD", LONG)
    return counts


@pytest.fixture
def absent(hawser, agent):
    """A participant without an owner."""
    [account] = accounts(hawser, agent.name + "-absent", 1)
    return account


def turn_of(hawser, account):
    return hawser.call("GET", "votes/" + account.name, query={"wait_ms": 60_000}, wait=60).json()[
        "turn"
    ]


def vote(hawser, account, body=b'{"yes":true}'):
    query = {"txn": turn_of(hawser, account)["txn"]}
    hawser.call("POST", "votes/" + account.name, query=query, body=body)


@contextlib.contextmanager
def waiting(client, attempt, end=math.inf):
    interrupt = Interrupt(time.monotonic)
    wait = decisions.decisions_of(client).wait(client, attempt, end, interrupt)
    try:
        yield in_thread(block, wait), interrupt
    finally:
        interrupt.abort()


def has_waiting_thread():
    stacks = map(traceback.extract_stack, sys._current_frames().values())
    return any(frame.name == "_settle" for stack in stacks for frame in stack)


@pytest.mark.parametrize("step", [pay, pay_async])
def test_a_paying_step_waits_only_with_its_own_call(hawser, agent, absent, reads, step):
    [payer] = accounts(hawser, agent.name, 1)
    payer.send(absent.name)
    with (
        Hawser(hawser.url) as client,
        serving(hawser, agent.name, step, client=client, stored_votes=True),
    ):
        until(lambda: reads.polls)
        if step is pay_async:
            until(lambda: not has_waiting_thread())
        vote(hawser, absent)
        until(lambda: "booked" in payer.load())
    assert (reads.polls, reads.waits) == (1, 0)


def test_the_voters_of_a_client_share_one_wait(hawser, agent, absent, reads, monkeypatch):
    monkeypatch.setattr(stored_votes, "DECISION_WAIT", LONG)
    found = accounts(hawser, agent.name, 3)
    first = in_thread(transact, hawser, [*found, absent])
    turn_of(hawser, absent)
    second = in_thread(transact, hawser, found)  # makes the vote claims wait for the first decision
    until(lambda: hawser.call("GET", "votes/" + found[0].name).json().get("queued") == 2)
    with (
        Hawser(hawser.url) as client,
        serving(hawser, agent.name, concurrency=4, client=client, stored_votes=True),
    ):
        until(lambda: reads.polls == 3 and reads.waits)
        vote(hawser, absent)
        first.result(LONG)
        second.result(LONG)
    assert (reads.polls, reads.waits) == (3, 1)
    assert [account.load() for account in found] == [["paid", "paid"]] * 3


def test_a_wait_ends_with_its_interrupt_or_its_time_and_another_voter_continues(
    hawser, absent, reads
):
    call = in_thread(transact, hawser, [absent])
    attempt = Attempt.of(turn_of(hawser, absent))
    with Hawser(hawser.url) as client, waiting(client, attempt) as (watcher, interrupt):
        until(lambda: reads.waits)
        with waiting(client, attempt, decisions.now() + 0.05) as (brief, _):
            assert brief.result(LONG) is False
        with waiting(client, attempt) as (stopped, stop), waiting(client, attempt) as (last, _):
            until(lambda: reads.polls == 4)
            stop.abort()
            assert stopped.result(LONG) is False
            assert reads.waits == 1
            interrupt.abort()
            assert watcher.result(30) is False  # long before MAX_WAIT
            until(lambda: reads.waits == 2)
            vote(hawser, absent)
            assert last.result(LONG) is True
        assert not decisions.decisions_of(client)._open
    call.result(LONG)


def test_a_voter_polls_if_a_node_refuses_the_wait(hawser, absent, reads):
    reads.refusal = "overloaded"
    call = in_thread(transact, hawser, [absent])
    attempt = Attempt.of(turn_of(hawser, absent))
    with Hawser(hawser.url) as client, waiting(client, attempt) as (voter, _):
        until(lambda: reads.polls > 3)
        assert reads.waits == 1
        reads.refusal = ""
        decisions.decisions_of(client)._polls_until = 0  # the period ends after an upgrade
        until(lambda: reads.waits == 2)
        vote(hawser, absent)
        assert voter.result(LONG) is True
    call.result(LONG)


def test_a_busy_vote_is_transient_and_names_only_its_cause(hawser, absent):
    call = in_thread(transact, hawser, [absent])
    vote(hawser, absent, f'{{"reason":"{IN_STEP}: its queue is too long"}}'.encode())
    with pytest.raises(Aborted, match=r"its queue is too long\W*$") as aborted:
        call.result(LONG)
    assert is_transient(aborted.value)
    assert not aborted.value.agent
