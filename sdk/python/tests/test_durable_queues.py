# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""How workers take runs from the cluster's queues, and limits across workers."""

from __future__ import annotations

import collections
import contextlib
import datetime
import itertools
import pathlib
import re
import threading
import time

import aged
import pytest
from outside import working
from runs import advance, idle_in
from wait import until

from hawserdb import Busy, Hawser, HawserError, Invalid, Unavailable, durable
from hawserdb._tasks.calls import in_thread
from hawserdb._transport.http import Transport
from hawserdb._workers import queue as _queue
from hawserdb._workers.queue import Claimer
from hawserdb.durable._driver import suspension
from hawserdb.durable._runner.queued import LocalWorker
from hawserdb.durable._worker.capacity import Capacity, Job

SECOND = datetime.timedelta(seconds=1)


def total(db, count):
    return sum(queue[count] for queue in db.call("GET", "queues").json()["queues"])


class Gate:
    """A step that blocks until the end of a block, and records who has entered."""

    def __init__(self):
        self.entered, self._open = [], threading.Event()

    def __call__(self, name):
        self.entered.append(name)
        assert self._open.wait(120)

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self._open.set()


def test_a_worker_keeps_priorities_and_its_own_limit(db):
    gate = Gate()
    bulk, other, urgent = (
        durable.workflow(name=name, **options)(lambda run: run.step("work", gate, run.id))
        for name, options in [("bulk", {"limit": 2}), ("other", {}), ("urgent", {"priority": 1})]
    )
    runs = ["b1", "b2", "b3", "b4", "o1", "o2", "o3", "o4", "u1", "u2"]
    for run in runs:
        {"b": bulk, "o": other, "u": urgent}[run[0]].start(run)
    with working(db, bulk, other, urgent, threads=7):
        with gate:
            until(lambda: len(gate.entered) == 7)
            assert sorted(gate.entered) == ["b1", "b2", "o1", "o2", "o3", "u1", "u2"]
        for run in runs:
            durable.result(run, timeout=120)


def test_a_run_follows_at_once_when_a_workflow_is_below_its_limit_again(db, monkeypatch):
    monkeypatch.setattr(Claimer.claim, "__defaults__", ((), 60))
    single, idle = (
        durable.workflow(name="single", limit=1)(lambda run: run.id),
        durable.workflow(name="idle")(lambda run: None),
    )
    handles = [single.start(run) for run in "abcde"]
    with working(db, single, idle):
        assert [handle.result(timeout=50) for handle in handles] == list("abcde")


def test_queues_under_the_names_of_earlier_releases_are_listed_only_if_they_hold_runs(db):
    def workers():
        queues = db.call("GET", "queues", query={"prefix": "runs"}).json()["queues"]
        return {queue["topic"]: queue["waiting_workers"] for queue in queues}

    db.agent("runs/old").save(
        {}, labels={"run": "sleeping", "workflow": "shop:old", "wake": "4000000000"}
    )
    with working(
        db, *(durable.workflow(name=f"shop:{name}")(lambda run: None) for name in ("new", "old"))
    ):
        until(lambda: workers() == {"v4:shop:new": 1, "v4:shop:old": 1, "shop:old": 1})


def test_a_name_of_two_workflows_is_not_offered_while_the_first_is_full(db):
    first, second = (
        durable.workflow(name=name, limit=1)(lambda run: None)
        for name in ("shop:order", "bank:order")
    )
    capacity = Capacity(db, [first, second], 2, threading.Condition(), lambda: None)
    assert "order" in {topic.topic for topic in capacity.offer()[1]}
    assert capacity.add(Job("runs/a", first))
    assert {topic.topic for topic in capacity.offer()[1]} == {
        "bank:order",
        "v3:bank:order",
        "v4:bank:order",
    }


