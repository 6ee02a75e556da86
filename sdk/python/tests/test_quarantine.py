# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Runners and workers obey a quarantine."""

from __future__ import annotations

import datetime
import json
import threading

import pytest
from wait import until

from hawserdb import Done, HawserError
from hawserdb._tasks.calls import in_thread
from hawserdb._transport.exchange import Answer
from hawserdb._workers import quarantine

pytestmark = pytest.mark.usefixtures("long_leases")

TTL = 120  # long enough that no claim expires on a busy machine


@pytest.fixture(params=["with the field", "without the field"], autouse=True)
def node(request, monkeypatch):
    """Remove the field ``quarantined`` from the grants, as the claim of a command lacks it."""
    decode = Answer.json

    def without_field(answer):
        body = decode(answer)
        if isinstance(body, dict):
            for grant in [body] if "granted" in body else body.get("claims", []):
                grant.pop("quarantined", None)
        return body

    if request.param == "without the field":
        monkeypatch.setattr(Answer, "json", without_field)


def set_quarantine(hawser, method, name):
    body = json.dumps({"reason": "spends too much"}).encode()
    hawser.agent(name)._db.call(method, "quarantine/" + name, body=body)


@pytest.mark.parametrize("length", [0, 512])
def test_run_ends_with_the_command_that_lifts_the_quarantine(hawser, agent, length):
    name = agent.name.ljust(length, "x")
    set_quarantine(hawser, "PUT", name)
    with pytest.raises(HawserError, match=r"spends too much.*hawser agent unquarantine") as raised:
        hawser.run(name, lambda _: Done, start=0, ttl=TTL)
    assert raised.value.code == "quarantined"
    with hawser.agent(name).claim(ttl=TTL) as own:  # a person repairs the agent
        own.save(7)
    set_quarantine(hawser, "DELETE", name)
    assert hawser.run(name, lambda _: Done, start=0, ttl=TTL) == 7


def test_serve_postpones_only_the_quarantined_agent(hawser, agent, caplog):
    ada, bob = f"{agent.name}/ada", f"{agent.name}/bob"
    set_quarantine(hawser, "PUT", ada)
    for name in (ada, bob):
        hawser.agent(name).send("hello", create=True)
    handled, stop = [], threading.Event()

    def step(turn):
        if turn.receive():
            handled.append(turn.agent.name)

    served = in_thread(lambda: hawser.serve(agent.name, step, start={}, ttl=TTL, stop=stop))
    try:
        until(lambda: bob in handled and (ada in handled or "is quarantined" in caplog.text))
        assert handled == [bob]
        set_quarantine(hawser, "DELETE", ada)
        until(lambda: ada in handled)
    finally:
        stop.set()
        served.result(120)


def test_a_slow_check_delays_no_other_agent_of_its_claim_call(hawser, agent, monkeypatch):
    names = [f"{agent.name}/{n}" for n in range(3)]
    for name in names:
        hawser.agent(name).save({}, wake=(agent.name, datetime.timedelta(seconds=-1)))
    handled, stop, answered, read = (
        set(),
        threading.Event(),
        threading.Event(),
        quarantine._read_reason,
    )

    def read_slowly(own):
        if own.name == names[0]:
            answered.wait(TTL)
        return read(own)

    def step(turn):
        handled.add(turn.agent.name)

    monkeypatch.setattr(quarantine, "_read_reason", read_slowly)
    served = in_thread(lambda: hawser.serve(agent.name, step, start={}, ttl=TTL, stop=stop))
    try:
        until(lambda: handled >= set(names[1:]), 30)
        answered.set()
        until(lambda: names[0] in handled)
    finally:
        answered.set()
        stop.set()
        served.result(120)
