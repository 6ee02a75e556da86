# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""A step's transaction commits once, however often the step is repeated."""

from __future__ import annotations

import asyncio
import contextlib
import contextvars
import json
import queue
import threading
from concurrent.futures import ThreadPoolExecutor
from multiprocessing.pool import ThreadPool

import pytest
from wallets import LONG, RUNNERS, Flaky, credits_of, pay, run_steps

from hawserdb import (
    Aborted,
    AsyncHawser,
    Done,
    Hawser,
    HawserError,
    Invalid,
    OutcomeUnknown,
    durable,
    testing,
)
from hawserdb._base.errors import from_problem

each_runner = pytest.mark.parametrize("runner", RUNNERS)


@pytest.fixture
def default_client(hawser, monkeypatch):
    monkeypatch.setenv("HAWSER_URL", hawser.url)
    monkeypatch.setenv("HAWSER_NAMESPACE", hawser.namespace)


@pytest.mark.parametrize("runner", ["run", "async serve"])
def test_guard_equal_payments_of_consecutive_steps_all_commit(hawser, agent, shop, runner):
    steps = []

    def step(turn):
        if len(steps) == 100:
            raise Done
        turn.receive()
        turn.transact({shop: 1}, timeout=LONG)
        steps.append(None)

    run_steps(runner, hawser, agent.name, step, messages=101, prepare=None)
    assert credits_of(hawser, shop) == 100


def test_guard_equal_payments_without_messages_all_commit(hawser, agent, shop):
    steps = iter([None, None, Done])

    def step(turn):
        turn.transact({shop: 1}, timeout=LONG)
        return next(steps)

    hawser.run(agent.name, step, start={}, ttl=LONG)
    assert credits_of(hawser, shop) == 3


@pytest.mark.parametrize("is_parallel", [False, True])
def test_guard_two_equal_transfers_in_one_step_pay_twice(hawser, agent, shop, is_parallel):
    def step(turn):
        with ThreadPoolExecutor(1 + is_parallel) as pool:
            list(pool.map(lambda _: turn.transact({shop: 30}, timeout=LONG), range(2)))
        raise Done

    hawser.run(agent.name, step, start={}, ttl=LONG)
    assert credits_of(hawser, shop) == 60


@each_runner
def test_guard_two_effects_with_an_error_between_them_pay_twice(hawser, agent, shop, runner):
    flaky = Flaky()

    def step(turn):
        turn.effect("first", hawser.transact, {shop: 30}, timeout=LONG)
        flaky()
        turn.effect("second", hawser.transact, {shop: 30}, timeout=LONG)
        raise Done

    run_steps(runner, hawser, agent.name, step)
    assert credits_of(hawser, shop) == 60


def test_guard_an_equal_order_after_a_dropped_message_pays_again(hawser, agent, shop):
    def step(turn):
        message = turn.receive()
        turn.transact({shop: message.json()}, timeout=LONG)
        if message.number == poison:
            raise KeyError
        raise Done

    poison = agent.send(30, create=True)
    with pytest.raises(KeyError):
        hawser.run(agent.name, step, start={}, ttl=LONG)
    with agent.claim(ttl=LONG) as own:
        own.save({}, consume=[own.receive()])
    agent.send(30)
    hawser.run(agent.name, step, start={}, ttl=LONG)
    assert credits_of(hawser, shop) == 60


def test_guard_a_saved_order_is_paid_once_and_again_after_a_rollback(hawser, agent, shop):
    flaky = Flaky()

    def settle(state, request):
        pay(state, request)
        state["open"] = None

    def step(turn):
        if turn.state["open"]:
            turn.transact({turn.agent.name: -30, shop: 30}, timeout=LONG)
            flaky()
        raise Done

    def run(name):
        return hawser.run(name, step, start={}, prepare=settle, ttl=LONG)["credits"]

    agent.save({"credits": 100, "open": "order"})
    fork = agent.fork(agent.name + "-fork")
    hawser.call("PUT", "cuts/" + agent.name, body=json.dumps({"agents": [agent.name]}).encode())
    assert (run(agent.name), credits_of(hawser, shop)) == (70, 30)
    hawser.call("POST", "rollback-to/" + agent.name)
    assert (run(agent.name), credits_of(hawser, shop)) == (70, 60)
    assert (run(fork.name), credits_of(hawser, shop)) == (70, 90)


def test_guard_a_fork_pays_for_itself(hawser, agent, shop):
    def step(turn):
        turn.transact({shop: 30}, timeout=LONG)
        raise KeyError if turn.agent.name == agent.name else Done

    agent.save({})
    with pytest.raises(KeyError):
        hawser.run(agent.name, step, start={}, ttl=LONG)
    hawser.run(agent.fork(agent.name + "-fork").name, step, start={}, ttl=LONG)
    assert credits_of(hawser, shop) == 60


