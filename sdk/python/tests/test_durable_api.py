# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Decorated steps, handles, awaitable forms, answers, final errors, and commands for many runs."""

from __future__ import annotations

import ast
import asyncio
import concurrent.futures
import dataclasses
import inspect
import pathlib
import re
import threading
import time

import pytest
from http_errors import http_error
from outside import command, output, working
from runs import advance, idle_in
from wait import until

from hawserdb import AsyncHawser, Invalid, NotDone, durable
from hawserdb._adapters.context import TrackedStep
from hawserdb._tasks.calls import in_thread
from hawserdb.durable import control
from hawserdb.durable._driver import replay

calls = []


@pytest.fixture(autouse=True)
def no_calls():
    calls.clear()


@pytest.fixture
def impatient(monkeypatch):
    """Make a replay notice at once that a recorded step is missing."""
    monkeypatch.setattr(replay, "GRACE", 0)
    monkeypatch.setattr(replay, "MAX_LEAD", 0)


@durable.step(retries=3, pause=0)
async def search(topic, *, limit=5, timeout=None):
    calls.append(topic)
    return [f"{topic} {len(calls)}", limit, timeout]


@durable.step
def fetch(page, key=""):
    calls.append(page)
    return page + key


def test_a_decorated_step_is_an_ordinary_function_outside_a_run():
    assert asyncio.run(search("ropes", limit=1)) == ["ropes 1", 1, None]
    assert [fetch("a"), fetch("a")] == ["a", "a"]
    assert calls == ["ropes", "a", "a"]
    assert [*inspect.signature(search).parameters] == ["topic", "limit", "timeout"]


def test_identical_parallel_calls_are_recorded_each_and_replayed_in_their_places(db):
    seen = []

    @durable.workflow
    async def research(run):
        seen.append(
            await asyncio.gather(
                *(search("ropes", limit=3, timeout="mine") for _ in range(4)), search(topic="knots")
            )
        )
        return await run.ask("Publish?")

    advance(db, research, "a")
    durable.answer("a", "yes")
    assert advance(db, research, "a") == "yes"
    assert (len(calls), seen[0], seen[0][0][1:]) == (5, seen[1], [3, "mine"])
    assert len({hits[0] for hits in seen[0]}) == 5


def test_decorated_steps_in_a_thread_pool_are_recorded(db):
    @durable.workflow
    def crawl(run):
        with concurrent.futures.ThreadPoolExecutor(3) as pool:
            return [[*pool.map(fetch, "abab")], run.ask("More?")]

    advance(db, crawl, "a")
    durable.answer("a", "no")
    assert (advance(db, crawl, "a"), sorted(calls)) == ([[*"abab"], "no"], [*"aabb"])


@pytest.mark.usefixtures("impatient")
@pytest.mark.parametrize(
    ("answer", "result", "made"), [("keep", ["a", "b"], "ab"), ("again", ["c", "b"], "abc")]
)
def test_changed_arguments_of_a_decorated_step_ask_a_person(db, answer, result, made):
    first = ["a"]

    @durable.workflow
    def crawl(run):
        pages = [fetch(first[0]), fetch(page="b") if first == ["a"] else fetch("b")]
        run.ask("More?")
        return pages

    advance(db, crawl, "a")
    durable.answer("a", "no")
    first[0] = "c"
    assert [*advance(db, crawl, "a").questions] == [
        "Step 'fetch' was recorded with other arguments. Keep its result, or run it again?"
    ]
    assert calls == ["a", "b"]
    durable.answer("a", answer)
    assert (advance(db, crawl, "a"), calls) == (result, [*made])


@pytest.mark.usefixtures("impatient")
def test_an_inserted_call_does_not_make_the_recorded_calls_run_again(db):
    pages = ["a", "b"]

    @durable.workflow
    def crawl(run):
        return [[fetch(page) for page in pages], run.ask("More?")]

    advance(db, crawl, "a")
    pages.insert(0, "new")
    advance(db, crawl, "a")
    durable.answer("a", "again", question="Step")
    assert [*advance(db, crawl, "a").questions] == ["More?"]
    durable.answer("a", "no")
    assert (advance(db, crawl, "a"), calls) == ([pages, "no"], ["a", "b", "new"])


