# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The store's items expire by the cluster's clock, also outside of the server."""

import contextlib
import json
import time
import types

import pytest

from hawserdb import Hawser
from hawserdb._transport import clock
from hawserdb._transport.http import Transport
from hawserdb.langgraph import HawserStore
from model.node import Node

HOUR = 3600
SLACK = 600  # seconds that a test may take on a busy machine


@pytest.mark.parametrize("skew", [-5 * HOUR, 5 * HOUR])
def test_a_host_with_a_wrong_clock_follows_the_cluster(db, monkeypatch, skew):
    true_time, store = time.time, HawserStore(db)
    dates = dict.fromkeys(["created_at", "updated_at"], "2026-01-01T00:00:00+00:00")
    item = {"value": {}, "ttl": 60, **dates}  # as 0.4.0 stored it
    agent = db.agent("langgraph-store/notes")
    agent.save(
        {
            "expired": {**item, "expires": true_time() - HOUR},
            "live": {**item, "expires": true_time() + HOUR},
        }
    )
    monkeypatch.setattr(time, "time", lambda: true_time() + skew)
    assert store.get(("notes",), "expired") is None
    assert [found.key for found in store.search(("notes",), refresh_ttl=False)] == ["live"]
    assert store.sweep_ttl() == 1
    store.put(("notes",), "new", {}, ttl=60)
    assert abs(agent.load()["new"]["expires"] - true_time() - HOUR) < SLACK


def test_only_a_ttl_needs_a_request_for_the_time(db, monkeypatch):
    paths, request = [], Transport.request
    monkeypatch.setattr(
        Transport,
        "request",
        lambda *args, **options: (paths.append(args[2]), request(*args, **options))[1],
    )
    monkeypatch.setattr(clock, "MAX_AGE", HOUR)
    store = HawserStore(db)
    for ttl, requests in [(None, 0), (60, 1), (60, 1)]:
        store.put(("notes",), "a", {}, ttl=ttl)
        assert store.get(("notes",), "a")
        assert store.search(("notes",))
        assert store.list_namespaces() == [("notes",)]
        assert store.sweep_ttl() == 0
        assert paths.count("cluster") == requests
    monkeypatch.setattr(clock, "MAX_AGE", 0)
    assert store.get(("notes",), "a", refresh_ttl=False)
    assert paths.count("cluster") == 2


def test_items_follow_a_test_clock(tmp_path):
    with contextlib.closing(Node(tmp_path)) as node, Hawser(node.url, timeout=SLACK) as db:
        store = HawserStore(db)
        store.put(("before",), "a", {}, ttl=60)
        with Hawser(node.url, timeout=SLACK) as other:
            other._transport.call("POST", "clock/advance", body=json.dumps({"by_ms": 2000 * HOUR}))
        store.put(("after",), "a", {}, ttl=60)
        assert store.list_namespaces() == [("after",)]


def test_an_item_keeps_its_creation_time_during_the_pause(tmp_path):
    with contextlib.closing(Node(tmp_path)) as node, Hawser(node.url, timeout=SLACK) as db:
        store = HawserStore(db)
        store.put(("notes",), "a", {}, ttl=60)
        created = store.get(("notes",), "a").created_at
        node.restore(node.backup())
        node.advance(2 * HOUR)
        assert store.sweep_ttl() == 0
        store.put(("notes",), "a", {"n": 2}, ttl=60)
        assert store.get(("notes",), "a").created_at == created


def test_nothing_is_swept_until_a_node_has_reported_the_time(db, monkeypatch):
    HawserStore(db).put(("notes",), "a", {}, ttl=60)
    true_time = time.time
    monkeypatch.setattr(time, "time", lambda: true_time() + 5 * HOUR)
    monkeypatch.setattr(clock, "has_leader_time", lambda _: False)
    with Hawser() as other:
        assert HawserStore(other).sweep_ttl() == 0
    assert list(db.agent("langgraph-store/notes").load()) == ["a"]


@pytest.mark.parametrize("leader", ["", "silent", "suspect"])
def test_the_time_of_a_follower_without_its_leader_is_ignored(leader):
    status = {
        "node": "follower",
        "leader": leader,
        "members": [{"leader": True, "liveness": "suspect" if leader == "suspect" else "alive"}],
        "unreported": ["silent"],
        "machine_time": "2020-01-01T00:00:00Z",
    }

    class Follower:
        def status(self, timeout):
            return types.SimpleNamespace(json=lambda: status)

    follower = Follower()
    assert abs(clock.ClusterClock(follower.status).recent() - time.time()) < SLACK
