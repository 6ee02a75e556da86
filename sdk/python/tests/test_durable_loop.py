# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The event loop that the runs of a worker share."""

from __future__ import annotations

import asyncio
import contextlib
import re
import signal
import socket
import sys
import threading
import time
import types

import pytest
from outside import command, output, python, working
from runs import idle_in
from wait import until

from hawserdb import durable
from hawserdb._base.monotonic import now
from hawserdb.durable._asyncio import blocks, loops, shared_loop
from hawserdb.durable._asyncio.loops import is_held_back
from hawserdb.durable._driver.execution import Execution
from hawserdb.durable._runner import monitor

HOUR = 3600


@pytest.fixture(autouse=True)
def log_every_block(monkeypatch):
    monkeypatch.setattr(blocks, "LOG_INTERVAL", 0)


async def loop_id():
    return id(asyncio.get_running_loop())


def test_a_client_that_is_bound_to_a_loop_serves_all_runs(db):
    requests, tasks = asyncio.Queue(), []

    async def serve():
        while True:
            (await requests.get()).set_result("answer")

    async def ask():
        # Imitates a pool that opens on first use.
        tasks.extend([] if tasks else [asyncio.ensure_future(serve())])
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
    assert [(loop is loops[0], loop.is_closed()) for loop in loops] == [
        (True, False),
        (True, False),
        (False, True),
    ]


# Under a limit, the parent is suspended while it waits.
@pytest.mark.parametrize("limit", [None, durable.Limit(1)])
def test_the_descendants_of_run_use_its_loop(db, limit):
    @durable.workflow(limit=limit)
    async def grandchild(run):
        return await run.step("loop", loop_id)

    @durable.workflow
    def plain_child(run):
        return run.call(grandchild)

    @durable.workflow(limit=limit)
    async def parent(run):
        assert threading.current_thread() is threading.main_thread()
        assert asyncio.all_tasks() == {asyncio.current_task()}
        return [
            await run.step("loop", loop_id),
            await run.call(grandchild),
            await run.call(plain_child),
        ]

    assert len(set(parent.run("a"))) == 1


def test_run_can_block_on_the_result_of_its_child(db):
    @durable.workflow
    async def child(run):
        await run.receive()
        return "done"

    @durable.workflow
    async def parent(run):
        spawned = await run.spawn(child)
        durable.send(spawned.id, "go")
        return child.result(spawned.id, timeout=120)

    assert parent.run("a") == "done"


def test_a_lone_run_blocks_the_main_thread_without_a_warning(db, caplog):
    @durable.workflow
    async def job(run):
        time.sleep(2 * shared_loop.BLOCK)

    job.run("a")
    assert "blocks the event loop" not in caplog.text


@pytest.mark.parametrize("limit", [None, durable.Limit(1)])
@pytest.mark.parametrize("place", ["idle loop", "step of the child", "child"])
def test_ctrl_c_ends_run_and_releases_the_parent_and_its_child(db, limit, place):
    signals = [signal.SIGINT]

    def interrupt():
        if signals:
            signal.pthread_kill(threading.main_thread().ident, signals.pop())

    async def work():
        if place == "idle loop":
            await asyncio.to_thread(interrupt)
        else:
            interrupt()

    @durable.workflow
    async def child(run):
        if place == "child":
            interrupt()
        await run.step("work", work)
        return await run.receive()

    @durable.workflow(limit=limit)
    async def parent(run):
        return await run.call(child)

    with handling(signal.SIGINT, signal.default_int_handler), pytest.raises(KeyboardInterrupt):
        parent.run("a", ttl=600)
    runs = [durable.status(agent.name.removeprefix("runs/")) for agent in db.agents("runs")]
    assert [(run.owner, run.state == "failed") for run in runs] == [("", False)] * 2
    durable.send(runs[1].id, "done")
    assert parent.run("a") == "done"


def test_a_step_that_ctrl_c_has_stopped_is_called_again(db):
    calls = []

    def interrupt():
        raise KeyboardInterrupt

    async def work():
        calls.append(None)
        if len(calls) == 1:
            asyncio.get_running_loop().call_soon(interrupt)
            await asyncio.Event().wait()
        return "done"

    @durable.workflow
    async def job(run):
        return await run.step("work", work)

    with pytest.raises(KeyboardInterrupt):
        job.run("a")
    assert "cancelled" not in db.agent("runs/a").load()["steps"].get("work", {})
    assert (job.run("a"), len(calls)) == ("done", 2)


@contextlib.contextmanager
def handling(number, handler):
    before = signal.signal(number, handler)
    try:
        yield
    finally:
        signal.signal(number, before)


def test_the_tasks_of_a_run_end_with_it(db):
    tasks = []

    @durable.workflow
    async def job(run):
        tasks.append(asyncio.ensure_future(asyncio.sleep(3600)))

    with working(db, job):
        job.start("a").result(timeout=120)
    assert tasks[0].cancelled()


