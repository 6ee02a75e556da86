# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The event loop that the runs of a worker share."""

from __future__ import annotations

import asyncio
import sys
import threading

import pytest
from outside import working
from wait import until

from hawserdb import durable
from hawserdb.durable import shared_loop


@pytest.fixture(autouse=True)
def log_every_block(monkeypatch):
    monkeypatch.setattr(shared_loop, "LOG_INTERVAL", 0)


async def loop_id():
    return id(asyncio.get_running_loop())


def test_a_client_that_is_bound_to_a_loop_serves_all_runs(db):
    requests, tasks = asyncio.Queue(), []

    async def serve():
        while True:
            (await requests.get()).set_result("answer")

    async def ask():
        tasks.extend([] if tasks else [asyncio.ensure_future(serve())])  # imitates a pool that opens on first use
        requests.put_nowait(answer := asyncio.get_running_loop().create_future())
        return await answer

    @durable.workflow
    async def chat(run):
        return await run.step("ask", ask, timeout=120, retries=0)

    with working(db, chat):
        assert [chat.start(run).result(timeout=120) for run in "abc"] == ["answer"] * 3
    tasks[0].get_loop().call_soon_threadsafe(tasks[0].cancel)
    until(tasks[0].done)


def test_calls_of_run_share_a_loop_unless_the_workflow_wants_its_own(db):
    loops = []

    async def where(run):
        loops.append(asyncio.get_running_loop())

    for run in "ab":
        durable.workflow(where).run(run)
    durable.workflow(where, loop_per_run=True).run("c")
    assert [(loop is loops[0], loop.is_closed()) for loop in loops] == [(True, False), (True, False), (False, True)]


def test_the_tasks_of_a_run_end_with_it(db):
    tasks = []

    @durable.workflow
    async def job(run):
        tasks.append(asyncio.ensure_future(asyncio.sleep(3600)))

    with working(db, job):
        job.start("a").result(timeout=120)
    assert tasks[0].cancelled()


def test_a_blocking_workflow_is_logged_and_makes_no_other_run_time_out(db, caplog):
    victim_began, is_blocking, may_end = threading.Event(), threading.Event(), threading.Event()

    async def outlast_the_block():
        victim_began.set()
        while not is_blocking.is_set():
            await asyncio.sleep(0.01)
        return "in time"

    @durable.workflow
    async def victim(run):
        return await run.step("call", outlast_the_block, timeout=60, retries=0)

    @durable.workflow(name="blocker")
    async def blocker(run):
        sibling = asyncio.ensure_future(asyncio.sleep(0))
        loop, task = asyncio.get_running_loop(), asyncio.current_task()
        is_blocking.set()
        before = loop.time()
        may_end.wait(0.6)
        stopped_for = loop.time() - before
        may_end.wait(120)
        was_alone = not sibling.done()
        await sibling
        return [stopped_for < 0.5, was_alone, asyncio.current_task() is task]

    with working(db, victim, blocker):
        try:
            waiting = victim.start("victim")
            assert victim_began.wait(120)
            blocking = blocker.start("blocker")
            assert waiting.result(timeout=120) == "in time"
        finally:
            may_end.set()
        assert blocking.result(timeout=120) == [True, True, True]
    assert "workflow 'blocker' blocks the event loop in run 'blocker'" in caplog.text


def test_a_workflow_can_block_on_the_result_of_another(db):
    @durable.workflow
    async def child(run):
        return await run.step("loop", loop_id)

    @durable.workflow
    async def parent(run):
        async def wait_for_child():
            return child.start("child").result(timeout=120)

        return await run.step("child", wait_for_child, retries=0) == await loop_id()

    with working(db, parent, child):
        assert parent.start("parent").result(timeout=120) is True


def test_a_lock_that_one_run_holds_across_a_step_does_not_deadlock_another(db):
    lock, arrived = threading.Lock(), []

    async def until_both_arrived():
        while len(arrived) < 2:
            await asyncio.sleep(0.01)

    @durable.workflow
    async def job(run):
        arrived.append(run.id)
        with lock:
            await run.step("work", until_both_arrived)
        return run.id

    with working(db, job):
        assert [handle.result(timeout=120) for handle in [job.start("a"), job.start("b")]] == ["a", "b"]


def test_an_exit_in_a_task_fails_only_its_run(db):
    @durable.workflow
    async def job(run, exits):
        async def branch():
            return sys.exit(3) if exits else "fine"

        return await asyncio.ensure_future(branch())

    with working(db, job):
        with pytest.raises(durable.RunFailed, match="SystemExit"):
            job.start("a", True).result(timeout=120)
        assert job.start("b", False).result(timeout=120) == "fine"


def test_a_run_that_cancels_all_tasks_does_not_fail_another(db):
    attempts = []

    async def call():
        attempts.append(None)
        await asyncio.sleep(3600 if len(attempts) == 1 else 0)
        return "answer"

    @durable.workflow
    async def victim(run):
        return await run.step("call", call)

    @durable.workflow
    async def tidy(run):
        for task in asyncio.all_tasks() - {asyncio.current_task()}:
            task.cancel()

    with working(db, victim, tidy):
        handle = victim.start("victim")
        until(lambda: attempts)
        tidy.start("tidy")
        assert handle.result(timeout=120) == "answer"
