# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""A worker that stops during a claim call leaves no claim behind."""

from __future__ import annotations

import datetime
import json
import secrets
import threading

import pytest
from leases import holders
from relay import Relay
from wait import until

from hawserdb import Hawser
from hawserdb._tasks.calls import in_thread
from hawserdb._workers import queue
from hawserdb._workers.loop import ClaimLoop, Offer

TTL = 600  # longer than any wait of these tests


def make_due(hawser, prefix, reason):
    """Return an agent that is due only for that reason."""
    agent = hawser.agent(prefix + "/a")
    agent.save(1, wake=(prefix, datetime.timedelta(hours=0 if reason == "wake" else 1)))
    if reason == "expired":
        leases = [secrets.token_hex(16)]
        claim = {"prefix": prefix, "agent": agent.name, "leases": leases, "ttl_ms": 500}
        assert hawser.call("POST", "queues/claim", body=json.dumps(claim)).json()["claims"]
        until(lambda: not holders(hawser, agent.name))
    return agent


@pytest.mark.parametrize("reason", ["wake", "expired"])
def test_a_stop_releases_a_claim_whose_grant_has_not_arrived(hawser, agent, monkeypatch, reason):
    monkeypatch.setattr(queue, "UNDELIVERED_TIMEOUT", TTL)
    due = make_due(hawser, agent.name, reason)
    started, has_stopped = [], threading.Event()
    with Relay(hawser.url) as relay, Hawser(relay.url) as db:
        relay.faults = ["lose"]
        relay.on_request = lambda: relay.lost and has_stopped.wait(TTL)  # holds back the retry
        loop = ClaimLoop(queue.Claimer(db, agent.name, TTL))
        claiming = in_thread(loop.run, lambda: Offer(2), started.append)
        try:
            until(lambda: relay.lost)
            assert holders(hawser, due.name)
        finally:
            loop.stop()
            has_stopped.set()
        claiming.result(120)
    assert not started
    assert not holders(hawser, due.name)
    (grant,) = queue.Claimer(hawser, agent.name, TTL).claim(2, wait=0)
    grant.release()
    assert (grant.own.name, grant.failures) == (due.name, int(reason == "expired"))
