# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Deadlines count from the cluster's time: with a test clock, and on hosts whose clocks are wrong.

The waits in these tests last for hours, so a test can only pass if the run has followed the
cluster's time.
"""

from __future__ import annotations

import asyncio
import contextlib
import datetime
import gc
import itertools
import json
import threading
import time
import weakref

import pytest
from outside import working
from runs import idle_in
from wait import until

from hawserdb import Hawser, HawserError, durable
from hawserdb._tasks.calls import in_thread
from hawserdb._transport.clock import ClusterClock, now
from hawserdb._transport.http import Transport
from hawserdb.durable._driver.policy import Policy
from hawserdb.durable._runner import resume
from model.node import Node

HOUR, DAY = 3600, 86400
SLACK = 600  # seconds that a test may take on a busy machine
TIMEOUT = 120


@pytest.fixture
def node(tmp_path):
    with contextlib.closing(Node(tmp_path)) as started:
        yield started


@pytest.fixture
def client(node, monkeypatch):
    """A client of the node with the test clock, which is also the default node."""
    monkeypatch.setenv("HAWSER_URL", node.url)
    with Hawser(timeout=TIMEOUT) as found:
        yield found


@pytest.fixture
def requests(monkeypatch):
    """The paths of the requests of all clients."""
    paths, request = [], Transport.request
    monkeypatch.setattr(
        Transport,
        "request",
        lambda *args, **options: (paths.append(args[2]), request(*args, **options))[1],
    )
    return paths


class Gate:
    """Holds the code that calls it until the test opens it."""

    def __init__(self):
        self.reached, self.opened = threading.Event(), threading.Event()

    def __call__(self):
        self.reached.set()
        assert self.opened.wait(TIMEOUT)

    @contextlib.contextmanager
    def holding(self):
        try:
            assert self.reached.wait(TIMEOUT)
            yield
        finally:
            self.opened.set()


def seconds_until_wake(run, state, moment):
    return idle_in(run, state).wakes_at.timestamp() - moment()


WAITS = {
    "sleep": ("sleeping", lambda run: run.sleep(DAY)),
    "receive": ("sleeping", lambda run: run.receive(timeout=DAY)),
    "ask": ("waiting", lambda run: run.ask("Go?", timeout=DAY)),
}


@pytest.mark.parametrize("kind", WAITS)
def test_a_suspended_run_is_due_after_an_advance_and_not_before(node, client, kind):
    state, wait = WAITS[kind]
    job = durable.workflow(lambda run: (wait(run), "ended")[1], name="job")
    with working(client, job):
        job.start("a")
        assert DAY - SLACK < seconds_until_wake("a", state, node.now) < DAY + 1
        node.advance(DAY - HOUR)
        job.start("b")  # the worker has claimed runs since the advance
        assert DAY - SLACK < seconds_until_wake("b", state, node.now) < DAY + 1
        assert durable.status("a").state == state
        node.advance(HOUR)
        assert durable.result("a", timeout=TIMEOUT) == "ended"
        assert durable.status("b").state == state


@pytest.mark.parametrize("is_async", [False, True])
@pytest.mark.parametrize("kind", WAITS)
def test_a_wait_counts_from_an_advance_of_which_the_worker_has_not_heard(
    node, client, kind, is_async
):
    (state, wait), gate = WAITS[kind], Gate()

    def blocking(run):
        gate()  # outside of a step, so that no save follows
        wait(run)

    async def awaiting(run):
        await asyncio.to_thread(gate)
        await wait(run)

    job = durable.workflow(awaiting if is_async else blocking, name="job")
    with working(client, job, threads=1):
        job.start("a")
        with gate.holding():
            node.advance(10 * DAY)
        assert DAY - SLACK < seconds_until_wake("a", state, node.now) < DAY + 1


def test_the_pause_before_a_retry_counts_from_the_failure(node, client):
    gate, attempts = Gate(), itertools.count(1)

    def flaky():
        if (attempt := next(attempts)) == 1:
            gate()
            raise ConnectionError("down")
        return attempt

    job = durable.workflow(
        lambda run: run.step("flaky", flaky, retries=1, pause=10 * HOUR), name="job"
    )
    with working(client, job, threads=1):
        job.start("a")
        with gate.holding():
            node.advance(10 * DAY)
        assert HOUR < seconds_until_wake("a", "sleeping", node.now) < DAY
        assert "waits until" in durable.status("a").steps["flaky"]
        node.advance(DAY)
        assert durable.result("a", timeout=TIMEOUT) == 2


def test_the_pause_after_a_failure_outside_of_steps_follows_an_advance(node, client, monkeypatch):
    monkeypatch.setattr(resume, "BODY", Policy(pause=HOUR))
    attempts = itertools.count(1)

    @durable.workflow
    def job(run):
        if (attempt := next(attempts)) == 1:
            raise ConnectionError("down")
        return attempt

    with working(client, job):
        job.start("a")
        until(lambda: node.advance(HOUR) and durable.status("a").state == "done")


@pytest.mark.parametrize("kind", ["sleep", "receive"])
def test_a_wait_beside_a_step_in_flight_notices_an_advance(node, client, kind):
    gate, woke = Gate(), threading.Event()

    @durable.workflow
    async def job(run):
        async def waiting():
            await WAITS[kind][1](run)
            await run.step("after", woke.set)

        await asyncio.gather(run.step("held", gate), waiting())

    with working(client, job, threads=1):
        job.start("a")
        with gate.holding():
            until(
                lambda: any(
                    "next" in step for step in client.agent("runs/a").load()["steps"].values()
                )
            )
            assert not woke.is_set()
            node.advance(DAY)
            assert woke.wait(TIMEOUT)
        durable.result("a", timeout=TIMEOUT)


@pytest.mark.parametrize("kind", WAITS)
def test_a_run_without_a_worker_follows_an_advance(node, client, kind):
    job = durable.workflow(lambda run: (WAITS[kind][1](run), "ended")[1], name="job")
    node.advance(10 * DAY)
    job.start("a")
    result = in_thread(job.run, "a")
    until(
        lambda: (
            durable.status("a").wakes_at
            or any("next" in step for step in client.agent("runs/a").load()["steps"].values())
        )
    )
    assert not result.done()
    node.advance(DAY)
    assert result.result(TIMEOUT) == "ended"


def test_skip_time_leaves_the_test_clock_alone(node, client):
    before = node.advance(10 * DAY)
    job = durable.workflow(lambda run: [wait(run) for _, wait in WAITS.values()], name="job")
    assert job.run("a", skip_time=True) == [None, None, None]
    assert node.now() < before + SLACK


def test_a_series_follows_an_advance(node, client):
    periods, since = (
        [],
        datetime.datetime.fromtimestamp(int(node.now()) + HOUR, datetime.UTC),
    )
    job = durable.workflow(
        lambda run, period: run.step("note", lambda: periods.append(period)), name="job"
    )
    job.every("daily", datetime.timedelta(days=1), since=since)
    with working(client, job):
        until(lambda: client.agent("runs/.series/daily").load(default=None))
        for count in (1, 2):
            node.advance(DAY)
            until(lambda count=count: len(periods) >= count)
    assert periods == [since, since + datetime.timedelta(days=1)]


def test_serve_sleeps_from_an_advance_during_its_step(node, client):
    gate, stop = Gate(), threading.Event()

    def step(turn):
        turn.state.append(turn.woke)
        if turn.receive():
            gate()
            turn.sleep_for(DAY)

    agent = client.agent("chat/a")
    agent.save([])
    agent.send("hello")
    served = in_thread(lambda: client.serve("chat", step, start=[], ttl=TIMEOUT, stop=stop))
    try:
        with gate.holding():
            node.advance(10 * DAY)
        until(lambda: agent.load() and not agent.show().owner)
        assert agent.load() == [False]
        remaining = int(agent.show().version.labels["hawser.wake"]) / 1000 - node.now()
        assert DAY - SLACK < remaining < DAY + 1
        node.advance(DAY)
        until(lambda: agent.load() == [False, True])
    finally:
        stop.set()
        served.result(TIMEOUT)


def test_the_wake_time_of_a_save_counts_from_the_test_clock(node, client):
    agent = client.agent("chat/a")
    agent.save(1)
    node.advance(10 * DAY)
    version = agent.save(2, wake=("chat", datetime.timedelta(days=1)))
    assert DAY - SLACK < int(version.labels["hawser.wake"]) / 1000 - node.now() < DAY + 1


def test_the_time_survives_a_kill_and_a_restore(node, client):
    job = durable.workflow(lambda run: run.sleep(DAY) or "ended", name="job")
    advanced = node.advance(10 * DAY)
    with working(client, job):
        job.start("a")
        idle_in("a", "sleeping")
        archive = node.backup()
        node.restart()
        assert advanced <= node.now() < advanced + SLACK
        node.restore(archive)
        assert advanced <= node.now() < advanced + SLACK
        assert DAY - SLACK < seconds_until_wake("a", "sleeping", node.now) < DAY + 1
        node.advance(DAY)
        assert durable.result("a", timeout=TIMEOUT) == "ended"


def test_steps_and_replays_do_not_read_the_test_clock(client, requests):
    def steps(run):
        run.sleep(0)
        for number in range(10):
            run.step(f"step {number}", int)
        run.ask("Go?")

    job = durable.workflow(steps)
    with working(client, job):
        job.start("a")
        idle_in("a", "waiting")
        durable.answer("a", "yes", question="Go?")
        durable.result("a", timeout=TIMEOUT)
    assert requests.count("cluster") == 1


def test_waits_make_no_request_for_the_time_without_a_test_clock(db, requests):
    job = durable.workflow(
        lambda run: [run.sleep(0.3), run.receive(timeout=0.3), run.ask("Go?", timeout=0.3)],
        name="job",
    )
    assert job.run("a") == [None, None, None]
    assert "cluster" not in requests


def test_other_nodes_refuse_an_advance(hawser, tmp_path):
    with Hawser(f"file:{tmp_path}/folder") as folder:
        for other in (hawser, folder):
            with pytest.raises(HawserError, match="hawser dev --test-clock") as raised:
                other._transport.call(
                    "POST", "clock/advance", body=json.dumps({"by_ms": 1}), timeout=TIMEOUT
                )
            assert raised.value.code == "refused"


@pytest.fixture(params=[-5 * HOUR, 5 * HOUR], ids=["behind", "ahead"])
def true_time(request, monkeypatch):
    """Make this process's clock wrong, and return the correct clock. The node has no test clock."""
    correct = time.time
    monkeypatch.setattr(time, "time", lambda: correct() + request.param)
    return correct


