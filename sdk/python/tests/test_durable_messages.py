# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Messages to runs."""

from __future__ import annotations

import asyncio
import datetime
import secrets

import pytest
from outside import command, output, working
from runs import advance, idle_in
from wait import until

from hawserdb import Invalid, OutcomeUnknown, durable
from hawserdb.durable._asyncio.async_steps import AsyncStep, StepScheduler
from hawserdb.durable._driver import suspension
from hawserdb.durable._driver.mailbox import Mailbox
from hawserdb.durable._journal.appends import Appender

DAY = datetime.timedelta(days=1)


@durable.workflow
def collect(run, count):
    return [run.receive() for _ in range(count)]


def test_a_run_is_not_suspended_before_it_has_read_its_inbox(db, monkeypatch):
    checks, fetch, suspend = [], Mailbox.fetch, suspension._suspend

    def late_fetch(self, *args):
        until(lambda: checks)
        return fetch(self, *args)

    def counted_suspend(execution, wake):
        try:
            suspend(execution, wake)
        finally:
            checks.append(wake)

    monkeypatch.setattr(Mailbox, "fetch", late_fetch)
    monkeypatch.setattr(suspension, "_suspend", counted_suspend)
    collect.start("a", 1).send(7)
    assert advance(db, collect, "a", args=[1]) == [7]


def test_a_run_receives_each_message_once_and_needs_no_thread_meanwhile(db):
    with working(db, collect, threads=1):
        handle = collect.start("a", 6)
        assert idle_in("a", "sleeping").steps == {"(receive)": "waits for a message"}
        assert collect.start("b", 0).result(timeout=120) == []
        handle.send({DAY})
        until(lambda: "(receive) #2" in idle_in("a", "sleeping").steps)
        asyncio.run(durable.send_async("a", None))
        output(command("send", "a", "17"))
        for payload in ({"from": "another client"}, b"text", b"\xff"):
            db.agent("runs/a").send(payload)
        assert handle.result(timeout=120) == [
            {DAY},
            None,
            "17",
            {"from": "another client"},
            "text",
            b"\xff",
        ]
    assert db.agent("runs/a").receive(timeout=0) is None
    with pytest.raises(Invalid, match="is done and receives no more messages"):
        handle.send(1)


def test_a_run_receives_more_messages_than_one_save_consumes(db, monkeypatch):
    monkeypatch.setattr("hawserdb.durable._journal.journal.MAX_BUFFERED", 110)
    handle = collect.start("a", 120)
    for number in range(120):
        durable.send("a", number, hawser=db)
    with working(db, collect):
        assert handle.result(timeout=120) == list(range(120))


def test_a_large_run_receives(db):
    large = durable.workflow(
        lambda run: [len(run.step("large", secrets.token_hex, 1 << 20)), run.receive(timeout=0)]
    )
    large.start("a").send("hello")
    assert large.run("a") == [2 << 20, "hello"]


def test_a_timeout_keeps_its_first_deadline(db):
    chat = durable.workflow(
        lambda run: [run.receive(timeout=2 * DAY, default="nobody"), run.receive()]
    )
    first = advance(db, chat, "a")
    assert round((first.wakes_at - first.updated_at) / DAY) == 2
    assert advance(db, chat, "a", 1).wakes_at == first.wakes_at
    assert advance(db, chat, "a", 3).wakes_at is None
    durable.send("a", "late")
    assert advance(db, chat, "a") == ["nobody", "late"]
    received = durable.workflow(lambda run: run.receive(timeout=DAY, default=7)).run(
        "b", skip_time=True
    )
    assert received == 7


def test_a_lost_response_neither_repeats_nor_loses_a_message(db, monkeypatch):
    save, lost = Appender.save, []

    def lose_claim_and_response(self, own, state, labels, messages, commits):
        save(self, own, state, labels, messages, commits)
        if messages and not lost:
            lost.append(own.hold._lose("an outage"))
            own.head -= 1
            raise OutcomeUnknown("no response")

    monkeypatch.setattr(Appender, "save", lose_claim_and_response)
    chat = durable.workflow(lambda run: [run.receive(timeout=0) for _ in range(3)])
    handle = chat.start("a")
    handle.send(1)
    handle.send(2)
    assert (chat.run("a", ttl=60), len(lost)) == ([1, 2, None], 1)


