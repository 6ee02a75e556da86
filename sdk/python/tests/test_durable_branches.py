# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Parallel branches that make equal calls get their own results in a replay, or the run asks."""

import asyncio
import contextlib
import contextvars
import re
import threading

import pytest
from test_durable_rules import WAIT, calls, program

from hawserdb import durable
from hawserdb.testing import plugin

__all__ = ["kit", "program"]

kit = plugin.hawser

# In the first execution the orders arrive as a, b, c. In each later one they arrive as c, b, a.
TOP = """
import contextvars, inspect, threading, uuid
from concurrent.futures import ThreadPoolExecutor
from hawserdb.durable.run import Stopped
from test_durable_rules import calls

as_completed = completed = inspect.unwrap(asyncio.as_completed)  # as after an import that precedes the first decorator
ARRIVALS = 'abc'

@durable.step
def new_key():
    return uuid.uuid4().hex

@durable.step
async def async_key():
    return uuid.uuid4().hex

@durable.step
def charge(order, key):
    return note(order) + key

def billing(run):
    arrivals = ARRIVALS[::-1] if calls else ARRIVALS
    turns = {order: threading.Event() for order in [*arrivals, None]}
    turns[arrivals[0]].set()
    following = dict(zip(arrivals, [*arrivals[1:], None]))

    def in_thread(order):
        turns[order].wait(120)
        try:
            key = new_key()
        finally:
            turns[following[order]].set()
        return charge(order, key)

    async def in_task(order):
        for _ in range(5 * arrivals.index(order)):
            await asyncio.sleep(0)
        key = await async_key()
        return await run.step(f'charge {order}', note, order + key)

    return in_thread, in_task

def in_pool(function):
    with ThreadPoolExecutor(3) as pool:
        return [*pool.map(function, 'abc')]

def in_threads(function):
    found = {}
    def target(order):
        try:
            found[order] = function(order)
        except Stopped:
            pass
    threads = [threading.Thread(target=contextvars.copy_context().run, args=(target, order)) for order in 'abc']
    [thread.start() for thread in threads], [thread.join() for thread in threads]
    return sorted(found.values())

async def in_group(function):
    async with asyncio.TaskGroup() as group:
        tasks = [group.create_task(function(order)) for order in 'abc']
    return [task.result() for task in tasks]
"""  # noqa: E501
BEGIN = "in_thread, in_task = billing(run)"
GATHER = "await asyncio.gather(*map(in_task, 'abc'))"


def begin(program, expression, *, top=TOP):
    """Run a workflow until it sleeps.

    Its result will list the value of an expression in each execution.
    """
    lines = BEGIN, f"SEEN.append({expression})", WAIT, "return SEEN"
    assert program.deploy(*lines, top=f"{top}\nSEEN = []") == "sleeping"


@pytest.mark.parametrize(
    "expression",
    [
        GATHER,
        "await in_group(in_task)",
        "sorted([await each for each in asyncio.as_completed([*map(in_task, 'abc')])])",
        "sorted([await each for each in as_completed([*map(in_task, 'abc')])])",
        "await asyncio.gather(*(asyncio.wait_for(in_task(order), DAY) for order in 'abc'))",
        "await asyncio.gather(in_task('a'), asyncio.gather(in_task('b'), in_task('c')))",
        "await asyncio.gather(*(asyncio.to_thread(in_thread, order) for order in 'abc'))",
        "await asyncio.to_thread(in_pool, in_thread)",
        (
            "await asyncio.to_thread(lambda: "
            "asyncio.run(asyncio.wait_for(asyncio.to_thread(in_pool, in_thread), DAY)))"
        ),
    ],
)
def test_each_branch_gets_its_own_results(program, expression, caplog):
    begin(program, expression)
    first, replayed = program.go(days=901)
    assert (replayed, len(calls)) == (first, 3)
    assert "cannot tell" not in caplog.text


def test_the_branches_inside_a_step_get_their_own_results(program):
    lines = (
        BEGIN,
        "async def turn():",
        f"    SEEN.append({GATHER})",
        "    await run.ask('Done?')",
        "await run.step('turn', turn)",
    )
    assert program.deploy(*lines, "return SEEN", top=f"{TOP}\nSEEN = []") == "Done?"
    first, replayed = program.answer("yes")
    assert (replayed, len(calls)) == (first, 3)


def test_the_branches_on_the_loop_of_an_application_get_their_own_results(db):
    class Loop(asyncio.SelectorEventLoop):  # like the loop of uvloop, it has its own create_task
        def create_task(self, coro, **options):
            return asyncio.Task(coro, loop=self, **options)

    numbers, seen = iter(range(100)), []

    @durable.step
    async def new_key():
        return next(numbers)

    async def bill(order):
        for _ in range(9 * (order == ("a" if seen else "b"))):
            await asyncio.sleep(0)
        return await new_key()

    @durable.workflow
    async def billing(run):
        seen.append(await asyncio.gather(*map(bill, "ab")))
        if len(seen) == 1:
            raise ValueError("once")

    with contextlib.closing(Loop()) as loop:
        with pytest.raises(ValueError, match="once"):
            loop.run_until_complete(billing.run_async("a"))
        loop.run_until_complete(billing.run_async("a"))
    assert seen == [[0, 1], [0, 1]]


