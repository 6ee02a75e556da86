# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""A replay of unchanged code that has left its record does nothing new, and asks a person."""

import itertools
import re
import sys

import pytest
from test_durable_rules import calls, program

from hawserdb import durable
from hawserdb.testing import plugin

__all__ = ["kit", "program"]

kit = plugin.hawser

LEFT = "the replay has left its record"
NEXT = "await run.ask('Next?')"
PAY = "await run.step('pay', note, 'pay')"
TOP = """
import contextvars, queue, threading
from concurrent import futures
from test_durable_divergence import world
fetch = durable.step(note)
def in_pool(function, items):
    with futures.ThreadPoolExecutor(3) as pool:
        return [*pool.map(function, items)]
def flaky():
    if world['first']:
        raise ValueError('declined')
@durable.workflow
def child(run):
    pass
"""
HELPER = TOP + "async def prepare(run):\n    "
BOOK = "run.step(f'book {first}', note, first)"

world = {}  # the programs read it outside of steps


@pytest.fixture(autouse=True)
def _first_execution():
    world["first"] = True


def deploy(program, *lines, **modules):
    """Execute a workflow whose variable ``first`` is false in all later executions."""
    try:
        return program.deploy("first = world['first']", *lines, top=TOP, **modules)
    finally:
        world["first"] = False


@pytest.mark.parametrize(
    "line",
    [
        f"await {BOOK}",
        f"await asyncio.gather({BOOK}, run.step('other', int))",
        f"await (asyncio.create_task({BOOK}) if first else {BOOK})",
        f"await ({BOOK} if first else asyncio.create_task({BOOK}))",
        f"await ({BOOK} if first else run.spawn(child))",
        f"await ({BOOK} if first else run.receive())",
        "in_pool(lambda _: run.sync.step(f'book {first}', note, first), 'a')",
    ],
)
def test_another_path_starts_nothing(program, line):
    deploy(program, line, NEXT)
    question = program.answer("yes")
    assert re.search(rf"{LEFT}.*'book True'.* at \S+ruled.py:\d+", question)
    assert calls == [True]


def test_one_answer_lets_a_run_continue_on_another_path(program):
    deploy(program, f"await {BOOK}", NEXT, PAY, NEXT)
    assert LEFT in program.answer("yes")
    assert program.answer("continue") == "Next? #2"
    assert (program.answer("yes"), calls) == (None, [True, False, "pay"])


def test_a_new_question_does_not_rejoin_the_record(program):
    deploy(program, "first or await run.ask('Other?')", f"await {BOOK}", NEXT)
    assert program.go() == "Other?"
    assert (LEFT in program.answer("yes"), calls) == (True, [True])


def test_a_branch_does_not_act_in_place_of_an_idle_branch(program):
    lines = (
        "booked = asyncio.Event()",
        "async def branch(wins):",
        f"    await ({BOOK} if wins else booked.wait())",
        "    booked.set()",
    )
    deploy(program, *lines, "await asyncio.gather(branch(first), branch(not first))", NEXT)
    assert (LEFT in program.go(), calls) == (True, [True])


@pytest.mark.parametrize("rest", [PAY, "return 'approved'"])
@pytest.mark.parametrize(
    "call", ["guard()", "asyncio.create_task(guard())", "run.step('a', guard)"]
)
def test_a_replay_does_not_pass_an_answer(program, call, rest):
    guard = "async def guard(): return first and await run.ask('Allow?') == 'no'"
    deploy(program, guard, f"if await {call}: return", rest)
    assert "it has not come to 'Allow?'" in program.answer("no")
    assert (LEFT in program.go(), calls) == (True, [])
    assert program.answer("continue") in (None, "approved")


@pytest.mark.parametrize("rest", [PAY, "return 'approved'"])
def test_a_replay_does_not_skip_a_step_that_contains_an_answer(program, rest):
    deploy(program, "if first and await run.step('a', run.ask, 'Allow?') == 'no': return", rest)
    assert (LEFT in program.answer("no"), calls) == (True, [])
    assert program.answer("continue") in (None, "approved")