async def until_set(event):
    while not event.is_set():
        await asyncio.sleep(0.01)


@contextlib.contextmanager
def finally_set():
    """Yield an event that a blocking workflow waits for.

    It is set at the end, so that a failed test frees the loop.
    """
    event = threading.Event()
    try:
        yield event
    finally:
        event.set()


@pytest.fixture
def clock(monkeypatch):
    """A new shared loop, whose clock is ahead of the real one by ``clock.skipped`` seconds."""
    clock = types.SimpleNamespace(skipped=0, monotonic=lambda: time.monotonic() + clock.skipped)
    monkeypatch.setattr(loops, "_monitors", {})
    monkeypatch.setattr(shared_loop, "time", clock)
    monkeypatch.setattr(blocks, "time", clock)
    monkeypatch.setattr(shared_loop.SharedLoop, "time", lambda _: clock.monotonic())
    monkeypatch.setattr(
        Execution, "now", lambda execution: now() + clock.skipped - execution.host.lag()
    )
    return clock


@pytest.mark.parametrize("is_protocol", [False, True])
def test_a_block_delays_other_runs_and_is_logged_with_its_stack(
    db, caplog, monkeypatch, clock, is_protocol
):
    monkeypatch.setattr(monitor, "OVERDUE", 1)
    monkeypatch.setattr(shared_loop, "GRACE", HOUR)
    (client, server), events, threads, victims = socket.socketpair(), [], set(), []

    async def request():
        reader, writer = await asyncio.open_connection(sock=client)
        threads.add(threading.get_ident())
        events.append("requested")
        with contextlib.closing(writer):
            response = await reader.read(2)
        for _ in range(20):  # as the layers of an HTTP client do
            await asyncio.sleep(0)
        threads.add(threading.get_ident())
        events.append("answered")
        return response.decode()

    @durable.workflow
    async def victim(run):
        while not events:
            await asyncio.sleep(0.01)
        victims.append(run.sync._execution)
        return await run.step("call", request, timeout=3 * HOUR, retries=0)

    def render_invoice():
        events.append("blocked")
        may_end.wait(120)
        events.append("unblocked")

    @durable.workflow(name="blocker")
    async def blocker(run):
        loop = asyncio.get_running_loop()
        events.append("ready")
        while len(events) < 2:
            await asyncio.sleep(0.01)
        before = loop.time()
        if is_protocol:  # such a callback belongs to no run
            loop.add_writer(server, lambda: (loop.remove_writer(server), render_invoice()))
            await until_set(may_end)
        else:
            render_invoice()
        return loop.time() - before

    with server, working(db, victim, blocker), finally_set() as may_end:
        waiting, blocking = victim.start("victim"), blocker.start("blocker")
        until(lambda: "in render_invoice" in caplog.text)
        server.send(b"ok")
        # The victim's timeout expires, but the time of the block does not count against its step.
        for _ in range(4):
            clock.skipped += HOUR
            until(lambda: victims[0].host.lag() >= clock.skipped)
        may_end.set()
        until(lambda: "answered" in events and not victims[0].attempts)
        clock.skipped += HOUR  # the timers that expired during the block fire now
        assert waiting.result(timeout=120) == "ok"
        assert blocking.result(timeout=120) >= 4 * HOUR
    assert events == ["ready", "requested", "blocked", "unblocked", "answered"]
    assert len(threads) == 1
    culprit = (
        "the event loop is blocked"
        if is_protocol
        else "workflow 'blocker' blocks the event loop in run 'blocker'"
    )
    assert re.search(f"{culprit}.*loop_per_run.*stack", caplog.text)
    assert "manual intervention" not in caplog.text


def test_timers_keep_their_order_across_a_block_and_can_be_cancelled(db):
    @durable.workflow
    async def job(run):
        loop, fired = asyncio.get_running_loop(), []
        start = loop.time()
        loop.call_at(start + 0.1, lambda: (fired.append("during"), cancelled.cancel()))
        cancelled = loop.call_at(start + 0.2, fired.append, "cancelled")
        loop.call_at(start + 0.3, lambda: 1 / 0)
        loop.call_at(start + 0.8, fired.append, "after")
        time.sleep(0.6)
        await asyncio.sleep(0.3)
        return [fired, loop.time() - start >= 0.6 + shared_loop.GRACE]

    with working(db, job):
        assert job.start("a").result(timeout=120) == [["during", "after"], True]


@pytest.mark.parametrize("how", ["workflow", "step", "thread of a step"])
def test_a_workflow_can_block_on_the_result_of_another(db, how):
    """The awaited run, its child and the run that the child awaits all need the worker.

    The worker has one thread.
    """

    @durable.workflow
    async def leaf(run):
        return await run.step("loop", loop_id)

    @durable.workflow
    def grandchild(run):
        return run.step("leaf", lambda: leaf.start("leaf").result(timeout=120))

    @durable.workflow
    async def child(run):
        return await run.call(grandchild)

    def wait_for_child():
        return child.start("child").result(timeout=120)

    @durable.workflow
    async def parent(run):
        wait = (
            wait_for_child
            if how == "workflow"
            else durable.step(timeout=None if how == "step" else 200)(wait_for_child)
        )
        return wait() != await loop_id()

    with working(db, parent, child, grandchild, leaf, threads=1):
        assert parent.start("parent").result(timeout=120) is True


