# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The large saves of run and serve send only their changes."""

from __future__ import annotations

import asyncio
import dataclasses
import json
import random

import pytest
from relay import Relay, impatient
from test_serve import HOUR, TTL, serving
from wait import until

from hawserdb import AsyncHawser, Done, Hawser, Invalid, OutcomeUnknown, Unavailable
from hawserdb._codec import save_cache
from hawserdb._tasks.calls import in_thread

pytestmark = pytest.mark.usefixtures("long_leases")

SMALL = 5000  # bytes of a request that sends a delta
STEPS = 3


def problem(code, retry="never"):
    return json.dumps({"code": code, "retry": retry}).encode()


def conversation(size=200_000):
    texts = random.Random(1)
    return {"steps": 9, "log": [texts.randbytes(500).hex() for _ in range(size // 1000)]}


@dataclasses.dataclass
class Chat:
    steps: int
    log: list[str]


def reply(state, text):
    fields = state if isinstance(state, dict) else vars(state)
    fields["steps"] += 1
    fields["log"].append(text * 2600)
    return fields["steps"] == 9 + STEPS


def chat(turn):
    turn.send(turn.agent.name + "-user", "hello", create=True)
    if reply(turn.state, turn.receive().json()):
        raise Done


def saves(relay):
    paths = ("/v1/save-all", "/v1/state/")
    return [r for r in relay.requests if r["Path"].startswith(paths) and "Content-Length" in r]


def are_deltas(relay):
    return [int(request["Content-Length"]) < SMALL for request in saves(relay)]


@pytest.fixture
def relay(hawser):
    with Relay(hawser.url) as found:
        yield found


@pytest.fixture
def client(relay):
    with Hawser(relay.url, timeout=TTL) as found:
        yield found


def begin(agent, size=200_000):
    """Give an agent a conversation and its messages, and return the state after the steps."""
    agent.save(state := conversation(size), wake=(agent.name, HOUR))
    for text in "abc":
        agent.send(text)
        reply(state, text)
    return state


@pytest.mark.parametrize("start", [{}, Chat(0, [])], ids=["dict", "dataclass"])
@pytest.mark.parametrize("mode", ["run", "serve", "async"])
def test_steps_with_messages_send_deltas_beyond_the_cache(
    hawser, agent, relay, client, monkeypatch, mode, start
):
    monkeypatch.setattr(save_cache, "MAX_BYTES", 1000)
    monkeypatch.setattr(save_cache, "MAX_STATE", 1000)
    expected = begin(agent)

    async def step(turn):
        turn.send(agent.name + "-user", "hello", create=True)
        if reply(turn.state, (await turn.receive()).json()):
            raise Done

    async def main():
        async with AsyncHawser(relay.url, timeout=TTL) as db:
            await db.run(agent.name, step, start=start, ttl=TTL)

    if mode == "async":
        asyncio.run(main())
    elif mode == "run":
        client.run(agent.name, chat, start=start, ttl=TTL)
    else:
        with serving(client, agent.name, chat, start=start):
            until(lambda: agent.load() == expected)
    assert agent.load() == expected
    assert are_deltas(relay) == [True] * STEPS
    assert not agent._inbox(0, 0)
    assert len(hawser.agent(agent.name + "-user")._inbox(0, 0)) == STEPS


def test_a_remote_runner_sends_deltas_of_medium_states(agent, relay, client):
    expected = begin(agent, 20_000)
    client._transport.is_local = False
    client.run(agent.name, chat, start=Chat(0, []), ttl=TTL)
    assert agent.load() == expected
    assert are_deltas(relay) == [True] * STEPS


def test_a_runner_keeps_its_base_through_a_transaction(hawser, agent, relay, client):
    def prepare(state, request):
        state["log"].append(request.json())

    def step(turn):
        turn.state["log"].append(turn.receive().json())
        raise Done

    agent.save(state := conversation())
    running = in_thread(lambda: client.run(agent.name, step, start={}, prepare=prepare, ttl=TTL))
    hawser.transact({agent.name: "paid"}, timeout=TTL)
    agent.send("bye")
    assert running.result(TTL)["log"] == [*state["log"], "paid", "bye"]
    assert are_deltas(relay) == [True]


def test_a_runner_keeps_its_base_through_its_rollback(agent, relay, client):
    expected = begin(agent)
    agent.save({"steps": -1})
    client.run(agent.name, chat, start={}, ttl=TTL, check=lambda state: state["steps"] >= 0)
    assert agent.load() == expected
    assert are_deltas(relay) == [True] * STEPS


@pytest.fixture
def save(agent, relay, client):
    """Return a function that makes a save whose first request is a delta with a message."""
    agent.save(state := conversation())
    mine = client.agent(agent.name)
    client._transport.is_local = False
    mine.load()

    def save_with(*faults):
        relay.requests, relay.faults = [], list(faults)
        state["steps"] += 1
        mine.save(state, send=[(agent.name, state["steps"])])
        assert agent.load() == state

    return save_with


def test_a_retry_in_the_other_form_is_executed_once(agent, relay, save):
    save("lose", problem("keyframe_needed"))
    assert are_deltas(relay) == [True, True, False]
    assert len({request["Idempotency-Key"] for request in saves(relay)}) == 1
    assert saves(relay)[-1]["Hawser-Attempt"] == "2"
    assert len(agent._inbox(0, 0)) == 1
    assert len(list(agent.versions())) == 2


@pytest.mark.parametrize(("first", "error"), [(["page"], OutcomeUnknown), ([], Unavailable)])
def test_a_retry_in_the_other_form_keeps_an_unknown_outcome(client, save, first, error):
    outage = [problem("unavailable", "backoff")] * 1000
    with impatient(client), pytest.raises(error):
        save(*first, problem("keyframe_needed"), *outage)


def test_refusals_do_not_end_the_deltas(relay, save):
    with pytest.raises(Invalid):
        save(problem("invalid"))
    assert are_deltas(relay) == [True]
    save(problem("keyframe_needed"))
    save()
    assert are_deltas(relay) == [True]
