# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The requests that a run needs, and the saves that share a request."""

from __future__ import annotations

import threading
from concurrent.futures import ThreadPoolExecutor

import aged
import pytest
from outside import working
from runs import idle_in
from wait import until

from hawserdb import Conflict, Hawser, OutcomeUnknown, Unavailable, durable
from hawserdb._store import batch as _batch
from hawserdb._transport.http import Transport
from hawserdb._workers.queue import Claimer, Topic, postpone


@pytest.fixture
def routes(monkeypatch):
    """The first segments of the paths of all requests, except lease renewals."""
    found, call = [], Transport.call

    def recorded(self, method, path, **options):
        if path != "renew":
            found.append(path.partition("/")[0])
        return call(self, method, path, **options)

    monkeypatch.setattr(Transport, "call", recorded)
    return found


def save_together(db, monkeypatch, agents, intercept=lambda path, send: send()):
    """Save agents while another save is in flight, and return the futures of their saves."""
    batcher, call, is_blocked, release = (
        _batch.SaveBatcher(db),
        Hawser.call,
        threading.Event(),
        threading.Event(),
    )

    def blocking(self, method, path, **options):
        if path == "state/first":
            is_blocked.set()
            release.wait(60)
            return call(self, method, path, **options)
        return intercept(path, lambda: call(self, method, path, **options))

    monkeypatch.setattr(Hawser, "call", blocking)
    monkeypatch.setattr(_batch, "MAX_DELAY", 60)
    for agent in (first := db.agent("first"), *agents):
        agent._batcher = batcher
    with ThreadPoolExecutor(len(agents) + 1) as pool:
        pool.submit(first.save, 0)
        assert is_blocked.wait(60)
        saves = [pool.submit(agent.save, agent.name) for agent in agents]
        until(lambda: len(batcher._waiting) == len(agents))
        release.set()
    return saves


def test_saves_share_a_request_and_fail_separately(db, monkeypatch, routes):
    db.agent("b").save("earlier")
    routes.clear()
    a, b, c = save_together(db, monkeypatch, agents := [db.agent(name) for name in "abc"])
    assert routes == ["state", "save-each"]
    assert (a.result().agent, c.result().agent, type(b.exception())) == ("a", "c", Conflict)
    assert agents[0].save("again").number == aged.version(2)
    assert [db.agent(name).load() for name in "abc"] == ["again", "earlier", "c"]


@pytest.mark.parametrize("recovers", [True, False])
def test_a_lost_response_saves_nothing_twice(db, monkeypatch, recovers):
    def intercept(path, send):
        if path == "save-each":
            send()
            raise OutcomeUnknown("the response was lost")
        if path.startswith("state/") and not recovers:
            raise Unavailable("no node answers")
        return send()

    for save in save_together(db, monkeypatch, [db.agent(name) for name in "ab"], intercept):
        if recovers:
            assert save.result().number == aged.version(1)
        else:
            assert isinstance(save.exception(), OutcomeUnknown)
    assert [db.agent(name).show().head for name in "ab"] == [aged.version(1), aged.version(1)]


def test_a_stalled_request_does_not_block_later_saves(db):
    batcher, agent = _batch.SaveBatcher(db), db.agent("a")
    batcher._in_flight, agent._batcher = 1, batcher
    assert agent.save(1).number == aged.version(1)


@pytest.fixture
def on_time(monkeypatch):
    """Keep a busy machine from causing the saves and requests that slow runs need."""
    monkeypatch.setattr(durable._journal.claim, "BEGIN_WINDOW", 600)
    monkeypatch.setattr(durable._journal.journal, "SHORT_ATTEMPT", 600)
    monkeypatch.setattr(durable.inspection, "LOG_WAIT_AFTER", 600)


@pytest.mark.usefixtures("on_time")
def test_a_run_needs_one_save_for_each_step_and_one_at_each_end(db, routes):
    job = durable.workflow(lambda run: [run.step(f"step {number}", int) for number in range(10)])
    with working(Hawser(), job):
        until(lambda: routes.count("locks") == 3 and "queues" in routes)
        routes.clear()
        assert job.start("a", hawser=db).result() == [0] * 10
        used = [route for route in routes if route != "queues"]
    assert (used.count("wait"), used.count("state") + used.count("append"), len(used)) == (
        1,
        12,
        13,
    )
    assert (db.agent("runs/a").show().head, durable.status("a").owner) == (aged.version(12), "")


@pytest.mark.usefixtures("on_time")
def test_an_answer_needs_two_requests(db, routes):
    job = durable.workflow(lambda run: run.ask("Which?", choices=["a", "b"]))
    with working(Hawser(), job):
        job.start("a")
        idle_in("a", "waiting")
    routes.clear()
    durable.answer("a", "b", hawser=db)
    assert routes == ["state", "state"]
    assert job.run("a") == "b"


@pytest.mark.parametrize("successor", ["worker", "worker after a decline", "run"])
def test_a_process_that_dies_before_its_first_save_is_counted(db, successor):
    job = durable.workflow(lambda run: db.agent("runs/a").load()["starts"])
    job.start("a")
    (grant,) = Claimer(db, "runs", 0.5).claim(1, [Topic(job._tagged_name)], 60)
    grant.own.hold._lose("the process has died")
    if successor == "run":
        assert job.run("a", hawser=Hawser(), ttl=60) == 2
        return
    if successor == "worker after a decline":
        (grant,) = Claimer(db, "runs", 60).claim(1, [Topic(job._tagged_name)], 60)
        postpone(grant.own, 0.01)
        grant.release()
    with working(Hawser(), job):
        assert job.result("a", timeout=120) == 2


def test_an_owner_that_released_a_run_without_a_save_is_not_counted(db):
    job = durable.workflow(lambda run: db.agent("runs/a").load()["starts"])
    job.start("a")
    with db.agent("runs/a").claim(ttl=60):
        pass
    assert job.run("a", ttl=60) == 1


def test_starting_a_run_again_is_not_recorded_as_a_refused_write(db):
    job = durable.workflow(lambda run: 1)
    job.run("a")
    job.start("a")
    with db.agent("runs/a").claim():
        job.start("a")
    assert "refused" not in str(
        [
            m
            for m in db._transport.call("GET", "cluster/history").json()["moments"]
            if db.namespace in str(m)
        ]
    )