@pytest.mark.parametrize("once", [False, True])
def test_an_awaited_run_that_has_begun_on_the_loop_is_replayed_unless_that_is_unsafe(db, once):
    began, calls = threading.Event(), []

    async def pay():
        calls.append(await loop_id())
        began.set()
        if len(calls) == 1:
            await until_set(may_end)
        return "paid"

    @durable.workflow
    async def child(run):
        return await run.step("pay", pay, once=once)

    @durable.workflow
    async def parent(run):
        handle = await child.start_async("child")
        await until_set(began)
        return durable.result(handle.id, timeout=120)

    with working(db, parent, child), finally_set() as may_end:
        if once:
            with pytest.raises(
                durable.RunFailed,
                match=r"'child' is in a step that must not be repeated.*loop_per_run",
            ):
                parent.start("parent").result(timeout=120)
            may_end.set()
            assert durable.result("child", timeout=120) == "paid"
            durable.retry("parent")
        assert parent.start("parent").result(timeout=120) == "paid"
    assert len(calls) == len(set(calls)) == (1 if once else 2)


LOCKING = """
import asyncio, os, sys, threading
from hawserdb import durable
from hawserdb.durable._asyncio import blocks

blocks.DEADLOCK = 1
os.chdir("/")
lock, arrived = threading.Lock(), []

async def work():
    while len(arrived) < 2:
        await asyncio.sleep(0.01)

@durable.workflow
async def job(run):
    arrived.append(run.id)
    with lock:
        await run.step("work", work)
    return threading.current_thread().name

@durable.workflow
async def other(run):
    return threading.current_thread().name
"""


def test_a_worker_restarts_when_a_run_blocks_on_the_lock_of_another(db, tmp_path):
    (tmp_path / "locking.py").write_text(LOCKING)
    output(
        python(
            "-c", "import locking; locking.job.start('a'); locking.job.start('b')", folder=tmp_path
        )
    )
    worker = command("work", "locking", "--ttl", "60", folder=tmp_path)
    try:
        assert "hawserdb loop" not in [durable.result(run, timeout=120) for run in "ab"]
        output(python("-c", "import locking; locking.other.start('c')", folder=tmp_path))
        assert durable.result("c", timeout=120) == "hawserdb loop"
        assert worker.poll() is None
    finally:
        worker.terminate()
        output(worker)
    assert worker.returncode == 0


def test_a_long_block_inside_of_a_step_restarts_nothing(db, monkeypatch, caplog):
    monkeypatch.setattr(blocks, "DEADLOCK", 0.2)
    monkeypatch.setattr(blocks, "deadlock_listeners", {lambda _: may_end.set()})

    async def call():
        return may_end.wait(120)

    @durable.workflow
    async def job(run):
        return await run.step("call", call)

    with working(db, job), finally_set() as may_end:
        job.start("a")
        until(lambda: may_end.is_set() or caplog.text.count("The loop's stack") > 5)
        assert not may_end.is_set()


@pytest.mark.parametrize("loop_per_run", [False, True])
@pytest.mark.filterwarnings("ignore::DeprecationWarning")
def test_subprocesses_need_no_child_watcher_of_the_policy(db, monkeypatch, loop_per_run):
    def missing():
        raise NotImplementedError  # as under uvloop's policy

    monkeypatch.setattr(
        asyncio.get_event_loop_policy(), "get_child_watcher", missing, raising=False
    )

    async def tools():
        first = await asyncio.create_subprocess_exec(
            sys.executable, "-c", "print(7)", stdout=asyncio.subprocess.PIPE
        )
        second = await asyncio.create_subprocess_shell("exit 3")
        with pytest.raises(FileNotFoundError):
            await asyncio.create_subprocess_exec("/no/such/tool")
        return [int((await first.communicate())[0]), await second.wait()]

    @durable.workflow(loop_per_run=loop_per_run)
    async def job(run):
        return await run.step("tools", tools)

    assert job.run("main thread") == [7, 3]
    with working(db, job):
        assert job.start("worker").result(timeout=120) == [7, 3]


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


def test_a_worker_takes_no_async_runs_while_its_loop_is_blocked(db):
    unblocked = threading.Event()

    @durable.workflow
    async def job(run, blocks):
        return not blocks or unblocked.wait(120)

    plain = durable.workflow(lambda run: "done")
    with working(db, job, plain):
        try:
            job.start("blocks", True)
            until(is_held_back)
            job.start("waits", False)
            assert plain.start("plain").result(timeout=120) == "done"
            idle_in("waits", "open")
        finally:
            unblocked.set()
        assert job.result("waits", timeout=120)