@each_runner
@pytest.mark.parametrize("caller", ["turn", "client", "second client", "effect"])
def test_a_repeat_gets_the_first_commit(hawser, agent, shop, runner, caller):
    flaky = Flaky()
    results = []

    def transfer(initiator):
        results.append(initiator.transact({shop: 30}, timeout=LONG))
        flaky()

    def step(turn):
        turn.receive()
        if caller == "effect":
            turn.effect("pay", transfer, hawser, on_unknown="retry")
        else:
            transfer({"turn": turn, "client": hawser, "second client": second}[caller])
        raise Done

    with Hawser(hawser.url) as second:
        run_steps(runner, hawser, agent.name, step, prepare=None)
    first, repeat = results
    assert (first.repeated, repeat.repeated) == (False, True)
    assert (repeat.id, repeat) == (first.id, first)
    assert credits_of(hawser, shop) == 30


@each_runner
def test_a_repeat_that_passes_its_own_save_again_pays_once(hawser, agent, shop, runner):
    flaky = Flaky()

    def step(turn):
        turn.state["status"] = "paying"
        turn.save()
        turn.transact({shop: 30}, timeout=LONG)
        flaky()
        raise Done

    run_steps(runner, hawser, agent.name, step, prepare=None)
    assert credits_of(hawser, shop) == 30


def test_only_the_runners_save_forgets_a_commit(hawser, agent, shop):
    repeated = []

    def step(turn):
        repeated.append(turn.transact({shop: 30}, timeout=LONG).repeated)
        if len(repeated) == 1:
            turn.agent.save({})
            turn.agent.save({}, send=[(agent.name, "note")])
            hawser.save_all({turn.agent: {}})
            raise ConnectionError
        turn.save()
        repeated.append(turn.transact({shop: 30}, timeout=LONG).repeated)
        if len(repeated) == 3:
            raise ConnectionError
        raise Done

    hawser.run(agent.name, step, start={}, ttl=LONG)
    assert repeated == [False, True, False, True, False]
    assert credits_of(hawser, shop) == 90


def test_a_retry_after_an_unknown_outcome_finds_the_commit(hawser, agent, shop, monkeypatch):
    request, losses = Hawser._request, [OutcomeUnknown("the response was lost")]

    async def lose(db, method, path, **options):
        answer = await request(db, method, path, **options)
        if path == "transactions" and losses:
            raise losses.pop()
        return answer

    def step(turn):
        with pytest.raises(OutcomeUnknown):
            turn.transact({shop: 30}, timeout=LONG)
        assert turn.transact({shop: 30}, timeout=LONG).repeated
        raise Done

    monkeypatch.setattr(Hawser, "_request", lose)
    hawser.run(agent.name, step, start={}, ttl=LONG)
    assert credits_of(hawser, shop) == 30


def test_a_retry_after_a_cancellation_pays_once(hawser, agent):
    asked, released = threading.Event(), threading.Event()

    def prepare(state, request):
        asked.set()
        released.wait(LONG)
        pay(state, request)

    async def step(turn):
        call = asyncio.create_task(turn.transact({agent.name: -30}, timeout=LONG))
        await asyncio.to_thread(asked.wait, LONG)
        call.cancel()
        released.set()
        with contextlib.suppress(asyncio.CancelledError):
            await call
        await turn.transact({agent.name: -30}, timeout=LONG)
        raise Done

    async def main():
        async with AsyncHawser(hawser.url) as db:
            return await db.run(agent.name, step, start={"credits": 100}, prepare=prepare, ttl=LONG)

    assert asyncio.run(main()) == {"credits": 70}


def test_a_call_that_outlives_its_step(hawser, agent, shop):
    contexts = []

    def step(turn):
        contexts.append(contextvars.copy_context())
        if len(contexts) == 1:
            raise ConnectionError
        with pytest.raises(Invalid, match="its repeat would pay too"):
            contexts[0].run(hawser.transact, {shop: 30}, timeout=LONG)
        turn.transact({shop: 30}, timeout=LONG)
        raise Done

    hawser.run(agent.name, step, start={}, ttl=LONG)
    assert type(contexts[1].run(hawser.transact, {shop: 30}, timeout=LONG)) is dict
    assert credits_of(hawser, shop) == 60


def test_the_save_waits_for_a_transaction_in_flight(hawser, agent):
    tasks = []

    async def main():
        async def step(_):
            if not tasks:
                tasks.append(asyncio.create_task(db.transact({agent.name: -30}, timeout=LONG)))
                await asyncio.sleep(0)
            raise Done

        async with AsyncHawser(hawser.url) as db:
            state = await db.run(agent.name, step, start={"credits": 100}, prepare=pay, ttl=LONG)
            await tasks[0]
            return state

    assert asyncio.run(main()) == {"credits": 70}


def test_a_transaction_in_another_cluster_is_an_ordinary_one(hawser, agent):
    def step(_):
        other.agent("absent").save({})
        with pytest.raises((Aborted, OutcomeUnknown)):
            other.transact({"absent": 1}, timeout=0.5)
        raise Done

    with testing.server() as other:
        hawser.run(agent.name, step, start={}, ttl=LONG)