def test_a_message_whose_receiver_is_cancelled_goes_to_the_next_receiver(db, monkeypatch):
    deliver, victims = StepScheduler.await_delivery, []

    async def cancel_before_delivery(self, wait):
        if victims:
            victims.pop().cancel()
            await asyncio.sleep(0)
        await deliver(self, wait)

    @durable.workflow
    async def chat(run):
        victims.append(task := asyncio.ensure_future(run.receive()))
        await asyncio.wait([task])
        return [task.cancelled(), await run.receive(), await run.receive(timeout=0)]

    monkeypatch.setattr(StepScheduler, "await_delivery", cancel_before_delivery)
    chat.start("a").send("hello")
    assert chat.run("a") == [True, "hello", None]


def test_a_message_wins_a_race_against_a_sleep_in_every_replay(db):
    @durable.workflow
    async def race(run):
        tasks = [asyncio.ensure_future(run.receive()), asyncio.ensure_future(run.sleep(DAY))]
        done, pending = await asyncio.wait(tasks, return_when=asyncio.FIRST_COMPLETED)
        pending.pop().cancel()
        return [done.pop().result(), await run.ask("Sure?")]

    assert advance(db, race, "a").state == "sleeping"
    durable.send("a", "hello")
    assert advance(db, race, "a").state == "waiting"
    durable.answer("a", "yes")
    assert advance(db, race, "a", 2) == ["hello", "yes"]


def test_a_timeout_that_fires_just_before_a_suspension_ends_the_wait(db, monkeypatch):
    wait = AsyncStep._wait

    async def wait_and_expire(step, future, seconds):
        """Fire the timeout in the loop iteration in which the receive would suspend the run."""
        await wait(step, future, seconds)
        execution = step._execution
        if (
            seconds
            and execution.pauses._idle_transitions == execution.pauses.transitions
            and execution.mailbox.has_read
        ):
            for timer in execution.timers._pending():
                execution.timers._fire(timer)

    @durable.workflow
    async def impatient(run):
        try:
            return await asyncio.wait_for(run.receive(), DAY.total_seconds())
        except TimeoutError:
            return "timed out"

    monkeypatch.setattr(AsyncStep, "_wait", wait_and_expire)
    monkeypatch.setattr(suspension, "_delay_for_replay", lambda *_, **__: 0)
    assert advance(db, impatient, "a") == "timed out"


class Crash(BaseException):
    pass


def sender_of(*texts, error=Crash):
    """Return a workflow whose step sends messages to the run "a", and then fails once."""
    errors = [error()]

    def notify():
        for text in texts:
            durable.send("a", text)
        if errors:
            raise errors.pop()

    return durable.workflow(name="sender")(lambda run: run.step("notify", notify, pause=0.001))


@pytest.mark.parametrize("is_read_meanwhile", [False, True])
def test_a_repeated_step_sends_each_message_once(db, is_read_meanwhile):
    receiver, sender = collect.start("a", 3), sender_of("tick", "tick")
    with pytest.raises(Crash):
        sender.run("b")
    if is_read_meanwhile:
        advance(db, collect, "a", args=[3])
    sender.run("b")
    receiver.send("end")
    assert collect.run("a", 3) == ["tick", "tick", "end"]


def test_a_repeated_step_succeeds_although_its_message_has_ended_the_run(db):
    collect.start("a", 1)
    sender = sender_of("stop")
    with pytest.raises(Crash):
        sender.run("b")
    assert collect.run("a", 1) == ["stop"]
    sender.run("b")
    with pytest.raises(Invalid, match="receives no more messages"):
        sender.run("c")


def test_equal_messages_of_other_steps_and_runs_all_arrive(db):
    @durable.workflow
    async def ticks(run):
        for _ in range(2):
            await run.step("tick", durable.send_async, "a", "tick")

    collect.start("a", 8)
    for run in ("b", "c", "b"):
        ticks.run(run)
        db.agent(f"runs/{run}").delete()
    sender_of("tick", error=ConnectionError).run("d")
    durable.send("a", "end")
    assert collect.run("a", 8) == [*["tick"] * 7, "end"]
