# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Async agents occupy no thread while they wait."""

import asyncio
import concurrent.futures
import contextlib
import contextvars
import gc
import logging
import resource
import threading
import time

import pytest
from wait import until

from hawserdb import AsyncHawser, Done, Hawser, durable, testing
from hawserdb._agents import question
from hawserdb._client.aio import _finish
from hawserdb._leases import hold
from hawserdb._tasks import hang as _hang
from hawserdb._tasks import scheduler as _scheduler
from hawserdb._transport.http import Transport

MAX_THREADS = 2 * _scheduler.MAX_WORKERS + 10
MANY_AGENTS = 1000
AGENT_COUNTS = [2 * MAX_THREADS, pytest.param(MANY_AGENTS, marks=pytest.mark.full)]
TTL = 600  # no claim expires on a busy machine


@pytest.fixture(scope="module")
def node():
    limits = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (max(limits[0], 4 * MANY_AGENTS), limits[1]))
    with testing.server() as server:
        yield server
    resource.setrlimit(resource.RLIMIT_NOFILE, limits)


number = contextvars.ContextVar("number of the agent", default=None)


@pytest.fixture
def waiting(monkeypatch):
    """The numbers of the agents that have begun a long poll or a stream."""
    numbers, request = set(), Transport.request

    def counted(*args, **options):
        if (options.get("wait") or options.get("stream")) and number.get() is not None:
            numbers.add(number.get())
        return request(*args, **options)

    monkeypatch.setattr(Transport, "request", counted)
    monkeypatch.setattr(hold, "LOG_WAIT_AFTER", 60)  # fewer polls make the test cheaper
    monkeypatch.setattr(question, "POLL_INTERVAL", 60)
    return numbers


def waiting_sockets():
    loop = _scheduler.scheduler()._loop
    return len(loop._selector.get_map()) - 1 if loop else 0


async def eventually(condition, tasks=()):
    end = time.monotonic() + 300
    while not condition():
        assert time.monotonic() < end
        assert not [task.result() for task in tasks if task.done()]
        await asyncio.sleep(0.02)


async def claim(db, name):
    async with db.agent(name).claim(ttl=TTL):
        pass


async def lock(db, name):
    async with db.lock(name, ttl=TTL):
        pass


async def watch(db, name):
    async for _ in db.watch(name):
        pass


def run_with(step, **options):
    return lambda db, name: db.run(name, step, start=0, ttl=TTL, **options)


async def receive(turn):
    await turn.receive()


async def healthy():
    pass


@durable.workflow
def never_executed(run):
    pass


# Each function starts one wait. The waits for "held/N" find that agent or lock held.
WAITS = {
    "message": lambda db, i: db.agent(f"message/{i}").receive(),
    "claim": lambda db, i: claim(db, f"held/{i % 20}"),
    "lock": lambda db, i: lock(db, f"held/{i % 20}"),
    "answer": lambda db, i: db.ask(f"held/{i % 20}", "why?"),
    "watch": lambda db, i: watch(db, f"watch/{i}"),
    "result": lambda db, i: durable.result_async("never", timeout=600, hawser=db),
    "standby": lambda db, i: run_with(receive)(db, f"held/{i % 20}"),
    "message in run": lambda db, i: run_with(receive, checks={"up": healthy})(db, f"run/{i}"),
}


async def count_threads(tasks, is_waiting):
    """Return the number of new threads when all tasks wait, and then cancel the tasks."""
    before = threading.active_count()
    try:
        await eventually(is_waiting, tasks)
        return threading.active_count() - before
    finally:
        for task in tasks:
            task.cancel()
        ends = await asyncio.gather(*tasks, return_exceptions=True)
        assert {type(end) for end in ends} == {asyncio.CancelledError}


@pytest.mark.parametrize("kind", WAITS)
@pytest.mark.parametrize("agents", AGENT_COUNTS)
def test_waits_need_no_threads_and_end_when_cancelled(node, waiting, kind, agents, caplog):
    async def wait(db, i):
        number.set(i)
        await WAITS[kind](db, i)

    async def main():
        async with AsyncHawser(node.url, timeout=120) as db:
            tasks = [asyncio.ensure_future(wait(db, i)) for i in range(agents)]
            assert await count_threads(tasks, lambda: len(waiting) == agents) <= MAX_THREADS

    never_executed.start("never", hawser=node)
    with contextlib.ExitStack() as held:
        for i in range(20):
            held.enter_context(node.lock(f"held/{i}", ttl=TTL))
            held.enter_context(node.agent(f"held/{i}").claim(ttl=TTL)).save(0)
        asyncio.run(main())
        of_claim = node.call("GET", "claims/held/0").json()
        of_lock = node.call("GET", "locks/held/0").json()
        assert of_claim["waiters"] == of_lock["waiters"] == []
    until(lambda: waiting_sockets() == 0)
    assert "waiting to claim the agent again" not in caplog.text