def test_a_message_does_not_wake_a_cancelled_run_that_waits_for_its_former_owner(db):
    @durable.workflow
    def chat(run):
        run.on_cancel("undo", int)
        return run.receive()

    advance(db, chat, "a")
    agent = db.agent("runs/a")
    with agent.claim() as own:  # a process has died during a step that asyncio had cancelled
        state = own.load()
        state["steps"]["slow"] = {"began": "1", "cancelled": 1}
        own.save(state, labels=agent.show().version.labels)
    durable.cancel("a")
    agent.send("hello")
    assert advance(db, chat, "a").state == "cancelling"
    assert (total(db, "due"), total(db, "sleeping")) == (0, 1)


def test_a_stopped_claim_call_takes_nothing(db):
    claimer = Claimer(db, "runs", 60)
    waiting = in_thread(claimer.claim, 1, [_queue.Topic("v3::job")], 60)
    until(lambda: total(db, "waiting_workers"))
    claimer.stop()
    assert waiting.result(30) == []
    until(lambda: not total(db, "waiting_workers"))
    assert durable.workflow(name="job")(lambda run: None).start("a").status().owner == ""


def test_an_outage_is_logged_once(db, monkeypatch, caplog):
    def refuse(*_, **__):
        raise Unavailable("no leader")

    monkeypatch.setattr(db, "call", refuse)
    monkeypatch.setattr(_queue, "PAUSE", 0)
    claimer = Claimer(db, "runs", 60)
    assert claimer.claim(1) == claimer.claim(1) == []
    assert caplog.text.count("no leader") == 1


def test_a_worker_starts_no_series_and_takes_no_locks_until_it_can_claim(db, monkeypatch):
    paths, call, has_space = [], db.call, threading.Event()

    def like_a_full_node(method, path, **options):
        if path == "queues/claim" and not has_space.is_set():
            paths.append(path)
            raise HawserError("the disk is full", code="storage_full")
        return call(method, path, **options)

    monkeypatch.setattr(db, "call", like_a_full_node)
    monkeypatch.setattr(_queue, "PAUSE", 0.1)
    tick = durable.workflow(name="tick")(lambda run, period: None)
    tick.every("tick", SECOND)
    with working(db, tick):
        until(lambda: len(paths) >= 5)
        assert not list(db.agents("runs"))
        assert not db.call("GET", "locks/runs/workflows/" + tick.full_name).json()["holders"]
        has_space.set()
        until(lambda: any(run.state == "done" for run in durable.list("tick", ended=True)))


def test_more_workers_make_no_more_calls(db, monkeypatch):
    calls, call = collections.Counter(), Transport.call
    job = durable.workflow(lambda run: [run.step(f"step {number}", int) for number in range(3)])

    def counted(self, method, path, **options):
        if self is not db._transport and path != "renew":  # renewals depend on time
            calls[method, path.partition("/")[0]] += 1
        return call(self, method, path, **options)

    def calls_with(workers):
        with contextlib.ExitStack() as stack:
            for _ in range(workers):
                stack.enter_context(working(Hawser(), job))
            until(
                lambda: (
                    len(
                        db.call("GET", "locks/runs/workflows/" + job._tagged_name).json()["holders"]
                    )
                    == workers
                )
            )
            until(lambda: total(db, "waiting_workers") >= workers)
            calls.clear()
            for number in range(10):
                job.start(f"{workers}/{number}", hawser=db).result(timeout=120)
            return calls.copy()

    monkeypatch.setattr(Transport, "call", counted)
    monkeypatch.setattr(Claimer.claim, "__defaults__", ((), 60))
    monkeypatch.setattr(
        durable._journal.claim, "BEGIN_WINDOW", 600
    )  # a slow step needs another save
    monkeypatch.setattr(durable._journal.journal, "SHORT_ATTEMPT", 600)
    one, many = calls_with(1), calls_with(4)
    assert one["PUT", "state"] + one["POST", "append"] == 40
    assert many.total() <= 1.1 * one.total()


