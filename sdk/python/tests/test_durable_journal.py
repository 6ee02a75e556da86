# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""How the steps of a run are stored.

The tests cover the bytes and the saves that each step costs, and what a save may leave out.
"""

import asyncio
import hashlib
import itertools
import json
import random
import subprocess
import time

import pytest
from runs import advance
from wait import until

from hawserdb import Agent, Hawser, OutcomeUnknown, durable, testing
from hawserdb.dev import binary
from hawserdb.durable._journal import appends, claim, journal
from hawserdb.durable._journal.appends import Document
from hawserdb.durable._journal.records import POSITIONS, RecordTable
from hawserdb.durable.run import Stopped


@pytest.fixture
def sent(monkeypatch):
    """The route and the size of each request that saves a state."""
    call, requests = Hawser.call, []

    def record(self, method, path, **options):
        route = path.partition("/")[0]
        if method != "GET" and route in ("state", "append", "save-all"):
            requests.append((route, len(options["body"])))
        return call(self, method, path, **options)

    monkeypatch.setattr(Hawser, "call", record)
    return requests


@pytest.fixture
def always_fresh(monkeypatch):
    """Make the number of saves independent of the machine's load."""
    monkeypatch.setattr(claim, "BEGIN_WINDOW", 3600)
    monkeypatch.setattr(journal, "SHORT_ATTEMPT", 3600)


def page(number):
    return random.Random(number).randbytes(500).hex()


def stored_steps(db, run):
    return db.agent(f"runs/{run}").load()["steps"]


