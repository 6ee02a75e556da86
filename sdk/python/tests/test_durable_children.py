# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Child runs."""

from __future__ import annotations

import asyncio
import concurrent.futures
import contextlib
import dataclasses
import datetime
import decimal

import pytest
from outside import working
from runs import advance, idle_in
from wait import until

from hawserdb import Agent, NotFound, Unavailable, durable
from hawserdb._base.errors import from_problem
from hawserdb.durable import control
from hawserdb.durable._driver import mailbox, steps
from hawserdb.durable._runner import resume
from hawserdb.durable.workflow import WorkflowFunction


@dataclasses.dataclass
class Price:
    amount: decimal.Decimal


@durable.workflow
def price(run, number):
    return Price(decimal.Decimal(number) / 10)


@durable.workflow
def listen(run, *_):
    return run.receive()


@durable.workflow
def caller(run):
    return run.call(listen)


@durable.workflow
def tree(run, depth):
    return run.receive() if depth == 0 else run.call(tree, depth - 1)


def children(parent):
    return [run.id for run in durable.list(parent, ended=True) if run.id != parent]


def states(prefix):
    return [run.state for run in durable.list(prefix, ended=True)]


@durable.workflow
def spawning(run):
    return [child.result() for child in [run.spawn(price, number) for number in (1, 1, 2)]]


@durable.workflow
def pooled(run):
    with concurrent.futures.ThreadPoolExecutor() as pool:
        return list(pool.map(lambda number: run.call(price, number), (1, 1, 2)))


@durable.workflow
async def gathering(run):
    first = await run.spawn(price, 1)
    return await asyncio.gather(first.result(), run.call(price, 1), run.call(price, number=2))


@pytest.mark.parametrize("parent", [spawning, pooled, gathering], ids=lambda parent: parent.name)
def test_children_start_in_parallel_and_once_and_keep_their_types(db, parent):
    status = advance(db, parent, "a")
    assert (status.state, status.wakes_at, states("a")) == (
        "sleeping",
        None,
        ["sleeping", "open", "open", "open"],
    )
    assert "waits for run 'a/price-" in str(status)
    expected = [Price(decimal.Decimal(amount)) for amount in ("0.1", "0.1", "0.2")]
    with working(db, parent, price, threads=1):
        assert durable.result("a", timeout=120) == expected
    assert len(children("a")) == 3
    assert parent.run("without a worker") == expected


def test_a_crash_after_the_start_of_a_child_starts_no_second_child(db, monkeypatch):
    create = WorkflowFunction._create

    def create_and_die(*args):
        create(*args)
        raise KeyboardInterrupt

    caller.start("a")
    with (
        monkeypatch.context() as patch,
        pytest.raises(KeyboardInterrupt),
        db.agent("runs/a").claim(ttl=60) as own,
    ):
        patch.setattr(WorkflowFunction, "_create", create_and_die)
        caller._continue(own)
    assert (advance(db, caller, "a").state, len(children("a"))) == ("sleeping", 1)


def test_a_retry_of_the_parent_continues_a_failed_child(db):
    errors, paid = [ValueError("no stock")], []

    def ship():
        if errors:
            raise errors.pop()

    @durable.workflow
    def order(run):
        run.step("pay", paid.append, 1)
        run.step("ship", ship)
        return "shipped"

    parent = durable.workflow(lambda run: run.call(order))
    with working(db, parent, order):
        with pytest.raises(
            durable.RunFailed, match=r"run 'a/order-\w+' has failed: ValueError: no stock"
        ):
            parent.start("a").result(timeout=120)
        durable.retry("a")
        assert (durable.result("a", timeout=120), paid, len(children("a"))) == ("shipped", [1], 1)


@pytest.mark.parametrize(("end", "error"), [("cancel", "was cancelled"), ("delete", "was deleted")])
def test_a_child_that_is_cancelled_or_deleted_fails_the_parent_and_a_retry_replaces_it(
    db, monkeypatch, end, error
):
    monkeypatch.setattr(mailbox, "MIN_POLL", 1.5 if end == "delete" else 3600)
    advance(db, caller, "a")
    [first] = children("a")
    durable.cancel(first) if end == "cancel" else db.agent(f"runs/{first}").delete()
    with working(db, caller, listen):
        with pytest.raises(durable.RunFailed, match=error):
            durable.result("a", timeout=120)
        durable.retry("a")
        until(lambda: set(children("a")) - {first})
        durable.send((set(children("a")) - {first}).pop(), 7)
        assert durable.result("a", timeout=120) == 7