@pytest.mark.parametrize("kind", ["effect", "backoff", "serve", "transaction"])
@pytest.mark.parametrize("agents", AGENT_COUNTS)
def test_steps_need_no_threads(node, kind, agents, caplog):
    caplog.set_level(logging.ERROR, "hawserdb")
    entered = set()

    async def forever(name):
        entered.add(name)
        await asyncio.Event().wait()

    async def step(turn):
        if kind == "effect":
            await turn.effect("call", forever, turn.agent.name)
        if kind == "transaction":
            entered.add(turn.agent.name)
            await turn.wait()
        if kind == "backoff":
            entered.add(turn.agent.name)
            raise type("Later", (ConnectionError,), {"retry_after": 300})
        await forever(turn.agent.name)

    async def main():
        async with AsyncHawser(node.url, timeout=120) as db:
            if kind == "serve":
                await asyncio.gather(
                    *(db.agent(f"serve/{i}").send("go", create=True) for i in range(agents))
                )
                tasks = [
                    asyncio.ensure_future(
                        db.serve("serve", step, start=0, ttl=TTL, concurrency=agents)
                    )
                ]
            else:
                run = run_with(step, prepare=(lambda *_: None) if kind == "transaction" else None)
                tasks = [asyncio.ensure_future(run(db, f"{kind}/{i}")) for i in range(agents)]
            assert await count_threads(tasks, lambda: len(entered) == agents) <= MAX_THREADS

    asyncio.run(main())


def test_blocking_functions_do_not_exhaust_the_pool(hawser, agent):
    count = _scheduler.MAX_WORKERS + 8
    together = threading.Barrier(count, timeout=120)

    async def step(turn):
        turn.state = await turn.effect("meet", together.wait)
        raise Done

    async def main():
        async with AsyncHawser(hawser.url) as db:
            return await asyncio.gather(
                *(run_with(step)(db, f"{agent.name}/{i}") for i in range(count))
            )

    assert sorted(asyncio.run(main())) == list(range(count))


def test_a_blocked_loop_keeps_its_claim(hawser, agent):
    async def main():
        async with AsyncHawser(hawser.url) as db, db.agent(agent.name).claim(ttl=3) as own:
            granted = own.hold._confirmed
            # Blocks the loop for longer than the TTL.
            until(lambda: own.hold._confirmed > granted + 3)
            await own.save(1)

    asyncio.run(main())


def test_an_agent_that_is_granted_to_a_blocked_loop_counts_as_hung(hawser, agent, monkeypatch):
    monkeypatch.setattr(_hang, "LONG_SILENCE", 0.2)

    def claim_of():
        return hawser.call("GET", "claims/" + agent.name).json()

    async def main():
        async with AsyncHawser(hawser.url) as db:
            with agent.claim():
                standby = asyncio.ensure_future(db.run(agent.name, receive, start=0))
                await eventually(lambda: claim_of()["waiting"])
            until(lambda: [holder["instance"] for holder in claim_of()["holders"]] == [db.instance])
            # The loop is blocked from the release above until the end of this block.
            with Hawser(hawser.url) as other:
                assert other.run(agent.name, lambda _: Done, start=7) == 7
            standby.cancel()
            await asyncio.gather(standby, return_exceptions=True)

    asyncio.run(main())


def test_stop_iteration_of_a_function_reaches_the_caller(agent):
    agent.save(0)
    with pytest.raises(StopIteration):
        agent.effect("next", lambda: next(iter(())))


def test_a_cancelled_wait_that_ends_in_the_last_iteration_of_the_loop_logs_nothing(caplog):
    outcome = concurrent.futures.Future()
    outcome.set_running_or_notify_cancel()
    with contextlib.closing(asyncio.new_event_loop()) as loop:
        task = loop.create_task(_finish(outcome, None, leave=True))
        loop.call_soon(task.cancel)
        loop.run_until_complete(asyncio.wait([task]))
        outcome.set_exception(asyncio.CancelledError("the scheduler has ended the wait"))
        loop.stop()
        loop.run_forever()
    del outcome, task
    gc.collect()
    assert "the scheduler has ended the wait" not in caplog.text