def test_a_limit_holds_across_workers_and_workflows_and_delays_no_other_key(db):
    gate, limit = Gate(), durable.Limit(2, key=lambda tenant: tenant, name="model")
    first = durable.workflow(name="first", limit=limit)(
        lambda run, number, tenant: run.step("work", gate, tenant)
    )
    second = durable.workflow(name="second", limit=limit)(
        lambda run, *, tenant="busy": run.step("work", gate, tenant)
    )
    # A starter without the limit.
    unaware = durable.workflow(name="first")(lambda run, number, tenant: None)
    handles = [
        first.start("a", 1, "busy"),
        second.start("b"),
        second.start("c", tenant="busy"),
        unaware.start("d", 1, "busy"),
    ]
    handles += [unaware.start("e", 1, "busy"), first.start("f", 1, "quiet")]
    with working(db, first, second, threads=3), working(db, first, second, threads=3):
        with gate:
            until(lambda: total(db, "limited") == 3 and len(gate.entered) >= 3)
            assert sorted(gate.entered) == ["busy", "busy", "quiet"]
        for handle in handles:
            handle.result(timeout=120)


def test_a_limit_holds_after_an_answer_that_drops_the_labels(db):
    gate = Gate()
    job = durable.workflow(limit=durable.Limit(1))(
        lambda run: [run.ask("Go?"), run.step("work", gate, run.id)]
    )
    for run in "ab":
        advance(db, job, run)
        with db.agent(f"runs/{run}").claim() as own:  # as the answer of 0.2.0 does
            own.save(
                own.load() | {"questions": {"Go?": {"answer": 1}}},
                labels={"run": "open", "workflow": job._tagged_name},
            )
    with working(db, job):
        with gate:
            until(lambda: total(db, "limited") == 1 and gate.entered)
            assert len(gate.entered) == 1
        assert [durable.result(run, timeout=120) for run in "ab"] == [[1, None]] * 2


def test_a_rate_counts_starts_and_not_continuations(unrestored_db):
    job = durable.workflow(limit=durable.Limit(rate=1, per=datetime.timedelta(hours=1)))(
        lambda run: run.ask("Go?")
    )
    first, second = job.start("a"), job.start("b")
    with working(unrestored_db, job):
        idle_in("a", "waiting")
        first.answer("yes")
        assert first.result(timeout=120) == "yes"
        assert (second.status().state, total(unrestored_db, "limited")) == ("open", 1)


def test_workers_with_different_limits_do_not_pass_a_run_back_and_forth(db):
    old, new = (
        durable.workflow(name="job", limit=durable.Limit(1, name=name))(lambda run: 7)
        for name in ("old", "new")
    )
    with working(db, old), working(db, new):
        until(lambda: total(db, "waiting_workers") == 2)
        assert durable.workflow(name="job")(lambda run: 7).start("a").result(timeout=120) == 7
    assert db.agent("runs/a").show().head <= aged.version(5)  # each worker may save its limit once


def test_a_parent_in_run_gives_its_slot_to_its_descendants(db):
    @durable.workflow(limit=durable.Limit(1))
    def tree(run, depth):
        return (
            sum(child.result() for child in [run.spawn(tree, depth - 1) for _ in range(2)])
            if depth
            else 1
        )

    assert in_thread(tree.run, "a", 2).result(120) == 4


def test_the_retries_of_a_step_keep_a_short_interval(db):
    times = []

    def call():
        times.append(time.monotonic())
        if len(times) < 4:
            raise ConnectionError

    job = durable.workflow(limit=durable.Limit(rate=4))(
        lambda run: run.step("call", call, retries=5, pause=0)
    )
    began = time.monotonic()
    with working(db, job):
        job.start("a").result(timeout=120)
    assert times[-1] - began > 0.65  # the cluster's clock may be 10 % fast