@pytest.mark.parametrize("may_reorder", [True, False])
def test_the_document_always_holds_the_records_and_their_order(may_reorder):
    rng, model, first = random.Random(1), {}, b'{"input":0}'
    records, document, previous = RecordTable({}, (), may_reorder=may_reorder), Document(), b""
    kinds = [
        {},
        {"began": "a"},
        {"result": ["ü\ud800"]},
        {"result": 1, "unseen": True},
        {"error": {}, "in": "1"},
        {"cancelled": 1},
    ]
    for number in range(600):
        key, is_last = str(rng.randrange(number // 10 + 1)), rng.random() < 0.5
        if rng.random() < 0.1 and key in model:
            records.move_to_end([key])
            model[key] = model.pop(key)
        else:
            records.put(key, record := rng.choice(kinds), last=is_last)
            if is_last:
                model.pop(key, None)
            model[key] = record
        if rng.random() < 0.5:
            continue
        records.write(document, first, rng.choice([b"{}", b'{"starts":1}']))
        first, data = b'{"input":%d}' % number if rng.random() < 0.05 else None, document.read()
        assert (document.size, document.digest()) == (len(data), hashlib.sha256(data).digest())
        assert previous[: document.unchanged] + document.read(document.unchanged) == data
        previous, document.unchanged = data, document.size
        state = json.loads(data)
        assert may_reorder or POSITIONS not in state
        loaded = RecordTable(state["steps"], state.get(POSITIONS, ()), may_reorder=may_reorder)
        assert [*loaded.all().items()] == [*records.all().items()] == [*model.items()]
        if first:  # a new owner continues with records that it has not encoded yet
            records, document, previous = loaded, Document(), b""


@pytest.mark.parametrize(
    ("size", "count"), [(100, 50_000), (2000, 40_000), (300_000, 500), (5 << 20, 40)]
)
def test_merging_keeps_the_chain_short_and_sends_each_byte_a_few_times(size, count):
    appender, total = appends.Appender(), 0
    chain = appender._chain
    chain.append(appends._Link(0, 0, "", appends.FINAL))
    for number in range(1, count):
        chain[-1].shared = chain[-1].size
        base, keep, level = appender._choose_base(number * size)
        assert (keep, base < 64, number * size - keep <= appends.MAX_TAIL) == (
            chain[base].size,
            True,
            True,
        )
        chain[base + 1 :] = [appends._Link(number, number * size, "", level)]
        total += number * size - keep
    assert total <= 5 * size * count


def test_a_step_of_a_long_run_sends_only_its_own_bytes(db, sent):
    @durable.workflow
    def crawl(run, text):
        for number in range(150):
            run.step(f"outer {number}", lambda number=number: len(run.step("inner", page, number)))

    crawl.run("a", "x" * 100_000, ttl=60)
    later = sent[2:]
    assert {route for route, _ in later} == {"append"}
    assert sorted(size for _, size in later)[len(later) * 9 // 10] < 2000
    assert sum(size for _, size in later) < 5 * 150 * 1500
    steps = stored_steps(db, "a")
    assert [steps[f"outer {number} / inner"]["result"] for number in range(150)] == [
        *map(page, range(150))
    ]


def test_parallel_steps_do_not_send_the_results_of_others_again(db, sent):
    @durable.workflow
    async def crawl(run):
        turns = [asyncio.Event() for _ in range(31)]

        async def fetch(number):
            await turns[number].wait()
            return page(number) * 20

        async def branch(number):
            await run.step(f"page {number}", fetch, number)
            turns[number + 1].set()

        turns[0].set()
        await asyncio.gather(*map(branch, range(30)))

    crawl.run("a", ttl=60)
    assert sum(size for _, size in sent) < 4 * 30 * 20_000


def test_fired_timers_do_not_accumulate_in_every_save(db, sent):
    seen = []

    @durable.workflow
    async def poll(run):
        for number in range(60):
            await asyncio.sleep(0.001)
            await run.step(f"poll {number}", int)
        seen.append(
            run.sync._execution.timers._past.keys()
            | run.sync._execution.journal.about["timers"].keys()
        )
        await run.ask("Continue?")

    advance(db, poll, "a")
    assert len(db.agent("runs/a").load()["timers"]) <= 17
    advance(db, poll, "a")
    assert [len(names) for names in seen] == [60, 60]
    assert len(db.agent("runs/a").load()["timers"]) <= 17


def crawler(calls, count, between=lambda _: None):
    def fetch(number):
        calls.append(number)
        return page(number)

    @durable.workflow(name="crawl")
    def crawl(run):
        pages = []
        for number in range(count):
            pages.append(run.step(f"page {number}", fetch, number))
            between(number)
        run.ask("Publish?")
        return pages == [*map(page, range(count))]

    return crawl


def test_forks_rollbacks_and_backups_contain_the_whole_run(db, hawser, tmp_path):
    calls = []
    crawl, agent = crawler(calls, 50), db.agent("runs/a")
    advance(db, crawl, "a")
    middle = next(
        v.number for v in agent.versions() if "page 40" not in agent.load(version=v.number)["steps"]
    )
    agent.fork("runs/fork", version=middle)

    def snapshot(*words):
        return subprocess.run(
            [binary(), "snapshot", *words], check=True, timeout=120, stdout=subprocess.PIPE
        ).stdout

    archive = str(tmp_path / "archive")
    endpoint = f"127.0.0.1:{int(hawser.url.rpartition(':')[2]) - testing.PORTS}"
    snapshot("save", "--endpoints", endpoint, "--namespace", db.namespace, archive)
    snapshot("verify", archive)
    assert snapshot(
        "extract", "--namespace", db.namespace, "-f", "-", archive, "runs/a"
    ) == agent.load(as_=bytes)
    with agent.claim() as own:
        own.rollback(middle)
    advance(db, crawl, "a")
    with agent.claim() as own:
        own.delete(purge=True)
    advance(db, crawl, "fork")
    durable.answer("fork", "yes")
    assert advance(db, crawl, "fork") is True
    assert calls == [*range(50), *range(40, 50), *range(40, 50)]


def test_a_run_continues_while_its_old_versions_are_removed(db):
    calls, agent = [], db.agent("runs/a")

    def remove_old_versions(number):
        if number % 10 == 9 and len(calls) == number + 1:
            agent.remove(*sorted(version.number for version in agent.versions())[:-1])

    crawl = crawler(calls, 90, remove_old_versions)
    advance(db, crawl, "a")
    durable.answer("a", "yes")
    assert (advance(db, crawl, "a"), calls) == (True, [*range(90)])


@pytest.mark.parametrize("fault", ["lost request", "lost response"])
def test_a_run_survives_appends_that_fail(db, monkeypatch, fault):
    write, counter, calls = Agent._write, itertools.count(1), []

    def faulty(self, *args, **options):
        if options.get("path") != "append/" or next(counter) % 7:
            return write(self, *args, **options)
        if fault == "lost response":
            write(self, *args, **options)
        raise OutcomeUnknown("no response")

    monkeypatch.setattr(Agent, "_write", faulty)
    crawl = crawler(calls, 20)
    advance(db, crawl, "a")
    durable.answer("a", "yes")
    assert (advance(db, crawl, "a"), calls) == (True, [*range(20)])
    assert next(counter) > 7


def test_a_short_step_costs_one_save(db, always_fresh):
    @durable.workflow
    def plain(run, count):
        for number in range(count):
            run.step(f"step {number}", int)

    @durable.workflow
    async def awaited(run, count):
        for number in range(count):
            await run.step(f"step {number}", int)

    for workflow in (plain, awaited):
        for count in (1, 11):
            workflow.run(f"{workflow.name}-{count}", count, ttl=60)
        short, long = (
            db.agent(f"runs/{workflow.name}-{count}").show().version.number for count in (1, 11)
        )
        assert long - short == 10


def test_outcomes_and_the_begins_that_matter_are_saved_first(db, always_fresh):
    def is_begun(run, key):
        return "began" in stored_steps(db, run.id).get(key, {})

    @durable.workflow
    def order(run):
        run.step("first", int)
        found = [
            run.step("plain", is_begun, run, "plain"),
            "result" in stored_steps(db, run.id)["plain"],
        ]
        return [*found, run.step("once", is_begun, run, "once", once=True)]

    @durable.workflow
    def with_cleanup(run):
        run.on_cancel("undo", int)
        run.step("first", int)
        return run.step("plain", is_begun, run, "plain")

    assert order.run("a", ttl=60) == [False, True, True]
    assert with_cleanup.run("b", ttl=60) is True

    crashed = durable.workflow(lambda run: run.step("first", is_begun, run, "first"))
    crashed.start("c")
    with db.agent("runs/c").claim() as own:  # the state after a process has died in the run
        state = own.load()
        own.save(state | {"starts": 1}, labels=own.show().version.labels)
    assert crashed.run("c", ttl=60) is True


def test_the_status_shows_a_slow_step_that_began_without_a_save(db, monkeypatch):
    monkeypatch.setattr(claim, "BEGIN_WINDOW", 3600)

    @durable.workflow
    def order(run):
        run.step("first", int)
        run.step("slow", until, lambda: "slow" in durable.status("a").steps)

    order.run("a", ttl=60)


def test_no_step_begins_after_cancel_has_returned(db, monkeypatch, always_fresh):
    # The monitor must not stop the run first.
    monkeypatch.setattr(claim.Claim, "confirm", lambda _: None)
    calls = []

    @durable.workflow
    def order(run):
        run.step("first", int)
        durable.cancel("shop/a")
        run.step("second", calls.append, "second")

    order.start("shop/a")
    with pytest.raises(Stopped), db.agent("runs/shop/a").claim(ttl=3) as own:
        order._continue(own, lambda _: None)
    assert (calls, durable.status("shop/a").state) == ([], "cancelled")


def test_a_step_that_began_without_a_save_is_recorded_after_a_cancel(db, monkeypatch, always_fresh):
    @durable.workflow
    def order(run):
        run.step("first", int)
        run.step("second", lambda: durable.cancel("a") or "finished")

    order.start("a")
    with pytest.raises(Stopped), db.agent("runs/a").claim(ttl=3) as own:
        order._continue(own, lambda _: None)
    assert (stored_steps(db, "a")["second"]["result"], durable.status("a").state) == (
        "finished",
        "cancelled",
    )


def test_a_slow_response_does_not_extend_the_window(db, monkeypatch):
    save = appends.Appender.save

    def slow(*args):
        save(*args)
        time.sleep(claim.BEGIN_WINDOW)

    monkeypatch.setattr(appends.Appender, "save", slow)
    order = durable.workflow(
        lambda run: [run.step(key, lambda key=key: key in stored_steps(db, "a")) for key in "xy"]
    )
    assert order.run("a", ttl=60) == [True, True]