def test_the_error_of_a_failed_descendant_has_the_advice_once(db):
    @durable.workflow
    def nested(run, depth):
        return run.call(nested, depth - 1) if depth else int("x")

    with working(db, nested), pytest.raises(durable.RunFailed, match="ValueError") as raised:
        nested.start("a", 2).result(timeout=120)
    assert str(raised.value).count(durable.RunFailed.advice) == 1


@pytest.mark.parametrize("end", ["finish", "delete"])
def test_retention_keeps_a_finished_child_until_its_parent_ends(db, end):
    @durable.workflow
    def slow(run):
        child = run.spawn(price, 1)
        run.ask("Continue?")
        return child.result()

    def start_scan(milliseconds):
        """Change the policy, which starts a retention scan.

        The scan deletes its runs in any order.
        """
        db.set_retention(
            "runs",
            keep_all=True,
            expire_finished_after=datetime.timedelta(milliseconds=milliseconds),
        )

    advance(db, slow, "a")
    price.run(children("a")[0], 1)
    for age in (1, 2):  # the second scan's deletion shows that the first scan has ended
        price.run(f"marker-{age}", 1)
        start_scan(age)
        until(lambda age=age: not states(f"marker-{age}"))
    assert states("a") == ["waiting", "done"]
    db.set_retention("runs", keep_all=True)
    if end == "finish":
        durable.answer("a", "yes")
        assert slow.run("a") == Price(decimal.Decimal("0.1"))
    else:
        db.agent("runs/a").delete()
    start_scan(1)
    until(lambda: not states("a"))


def test_a_child_ends_although_its_parent_is_deleted(db):
    advance(db, caller, "a")
    [child] = children("a")
    db.agent("runs/a").delete()
    durable.send(child, 7)
    assert advance(db, listen, child) == 7


def test_a_parent_with_a_full_inbox_gets_its_result_and_all_messages(db, monkeypatch, caplog):
    monkeypatch.setattr(mailbox, "MIN_POLL", 1.5)
    monkeypatch.setattr("hawserdb.durable._journal.journal.MAX_BUFFERED", 2)
    parent = durable.workflow(
        lambda run: [run.call(price, 1).amount, *(run.receive() for _ in range(5))]
    )
    save = Agent._save_encoded

    def refuse_notices(self, *args, **options):
        if options.get("messages") and options["messages"].send:
            raise from_problem(
                {"code": "overloaded", "retry": "backoff", "reason_code": "inbox_full"}
            )
        return save(self, *args, **options)

    monkeypatch.setattr(Agent, "_save_encoded", refuse_notices)
    advance(db, parent, "a")
    for number in range(5):
        durable.send("a", number, hawser=db)
    with working(db, parent, price):
        assert durable.result("a", timeout=120) == [decimal.Decimal("0.1"), 0, 1, 2, 3, 4]
    assert "cannot notify its parent" in caplog.text


def test_a_message_does_not_replay_a_parent_that_waits_for_a_child(db):
    calls = []
    parent = durable.workflow(lambda run: calls.append(1) or [run.call(listen), run.receive()])
    advance(db, parent, "a")
    durable.send("a", "early")
    with working(db, parent, listen):
        until(lambda: not db.agent("runs/a").receive(timeout=0))
        assert (idle_in("a", "sleeping").wakes_at, calls) == (None, [1])
        durable.send(children("a")[0], "child")
        assert durable.result("a", timeout=120) == ["child", "early"]
    assert db.agent("runs/a").receive(timeout=0) is None


def test_cancel_reaches_all_descendants_and_no_other_run(db):
    with working(db, tree):
        tree.start("a", 3)
        until(lambda: states("a") == ["sleeping"] * 4)
    listen.start("a/unrelated")
    db.agent("runs/a").fork("runs/fork")
    durable.cancel("fork")
    assert "cancelled" not in states("a")
    durable.cancel("a", reason="a mistake")
    assert states("a") == ["cancelled"] * 4 + ["open"]
    assert durable.status(children("a")[2]).reason == "run 'a' was cancelled: a mistake"


def test_a_worker_finishes_a_cancellation_whose_caller_has_died(db, monkeypatch):
    with working(db, tree):
        tree.start("a", 2)
        until(lambda: states("a") == ["sleeping"] * 3)
    with monkeypatch.context() as patch, pytest.raises(ZeroDivisionError):
        patch.setattr(control, "cancel_trees", lambda *_: 1 / 0)
        durable.cancel("a")
    assert states("a") == ["cancelled", "sleeping", "sleeping"]
    with working(db, tree):
        until(lambda: states("a") == ["cancelled"] * 3)