def test_a_worker_with_a_wrong_clock_follows_the_cluster(db, true_time):
    @durable.workflow
    def job(run, kind):
        run.sleep(datetime.datetime.fromtimestamp(true_time() + 0.1, datetime.UTC), key="short")
        return WAITS[kind][1](run)

    with working(db, job):
        for kind, (state, _) in WAITS.items():
            job.start(kind, kind)
            assert DAY - SLACK < seconds_until_wake(kind, state, true_time) < DAY + 1
        durable.send("receive", "hello")
        assert durable.result("receive", timeout=TIMEOUT) == "hello"


def test_a_series_with_a_wrong_clock_follows_the_cluster(db, true_time):
    periods = []
    job = durable.workflow(
        lambda run, period: run.step("note", lambda: periods.append(period.timestamp())), name="job"
    )
    job.every("often", datetime.timedelta(seconds=1))
    with working(db, job):
        until(lambda: periods)
    assert true_time() - SLACK < periods[0] <= true_time()


def test_a_run_without_a_worker_and_with_a_wrong_clock_follows_the_cluster(db, true_time):
    job = durable.workflow(lambda run: run.ask("Go?", timeout=DAY), name="job")
    job.start("a")
    result = in_thread(job.run, "a")
    assert DAY - SLACK < seconds_until_wake("a", "waiting", true_time) < DAY + 1
    durable.answer("a", "yes", question="Go?")
    assert result.result(TIMEOUT) == "yes"