def test_a_retry_by_prefix_skips_children_whose_failure_may_be_handled(db):
    child = durable.workflow(name="child")(lambda run: run.step("fail", int, "x"))

    @durable.workflow
    def parent(run, waits):
        started = run.spawn(child)
        if waits:
            with contextlib.suppress(durable.RunFailed):
                started.result()
        return started.id

    with working(db, parent, child):
        children = [
            parent.start(f"shop/{name}", name != "left").result(timeout=120)
            for name in ("left", "handled", "gone")
        ]
        for run in children:
            idle_in(run, "failed")
    with db.agent("runs/shop/gone").claim() as own:
        own.delete()
    assert durable.retry_all("shop") == children[:1]


def test_a_cancelled_run_shows_a_step_as_begun_only_while_a_process_is_in_it(db):
    gate = Gate()
    job = durable.workflow(lambda run: run.step("work", gate, run.id, once=True))
    with working(db, job), gate:
        job.start("alive")
        until(lambda: gate.entered)
        alive = db.agent("runs/alive")
        state, labels = alive.load(), alive.show().version.labels
        durable.cancel("alive")
        until(lambda: "interrupted" not in durable.status("alive").steps["work"])
        assert [run.id for run in durable.list(ended=True)] == ["alive"]
    db.agent("runs/killed").save(state, labels=labels)
    durable.cancel("killed")
    assert "interrupted" in durable.status("killed").steps["work"]


def test_a_short_sleep_gives_way_to_a_run_that_the_limit_holds_back(db, monkeypatch):
    monkeypatch.setattr(suspension, "LONG", 7200)
    job = durable.workflow(limit=durable.Limit(1))(lambda run, seconds: run.sleep(seconds))
    job.start("a", 3600)
    with working(db, job):
        job.start("b", 0).result(timeout=120)


@pytest.mark.parametrize(
    "options",
    [
        {},
        {"concurrency": 0},
        {"rate": 1.5},
        {"rate": 1, "per": 0},
        {"rate": 1, "key": "tenant"},
        {"rate": 1, "name": ""},
    ],
)
def test_mistakes_in_a_limit_are_refused(options):
    with pytest.raises(Invalid):
        durable.Limit(**options)


def test_keys_are_valid_labels_and_stay_distinct(db):
    job = durable.workflow(limit=durable.Limit(1, key=lambda value: value))(
        lambda run, key, other=0: None
    )
    keys = ["a", "a ", "ü" * 999, "ü" * 999 + "x", "\n", ("a", 1), 1, None]
    for number, key in enumerate(keys):
        job.start(str(number), key)
    assert len({agent.version.labels["hawser.limit"] for agent in db.agents("runs")}) == len(keys)
    with pytest.raises(Invalid, match="the limit key"):
        job.start("set", {1})


def test_a_series_is_due_in_the_cluster_until_a_worker_without_it_ends_it(db):
    periods = []
    tick, without = (
        durable.workflow(name="tick")(lambda run, period: periods.append(period)) for _ in range(2)
    )
    tick.every("tick", SECOND, catch_up=True)
    timer = db.agent("runs/.series/tick")
    with working(db, tick):
        until(lambda: periods)
        with contextlib.suppress(HawserError):  # a worker may own the timer at this moment
            timer.delete()
        until(lambda: len(periods) > 2)
    # 0.2.0 saves without a claim, and without labels.
    db.agent("runs/tick").save(db.agent("runs/tick").load(), overwrite=True)
    assert {later - earlier for earlier, later in itertools.pairwise(sorted(periods))} == {SECOND}
    until(lambda: total(db, "due"))
    with working(db, without):
        until(lambda: "hawser.finished" in timer.show().version.labels)


def test_a_run_is_not_taken_for_the_timer_of_a_series(db):
    job = durable.workflow(lambda run: run.id)
    job.start(".series/a")
    with working(db, job):
        assert durable.result(".series/a", timeout=120) == ".series/a"


