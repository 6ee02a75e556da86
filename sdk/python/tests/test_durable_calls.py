# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The requests that a run needs, and the saves that share a request."""

from __future__ import annotations

import threading
from concurrent.futures import ThreadPoolExecutor

import pytest
import runs
from wait import until

from hawserdb import Conflict, Hawser, OutcomeUnknown, Unavailable, _batch
from hawserdb._http import Transport

db = runs.db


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
    batcher, call, is_blocked, release = _batch.SaveBatcher(db), Hawser.call, threading.Event(), threading.Event()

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
    assert agents[0].save("again").number == 2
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
        assert save.result().number == 1 if recovers else isinstance(save.exception(), OutcomeUnknown)
    assert [db.agent(name).show().head for name in "ab"] == [1, 1]


def test_a_stalled_request_does_not_block_later_saves(db):
    batcher, agent = _batch.SaveBatcher(db), db.agent("a")
    batcher._in_flight, agent._batcher = 1, batcher
    assert agent.save(1).number == 1
