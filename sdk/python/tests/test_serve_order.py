# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Served agents handle messages and wake times in the order of the cluster's clock.

Questions use no slot.
"""

from __future__ import annotations

import asyncio
import datetime
import threading

import pytest
from relay import Relay
from test_clock import client, node  # noqa: F401  # fixtures
from test_serve import HOUR, TTL, is_idle, serving
from wait import until

from hawserdb import AsyncHawser, Done, Hawser
from hawserdb._agents import question
from hawserdb._agents import worker as _worker
from hawserdb._store.message import ANSWERS
from hawserdb._tasks.calls import in_thread

# ruff: noqa: F811


def drain(turn):
    if turn.woke:
        turn.state.append("woke")
    while not turn.woke and (message := turn.receive()):
        turn.state.append(message.json())


@pytest.mark.parametrize(("answers", "early"), [(0, 1), (0, 105), (105, 1)])
def test_the_wake_time_comes_between_earlier_and_later_messages(node, client, answers, early):
    agent = client.agent("orders/1")
    agent.save([], wake=("orders", HOUR))
    for _ in range(answers):
        agent.send("late", labels={ANSWERS: "nobody asks"})
    for n in range(early):
        agent.send(n)
    node.advance(7200)
    agent.send("too late")
    with serving(client, "orders", drain):
        until(lambda: is_idle(agent, [*range(early), "woke", "too late"]))


def test_a_message_that_arrives_during_a_step_precedes_the_wake_time_of_that_step(client):
    def step(turn):
        turn.state.append("woke" if turn.woke else turn.receive().json())
        if turn.state == ["first"]:
            agent.send("second")
            turn.sleep_for(0.002)
            threading.Event().wait(0.01)

    agent = client.agent("orders/1")
    agent.send("first", create=True)
    with serving(client, "orders", step):
        until(lambda: is_idle(agent, ["first", "second", "woke"]))


def test_an_unfinished_step_for_a_reply_is_repeated_before_the_wake_time(node, client):
    def step(turn):
        if not turn.woke and turn.receive():
            turn.save()
            raise ConnectionError
        turn.state.append("woke" if turn.woke else "confirmed")
        turn.sleep_until(None)

    agent = client.agent("orders/1")
    agent.save([], wake=("orders", HOUR))
    agent.send("yes")
    node.advance(7200)
    with serving(client, "orders", step):
        until(lambda: is_idle(agent, ["confirmed"]))


def test_an_unread_message_does_not_block_the_wake_time(node, client):
    agent = client.agent("orders/1")
    agent.save([], wake=("orders", HOUR))
    agent.send("ignored")
    node.advance(7200)
    with serving(client, "orders", lambda turn: Done if turn.woke else None):
        until(lambda: "hawser.finished" in agent.show().version.labels)


def test_a_wake_time_that_never_advances_does_not_block_messages(hawser, agent):
    def step(turn):
        if not turn.woke:
            return turn.receive() and Done
        return turn.sleep_until(0)

    agent.save([], wake=(agent.name, datetime.timedelta(0)))
    agent.send("stop")
    with serving(hawser, agent.name, step):
        until(lambda: "hawser.finished" in agent.show().version.labels)


def test_an_answer_that_arrived_in_time_wins_although_the_asker_was_paused(
    hawser, agent, monkeypatch
):
    def answer(turn):
        turn.answer(turn.receive(), "yes")
        raise Done

    def step(turn):
        read = turn.agent._await_inbox

        async def pause(after, wait, **options):
            if not wait:
                return await read(after, wait, **options)
            hawser.run(other.name, answer, start=[])
            monkeypatch.setattr(question, "now", lambda: float("inf"))
            return []  # the response from before the answer

        turn.agent._await_inbox = pause
        turn.state.append(turn.ask(other.name, "ok?", timeout=3600).json())
        raise Done

    other = hawser.agent(agent.name + "-other")
    other.save([])
    assert hawser.run(agent.name, step, start=[]) == ["yes"]


@pytest.fixture
def students(hawser, agent):
    """Agents that ask a librarian, who asks an archivist."""
    for name in ("librarian", "archivist"):
        hawser.agent(f"{agent.name}/{name}").save([])
    students = [hawser.agent(f"{agent.name}/{n}") for n in range(3)]
    for student in students:
        student.send(["librarian", "archivist"], create=True)
    return students


@pytest.mark.parametrize("limit", [500, 2])
def test_steps_that_wait_for_answers_leave_their_slots(
    hawser, agent, students, monkeypatch, caplog, limit
):
    def step(turn):
        message = turn.receive()
        chain = message.json()
        turn.state.append(
            turn.ask(f"{agent.name}/{chain[0]}", chain[1:]).json() if chain else "rope"
        )
        turn.answer(message, turn.state[-1])

    monkeypatch.setattr(_worker, "MAX_ASKING", limit)
    with serving(hawser, agent.name, step, concurrency=1):
        until(lambda: all(is_idle(student, ["rope"]) for student in students))
    assert hawser.agent(f"{agent.name}/archivist").load() == ["rope"] * 3
    assert ("2 steps of this worker already wait for answers" in caplog.text) == (limit == 2)


def test_async_steps_that_wait_for_answers_leave_their_slots(hawser, agent, students):
    async def step(turn):
        message = await turn.receive()
        chain = message.json()
        asked = [turn.ask(f"{agent.name}/{chain[0]}", chain[1:])] if chain else []
        turn.state += [answer.json() for answer in await asyncio.gather(*asked)] or ["rope"]
        turn.answer(message, turn.state[-1])

    async def main():
        stop = asyncio.Event()
        served = asyncio.create_task(
            AsyncHawser(hawser.url).serve(
                agent.name, step, start=[], concurrency=1, ttl=TTL, stop=stop
            )
        )
        try:
            await asyncio.wrap_future(
                in_thread(until, lambda: all(is_idle(student, ["rope"]) for student in students))
            )
        finally:
            stop.set()
            await served

    asyncio.run(main())


@pytest.mark.parametrize("faults", [[], ["lose"]])
def test_a_sender_continues_after_a_restore(node, client, faults):
    with Relay(node.url) as relay, Hawser(relay.url, timeout=120) as sender:
        sender.agent("inbox").send(1, create=True)
        archive = node.backup()
        sender.agent("inbox").send("lost")
        node.kill()
        node.restore(archive)
        relay.faults = faults
        for n in (2, 3):
            sender.agent("inbox").send(n)
    assert [message.json() for message in client.agent("inbox")._inbox(0, 0)] == [1, 2, 3]
