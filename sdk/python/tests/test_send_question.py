# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Steps that wait for people and deadlines, on a node with a test clock."""

from __future__ import annotations

import asyncio
import json
import os
import subprocess
import sys
import threading
from datetime import timedelta

import previous
import pytest
from leases import end_lease, holders
from pages import blocks
from wait import until

from hawserdb import AsyncHawser, Done, Hawser, HawserError, Invalid, durable
from hawserdb._agents import question as blocking
from hawserdb._base.monotonic import now
from hawserdb._tasks.calls import in_thread
from hawserdb.testing import plugin

pytestmark = pytest.mark.usefixtures("long_leases")

hawser = plugin.hawser
HOUR, DAY = timedelta(hours=1), timedelta(days=1)
SLACK = timedelta(minutes=10)  # the time that a test may take on a busy machine

PREVIOUS_WORKER = """
import threading
from hawserdb import Hawser

stop = threading.Event()

def step(turn):
    message = turn.receive()
    if turn.agent.name == "old/clerk":
        turn.answer(message, "yes")
    else:
        print(message.labels["hawser.in-reply-to"] == turn.state, message.json())
        stop.set()

Hawser(timeout=120).serve("old", step, start="", ttl=120, stop=stop)
"""


class Leave(Exception):
    """Ends `run` without finishing the agent."""


def inbox(hawser, agent):
    return hawser.agent(agent)._inbox(0, 0)


def waiting(hawser):
    return hawser.call("GET", "waiting").json()["waiting"]


def answer_as_person(hawser, answer):
    number = inbox(hawser, "manager")[0].number
    hawser.call("POST", "answers/manager", body=json.dumps({"message": number, "answer": answer}))


def decide(turn, message):
    """Ask the manager at the first message, and withdraw the question after a day."""
    state = turn.state
    if turn.woke:
        turn.withdraw_question("manager", state["question"])
        state["outcome"] = "expired"
    elif message.answers(state.get("question")):
        state["outcome"] = message.json()
        turn.sleep_until(None)
    else:
        state["question"] = turn.send_question("manager", "Pay?", create=True, tags=["people"])
        turn.sleep_until(turn.now() + DAY)


def blocking_step(turn):
    decide(turn, turn.receive())


async def async_step(turn):
    decide(turn, await turn.receive())


@pytest.mark.parametrize("step", [blocking_step, async_step])
def test_a_served_agent_waits_for_a_person_without_a_claim(hawser, step):
    timely, late = hawser.agent("claim/timely"), hawser.agent("claim/late")
    with hawser.serving("claim", step, start={}):
        for claim in (timely, late):
            claim.send("open", create=True)
            hawser.until_idle()
            assert not holders(hawser, claim.name)
        assert [found.name for found in hawser.agents(tags=["people"])] == ["manager"]
        hawser.advance(DAY - HOUR)
        assert len(waiting(hawser)) == 2
        answer_as_person(hawser, "paid")
        hawser.advance(HOUR)
    assert (timely.load()["outcome"], late.load()["outcome"]) == ("paid", "expired")
    assert waiting(hawser) == []
    with pytest.raises(HawserError, match="withdrawn"):
        answer_as_person(hawser, "paid")


def test_a_repeated_step_sends_only_the_saved_question(hawser):
    hawser.agent("manager").save(0)
    ids = []

    def step(turn):
        if turn.state:
            answer = turn.receive()
            assert [answer.answers(each) for each in (*ids, "", None)] == [
                False,
                True,
                False,
                False,
            ]
            assert answer.in_reply_to == turn.state
            raise Done
        turn.state = turn.send_question("manager", "Pay?")
        ids.append(turn.state)
        if len(ids) == 1:
            raise ConnectionError

    asker = in_thread(lambda: hawser.run("claim", step, start=""))
    until(lambda: inbox(hawser, "manager"))
    answer_as_person(hawser, "yes")
    asker.result(120)
    assert inbox(hawser, "manager") == []


def test_a_program_consumes_a_withdrawn_question_and_its_answer_is_dropped(hawser):
    hawser.agent("manager").save([])

    def ask(turn):
        ids = [turn.send_question("manager", "Pay?") for _ in range(2)]
        turn.save()
        for empty in (None, ""):
            turn.withdraw_question("manager", empty)
        turn.withdraw_question("manager", ids[0])
        turn.withdraw_question("missing", ids[1])
        turn.state = ids
        turn.save()
        raise Leave

    def answer(turn):
        for _ in range(2):
            question = turn.receive()
            assert not question.answers(None)
            turn.state.append(bool(question.withdrawn))
            turn.answer(question, "yes")
        raise Done

    with pytest.raises(Leave):
        hawser.run("claim", ask, start=[])
    assert hawser.run("manager", answer, start=[]) == [True, False]
    [delivered] = inbox(hawser, "claim")
    assert delivered.answers(hawser.agent("claim").load()[1])


