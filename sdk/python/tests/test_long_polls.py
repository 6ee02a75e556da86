# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The long polls for messages of a client with many claims."""

from __future__ import annotations

import asyncio
import contextlib
import heapq
import os
import signal
import sys
import threading
from collections.abc import Iterator
from concurrent.futures import Future
from typing import Any

import pytest
from relay import Relay
from wait import until

from hawserdb import (
    Agent,
    AsyncAgent,
    Hawser,
    HawserError,
    OutcomeUnknown,
    OwnershipLost,
    Unavailable,
    testing,
)
from hawserdb._leases import hold, long_polls
from hawserdb._leases.long_polls import LongPolls
from hawserdb._tasks.calls import in_thread
from hawserdb._transport import endpoint, http
from hawserdb._transport.interrupt import Interrupt

HOUR = 3600.0
LONG = 180  # seconds for a result on a busy machine


@pytest.fixture
def many_claims(monkeypatch: pytest.MonkeyPatch) -> None:
    """Allow polls that outlast a test, and send no renewals."""
    monkeypatch.setattr(hold.Keeper, "max_poll", HOUR)
    monkeypatch.setattr(hold, "RENEW_FRACTION", 0.5)


@contextlib.contextmanager
def owners(client: Hawser, prefix: str) -> Iterator[list[Any]]:
    """Claim three agents. Only the last agent's poll can time out during a test."""
    with contextlib.ExitStack() as claims:
        owned = [claims.enter_context(client.agent(prefix + n).claim(ttl=HOUR)) for n in "abc"]
        for own, seconds in zip(owned, (HOUR / 2, HOUR / 2, 1), strict=True):
            own._poll = seconds
        yield owned


def receive(own: Any, *, is_async: bool = False) -> Future[Any]:
    """Start waiting for a message."""
    result = in_thread(
        (lambda: asyncio.run(AsyncAgent(own).receive())) if is_async else own.receive
    )
    until(lambda: own.hold._on_end or result.done())
    return result


@pytest.mark.skipif(sys.platform == "win32", reason="the test needs SIGSTOP")
@pytest.mark.usefixtures("many_claims")
@pytest.mark.parametrize(("is_leader", "is_async"), [(False, False), (True, True)])
def test_polls_leave_a_frozen_node(is_leader: bool, is_async: bool) -> None:
    with testing.server(nodes=3) as cluster:
        cluster.agent("first").save(1)  # the cluster has a leader
        members = cluster._transport.call("GET", "cluster").json()["members"]
        frozen = next(int(one["name"][1:]) - 1 for one in members if one["leader"] == is_leader)
        urls = cluster.url.split(",")
        others = ",".join(urls[:frozen] + urls[frozen + 1 :])
        with (
            Hawser(f"{urls[frozen]},{others}", timeout=LONG) as client,
            Hawser(others, timeout=LONG) as sender,
            owners(client, "") as owned,
        ):
            client._transport._preferred = 0
            results = [receive(own, is_async=is_async) for own in owned]
            os.kill(cluster.pids[frozen], signal.SIGSTOP)
            try:
                for own in owned:
                    sender.agent(own.name).send(own.name)
                assert [result.result(LONG).json() for result in results] == ["a", "b", "c"]
            finally:
                os.kill(cluster.pids[frozen], signal.SIGCONT)


@pytest.mark.usefixtures("many_claims")
def test_polls_leave_a_frozen_node_behind_a_balancer(hawser: testing.Server, agent: Agent) -> None:
    frozen, thaw = [], threading.Event()

    def freeze_three() -> None:
        if len(frozen) < 3:
            frozen.append(True)
            thaw.wait()

    with (
        Relay(hawser.url) as relay,
        Hawser(relay.url) as client,
        owners(client, agent.name) as owned,
    ):
        relay.on_request = freeze_three
        try:
            results = []
            for own in owned:
                results.append(in_thread(own.receive))
                until(lambda: len(frozen) == len(results))
            for own in owned:
                hawser.agent(own.name).send(1)
            assert [result.result(LONG).json() for result in results] == [1, 1, 1]
        finally:
            relay.on_request = lambda: None
            thaw.set()


@pytest.mark.usefixtures("many_claims")
def test_an_ordinary_poll_follows_a_failed_long_poll(hawser: testing.Server, agent: Agent) -> None:
    with (
        Relay(hawser.url) as relay,
        Hawser(relay.url) as client,
        owners(client, agent.name) as owned,
    ):
        relay.faults = ["page", "page"]
        result = in_thread(owned[0].receive)
        hawser.agent(owned[0].name).send(1)
        assert result.result(LONG).json() == 1
        assert owned[2].receive(timeout=1.5) is None


