# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Served agents that send to a full inbox neither block its agent nor lose messages."""

from __future__ import annotations

import asyncio
import collections
import contextlib
import json
import threading
import types

import aged
import pytest
from relay import Relay
from test_serve import HOUR, TTL, serving
from wait import until

from hawserdb import AsyncHawser, Done, Hawser
from hawserdb._agents import full_inbox, serve, worker
from hawserdb._workers.queue import Claimer

pytestmark = pytest.mark.usefixtures("long_leases")

CAPACITY = 10_000  # messages in an inbox
SENDERS = 6


def fill(hawser, name, **options):
    hawser.agent(name).save([], **options)
    flood(hawser, name)


def flood(hawser, name):
    filler = hawser.agent("filler/" + name)
    for _ in range(CAPACITY // 100):
        filler.save(0, send=[(name, None)] * 100)


def drain(agent, count):
    """Consume the oldest messages, and return their payloads."""
    agent.load()
    messages = [agent.receive(timeout=TTL) for _ in range(count)]
    agent.save([], consume=messages)
    return [message.json() for message in messages]


class Crew:
    """Senders under one prefix, each of which is due and sends two messages to the hub."""

    def __init__(self, hawser, prefix, hub):
        self.hub = hub
        self.senders = [hawser.agent(f"{prefix}/{n}") for n in range(SENDERS)]
        self.steps = collections.Counter()
        for sender in self.senders:
            sender.send("go", create=True)

    def send(self, turn):
        self.steps[turn.agent.name] += 1
        turn.state.append("sent")
        turn.send(self.hub, [turn.agent.name, 1])
        turn.send(self.hub, [turn.agent.name, 2])

    def step(self, turn):
        turn.receive()
        self.send(turn)

    def is_done(self):
        return not any(sender._inbox(0, 0) for sender in self.senders)

    def check(self, payloads):
        for sender in self.senders:
            assert [n for name, n in payloads if name == sender.name] == [1, 2]


def last_payloads(agent):
    return [message.json() for message in agent._inbox(aged.message(CAPACITY), 0)]


@pytest.fixture
def give_up_at_stop(monkeypatch):
    """Give up the waiting saves at a stop, and leave the whole grace period for the releases."""
    stop = full_inbox.FullInboxes.stop
    monkeypatch.setattr(full_inbox.FullInboxes, "stop", lambda inboxes, _: stop(inboxes, 0))


@pytest.fixture
def given_up(monkeypatch):
    """The agents whose steps were given up."""
    names, postpone = [], worker.postpone

    def record(own, *args, inbox=None):
        postpone(own, *args, inbox=inbox)
        if inbox:
            names.append(own.name)

    monkeypatch.setattr(worker, "postpone", record)
    return names


def waiting_for_inbox(hawser, prefix):
    found = hawser.call("GET", "waiting", query={"prefix": prefix}).json()["waiting"]
    return [one for one in found if one["kind"] == "inbox"]


def count_waits(monkeypatch):
    waits, join = collections.Counter(), full_inbox.FullInboxes.join

    def counted(inboxes, save, *args, **options):
        join(inboxes, save, *args, **options)
        waits[save._own.name] += 1

    monkeypatch.setattr(full_inbox.FullInboxes, "join", counted)
    return waits


@pytest.mark.parametrize("is_async", [False, True], ids=["threads", "asyncio"])
def test_a_waiting_save_frees_its_slot_and_keeps_its_result(hawser, agent, caplog, is_async):
    hub = hawser.agent(agent.name + "-hub")
    fill(hawser, hub.name)
    crew = Crew(hawser, agent.name, hub.name)

    def play():
        until(lambda: len(crew.steps) == SENDERS)
        drain(hub, 2 * SENDERS)
        until(crew.is_done)

    async def step(turn):
        await turn.receive()
        crew.send(turn)

    async def main():
        async with AsyncHawser(hawser.url) as db:
            stop = asyncio.Event()
            options = {"start": [], "ttl": TTL, "concurrency": 1, "stop": stop}
            served = asyncio.create_task(db.serve(agent.name, step, **options))
            await asyncio.to_thread(play)
            stop.set()
            await served

    if is_async:
        asyncio.run(main())
    else:
        with serving(hawser, agent.name, crew.step, concurrency=1):
            play()
    crew.check(last_payloads(hub))
    assert set(crew.steps.values()) == {1}
    [warning] = caplog.messages
    assert repr(hub.name) in warning


def test_beyond_the_allowance_a_save_waits_for_a_foreign_recipient(hawser, agent, monkeypatch):
    monkeypatch.setattr(worker, "MAX_ASKING", 1)
    monkeypatch.setattr(full_inbox, "SLOT_TIME", 0)
    waits = count_waits(monkeypatch)
    hub = hawser.agent(agent.name + "-hub")
    fill(hawser, hub.name)
    crew = Crew(hawser, agent.name, hub.name)
    with serving(hawser, agent.name, crew.step, concurrency=1):
        until(lambda: len(waits) >= 2 and waits.total() >= 4)
        assert len(crew.steps) == 2
        drain(hub, 2 * SENDERS)
        until(crew.is_done)
    crew.check(last_payloads(hub))
    assert set(crew.steps.values()) == {1}


def test_beyond_the_allowance_a_save_yields_to_a_served_recipient(
    hawser, agent, monkeypatch, caplog, given_up
):
    monkeypatch.setattr(worker, "MAX_ASKING", 1)
    monkeypatch.setattr(full_inbox, "SLOT_TIME", 0)
    grants, claim = [], Claimer.claim
    monkeypatch.setattr(
        Claimer, "claim", lambda *args: grants.extend(found := claim(*args)) or found
    )
    hub = hawser.agent(agent.name + "/hub")
    fill(hawser, hub.name)
    crew, effects = Crew(hawser, agent.name, hub.name), []

    def step(turn):
        turn.effect("e", effects.append, turn.agent.name)
        crew.step(turn)

    with hub.claim(ttl=TTL) as own, serving(hawser, agent.name, step, concurrency=1) as stop:
        until(lambda: len(crew.steps) == SENDERS and given_up)
        drain(own, 2 * SENDERS)
        until(crew.is_done)
        stop.set()
    crew.check(last_payloads(hub))
    assert len(effects) == SENDERS
    assert {grant.failures for grant in grants} == {0}
    assert len(caplog.messages) == 1


def test_a_save_frees_the_limit_that_its_recipient_waits_for(hawser, agent, monkeypatch):
    monkeypatch.setattr(full_inbox, "SLOT_TIME", 0)
    labels = {"hawser.limit": "model", "hawser.concurrency": "1"}
    hub, sender = hawser.agent(agent.name + "/hub"), hawser.agent(agent.name + "/sender")
    hub.save([], labels=labels)
    sender.save([], labels=labels)
    sender.send("go")
    has_begun, is_full = threading.Event(), threading.Event()

    def step(turn):
        if turn.agent.name == hub.name:
            turn.state.extend(
                filter(None, (message.json() for message in iter(turn.receive, None)))
            )
            return
        turn.receive()
        has_begun.set()
        is_full.wait()
        turn.send(hub.name, "finding")

    with serving(hawser, agent.name, step):
        until(has_begun.is_set)
        try:
            flood(hawser, hub.name)
        finally:
            is_full.set()
        until(lambda: not sender._inbox(0, 0) and not hub._inbox(0, 0))
    assert hub.load() == ["finding"]


def test_a_step_is_not_repeated_while_the_hub_is_down(hawser, agent, monkeypatch, given_up):
    monkeypatch.setattr(worker, "MAX_ASKING", 1)
    monkeypatch.setattr(full_inbox, "SLOT_TIME", 0)
    hub, other = hawser.agent(agent.name + "/hub"), hawser.agent(agent.name + "/other")
    fill(hawser, hub.name)
    crew = Crew(hawser, agent.name, hub.name)

    def step(turn):
        return turn.receive() if turn.agent.name == other.name else crew.step(turn)

    with hub.claim(ttl=TTL) as own, serving(hawser, agent.name, step, concurrency=1) as stop:
        until(lambda: len(given_up) == SENDERS - 1)
        until(lambda: len(waiting_for_inbox(hawser, agent.name)) == SENDERS - 1)
        other.send("go", create=True)  # a sender that is due would come first
        until(lambda: not other._inbox(0, 0))
        assert set(crew.steps.values()) == {1}
        drain(own, 2 * SENDERS)
        until(crew.is_done)
        stop.set()
    crew.check(last_payloads(hub))
    assert crew.steps.total() == 2 * SENDERS - 1


@pytest.mark.parametrize("stored_votes", [False, True])
def test_a_waiting_save_gives_way_to_a_transaction(hawser, agent, monkeypatch, stored_votes):
    monkeypatch.setattr(full_inbox, "VOTE_TIME", 0)
    waits, steps = count_waits(monkeypatch), []
    hub = hawser.agent(agent.name + "-hub")
    fill(hawser, hub.name)
    agent.send("go", create=True)

    def step(turn):
        steps.append(turn.receive().json())
        turn.state.append("sent")
        turn.send(hub.name, "report")

    def prepare(state, request):
        state.append(request.json())

    with serving(hawser, agent.name, step, prepare=prepare, stored_votes=stored_votes):
        until(lambda: waits.total() >= 2)
        assert steps == ["go"]
        for n in range(3):
            hawser.transact({agent.name: n}, timeout=TTL)
        assert steps == ["go"]
        drain(hub, 1)
        until(lambda: not agent._inbox(0, 0))
    assert agent.load() == [0, 1, 2, "sent"]
    assert last_payloads(hub) == ["report"]


@pytest.mark.parametrize("is_served", [False, True])
def test_a_save_within_a_step_leaves_its_slot_only_to_its_recipient(
    hawser, agent, monkeypatch, is_served
):
    waits = count_waits(monkeypatch)
    hub = hawser.agent(agent.name + ("/hub" if is_served else "-hub"))
    fill(hawser, hub.name)
    crew = Crew(hawser, agent.name, hub.name)

    def step(turn):
        crew.step(turn)
        turn.save()

    with hub.claim(ttl=TTL) as own, serving(hawser, agent.name, step, concurrency=1) as stop:
        until(lambda: len(waits) == SENDERS if is_served else waits.total() >= 3)
        assert len(crew.steps) == (SENDERS if is_served else 1)
        drain(own, 2 * SENDERS)
        until(crew.is_done)
        stop.set()
    crew.check(last_payloads(hub))


def test_a_claim_runs_no_further_step_after_a_wait(hawser, agent, monkeypatch):
    monkeypatch.setattr(serve, "TIME_SLICE", TTL)
    waits, fences = count_waits(monkeypatch), []
    hub = hawser.agent(agent.name + "-hub")
    fill(hawser, hub.name)
    for _ in range(2):
        agent.send("go", create=True)

    def step(turn):
        fences.append(turn.agent.hold.fence)
        turn.send(hub.name, turn.receive().json())

    with serving(hawser, agent.name, step):
        until(waits.total)
        drain(hub, 2)
        until(lambda: not agent._inbox(0, 0))
    assert len(set(fences)) == len(fences) == 2


@pytest.mark.parametrize("habit", ["asks", "sends_to_itself"])
def test_a_busy_hub_gets_all_messages(hawser, agent, monkeypatch, habit):
    monkeypatch.setattr(worker, "MAX_ASKING", 2)
    monkeypatch.setattr(full_inbox, "SLOT_TIME", 0)
    hub, payloads = hawser.agent(agent.name + "/hub"), []
    fill(hawser, hub.name)
    crew = Crew(hawser, agent.name, hub.name)

    def step(turn):
        if turn.agent.name != hub.name:
            message = turn.receive()
            return turn.answer(message, "yes") if message.json() == "sure?" else crew.send(turn)
        turn.state.extend(filter(None, (message.json() for message in iter(turn.receive, None))))
        if habit == "sends_to_itself" and len(payloads) < 3:
            payloads.append(turn.send(hub.name, None))
        if habit == "asks" and turn.state:
            payloads.append(turn.ask(turn.state[-1][0], "sure?").json())
        return None

    with contextlib.ExitStack() as stack:
        with hub.claim(ttl=TTL):
            stack.enter_context(serving(hawser, agent.name, step, concurrency=1))
            until(lambda: len(crew.steps) == SENDERS)
        until(lambda: crew.is_done() and not hub._inbox(0, 0))
    crew.check(hub.load())
    assert payloads


@pytest.mark.usefixtures("give_up_at_stop")
def test_waiting_saves_take_no_place_from_a_question(hawser, agent, monkeypatch, caplog):
    monkeypatch.setattr(worker, "MAX_ASKING", SENDERS)
    waits = count_waits(monkeypatch)
    hub, oracle = hawser.agent(agent.name + "-hub"), hawser.agent(agent.name + "-oracle")
    fill(hawser, hub.name)
    oracle.save(0)
    crew, asker = Crew(hawser, agent.name, hub.name), hawser.agent(agent.name + "/asker")

    def step(turn):
        turn.receive()
        if turn.agent.name == asker.name:
            turn.ask(oracle.name, "may I?")
        else:
            crew.send(turn)

    def answer(turn):
        turn.answer(turn.receive(), "yes")
        raise Done

    with serving(hawser, agent.name, step, concurrency=1):
        until(lambda: len(waits) == SENDERS)
        asker.send("go", create=True)
        until(lambda: oracle._inbox(0, 0))
        hawser.run(oracle.name, answer, start=0)
        until(lambda: not asker._inbox(0, 0))
    assert len(caplog.messages) == 1


def test_the_saves_for_one_inbox_share_one_backoff(hawser, agent, monkeypatch):
    """No pause ends in time, so only the success of another save can cause an attempt."""
    monkeypatch.setattr(full_inbox, "with_jitter", lambda *_, **__: 10 * TTL)
    waits, inboxes, init = count_waits(monkeypatch), [], full_inbox.FullInboxes.__init__
    monkeypatch.setattr(
        full_inbox.FullInboxes, "__init__", lambda *args: inboxes.append(args[0]) or init(*args)
    )
    hub = hawser.agent(agent.name + "-hub")
    fill(hawser, hub.name)
    crew = Crew(hawser, agent.name, hub.name)
    with serving(hawser, agent.name, crew.step):
        until(lambda: len(waits) == SENDERS)
        drain(hub, 2 * SENDERS)
        inboxes[0].found_space(hub.name)
        until(crew.is_done)
    assert set(waits.values()) == {1}


def test_waiting_saves_continue_during_the_grace_period(hawser, agent, monkeypatch):
    waits = count_waits(monkeypatch)
    hub = hawser.agent(agent.name + "-hub")
    fill(hawser, hub.name)
    crew = Crew(hawser, agent.name, hub.name)
    with serving(hawser, agent.name, crew.step, grace=10 * TTL) as stop:
        until(lambda: len(waits) == SENDERS)
        stop.set()
        before = waits.total()
        until(lambda: waits.total() >= before + 2)
        drain(hub, 2 * SENDERS)
        until(crew.is_done)
    crew.check(last_payloads(hub))


@pytest.mark.usefixtures("give_up_at_stop")
def test_every_save_gets_an_attempt_before_the_grace_period_ends(hawser, agent, monkeypatch):
    monkeypatch.setattr(full_inbox, "with_jitter", lambda *_, **__: 10 * TTL)
    waits = count_waits(monkeypatch)
    hub = hawser.agent(agent.name + "-hub")
    fill(hawser, hub.name)
    crew = Crew(hawser, agent.name, hub.name)
    with serving(hawser, agent.name, crew.step, concurrency=1, grace=10 * TTL):
        until(lambda: len(waits) == SENDERS)
        drain(hub, 2 * SENDERS)
    assert len(last_payloads(hub)) == 2 * (SENDERS - 1)  # only the first save was refused


@pytest.mark.parametrize(("grace", "delay"), [(30, 29), (1, 0.5), (0, 0)])
def test_saves_are_given_up_shortly_before_the_grace_period_ends(monkeypatch, grace, delay):
    monkeypatch.setattr(full_inbox, "now", lambda: 100)
    inboxes = full_inbox.FullInboxes("crew")
    inboxes.stop(grace)
    assert inboxes.stop_at == 100 + delay


@pytest.mark.usefixtures("give_up_at_stop")
def test_a_stop_ends_the_wait_without_a_failure(hawser, agent, monkeypatch, caplog):
    waits = count_waits(monkeypatch)
    fill(hawser, agent.name + "-hub")
    crew = Crew(hawser, agent.name, agent.name + "-hub")
    with serving(hawser, agent.name, crew.step, grace=10 * TTL):
        until(lambda: len(waits) == SENDERS)
    assert not any(sender.show().owner for sender in crew.senders)
    assert len(caplog.messages) == 1


def test_a_save_with_an_unknown_outcome_is_not_given_up(hawser, agent, monkeypatch):
    monkeypatch.setattr(full_inbox.InboxWait, "_free_slot", lambda *_, **__: None)
    monkeypatch.setattr(full_inbox, "SLOT_TIME", 0)
    hub, steps, saved = hawser.agent(agent.name + "/hub"), [], threading.Event()
    full = {
        "code": "overloaded",
        "retry": "backoff",
        "reason_code": "inbox_full",
        "agent": hub.name,
    }

    def step(turn):
        steps.append(turn.receive().json())
        turn.send(hub.name, "hello")
        relay.faulty_path = "/v1/save-all"  # the worker makes other requests meanwhile
        relay.faults = ["lose", *[json.dumps(full).encode()] * 2]
        turn.save()
        saved.set()

    hub.save([])
    agent.send("go", create=True)
    with (
        hub.claim(ttl=TTL),
        Relay(hawser.url) as relay,
        Hawser(relay.url, timeout=TTL) as client,
        serving(client, agent.name, step, concurrency=1, ttl=10 * TTL),
    ):
        assert saved.wait(TTL)
    assert steps == ["go"]
    assert not relay.faults
    assert len(hub._inbox(0, 0)) == 1


def test_a_save_with_an_unknown_outcome_gets_an_extra_place(hawser, agent, monkeypatch):
    monkeypatch.setattr(worker, "MAX_ASKING", 1)
    monkeypatch.setattr(worker, "EXTRA_PLACE_INTERVAL", HOUR.total_seconds())
    monkeypatch.setattr(full_inbox, "SLOT_TIME", 0)
    waits, pause = count_waits(monkeypatch), full_inbox.InboxWait.pause

    async def pause_with_unknown_outcome(wait, refusal):
        with monkeypatch.context() as patch:
            patch.setattr(wait._own, "_lost", object())
            await pause(wait, refusal)

    monkeypatch.setattr(full_inbox.InboxWait, "pause", pause_with_unknown_outcome)
    monkeypatch.setattr(full_inbox.FullInboxes, "first_full", lambda *_: "")
    hub = hawser.agent(agent.name + "/hub")
    fill(hawser, hub.name)
    crew = Crew(hawser, agent.name, hub.name)
    with hub.claim(ttl=TTL) as own, serving(hawser, agent.name, crew.step, concurrency=1) as stop:
        until(lambda: len(waits) >= 3 and waits.total() >= 5)
        assert len(crew.steps) == 3  # the allowance, the extra place and the slot
        drain(own, 2 * SENDERS)
        until(crew.is_done)
        stop.set()
    assert set(crew.steps.values()) == {1}


@pytest.mark.usefixtures("give_up_at_stop")
def test_a_save_that_keeps_its_slot_for_too_long_is_given_up(
    hawser, agent, monkeypatch, caplog, given_up
):
    monkeypatch.setattr(worker, "MAX_ASKING", 1)
    monkeypatch.setattr(full_inbox, "MAX_BLOCKED", 0)
    hub = hawser.agent(agent.name + "-hub")
    fill(hawser, hub.name)
    crew = Crew(hawser, agent.name, hub.name)
    with serving(hawser, agent.name, crew.step, concurrency=1):
        until(lambda: len(given_up) == SENDERS - 1)
        assert next(iter(crew.steps)) not in given_up  # it has no slot
    assert "will retry" not in caplog.text


def test_a_save_keeps_its_slot_while_its_served_recipient_makes_progress(monkeypatch):
    clock = [100.0]
    monkeypatch.setattr(full_inbox, "now", lambda: clock[0])
    monkeypatch.setattr(full_inbox, "with_jitter", lambda *_, **__: 2)
    inboxes = full_inbox.FullInboxes("crew")
    slot = full_inbox.Slot(None, None, lambda: False, inboxes)
    wait = full_inbox.InboxWait(types.SimpleNamespace(_lost=None), slot, [], None, is_last=True)
    wait._full, wait._began_at = "crew/hub", 100
    inboxes.join(wait, "crew/hub", 1, is_refused=True)
    deadlines = [wait._deadline(is_served=True)]
    for clock[0] in (101, 109):
        inboxes.found_space("crew/hub")
        deadlines.append(wait._deadline(is_served=True))
    assert deadlines == [102, 103, 100 + full_inbox.MAX_BLOCKED_SERVED]


def test_a_save_does_not_wait_for_its_own_inbox(hawser, agent, caplog):
    fill(hawser, agent.name, wake=(agent.name, HOUR))
    with serving(hawser, agent.name, lambda turn: turn.send(agent.name, "again")):
        until(lambda: "will retry" in caplog.text)
    assert "own inbox is full" in caplog.text
