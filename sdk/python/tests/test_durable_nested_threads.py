# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The operations of a step's threads are recorded inside that step."""

import concurrent.futures
import contextlib
import multiprocessing.pool
import queue
import threading

import pytest
from runs import advance

from hawserdb import durable


class Crash(BaseException):
    """Ends an execution as the death of its process does."""


def in_executor(work):
    with concurrent.futures.ThreadPoolExecutor() as pool:
        return pool.submit(work).result()


def on_thread(work):
    results = []
    (thread := threading.Thread(target=lambda: results.append(work()))).start()
    thread.join()
    return results[0]


def in_pool(work):
    with multiprocessing.pool.ThreadPool(1) as pool:
        return pool.apply(work)


WAYS = {
    "executor": in_executor,
    "thread": on_thread,
    "multiprocessing": in_pool,
    "executor of a thread": lambda work: on_thread(lambda: in_executor(work)),
    "thread of an executor": lambda work: in_executor(lambda: on_thread(work)),
}


def crash_and_continue(db, workflow):
    with contextlib.suppress(Crash):
        advance(db, workflow, "a")
        pytest.fail("the first execution has not crashed")
    return advance(db, workflow, "a")


@pytest.mark.parametrize("way", WAYS)
def test_a_step_gets_no_result_of_another_steps_thread(db, way):
    crashes = iter([True, False])

    @durable.workflow
    def reports(run):
        def report(customer):
            if customer == "bob" and next(crashes):
                raise Crash
            return WAYS[way](lambda: run.step("load", lambda: customer))

        return [run.step(f"report {each}", report, each) for each in ("ada", "bob")]

    assert crash_and_continue(db, reports) == ["ada", "bob"]


@pytest.mark.parametrize("way", WAYS)
def test_a_decorated_step_is_inside_the_step_of_its_thread(db, way):
    tickets = iter(range(10))
    crashes = iter([True, False])

    @durable.step
    def draw():
        return next(tickets)

    @durable.workflow
    def raffle(run):
        first = WAYS[way](lambda: run.step("first", lambda: draw()))
        if next(crashes):
            raise Crash
        return [first, WAYS[way](lambda: run.step("second", lambda: draw()))]

    assert crash_and_continue(db, raffle) == [0, 1]
    assert {"first / draw", "second / draw"} <= db.agent("runs/a").load()["steps"].keys()


@pytest.mark.parametrize("is_old", [False, True])
def test_a_threads_step_is_not_repeated_with_the_enclosing_step(db, is_old):
    payments = []
    crashes = iter([True, False])

    @durable.workflow
    def order(run):
        def pay():
            in_executor(lambda: run.step("charge", payments.append, 1, once=True))
            if next(crashes):
                raise Crash

        run.step("pay", pay)

    order.start("a")
    stored = db.agent("runs/a")
    if is_old:
        state = stored.load()
        del state["nests_threads"]
        stored.save(state)
    assert crash_and_continue(db, order) is None
    assert payments == [1]
    assert ("charge" if is_old else "pay / charge") in stored.load()["steps"]


def test_a_shared_thread_leaves_the_step_that_started_it(db):
    payments = []

    @durable.workflow
    def order(run):
        jobs = queue.Queue()

        def serve():
            for job in iter(jobs.get, None):
                job()
                jobs.task_done()

        def pay():
            jobs.put(lambda: run.step("charge", payments.append, 1, once=True))
            jobs.join()

        thread = threading.Thread(target=serve)
        run.step("start", thread.start)
        run.step("pay", pay)
        jobs.put(None)
        thread.join()
        return run.ask("Ship?")

    assert advance(db, order, "a").questions
    assert payments == [1]
    assert "charge" in db.agent("runs/a").load()["steps"]