def test_a_step_with_once_counts_even_if_the_replay_rejoins(program):
    deploy(program, "first and await run.step('a', note, 'a', once=True)", NEXT, PAY)
    assert (LEFT in program.answer("yes"), calls) == (True, ["a"])


def test_an_answer_counts_even_if_the_replay_rejoins(program):
    deploy(program, "first and await run.ask('Allow?')", "fetch('log')", NEXT, PAY)
    world["first"] = True
    assert program.answer("no") == "Next?"
    world["first"] = False
    assert (LEFT in program.answer("yes"), calls) == (True, ["log"])


@pytest.mark.parametrize(
    "load", ["fetch('a')", "in_pool(fetch, 'ab')", "await asyncio.gather(run.step('a', int))"]
)
@pytest.mark.parametrize(
    "rejoin",
    [
        NEXT,
        "await run.sleep(DAY)",
        "in_pool(lambda key: [run.sync.sleep(DAY, key=key), run.sync.step(key, str)], 'x')",
    ],
)
def test_a_replay_may_skip_a_cached_step_and_rejoin(program, load, rejoin):
    deploy(program, f"first and {load}", rejoin, f"return {PAY}")
    assert (program.answer("yes") if rejoin == NEXT else program.go(days=2)) == "pay"


@pytest.mark.parametrize(
    "step", ["run.step(name, note, name)", "asyncio.gather(run.step(name, note, name))"]
)
def test_a_task_may_overtake_recorded_tasks_at_a_semaphore(program, step):
    lines = (
        "slots = asyncio.Semaphore()",
        "async def bill(name):",
        "    [await asyncio.sleep(0) for _ in range(5 * (name == 'a' and not first))]",
        "    async with slots:",
        f"        await {step}",
        "        name == 'a' and await run.sleep(DAY)",
    )
    assert deploy(program, *lines, "await asyncio.gather(*map(bill, 'ab'))") == "sleeping"
    assert (program.go(days=2), calls) == (None, ["a", "b"])


def test_a_branch_that_starts_after_an_open_question_has_a_label(program):
    """Without its label, the second call's answer would block the pool's only thread."""
    lines = (
        "gate = threading.Event()",
        "def decide(name): first or gate.wait(120); return fetch(name + run.sync.ask(name))",
        "with futures.ThreadPoolExecutor(1) as pool:",
        "    started = [pool.submit(decide, 'a')]",
        "    first and futures.wait(started)",
        "    started.append(pool.submit(decide, 'b')), gate.set()",
        "return [each.result() for each in started]",
    )
    assert deploy(program, *lines) == "a | b"
    durable.answer("a", "2", question="b")
    assert program.answer("1", question="a") == ["a1", "b2"]


def test_a_thread_may_overtake_recorded_threads(program):
    lines = (
        "ended = threading.Event()",
        "def bill(name):",
        "    name == 'a' and not first and ended.wait(120)",
        "    (name == 'a' or not first) and run.sync.step(name, note, name)",
        "    ended.set()",
    )
    deploy(program, *lines, "in_pool(bill, 'ab')", "first and await run.sleep(DAY)")
    assert (program.go(), calls) == (None, ["a", "b"])


@pytest.mark.parametrize(
    "lines",
    [
        ("try: flaky()", "except ValueError: fetch('alert'); raise"),
        (
            "[error] = await asyncio.gather(run.step('a', flaky), return_exceptions=True)",
            "if error: fetch('alert'); raise error",
        ),
        ("await run.step('a', lambda: [run.sync.step(str(first), bool, first), flaky()])",),
    ],
    ids=["handler", "collected error", "nested steps"],
)
def test_a_retry_may_skip_the_consequences_of_its_error(program, lines):
    with pytest.raises(ValueError, match="declined"):
        deploy(program, *lines, f"return {PAY}")
    assert program.answer("again") == "pay"


@pytest.mark.parametrize("call", ["await run.step({})", "await asyncio.gather(run.step({}))"])
def test_a_change_of_a_file_that_calls_steps_is_a_deploy(program, call):
    old, added = call.format("'a', note, 'a'"), call.format("'b', note, 'b'")
    lines = "await helper.prepare(run)", NEXT
    deploy(program, *lines, helper=HELPER + old)
    assert deploy(program, *lines, helper=HELPER + added) == "Next?"
    assert (program.answer("yes"), calls) == (None, ["a", "b"])