class Account:
    def __init__(self, owner):
        self.owner, self.lock = owner, threading.Lock()

    @durable.step
    def charge(self):
        return self.owner


@pytest.mark.usefixtures("impatient")
def test_calls_on_ordinary_objects_and_of_closures_keep_their_results_in_another_order(db):
    owners = ["ann", "bob"]

    def tool(owner):
        return durable.step(lambda: owner)

    @durable.workflow
    def bill(run):
        charged = {owner: [Account(owner).charge(), tool(owner)()] for owner in owners}
        run.ask("Send?")
        return charged

    advance(db, bill, "a")
    durable.answer("a", "yes")
    owners.reverse()
    assert advance(db, bill, "a") == {"ann": ["ann", "ann"], "bob": ["bob", "bob"]}


def test_a_blocking_step_does_not_wait_for_a_branch_that_it_blocks(db):
    errors = [ValueError("no page")]

    @durable.step
    def parse():
        if errors:
            raise errors.pop()

    @durable.workflow
    async def both(run):
        async def branch():
            return parse()

        return await asyncio.gather(search("ropes"), branch())

    with pytest.raises(ValueError, match="no page"):
        advance(db, both, "a")
    durable.retry("a")
    assert in_thread(advance, db, both, "a").result(120) == [["ropes 1", 5, None], None]


def test_a_task_that_outlives_its_step_calls_ordinary_functions(db):
    tasks, may_call = [], asyncio.Event()

    async def in_background():
        await may_call.wait()
        return await search("ropes")

    async def connect():
        tasks.append(asyncio.ensure_future(in_background()))

    @durable.workflow
    async def job(run):
        if run.id == "first":
            return await run.step("connect", connect)
        may_call.set()
        return await tasks[0]

    assert [job.run("first"), job.run("second")] == [None, ["ropes 1", 5, None]]


def test_a_new_field_with_a_default_does_not_stop_a_run(db):
    classes = [dataclasses.make_dataclass("Order", ["number"])]

    @durable.workflow
    def order(run):
        run.step("pay", lambda order: calls.append("pay"), order=classes[-1](17))
        durable.step(name="ship")(lambda order: calls.append("ship"))(classes[-1](17))
        return run.ask("Done?")

    advance(db, order, "a")
    durable.answer("a", "yes")
    classes.append(dataclasses.make_dataclass("Order", ["number", ("note", str, "")]))
    assert (advance(db, order, "a"), calls) == ("yes", ["pay", "ship"])


def test_a_step_gets_the_keywords_that_run_step_does_not_own(db):
    model = ["small"]

    @durable.workflow
    def chat(run):
        return [
            run.step(
                "ask", lambda model, client: model, model=model[0], client=object(), retries=1
            ),
            run.ask("Good?"),
        ]

    assert [*advance(db, chat, "b").questions] == ["Good?"]
    durable.answer("b", "yes")
    model[0] = "large"
    assert "other arguments" in next(iter(advance(db, chat, "b").questions))


def test_a_step_can_return_the_handle_of_another_run(db):
    child = durable.workflow(name="child")(lambda run, number: number + 1)

    @durable.workflow
    def parent(run):
        return run.step("start", child.start, "child", 1).result(timeout=120)

    with working(db, parent, child):
        assert parent.start("parent").result(timeout=120) == 2


def test_awaitable_forms_leave_the_loop_free(db):
    @durable.workflow
    async def research(run, topic):
        hits = await search(topic, limit=3)
        return hits if await run.ask("Publish?", choices=["yes", "no"]) == "yes" else []

    async def application():
        async with AsyncHawser() as client:
            handle = await research.start_async("research-7", "ropes", hawser=client)
            abandoned, result = (
                asyncio.ensure_future(handle.result()),
                asyncio.ensure_future(handle.result()),
            )
            while not (await handle.status()).questions:
                await asyncio.sleep(0.02)
            abandoned.cancel()
            assert [run.id async for run in durable.list_async()] == ["research-7"]
            await handle.answer("yes")
            return await result

    with working(db, research):
        assert asyncio.run(application()) == ["ropes 1", 3, None]


