# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Saves prefer the leader among a client's URLs.

A busy machine causes elections. So the tests that count requests use one node, behind relays that
report fixed roles.
"""

import asyncio
import contextlib
import itertools
import os
import signal
import threading
import uuid

import aged
import pytest
from relay import Relay
from wait import until

from hawserdb import AsyncHawser, Hawser, testing
from hawserdb._transport import leader as _leader
from hawserdb._transport.exchange import Exchange
from hawserdb._transport.http import Transport

FOLLOWER, LEADER = "follower; term=2", "leader; term=2"


def role(url):
    with Hawser(url, timeout=60) as db:
        return db._transport.call("HEAD", "openapi.json").headers.get("Raft-Role", "")


@pytest.fixture
def cluster():
    with testing.server(nodes=3) as server:
        yield server


@pytest.fixture
def clock(monkeypatch):
    """Stop the time between searches, and lengthen timeouts that a busy machine could exceed."""
    time = [1000.0]
    monkeypatch.setattr(_leader, "now", lambda: time[0])
    monkeypatch.setattr(_leader, "ATTEMPT", 20)
    monkeypatch.setattr(_leader, "PROBE_TIMEOUT", 20)
    monkeypatch.setitem(Transport.request.__kwdefaults__, "attempt", 60)
    return time


@pytest.fixture
def relays(hawser, clock):
    """Two followers and then the leader."""
    with Relay(hawser.url) as first, Relay(hawser.url) as second, Relay(hawser.url) as third:
        first.role, second.role, third.role = FOLLOWER, FOLLOWER, LEADER
        yield [first, second, third]


def urls_of(relays):
    return ",".join(relay.url for relay in relays)


def await_search():
    for thread in threading.enumerate():
        if thread.name == "hawserdb leader":
            thread.join()


def counts(relays, route="state"):
    return [
        sum(request["Path"].startswith("/v1/" + route) for request in relay.requests)
        for relay in relays
    ]


@contextlib.contextmanager
def new_agent(urls):
    with Hawser(urls, timeout=120) as db:
        yield db.agent(uuid.uuid4().hex)


def save(agent, times):
    for _ in range(times):
        head = agent.head
        assert agent.save(head).number == (head + 1 if head else aged.version(1))
        await_search()


def test_only_small_saves_move_to_the_leader(relays):
    with new_agent(urls_of(relays)) as agent:
        save(agent, 5)
        assert counts(relays) == [1, 0, 4]
        assert agent.load() == aged.version(4)
        agent.save(bytes(100_000))
        assert (counts(relays), counts(relays, "openapi")) == ([3, 0, 4], [0, 1, 1])


def test_async_saves_move_to_the_leader(relays):
    async def main():
        async with AsyncHawser(urls_of(relays), timeout=120) as db:
            for _ in range(3):
                await db.agent(uuid.uuid4().hex).save(1)
                await_search()

    asyncio.run(main())
    assert counts(relays) == [1, 0, 2]


@pytest.mark.parametrize("chosen", [[0], [2, 0, 1]], ids=["one URL", "leader first"])
def test_does_not_search_without_need(relays, chosen):
    with new_agent(urls_of(relays[i] for i in chosen)) as agent:
        save(agent, 3)
    assert (counts(relays)[chosen[0]], sum(counts(relays, ""))) == (3, 3)


def test_does_not_search_if_nodes_report_no_role(relays):
    relays[0].role = ""
    with new_agent(urls_of(relays)) as agent:
        save(agent, 3)
    assert counts(relays, "") == [3, 0, 0]


def test_searches_less_and_less_for_an_unreachable_leader(relays, clock, nobody):
    with new_agent(f"{urls_of(relays[:2])},{nobody}") as agent:
        for _ in range(16):
            save(agent, 1)
            clock[0] += 5
    # After 0, 5, 15, 35 and 75 s.
    assert (counts(relays), counts(relays, "openapi")) == ([16, 0, 0], [0, 5, 0])


def test_the_search_skips_a_deposed_leader(relays):
    relays[1].role = "leader; term=1"
    with new_agent(urls_of(relays)) as agent:
        save(agent, 3)
    assert counts(relays) == [1, 0, 2]


def test_saves_and_the_search_skip_a_malformed_host_name(relays):
    with new_agent("http://127.0..1:1," + urls_of(relays)) as agent:
        save(agent, 3)
    assert counts(relays) == [1, 0, 2]


def test_saves_do_not_wait_for_the_search(relays):
    release = threading.Event()
    relays[2].on_request = lambda: release.wait(60)
    with new_agent(urls_of(relays)) as agent:
        agent.save(0)
        agent.save(1)
        release.set()
        await_search()
        save(agent, 1)
    assert counts(relays) == [2, 0, 1]


@pytest.mark.parametrize("fault", ["lose", "page"])
def test_avoids_a_failed_leader_until_the_next_search(relays, clock, fault):
    with new_agent(urls_of(relays)) as agent:
        save(agent, 1)
        clock[0] += 1000
        relays[2].faults = [fault]
        save(agent._db.agent(uuid.uuid4().hex), 4)
        assert counts(relays) == [5, 0, 1]
        clock[0] += 10
        save(agent, 3)
        assert counts(relays) == [6, 0, 3]


def test_the_attempt_at_a_hung_leader_shortens_the_next_attempt(relays, monkeypatch):
    release, limits, run = threading.Event(), [], Exchange.run

    def recorded(exchange, *args):
        if args[0] == "PUT" and agent.name in args[1]:
            limits.append(exchange._limit)
        return run(exchange, *args)

    with new_agent(urls_of(relays)) as agent:
        save(agent, 1)
        relays[2].on_request = lambda: release.wait(60)
        monkeypatch.setattr(_leader, "ATTEMPT", 0.5)
        monkeypatch.setattr(Exchange, "run", recorded)
        save(agent, 2)
        release.set()
    assert limits == pytest.approx([0.5, 59.5, 60], abs=0.01)


def test_does_not_alternate_between_load_balancers(relays):
    roles, balancer = itertools.cycle([LEADER, FOLLOWER, FOLLOWER]), relays[2]
    balancer.on_request = lambda: setattr(balancer, "role", next(roles))
    with new_agent(urls_of([relays[0], balancer])) as agent:
        save(agent, 10)
    assert (counts(relays), counts(relays, "openapi")) == ([9, 0, 1], [0, 0, 1])


def test_leaves_a_frozen_leader_for_its_successor(cluster, monkeypatch):
    monkeypatch.setattr(_leader, "MIN_PAUSE", 0)
    urls = sorted(cluster.url.split(","), key=role)
    with new_agent(",".join(urls)) as agent:

        def has_leader():
            save(agent, 1)
            return agent._db._transport._leader.index is not None

        until(has_leader)
        frozen = agent._db._transport._leader.index
        pid = cluster.pids[cluster.url.split(",").index(urls[frozen])]
        os.kill(pid, signal.SIGSTOP)
        try:
            until(lambda: has_leader() and agent._db._transport._leader.index != frozen)
        finally:
            os.kill(pid, signal.SIGCONT)