def test_a_file_that_is_not_imported_yet_counts_as_unchanged(program):
    lines = "import helper", "await helper.prepare(run)", f"await {BOOK}", NEXT
    deploy(program, *lines, helper=HELPER + "fetch('a')")
    del sys.modules["helper"]
    assert LEFT in program.go()


def test_a_record_of_older_code_counts_once_the_new_code_has_reached_it(program):
    deploy(program, f"await {BOOK}", NEXT)
    world["first"] = True
    assert deploy(program, f"await {BOOK}  # changed", NEXT) == "Next?"
    assert (LEFT in program.go(), calls) == (True, [True])


@pytest.mark.parametrize(
    "collect",
    [
        "(each.result() for each in futures.as_completed({pool.submit(load, n) for n in 'ab'}))",
        "asyncio.as_completed([asyncio.to_thread(load, n) for n in 'ab'])",
    ],
)
@pytest.mark.parametrize("order", ["ab", "ba"])
def test_as_completed_keeps_its_order_if_a_thread_is_late_after_its_step(program, collect, order):
    lines = (
        "turn, pages = threading.Event(), []",
        "def load(name):",
        "    fetch(name)",
        "    name == 'ab'[first] and turn.wait(120 if first else 0.2)",
        "    return name",
        "with futures.ThreadPoolExecutor() as pool:",
        f"    for page in {collect}:",
        "        pages.append(page if isinstance(page, str) else await page), turn.set()",
    )
    rest = "await run.step('sum', len, pages)", NEXT, "return pages"
    deploy(program, *lines, *rest)
    deploy(program, *(line.replace("in 'ab'", f"in {order!r}") for line in lines), *rest)
    assert program.answer("yes") == ["a", "b"]


def race(entrants):
    """Return a workflow that books the winner of a race, which is "a" in the first execution."""
    return (
        "turn, names = asyncio.Event(), []",
        "async def offer(name): name == 'a' or await turn.wait()",
        "async def keyed(name): await run.step(name, offer, name); return name",
        "async def keyless(name): await durable.step(offer)(name); return name",
        f"for each in asyncio.as_completed({entrants}):",
        "    names += await each",
        "    turn.set()",
        "await run.step(f'book {names[0]}', note, names[0])",
        NEXT,
    )


@pytest.mark.parametrize(
    "entrants",
    [
        "[keyed('a'), keyed('b')]",
        "[keyless('a'), keyless('b')]",
        "[asyncio.gather(keyed('a')), asyncio.gather(keyless('b'))]",
    ],
)
def test_as_completed_keeps_its_winner_if_a_deploy_reorders_the_input(program, entrants):
    deploy(program, *race(entrants))
    assert deploy(program, *race(entrants + "[::-1]")) == program.go() == "Next?"
    assert deploy(program, *race(entrants)) == "Next?"
    assert calls == ["a"]


@pytest.mark.parametrize(
    "entrants",
    [
        "map(keyed, 'ab' if first else 'ba')",
        "{asyncio.gather(keyed('a')), asyncio.create_task(keyed('b'))}",
    ],
)
def test_as_completed_keeps_its_winner_if_the_input_has_no_order(program, entrants):
    deploy(program, *race(entrants))
    assert (program.answer("yes"), calls) == (None, ["a"])


def test_as_completed_numbers_the_keys_of_a_dict(program):
    tickets = "dict.fromkeys(run.step('ticket', random.random) for _ in 'ab').keys()"
    deploy(program, f"note([await each for each in asyncio.as_completed({tickets})])", NEXT)
    assert program.answer("yes") is None
    assert calls[0] == calls[1]