@pytest.mark.usefixtures("many_claims")
def test_a_loss_ends_a_long_poll(hawser: testing.Server, agent: Agent) -> None:
    with Hawser(hawser.url) as client, owners(client, agent.name) as (own, _, _):
        result = receive(own)
        own.hold._lose("a test says so")
        assert isinstance(result.exception(LONG), OwnershipLost)
        assert own.hold._on_end == []


@pytest.mark.parametrize(("claims", "seconds"), [(64, 0), (150, 3), (500, 10), (5000, 20)])
def test_polls_may_lengthen_with_the_claims(nobody: str, claims: int, seconds: float) -> None:
    keeper = Hawser(nobody)._keeper
    keeper._claims = {str(number) for number in range(claims)}
    assert keeper.max_poll == seconds


class Clock:
    """A clock that only the test advances."""

    at = 0.0

    def __call__(self) -> float:
        return self.at


@pytest.fixture
def clock(monkeypatch: pytest.MonkeyPatch) -> Clock:
    clock = Clock()
    monkeypatch.setattr(long_polls, "now", clock)
    return clock


def test_idle_polls_end_in_every_second_at_the_max_rate(clock: Clock) -> None:
    polls, waiting, ends = LongPolls(), [], []

    def begin(number: int) -> None:
        poll = polls.open(0, Interrupt(clock), hold.TTL, hold.LONG_POLL)
        heapq.heappush(waiting, (clock.at + poll.__enter__(), number, poll))

    for number in range(1000):  # all agents start at once
        begin(number)
    while clock.at < 100:
        clock.at, number, poll = heapq.heappop(waiting)
        poll.__exit__(None, None, None)
        ends.append(int(clock.at))
        begin(number)
    assert set(ends) == set(range(int(hold.TTL), 101))
    assert len(ends) <= 1.05 * 100 * long_polls.MAX_POLL_RATE


def test_a_node_without_polls_gets_the_shortest_wait(clock: Clock) -> None:
    polls = LongPolls()
    with contextlib.ExitStack() as waiting:
        waits = [
            waiting.enter_context(polls.open(node, Interrupt(clock), 3, 20))
            for node in [0] * 500 + [1]
        ]
    assert waits[-2:] == [12, 3]


def aborted_by(polls: LongPolls, error: HawserError, cause: OSError) -> list[int]:
    """Fail a poll at node 0, and return the nodes at which another poll is aborted."""
    others = [Interrupt(long_polls.now) for _ in range(2)]
    with contextlib.ExitStack() as waiting:
        for node, other in enumerate(others):
            waiting.enter_context(polls.open(node, other, 3, 20))
        with pytest.raises(type(error)), polls.open(0, Interrupt(long_polls.now), 3, 20):
            raise error from cause
    return [node for node, other in enumerate(others) if other.fired.is_set()]


def test_only_a_silent_node_loses_its_polls_and_not_often(clock: Clock) -> None:
    polls = LongPolls()
    assert aborted_by(polls, OutcomeUnknown("reset"), ConnectionResetError()) == []
    assert aborted_by(polls, Unavailable("slow handshake"), TimeoutError()) == []
    assert aborted_by(polls, OutcomeUnknown("no response"), TimeoutError()) == [0]
    clock.at += long_polls.MIN_ABORT_INTERVAL - 1
    assert aborted_by(polls, OutcomeUnknown("no response"), TimeoutError()) == []
    clock.at += 1
    assert aborted_by(polls, OutcomeUnknown("no response"), TimeoutError()) == [0]


@pytest.mark.parametrize(("idle", "stays"), [(http.MANY_IDLE, True), (50, False)])
def test_polls_stay_where_their_connections_pile_up(
    hawser: testing.Server, monkeypatch: pytest.MonkeyPatch, idle: int, stays: bool
) -> None:
    monkeypatch.setattr(http, "RECENT", HOUR)
    monkeypatch.setattr(endpoint, "IDLE_TIMEOUT", HOUR)
    hawser.agent(f"piled-{idle}").save(1)
    with Hawser(f"{hawser.url},{hawser.url}") as client:
        transport = client._transport
        old, new = transport._endpoints

        def poll() -> None:
            transport.call("GET", f"messages/piled-{idle}", wait=0.05, attempt=LONG, timeout=LONG)

        for connection in [old.acquire(LONG) for _ in range(idle)]:
            old.release(connection, old.generation)
        transport._preferred = 1
        assert transport.poll_endpoint == 1  # the connections alone attract no poll
        transport._preferred = 0
        poll()
        transport._preferred = 1  # as after a late renewal
        poll()
        assert new.idle_count == (0 if stays else 1)
        monkeypatch.setattr(http, "RECENT", 0)
        assert transport.poll_endpoint == 1