def test_an_agent_cannot_ask_itself(hawser):
    with pytest.raises(Invalid, match="cannot ask itself"):
        hawser.run("claim", lambda turn: turn.send_question("claim", "Pay?"), start=0)


def test_the_save_of_a_step_withdraws_the_question_that_it_gave_up(hawser):
    hawser.agent("manager").save(0)

    def step(turn):
        assert turn.ask("manager", "Pay?", timeout=0.01) is None
        assert len(waiting(hawser)) == 1
        turn.save()
        assert waiting(hawser) == []
        raise Done

    hawser.run("claim", step, start=0)


def test_a_timeout_continues_under_another_claim_until_it_is_reported(hawser, monkeypatch):
    hawser.agent("manager").save(0)
    send_first, left, answers = blocking.Questions._send_first, [], []
    limit = 3 * HOUR

    def note_time_left(*args):
        end = send_first(*args)
        left.append(timedelta(seconds=end - now()))
        return end

    def step(turn):
        seconds = limit.total_seconds()
        answers.extend(turn.ask("manager", "Pay?", timeout=seconds) for _ in range(2))
        raise Done

    monkeypatch.setattr(blocking.Questions, "_send_first", note_time_left)
    monkeypatch.setattr(blocking, "POLL_INTERVAL", 0.1)
    asker = in_thread(lambda: hawser.run("claim", step, start=0))
    for count, skipped in ((1, HOUR), (2, limit)):
        until(lambda count=count: len(left) == count)
        hawser.advance(skipped)
        end_lease(hawser, holders(hawser, "claim")[0]["lease"])
    until(lambda: len(left) == 4)
    for got, want in zip(left, (limit, limit - HOUR, timedelta(), limit), strict=True):
        assert want - SLACK < got <= want
    assert len(inbox(hawser, "manager")) == 1
    answer_as_person(hawser, "yes")
    asker.result(120)
    assert [answer and answer.json() for answer in answers] == [None, "yes"]


def test_now_follows_an_advance_during_a_step_of_run(hawser):
    began = hawser.now()

    def step(turn):
        hawser.advance(DAY)
        turn.state = (turn.now() - began) // HOUR
        raise Done

    async def awaiting(turn):
        step(turn)

    async def run():
        async with AsyncHawser() as client:
            return await client.run("async", awaiting, start=0)

    with Hawser() as client:
        assert client.run("sync", step, start=0) == 24
    assert asyncio.run(run()) == 48


def test_advance_passes_the_timers_of_agents_and_workflows_in_order(hawser):
    began, events = hawser.now(), []

    def step(turn):
        turn.receive()
        events.append(("agent", (turn.now() - began) // HOUR))
        turn.sleep_for(2 * HOUR)

    @durable.workflow
    def nap(run):
        run.sleep(3 * HOUR)
        run.step("note", lambda: events.append(("run", (hawser.now() - began) // HOUR)))

    hawser.worker(nap)
    with hawser.serving("clock", step, start=0):
        hawser.agent("clock/a").send("start", create=True)
        nap.start("r")
        hawser.advance(5 * HOUR)
    assert events == [("agent", 0), ("agent", 2), ("run", 3), ("agent", 4)]


def test_advance_ignores_agents_that_the_fixture_does_not_serve(hawser):
    stop = threading.Event()
    hawser.agent("unread").send("hello", create=True)
    hawser.agent("clock/a").save(0, wake=("clock", DAY))
    hawser.advance(DAY + HOUR)
    hawser.serve("clock", lambda turn: stop.set(), start=0, stop=stop)


def test_a_worker_of_the_previous_release_answers_and_receives(hawser, tmp_path):
    def ask(turn):
        turn.state = turn.send_question("old/clerk", "Pay?", create=True)
        turn.save()
        raise Leave

    with pytest.raises(Leave):
        hawser.run("old/claim", ask, start="")
    env = {**os.environ, "PYTHONPATH": str(previous.package(tmp_path))}
    command = [sys.executable, "-c", PREVIOUS_WORKER]
    assert subprocess.check_output(command, env=env, text=True, timeout=180) == "True yes\n"


def test_the_test_in_the_guide_passes(hawser):
    names = {}
    samples = [block for block in blocks("python.md", "python") if "approve" in block]
    eval(compile("".join(samples), "python.md", "exec"), names)
    names["test_expiry"](hawser)
