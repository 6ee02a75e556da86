# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""A step on a plain thread is recorded in the run for which that thread works."""

import asyncio
import concurrent.futures
import contextvars
import multiprocessing.pool
import queue
import threading

import pytest
from runs import advance
from test_durable_rules import calls, note, program

from hawserdb import Invalid, durable

__all__ = ["program"]

TIMEOUT = 120


@durable.step(once=True)
def pay(order):
    return note(order)


def on_thread(function, *args):
    thread = threading.Thread(target=function, args=args)
    thread.start()
    thread.join()


def on_timer(order):
    timer = threading.Timer(0, pay, [order])
    timer.start()
    timer.join()


def on_subclass(order):
    class Payer(threading.Thread):
        def run(self):
            pay(order)

    (payer := Payer()).start()
    payer.join()


def in_executor(order):
    with concurrent.futures.ThreadPoolExecutor() as pool:
        pool.submit(pay, order).result()


def in_callback(order, *, is_late=False):
    added = threading.Event()
    with concurrent.futures.ThreadPoolExecutor() as pool:
        future = pool.submit(added.wait, 0 if is_late else TIMEOUT)
        if is_late:  # the callback then runs on this thread
            future.result()
        future.add_done_callback(lambda _: pay(order))
        added.set()


def in_pool(order):
    with multiprocessing.pool.ThreadPool(1) as pool:
        pool.map(pay, [order])


WAYS = {
    "thread": lambda order: on_thread(pay, order),
    "timer": on_timer,
    "subclass": on_subclass,
    "thread of a thread": lambda order: on_thread(on_thread, pay, order),
    "executor of a thread": lambda order: on_thread(in_executor, order),
    "loop of a thread": lambda order: on_thread(asyncio.run, asyncio.to_thread(pay, order)),
    "multiprocessing": in_pool,
    "callback": in_callback,
}


@pytest.fixture(autouse=True)
def _no_calls():
    calls.clear()


def finish(db, workflow, run):
    durable.answer(run, "yes")
    return advance(db, workflow, run)


@pytest.mark.parametrize("way", WAYS)
def test_a_replay_repeats_no_step_of_a_thread(db, way):
    @durable.workflow
    def order(run):
        WAYS[way](run.id)
        return run.ask("Ship?")

    assert advance(db, order, "a").questions
    assert (finish(db, order, "a"), calls) == ("yes", ["a"])


@pytest.mark.parametrize("is_late", [(False, True), (True, False)])
def test_a_replay_may_call_a_callback_on_another_thread(db, is_late):
    executions = iter(is_late)

    @durable.workflow
    def order(run):
        in_callback(run.id, is_late=next(executions))
        return run.ask("Ship?")

    assert advance(db, order, "a").questions
    assert (finish(db, order, "a"), calls) == ("yes", ["a"])


def test_concurrent_runs_record_their_own_steps(db):
    both = threading.Barrier(2, timeout=TIMEOUT)

    @durable.workflow
    def order(run):
        on_thread(lambda: (both.wait(), pay("equal"), both.wait()))
        return run.ask("Ship?")

    with concurrent.futures.ThreadPoolExecutor() as pool:
        assert all(each.questions for each in pool.map(lambda run: advance(db, order, run), "ab"))
        assert [*pool.map(lambda run: finish(db, order, run), "ab")] == ["yes", "yes"]
    assert calls == ["equal", "equal"]


class SharedThread:
    """A thread that the first caller starts, and that serves all later callers."""

    def __init__(self):
        self.orders = queue.Queue()
        self.thread = threading.Thread(target=self.serve)

    def serve(self):
        for order in iter(self.orders.get, None):
            try:
                pay(order)
            finally:
                self.orders.task_done()

    def pay(self, order):
        if self.thread.ident is None:
            self.thread.start()
        self.orders.put(order)
        self.orders.join()


@pytest.fixture(params=["queue", "executor", "multiprocessing"])
def shared_pay(request):
    if request.param == "queue":
        yield (shared := SharedThread()).pay
        shared.orders.put(None)
        shared.thread.join()
    elif request.param == "executor":
        with concurrent.futures.ThreadPoolExecutor(1) as executor:
            yield lambda order: executor.submit(pay, order).result()
    else:
        with multiprocessing.pool.ThreadPool(1) as pool:
            yield lambda order: pool.apply(pay, [order])


def test_a_shared_thread_works_for_each_caller(db, shared_pay):
    @durable.workflow
    def order(run):
        shared_pay(run.id)
        return run.ask("Ship?")

    for run in "ab":
        assert advance(db, order, run).questions
    shared_pay("outside")
    shared_pay("outside")
    assert [finish(db, order, run) for run in "ab"] == ["yes", "yes"]
    assert calls == ["a", "b", "outside", "outside"]


def test_a_thread_of_no_run_calls_the_function(db):
    @durable.workflow
    def order(run):
        contextvars.Context().run(on_thread, pay, "outside")
        return run.ask("Ship?")

    assert advance(db, order, "a").questions
    assert (finish(db, order, "a"), calls) == ("yes", ["outside", "outside"])


def test_a_thread_that_outlives_its_execution_pays_only_after_the_last(db):
    may_pay, threads, errors = threading.Semaphore(0), [], []

    def pay_later():
        may_pay.acquire(timeout=TIMEOUT)
        try:
            pay("late")
        except Invalid as error:
            errors.append(str(error))

    @durable.workflow
    def order(run):
        threads.append(threading.Thread(target=pay_later))
        threads[-1].start()
        return run.ask("Ship?")

    assert advance(db, order, "a").questions
    may_pay.release()
    threads[-1].join()
    assert (calls, ["Join the thread" in error for error in errors]) == ([], [True])
    assert finish(db, order, "a") == "yes"
    may_pay.release()
    threads[-1].join()
    assert (calls, len(errors)) == (["late"], 1)


UNJOINED = """
import threading
from wait import until
from test_durable_rules import calls

@durable.step(once=True)
def pay(run):
    note('begun')
    until(lambda: run.sync._execution.threads._is_closed)
    note('paid')
    assert not run.sync._execution.closed.done()
"""


def test_a_return_waits_for_the_step_of_a_thread(program):
    lines = (
        "threading.Thread(target=pay, args=[run]).start()",
        "await asyncio.to_thread(until, lambda: calls)",
        "return 'done'",
    )
    assert (program.deploy(*lines, top=UNJOINED), calls) == ("done", ["begun", "paid"])


def test_a_replay_waits_for_a_thread_to_reach_its_record(db, monkeypatch):
    monkeypatch.setattr("hawserdb.durable._driver.replay.GRACE", TIMEOUT)
    answered = threading.Event()

    @durable.workflow
    def order(run):
        is_replay = bool(calls)
        thread = threading.Thread(
            target=lambda: (is_replay and answered.wait(TIMEOUT), pay("a")), daemon=True
        )
        thread.start()
        if not is_replay:
            thread.join()
        answer = run.ask("Ship?")
        answered.set()
        return answer

    assert advance(db, order, "a").questions
    assert (finish(db, order, "a"), calls) == ("yes", ["a"])