def test_a_client_warns_once_about_different_clocks_and_saves_by_its_own(db, true_time, caplog):
    agent = db.agent("chat/skewed")
    for _ in range(2):
        with agent.claim():
            pass
    assert caplog.text.count("so check both clocks") == 1
    version = db.agent("chat/other").save(1, wake=("chat", datetime.timedelta(days=1)))
    assert DAY - SLACK < int(version.labels["hawser.wake"]) / 1000 - time.time() < DAY + 1


def test_the_estimate_stays_within_the_bounds_of_each_report(hawser):
    clock, host = ClusterClock(hawser._transport._read_clock), time.time()
    # The slow response does not contradict the host's clock.
    clock.observe(1000 * (host - HOUR), now() - 2 * HOUR)
    assert host - 1 <= clock() < host + SLACK
    before_jump = now() - 1
    clock.observe(1000 * (host + DAY), now())
    clock.observe(1000 * host, before_jump)  # a response from before the jump arrives late
    assert host + DAY - 1 <= clock() < host + DAY + SLACK
    clock.observe(1000 * (host - DAY), now())  # another cluster
    clock.observe(0, now())  # a node that is stopping reports no time
    assert host - DAY - 1 <= clock() < host - DAY + SLACK


def test_the_clock_does_not_keep_the_connections_of_its_client_open(hawser):
    gc.disable()
    try:
        transport = Transport.from_settings(hawser._transport.settings())
        clock, alive = transport.clock, weakref.ref(transport)
        del transport
        assert alive() is None
        assert clock.read() > 0
    finally:
        gc.enable()