def test_as_completed_does_not_rank_a_future_that_a_wait_has_stopped(program):
    lines = (
        "turn = threading.Event()",
        "def wait(): run.sync.sleep(DAY, key='day'); turn.wait(120); return 'late'",
        "def ask(): first and turn.wait(120); return run.sync.ask('Next?')",
        "with futures.ThreadPoolExecutor() as pool:",
        "    for each in futures.as_completed([pool.submit(wait), pool.submit(ask)]):",
        "        turn.set(), fetch(each.result())",
    )
    assert deploy(program, *lines) == "Next?"
    durable.answer("a", "yes")
    assert (program.go(days=2), calls) == (None, ["yes", "late"])


@pytest.mark.parametrize("operation", ["run.step('key', random.random)", "run.ask('Allow?')"])
def test_renamed_branches_get_different_outcomes_only_if_a_person_allows_it(program, operation):
    def lines(name):
        return (
            f"async def {name}(): return await {operation}",
            f"note(await asyncio.gather({name}(), {name}()))",
            NEXT,
        )

    if deploy(program, *lines("draw")) != "Next?":
        durable.answer("a", "no", question="Allow? #2")
        program.answer("yes")
    assert "each other's results" in deploy(program, *lines("issue"))
    assert program.answer("continue", question="Branches") == program.go() == "Next?"
    assert calls[0] == calls[1] == calls[2]


@pytest.mark.parametrize(
    ("operation", "branches"),
    [
        ("step('key', random.random)", "in_pool(draw, items)"),
        ("step('key', random.random)", "await asyncio.gather(*map(on_thread, items))"),
        ("step('key', random.random)", "await in_closures(lambda item: lambda i=item: draw())"),
        ("step('key', random.random)", "await in_closures(lambda item: closure(item['name']))"),
        ("ask('Allow?')", "await asyncio.gather(*map(in_task, items))"),
    ],
)
def test_reordered_branches_get_other_outcomes_only_if_a_person_allows_it(
    program, operation, branches
):
    def lines(names):
        return (
            f"items = [dict(name=name) for name in {names!r}]",
            f"def draw(item=None): return run.sync.{operation}",
            "async def on_thread(item): return await asyncio.to_thread(draw)",
            "async def in_task(item): return draw()",
            "def closure(name): return lambda: draw(name and None)",
            "def in_closures(f): return asyncio.gather(*map(asyncio.to_thread, map(f, items)))",
            f"note({branches})",
            NEXT,
        )

    if deploy(program, *lines("ab")) != "Next?":
        durable.answer("a", "no", question="Allow? #2")
        program.answer("yes")
    assert "each other's results" in deploy(program, *lines("ba"))
    assert program.answer("continue", question="Branches") == program.go() == "Next?"
    assert calls[0] == calls[1] == calls[2]


def test_a_branch_may_have_an_argument_that_differs_in_each_replay(program):
    draw = "lambda _: run.sync.step('key', random.random)"
    deploy(program, f"note(in_pool({draw}, [random.random() for _ in 'ab']))", NEXT)
    assert (program.answer("yes"), calls[0]) == (None, calls[1])


@pytest.mark.parametrize("get", ["get", "get_nowait"])
def test_threads_that_share_a_queue_ask_about_equal_calls(program, get):
    lines = (
        "orders = queue.Queue[str]()",
        "[*map(orders.put, 'ab')]",
        "@durable.step",
        "def ticket(): return random.random()",
        f"in_pool(lambda _: (orders.{get}(), ticket()), range(2))",
    )
    deploy(program, *lines, NEXT)
    assert "each other's results" in program.answer("yes")


def test_a_branch_leaves_equal_answers_to_the_branches_that_asked(program):
    lines = (
        "async def work(name):",
        "    name == 'a' and first or note([name, await run.ask('Allow?')])",
    )
    deploy(program, *lines, "await asyncio.gather(*map(work, 'abc'))")
    durable.answer("a", "yes", question="Allow? #2")
    assert (program.answer("yes"), ["a", "yes"] in calls) == ("Allow? #3", False)


def test_the_fixture_fails_a_test_whose_replay_leaves_its_record(kit):
    executions = itertools.count()

    @durable.workflow
    def payout(run):
        if not next(executions):
            run.step("check", int)
            run.sleep(3600)

    kit.worker(payout)
    handle = payout.start("a")
    with pytest.raises(AssertionError, match=f"not deterministic.*{LEFT}"):
        kit.result(handle)