def test_run_async_uses_the_callers_loop_and_leaves_the_run_when_cancelled(db):
    @durable.workflow
    async def where(run):
        loop = await run.step("loop", asyncio.sleep, 0, id(asyncio.get_running_loop()))
        return [loop, await run.ask("Continue?")]

    async def application():
        waiting = asyncio.ensure_future(where.run_async("a"))
        await asyncio.to_thread(until, lambda: [run.state for run in durable.list()] == ["waiting"])
        waiting.cancel()
        await durable.answer_async("a", "yes")
        assert await where.run_async("a") == [id(asyncio.get_running_loop()), "yes"]

    asyncio.run(application())


def test_every_blocking_call_has_an_awaitable_form_with_the_same_parameters():
    def parameters(function):
        return [
            (p.name, p.kind, p.default) for p in inspect.signature(function).parameters.values()
        ]

    def methods(kind):
        return {
            name: member
            for name, member in inspect.getmembers(kind, inspect.isfunction)
            if not name.startswith("_")
        }

    functions = {name: getattr(durable, name) for name in durable.__all__ if name.islower()}
    for found, without_io in [
        (functions, {"step", "workflow"}),
        (methods(durable.WorkflowFunction), {"every", "with_tags"}),
    ]:
        blocking = {name for name in found if not name.endswith("_async")} - without_io
        assert found.keys() - without_io == blocking | {name + "_async" for name in blocking}
        for name in blocking:
            awaitable = found[name + "_async"]
            assert inspect.iscoroutinefunction(awaitable) or inspect.isasyncgenfunction(
                awaitable
            ), name
            assert parameters(awaitable) == parameters(found[name]), name
    for blocking, awaitable in [
        (durable.Run, durable.AsyncRun),
        (durable.RunHandle, durable.AsyncRunHandle),
    ]:
        assert {name: parameters(f) for name, f in methods(blocking).items()} == {
            name: parameters(f) for name, f in methods(awaitable).items()
        }


def test_a_duplicate_answer_is_refused_while_the_run_asks_nothing(db):
    began, may_end = threading.Event(), threading.Event()

    @durable.workflow
    def support(run):
        run.ask("Refund?")
        run.step("refund", lambda: began.set() or may_end.wait(120))
        return run.ask("Delete the account?")

    with working(db, support):
        support.start("a")
        idle_in("a", "waiting")
        durable.answer("a", "yes")
        try:
            assert began.wait(120)
            with pytest.raises(Invalid, match="has no open questions"):
                durable.answer("a", "yes")
        finally:
            may_end.set()
        assert [*idle_in("a", "waiting").questions] == ["Delete the account?"]


def test_an_answer_that_names_an_answered_question_does_not_reach_its_repeat(db):
    loop = durable.workflow(lambda run: [run.ask("Pay?"), run.ask("Pay?")])
    advance(db, loop, "a")
    durable.answer("a", "yes", question="Pay?")
    advance(db, loop, "a")
    with pytest.raises(Invalid, match=r"is already answered; open questions: Pay\? #2"):
        durable.answer("a", "yes", question="Pay?")


def test_a_slow_answer_does_not_reach_a_later_question_with_the_same_text(db, monkeypatch):
    @durable.workflow
    def broken(run):
        raise ValueError

    def fail():
        with pytest.raises(ValueError, match=r"^$"):
            advance(db, broken, "a")

    def choose_and_stall(*args):
        monkeypatch.setattr(control, "_choose", choose)
        question = choose(*args)
        durable.answer("a", "again")
        fail()
        return question

    fail()
    choose = control._choose
    monkeypatch.setattr(control, "_choose", choose_and_stall)
    with pytest.raises(Invalid, match="no longer asks"):
        durable.answer("a", "again")


class Declined(ConnectionError):
    transient = False


def caused_by(cause):
    error = RuntimeError("wrapped")
    error.__cause__ = cause
    return error


@pytest.mark.parametrize("retries", [None, 3])
@pytest.mark.parametrize("error", [NotDone("no"), Declined(), caused_by(NotDone())], ids=repr)
def test_a_final_error_is_not_retried(db, error, retries):
    def charge():
        calls.append("charge")
        raise error

    with pytest.raises(type(error)):
        advance(
            db,
            durable.workflow(lambda run: run.step("charge", charge, retries=retries, pause=0)),
            "a",
        )
    assert calls == ["charge"]


