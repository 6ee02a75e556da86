# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""A step reads only the messages that it uses."""

from __future__ import annotations

import threading

import pytest
from counting import Counting
from test_serve import TTL, serving
from wait import until

from hawserdb import Done
from hawserdb._agents import serve
from hawserdb._store.message import ANSWERS

pytestmark = pytest.mark.usefixtures("long_leases")

TEXT = "x" * 900
FEW = 20_000  # bytes, less than a fifth of the backlog


@pytest.fixture
def client(hawser):
    with Counting(hawser.url) as counting:
        yield counting


def fill(hawser, agent, payloads):
    hawser.agent("filler/" + agent.name).save(0, send=[(agent.name, one) for one in payloads])


@pytest.mark.parametrize("late_answers", [0, 3])
def test_receive_reads_one_message(hawser, agent, client, late_answers):
    agent.save([])
    for _ in range(late_answers):
        agent.send("late", labels={ANSWERS: "0" * 32 + "-1"})
    fill(hawser, agent, [[n, TEXT] for n in range(100)])

    def step(turn):
        turn.state.append(turn.receive().json()[0])
        return Done if len(turn.state) == 3 else None

    assert client.agent(agent.name).receive().json()[0] == 0
    assert client.run(agent.name, step, start=[], ttl=TTL) == [0, 1, 2]
    assert client.moved < (1 + bool(late_answers)) * FEW


@pytest.mark.parametrize("runner", ["run", "serve"])
def test_a_question_reads_only_answers(hawser, agent, client, runner):
    oracle, stop = hawser.agent(agent.name + "-oracle"), threading.Event()
    oracle.save([])
    agent.save([])
    fill(hawser, agent, [TEXT] * 100)

    def step(turn):
        turn.receive()
        turn.state.append(turn.ask(oracle.name, "may I?").json())
        stop.set()
        return Done

    with serving(hawser, oracle.name, lambda turn: turn.answer(turn.receive(), "yes")):
        options = {"stop": stop} if runner == "serve" else {}
        getattr(client, runner)(agent.name, step, start=[], ttl=TTL, **options)
    assert agent.load() == ["yes"]
    assert client.moved < FEW


def test_a_claim_reads_further_pages(hawser, agent, monkeypatch):
    monkeypatch.setattr(serve, "TIME_SLICE", TTL)
    agent.save([])
    fill(hawser, agent, range(40))
    fences = set()

    def step(turn):
        fences.add(turn.agent.hold.fence)
        turn.state.append(turn.receive().json())

    with serving(hawser, agent.name, step):
        until(lambda: not agent._inbox(0, 0))
    assert agent.load() == list(range(40))
    assert len(fences) == 1
