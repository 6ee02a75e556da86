# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Workers that are stopped, and workers with old code."""

from __future__ import annotations

import contextlib
import dataclasses
import functools
import os
import signal
import threading
from concurrent.futures import Future

import aged
import pytest
from outside import captured_stderr, command, output, python, working
from runs import idle_in
from wait import until

from hawserdb import durable
from hawserdb.durable._driver.steps import Step
from hawserdb.durable.run import Stopped

JOBS = """
import asyncio, itertools, multiprocessing, os, subprocess, time
from hawserdb import durable

def note(text):
    print(text, file=open("calls", "a"))

def wait():
    while not os.path.exists("go"):
        time.sleep(0.02)

@durable.workflow
async def order(run):
    client = {"open": True}

    async def pay():
        note("began")
        await asyncio.to_thread(wait)
        await run.step("receipt", note, "paid")
        assert client["open"]

    async def poll():
        for number in itertools.count():
            if await run.step(f"poll {number}", os.path.exists, "go"):
                return

    try:
        await asyncio.gather(run.step("pay", pay), poll())
    finally:
        client["open"] = False
    await run.step("ship", note, "shipped")

@durable.workflow
def video(run):
    try:
        run.step("convert", subprocess.check_call, ["sh", "-c", "test -e go && exit; echo $$ >calls; exec sleep 120"])
    except subprocess.CalledProcessError:
        return "rejected"
    return "published"

@durable.workflow
async def stuck(run):
    await run.step("wait", lambda: note("began") or wait())

@durable.workflow
def idle(run):
    note("began")
    wait()

def spin():
    return sum(itertools.repeat(1, 10**13))

@durable.workflow
def parse(run):
    def guarded():
        with multiprocessing.get_context("fork").Pool(1) as pool:
            try:
                pool.apply_async(spin).get(timeout=0.5)
            except multiprocessing.TimeoutError:
                return "too slow"
    return run.step("parse", guarded)
"""  # noqa: E501


class Jobs:
    def __init__(self, folder):
        self.folder = folder
        (folder / "jobs.py").write_text(JOBS)
        (folder / "calls").touch()

    def start(self, workflow):
        output(python("-c", f"import jobs; jobs.{workflow}.start('a')", folder=self.folder))

    def calls(self):
        return (self.folder / "calls").read_text().split()

    def allow(self):
        (self.folder / "go").touch()

    @contextlib.contextmanager
    def worker(self, *flags):
        with command("work", "jobs", "--ttl", "60", *flags, folder=self.folder) as process:
            try:
                yield process
            finally:
                process.kill()


@pytest.fixture
def jobs(db, tmp_path):
    return Jobs(tmp_path)


def test_a_stopped_worker_records_its_running_steps_and_begins_no_others(jobs, capfd):
    jobs.start("order")
    with jobs.worker() as worker:
        until(jobs.calls)
        worker.terminate()
        until(lambda: "accepting no new runs" in captured_stderr())
        jobs.allow()
        assert worker.wait(120) == 0
    status = durable.status("a")
    assert (status.state, status.owner, status.steps, jobs.calls()) == (
        "open",
        "",
        {},
        ["began", "paid"],
    )
    with jobs.worker():
        durable.result("a", timeout=120)
    assert jobs.calls() == ["began", "paid", "shipped"]


def test_a_failure_that_the_shutdown_causes_is_no_outcome(jobs):
    jobs.start("video")
    with jobs.worker() as worker:
        until(jobs.calls)
        worker.terminate()
        # As systemd signals every process of a service.
        os.kill(int(jobs.calls()[0]), signal.SIGTERM)
        assert worker.wait(120) == 0
    jobs.allow()
    with jobs.worker():
        assert durable.result("a", timeout=120) == "published"


@pytest.mark.parametrize(("workflow", "grace"), [("stuck", "0.2"), ("idle", "3600")])
def test_a_stopped_worker_releases_a_run_that_does_not_end(db, jobs, workflow, grace):
    jobs.start(workflow)
    with jobs.worker("--grace", grace) as worker:
        until(jobs.calls)
        worker.terminate()
        assert worker.wait(120) == 0
    assert durable.status("a").state == "open"
    assert durable.status("a").owner == ""
    assert db.agent("runs/a").load()["starts"] == 0


def test_a_step_can_terminate_the_children_that_it_forks(jobs):
    jobs.start("parse")
    with jobs.worker():
        assert durable.result("a", timeout=120) == "too slow"


def test_a_late_failure_during_the_shutdown_leaves_a_step_in_doubt(db, monkeypatch):
    draining, checked = Future(), threading.Event()
    record_late = Step._record_late
    monkeypatch.setattr(Step, "_record_late", lambda *args: (record_late(*args), checked.set()))

    def pay():
        draining.result(120)
        raise RuntimeError("the child process was terminated")

    order = durable.workflow(lambda run: run.step("pay", pay, once=True, timeout=0.01))
    order.start("a")
    with pytest.raises(Stopped), db.agent("runs/a").claim(ttl=60) as own:
        order._continue(own, lambda execution: setattr(execution, "draining", draining))
    draining.set_result(None)
    assert checked.wait(120)
    assert "nobody knows whether it happened" in str(durable.status("a"))


def traced(function):
    @functools.wraps(function)
    def wrapper(*args, **kwargs):
        return function(*args, **kwargs)

    return wrapper


@pytest.mark.parametrize("decorate", [lambda function: function, traced], ids=["plain", "wrapped"])
def test_an_old_worker_leaves_a_run_with_a_new_argument(db, caplog, decorate):
    old = durable.workflow(name="sale")(decorate(lambda run, number: "old"))
    new = durable.workflow(name="sale")(decorate(lambda run, number, coupon=None: "new"))
    with working(db, old):
        handle = new.start("a", 1, coupon="SPRING")
        until(lambda: "leaving run 'a' to workers with different code" in caplog.text)
        assert old.start("b", 2).result(timeout=120) == "old"
        assert (idle_in("a", "open").questions, db.agent("runs/a").show().head) == (
            {},
            aged.version(1),
        )
        with working(db, new):
            assert handle.result(timeout=120) == "new"
    assert caplog.text.count("to workers with different code") == 1


@dataclasses.dataclass
class Order:
    number: int


def test_an_old_worker_leaves_a_run_whose_argument_has_a_new_field(db, caplog, monkeypatch):
    sale = durable.workflow(name="sale")(lambda run, order: "ignored the coupon")
    sale.start("a", Order(1))
    agent = db.agent("runs/a")
    state = agent.load()
    state["input"][0]["coupon"] = "SPRING"
    agent.save(state, labels=agent.show().version.labels)
    with working(db, sale):
        until(
            lambda: (
                "leaving run 'a' to workers with different code" in caplog.text
                or durable.status("a").state != "open"
            )
        )
        assert durable.status("a").state == "open"
        monkeypatch.setattr(
            "hawserdb.durable._worker.worker.DECLINE", 2
        )  # no other worker takes the run, so the field was removed
        assert durable.result("a", timeout=120) == "ignored the coupon"