def test_an_old_cluster_is_named(hawser, agent, monkeypatch):
    request = Hawser._request

    async def refuse(db, method, path, **options):
        if path == "transactions":
            raise from_problem({"code": "invalid", "detail": 'unknown field "step"'})
        return await request(db, method, path, **options)

    monkeypatch.setattr(Hawser, "_request", refuse)
    monkeypatch.setattr("hawserdb._agents.transact.STEP_LEVEL", 1000)
    with pytest.raises(HawserError, match="finish the upgrade") as refusal:
        hawser.run(agent.name, lambda turn: turn.transact({agent.name: 1}), start={}, ttl=LONG)
    assert refusal.value.reason_code == "feature_level"


@pytest.mark.usefixtures("default_client")
def test_a_durable_step_pays_once(hawser, agent, shop):
    failures = [KeyError, ConnectionError]
    repeated = []

    def transfer():
        with ThreadPoolExecutor() as pool:
            result = pool.submit(hawser.transact, {shop: 30}, timeout=LONG).result()
        repeated.append(result.repeated)
        if failures:
            raise failures.pop()
        return result

    @durable.workflow
    def order(run):
        return [run.step(key, transfer).keys() == {shop} for key in ("first, ü", "second" * 50)]

    with pytest.raises(KeyError):
        order.run(agent.name)
    assert order.run(agent.name) == [True, True]
    assert repeated == [False, True, True, False]
    assert credits_of(hawser, shop) == 60


def on_thread(function):
    thread = threading.Thread(target=function)
    thread.start()
    thread.join()


def in_executor(function):
    with ThreadPoolExecutor() as pool:
        pool.submit(function).result()


def in_thread_pool(function):
    with ThreadPool(1) as pool:
        pool.apply(function)


WAYS = {
    "thread": on_thread,
    "thread of a thread": lambda function: on_thread(lambda: on_thread(function)),
    "executor of a thread": lambda function: on_thread(lambda: in_executor(function)),
    "multiprocessing": in_thread_pool,
}


@pytest.mark.usefixtures("default_client")
@pytest.mark.parametrize("way", WAYS)
def test_the_threads_of_a_durable_step_pay_once(hawser, agent, shop, way):
    fail_once = Flaky()

    def transfer():
        hawser.transact({shop: 30}, timeout=LONG)

    def transfer_three_times():
        transfer()
        WAYS[way](transfer)
        WAYS[way](transfer)
        fail_once()

    @durable.workflow
    def order(run):
        run.step("transfer", transfer_three_times, pause=0.01)

    order.run(agent.name)
    assert credits_of(hawser, shop) == 90


@pytest.mark.usefixtures("default_client")
@pytest.mark.parametrize("make_queue", [queue.Queue, queue.SimpleQueue])
def test_guard_a_thread_that_a_durable_step_starts_pays_for_others(hawser, agent, shop, make_queue):
    """The step fails. With a Queue, others pay during its attempts, and otherwise afterwards."""
    amounts, paid = make_queue(), threading.Semaphore(0)

    def serve():
        for amount in iter(amounts.get, None):
            try:
                hawser.transact({shop: amount}, timeout=LONG)
            finally:
                paid.release()

    def pay_for_another_caller():
        amounts.put(30)
        assert paid.acquire(timeout=LONG)

    payer = threading.Thread(target=serve)

    def start():
        if payer.ident is None:
            payer.start()
        if make_queue is queue.Queue:
            contextvars.Context().run(on_thread, pay_for_another_caller)
        raise KeyError

    @durable.workflow
    def order(run):
        run.step("start", start)

    for _ in range(2):
        with pytest.raises(KeyError):
            order.run(agent.name)
        if make_queue is queue.SimpleQueue:
            pay_for_another_caller()
    amounts.put(None)
    payer.join()
    assert credits_of(hawser, shop) == 60


@pytest.mark.usefixtures("default_client")
def test_a_durable_run_forgets_only_the_commits_of_ended_steps(hawser, agent, shop, monkeypatch):
    flaky = Flaky()
    call, saves = Hawser.call, []

    def observe(db, method, path, **options):
        if method != "GET" and path.startswith(("state/runs/", "append/runs/")):
            saves.append(options["headers"])
        return call(db, method, path, **options)

    @durable.workflow
    async def order(run):
        has_paid, has_ended = asyncio.Event(), asyncio.Event()

        async def slow():
            await db.transact({shop: 30}, timeout=LONG)
            has_paid.set()
            await has_ended.wait()
            flaky()

        async def fast():
            await has_paid.wait()
            await db.transact({shop: 30}, timeout=LONG)

        async def branch():
            await run.step("fast", fast)
            has_ended.set()

        async with AsyncHawser(hawser.url) as db:
            await asyncio.gather(run.step("slow", slow), branch())

    monkeypatch.setattr(Hawser, "call", observe)
    order.run(agent.name)
    assert credits_of(hawser, shop) == 60
    forgotten = [save["Forget-Scope"] for save in saves if "Forget-Scope" in save]
    assert forgotten == ["step%2Ffast", "step%2Fslow"]
    assert ["Keep-Commits" in save for save in saves] == [True] * (len(saves) - 1) + [False]