def test_a_child_that_starts_during_the_cancellation_runs_no_step(db, monkeypatch):
    made, create = [], WorkflowFunction._create
    child = durable.workflow(name="child")(lambda run: run.step("mail", made.append, 1))
    parent = durable.workflow(lambda run: run.call(child))
    monkeypatch.setattr(
        child, "_create", lambda *args: (durable.cancel("a"), create(child, *args))[1]
    )
    advance(db, parent, "a")
    with working(db, child):
        until(lambda: states("a") == ["cancelled"] * 2)
    assert made == []


def test_children_are_cancelled_before_the_cleanup_of_their_parent(db):
    seen = []

    @durable.workflow
    def booking(run):
        run.on_cancel("look", lambda: seen.extend([*states("a")[1:], run.call(price, 10).amount]))
        run.call(listen)

    advance(db, booking, "a")
    durable.cancel("a")
    with working(db, booking, price, threads=1):
        idle_in("a", "cancelled")
    assert seen == ["cancelled", 1]


def test_a_timeout_of_asyncio_cancels_the_child(db):
    @durable.workflow
    async def impatient(run):
        try:
            return await asyncio.wait_for(run.call(listen), 3600)
        except TimeoutError:
            return "too slow"

    assert advance(db, impatient, "a").wakes_at
    assert (advance(db, impatient, "a", days=1), states("a")) == ("too slow", ["done", "cancelled"])


def test_an_outage_at_the_end_of_a_run_leaves_no_abandoned_child(db, monkeypatch):
    outages, cancel_abandoned = [Unavailable("no leader")], resume.cancel_abandoned

    def unreliable(execution):
        if outages:
            raise outages.pop()
        cancel_abandoned(execution)

    @durable.workflow
    async def impatient(run):
        with contextlib.suppress(TimeoutError):
            await asyncio.wait_for(run.call(listen), 3600)

    assert advance(db, impatient, "a").wakes_at
    monkeypatch.setattr(steps, "cancel_abandoned", lambda *_: None)  # as if the run ends first
    monkeypatch.setattr(resume, "cancel_abandoned", unreliable)
    advance(db, impatient, "a", days=1)
    assert (outages, states("a")) == ([], ["done", "cancelled"])


def test_changed_arguments_of_a_waiting_call_ask_a_person(db):
    numbers = [1]
    parent = durable.workflow(lambda run: run.call(price, numbers[-1]).amount)
    advance(db, parent, "a")
    numbers.append(2)
    with working(db, parent, price):
        assert "was recorded with other arguments" in str(idle_in("a", "waiting"))
        durable.answer("a", "keep")
        assert durable.result("a", timeout=120) == decimal.Decimal("0.1")


def test_children_nest_beyond_the_length_of_a_name(db):
    @durable.workflow(name="x" * 60)
    def nest(run, depth):
        return depth and 1 + run.call(nest, depth - 1)

    assert nest.run("a" * 400, 4) == 4


@pytest.mark.parametrize("how", ["result", "pool", "call"])
def test_runs_that_wait_for_other_runs_inside_a_step_do_not_deadlock_a_worker(db, how):
    def in_pool(child):
        with concurrent.futures.ThreadPoolExecutor() as pool:
            return pool.submit(price.result, child).result()

    @durable.workflow(priority=1)
    def report(run):
        if how == "call":
            return run.step("tool", lambda: run.call(price, 10)).amount
        run.step("start", price.start, f"{run.id}/price", 10)
        return run.step(
            "wait", price.result if how == "result" else in_pool, f"{run.id}/price"
        ).amount

    handles = [report.start(f"report-{number}") for number in range(3)]
    with working(db, report, price, threads=1):
        assert [handle.result(timeout=120) for handle in handles] == [1] * 3


def test_mistakes_in_a_call_are_errors_of_the_parent(db):
    for call, error, message in [
        (lambda run: run.call(print), TypeError, "decorated with @durable.workflow"),
        (lambda run: run.call(price), TypeError, "does not accept the arguments of a child run"),
        (lambda run: run.call(price, object()), ValueError, "the input"),
    ]:
        with pytest.raises(error, match=message):
            durable.workflow(call).run(message)
    with pytest.raises(NotFound):
        durable.send("nobody", 1)