def test_a_series_whose_limit_key_fails_does_not_end_the_maintenance(db, caplog):
    tick = durable.workflow(name="tick", limit=durable.Limit(1, key=lambda period: period.tenant))(
        lambda run, period: None
    )
    tick.every("tick", SECOND)
    db.agent("runs/tick").save({"started_until": "2020-01-01T00:00:00+00:00"})
    with working(db, tick):
        until(lambda: "cannot start the series 'tick'" in caplog.text, 20)
        assert db.call("GET", "locks/runs/workflows/" + tick._tagged_name).json()["holders"]


def test_a_series_continues_while_all_threads_are_busy(db):
    gate = Gate()
    tick = durable.workflow(lambda run, period: run.step("work", gate, run.id))
    tick.every("tick", SECOND)
    with working(db, tick, threads=1), gate:
        until(lambda: len(list(durable.list("tick"))) >= 3)


@pytest.mark.parametrize("page", ["queues.md", "child-runs.md"])
def test_the_samples_of_the_manual_run(db, page):
    blocks = re.findall(
        r"```python\n(.*?)```",
        (pathlib.Path(__file__).parents[3] / "docs" / page).read_text(),
        re.DOTALL,
    )
    exec("\n".join(blocks), {"__name__": "manual"})
    assert list(durable.list(ended=True))


def test_children_of_run_obey_an_integer_limit(db, monkeypatch):
    gate, refused, slot = Gate(), set(), LocalWorker.slot

    @contextlib.contextmanager
    def observed_slot(*args):
        try:
            with slot(*args):
                yield
        except Busy:
            refused.add(threading.get_ident())
            raise

    monkeypatch.setattr(LocalWorker, "slot", observed_slot)
    job = durable.workflow(name="job", limit=2)(lambda run, n: run.step("work", gate, n))
    parent = durable.workflow(name="parent")(
        lambda run: [child.result() for child in [run.spawn(job, n) for n in range(3)]]
    )
    with gate:
        result = in_thread(parent.run, "a")
        until(lambda: len(gate.entered) == 3 or (refused and len(gate.entered) == 2))
        assert len(gate.entered) == 2
    assert result.result(120) == [None] * 3


def test_a_child_of_run_frees_its_slot_while_it_waits_for_its_own_child(db):
    @durable.workflow(limit=1)
    def depth(run, left):
        return run.call(depth, left - 1) + 1 if left else 0

    assert depth.run("a", 2) == 2


def test_run_fails_if_its_token_cannot_apply_the_limit_of_a_child(db, monkeypatch):
    def deny(*_, **__):
        raise HawserError("the role write is missing", code="permission_denied")

    calls = []
    job = durable.workflow(name="job", limit=durable.Limit(1))(
        lambda run: run.step("work", calls.append, 1)
    )
    parent = durable.workflow(name="parent")(lambda run: run.call(job))
    with monkeypatch.context() as patches:
        patches.setattr(Claimer, "claim", deny)
        with pytest.raises(Invalid, match="cannot apply the limit of the child"):
            parent.run("a")
        assert calls == []
        job.run("b")  # only children wait for their limit
    parent.run("a")
    assert calls == [1, 1]


def test_a_run_whose_limit_key_fails_waits_for_a_correct_key(db):
    calls = []

    def deployed(key):
        @durable.workflow(name="job", limit=durable.Limit(1, key=key))
        def job(run, order):
            run.on_cancel("undo", calls.append, "undo")
            return run.ask("Go?")

        return job

    correct, wrong = deployed(lambda order: order["id"]), deployed(lambda order: order["tenant"])
    advance(db, correct, "cancelled", args=[{"id": 1}])
    durable.cancel("cancelled")
    correct.start("a", {"id": 2})
    with working(db, wrong):
        until(lambda: calls == ["undo"])
        until(lambda: "KeyError('tenant')" in str(db.call("GET", "agents/runs/a").json()))
        assert not durable.status("a").questions
    with working(db, correct):
        until(lambda: durable.status("a").questions)