def test_a_retry_waits_as_long_as_the_service_asks(db):
    def ask():
        raise http_error(429, "900")

    before = time.time()
    status = advance(db, durable.workflow(lambda run: run.step("ask", ask)), "a")
    assert status.state == "sleeping"
    assert before + 900 <= status.wakes_at.timestamp() + 1 <= time.time() + 901


def test_commands_for_all_runs_below_a_prefix(db):
    is_down = [True]

    @durable.workflow
    def mail(run, asks):
        if asks:
            return run.ask("The run has failed: no, it has not. Send it?")
        return run.step("send", lambda: 1 / (not is_down[0]))

    with working(db, mail):
        for run in ("mail/1", "mail/2", "mail/asks", "mailbox"):
            mail.start(run, run.endswith("asks"))
        until(
            lambda: (
                [run.state for run in durable.list()].count("failed") == 3
                and durable.status("mail/asks").questions
            )
        )
        assert [
            line.split("\t")[::2]
            for line in output(command("list", "mail", "--state", "failed")).splitlines()[::2]
        ] == [
            ["mail/1", "failed"],
            ["mail/2", "failed"],
        ]
        is_down[0] = False
        assert output(command("retry", "--prefix", "mail")) == "mail/1\nmail/2\n"
        assert [mail.result(run, timeout=120) for run in ("mail/1", "mail/2")] == [1, 1]
    with pytest.raises(Invalid, match="has not failed"):
        durable.retry("mail/asks")
    with pytest.raises(Invalid, match="would cancel every run"):
        durable.cancel_all("/")
    assert output(command("cancel", "--prefix", "mail")) == "mail/asks\n"
    assert [(run.id, run.state) for run in durable.list()] == [("mailbox", "failed")]


def test_a_run_of_a_later_format_is_not_changed(db):
    job = durable.workflow(lambda run: run.ask("Ship?"))
    advance(db, job, "a")
    with db.agent("runs/a").claim() as own:
        head = own.save({**own.load(), "format": 99}, labels=own.show().version.labels).number
    for change in (
        lambda: durable.answer("a", "yes"),
        lambda: durable.cancel("a"),
        in_thread(job.run, "a").result,
    ):
        with pytest.raises(Invalid, match="upgrade hawserdb"):
            change()
    assert db.agent("runs/a").show().head == head


def test_the_guide_runs(db, capsys):
    guide = (pathlib.Path(__file__).parents[3] / "docs/reference/durable.md").read_text()
    decorated, cleanup, *_ = re.findall(r"```python\n(.*?)```", guide, re.DOTALL)
    definitions, application = decorated.split("handle = ")
    names = {
        "durable": durable,
        "__name__": "guide",
        "reserve": lambda: "room 7",
        "release": calls.append,
    }
    exec(definitions + cleanup, names)
    with working(db, names["research"], names["booking"]):
        code = compile("handle = " + application, "guide", "exec", ast.PyCF_ALLOW_TOP_LEVEL_AWAIT)
        ended = in_thread(asyncio.run, eval(code, names))
        booking = names["booking"].start("booking")
        until(lambda: [run.state for run in durable.list()] == ["waiting"] * 2)
        durable.answer("research-7", "yes")
        booking.cancel()
        ended.result(120)
        idle_in("booking", "cancelled")
    assert (capsys.readouterr().out, calls) == (f"{['facts about ropes'] * 3}\n", ["room 7"])


def test_a_retry_keeps_a_change_to_the_context_that_the_failed_step_had_recorded_for_another(db):
    errors = [ValueError("no stock")]

    @durable.workflow
    def order(run):
        context, changed, failed = {"price": 100}, threading.Event(), threading.Event()

        def reserve():
            if errors and changed.wait(120):
                raise errors.pop()

        def discount():
            context["price"] = 60
            changed.set()
            failed.wait(120)

        with concurrent.futures.ThreadPoolExecutor() as pool:
            steps = [
                pool.submit(TrackedStep(run, f.__name__, context=context).call, f.__name__, f, ())
                for f in (reserve, discount)
            ]
            steps[0].add_done_callback(lambda _: failed.set())
        return [step.result() for step in steps] and context

    with pytest.raises(ValueError, match="no stock"):
        advance(db, order, "a")
    durable.retry("a")
    assert advance(db, order, "a") == {"price": 60}