@pytest.mark.parametrize(
    "operation",
    ["await run.receive()", "await run.ask('Approve?')", "(await run.spawn(child)).id"],
)
def test_each_branch_gets_its_own_message_answer_and_child(program, operation):
    top = f"""SEEN = []
@durable.workflow
def child(run):
    pass
async def branch(run, name):
    for _ in range(5 * (name == ('a' if SEEN else 'b'))):
        await asyncio.sleep(0)
    return {operation}
"""
    lines = "SEEN.append(await asyncio.gather(branch(run, 'a'), branch(run, 'b')))", WAIT
    program.deploy(*lines, "return SEEN", top=top)
    for value in ("first", "second"):
        if questions := [*durable.status("a").questions]:
            program.answer(value, question=questions[0])
        else:
            program.send(value)
    first, *replayed = program.go(days=901)
    assert first[0] != first[1]
    assert replayed[-1] == first


@pytest.mark.parametrize(
    "new",
    [
        f"await asyncio.gather(asyncio.sleep(0), run.step('audit', int)) and {GATHER}",
        "await asyncio.gather(*map(renamed, 'abc'))",
        "[await in_task(order) for order in 'abc']",
    ],
    ids=["other tasks are added", "the function is renamed", "a loop replaces the branches"],
)
def test_branches_keep_their_results_after_a_deploy_or_ask(program, new):
    top = TOP.replace("ARRIVALS[::-1] if calls else ", "")
    begin(program, GATHER, top=top)
    lines = BEGIN, "async def renamed(order): return await in_task(order)", f"return {new}"
    found = program.deploy(*lines, top=top)
    if GATHER not in new:  # the branches have other labels
        assert "may get each other's results" in found
        found = program.answer("continue")
    assert found == sorted(calls)
    assert len(calls) == 3


def test_equal_calls_of_consecutive_tasks_keep_their_order_if_a_deploy_shifts_the_tasks(program):
    turn = "async def turn(needs_key):\n    return needs_key and await async_key()"
    lines = "note(str([await asyncio.ensure_future(turn(each)) for each in TURNS][-2:]))", WAIT
    program.deploy(*lines, top=f"{TOP}{turn}\nTURNS = [1, 1]")
    assert "each other's results" in program.deploy(
        *lines, top=f"{TOP}{turn}\nTURNS = [0, 0, 1, 1]"
    )
    assert program.answer("continue") == program.go() == "sleeping"
    assert calls[0] == calls[1] == calls[2]


def test_distinct_calls_keep_their_results_if_the_input_has_another_order(program):
    lines = "found = await asyncio.gather(*map(fetch, ORDERS.pop()))", WAIT, "return found"
    program.deploy(
        *lines,
        top="ORDERS = ['cba', 'abc']\n@durable.step\nasync def fetch(name):\n    return note(name)",
    )
    assert (program.go(days=901), sorted(calls)) == ([*"cba"], [*"abc"])


@pytest.mark.parametrize(
    "expression",
    [
        "await asyncio.to_thread(in_threads, in_thread)",
        "[await each for each in asyncio.as_completed({*map(in_task, 'abc')})]",
        "[await each for each in completed([*map(in_task, 'abc')])]",
    ],
    ids=["plain threads", "a set", "a function that is not wrapped"],
)
def test_equal_calls_of_unnumbered_branches_warn_and_ask(program, expression, caplog):
    begin(program, expression)
    assert re.search(
        r"ruled\.py:\d+: parallel branches make equal calls of '\w+_key'.*key=", caplog.text
    )
    assert "may get each other's results" in program.go(days=901)
    program.answer("continue")  # the run then ends, or asks about a charge with another key
    assert len(calls) == 3


@pytest.mark.parametrize(
    ("operation", "name"), [("run.ask('Approve?')", "Approve?"), ("run.receive()", "(receive)")]
)
def test_equal_questions_and_receives_of_unnumbered_branches_warn(program, operation, name, caplog):
    lines = (
        f"async def decide(): return await {operation}",
        "for each in asyncio.as_completed({decide(), decide()}): await each",
    )
    program.deploy(*lines)
    assert f"parallel branches make equal calls of {name!r}" in caplog.text


def test_unnumbered_branches_need_no_person_for_distinct_calls(program, caplog):
    begin(program, "await asyncio.to_thread(in_threads, lambda order: charge(order, ''))")
    assert (program.go(days=901), len(calls)) == ([[*"abc"]] * 2, 3)
    assert "cannot tell" not in caplog.text


@pytest.mark.parametrize(
    "charge",
    ["await pay(order, random.random())", "durable.step(note_key)(order, random.random())"],
)
def test_a_call_with_other_arguments_does_not_run_while_tasks_are_queued(program, charge):
    top = (
        "def note_key(order, key): return note(order)\n@durable.step\nasync def pay(order, key): "
        "return note(order)"
    )
    lines = (
        "slots = asyncio.Semaphore(2)",
        "async def bill(order):",
        f"    async with slots: {charge}",
    )
    program.deploy(*lines, "await asyncio.gather(*map(bill, 'abcd'))", WAIT, top=top)
    assert "was recorded with other arguments" in program.go(days=901)
    assert sorted(calls) == [*"abcd"]


def test_the_fixture_fails_a_test_whose_branches_cannot_be_told_apart(kit):
    new_key = durable.step(name="new_key")(lambda: 1)

    @durable.workflow
    def billing(run):
        for _ in range(2):
            thread = threading.Thread(target=contextvars.copy_context().run, args=(new_key,))
            thread.start()
            thread.join()

    kit.worker(billing)
    with pytest.raises(AssertionError, match="parallel branches make equal calls of 'new_key'"):
        kit.result(billing.start("a"))
