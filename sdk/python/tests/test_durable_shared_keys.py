# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Branches that share a key or a queue get their own results in a replay, or else the run asks.

So does a renamed wait.
"""

import asyncio
import contextlib
import datetime

import pytest
from test_durable_branches import GATHER, TOP, begin
from test_durable_rules import AUDIT, REMIND, WAIT, calls, program

from hawserdb import Invalid, durable

__all__ = ["program"]

KEYED = TOP.replace(
    "key = new_key()", "key = run.sync.step('key', lambda: uuid.uuid4().hex)"
).replace("key = await async_key()", "key = await run.step('key', async_key.__wrapped__)")
# The branch "a" uses the key and the run sleeps. In the next execution, "b" arrives first.
STAGGERED = """
import uuid
from test_durable_rules import calls
async def bill(run, order, is_replay, slots):
    if order == 'b' and not is_replay:
        await run.sleep(DAY)
    for _ in range(5 * (order == 'a')):
        await asyncio.sleep(0)
    async with slots:
        return await run.step('key', lambda: note(uuid.uuid4().hex))
"""
UNORDERED = """
import concurrent.futures, queue
from concurrent.futures import as_completed

def with_queue(function):
    orders = queue.Queue()
    [orders.put(order) for order in 'abc']
    with ThreadPoolExecutor(3) as pool:
        return sorted(pool.map(lambda _: function(orders.get()), range(3)))

def with_submissions(function, completed):
    with ThreadPoolExecutor(3) as pool:
        futures = [pool.submit(function, each.result()) for each in completed([pool.submit(str, order) for order in 'abc'])]
    return sorted(future.result() for future in futures)

def in_loop(function):
    with ThreadPoolExecutor(3) as pool:
        return sorted(function(each.result()) for each in as_completed([pool.submit(str, order) for order in 'abc']))
"""  # noqa: E501


@pytest.mark.parametrize(
    "expression",
    [
        GATHER,
        "sorted([await each for each in asyncio.as_completed([*map(in_task, 'abc')])])",
        "await asyncio.gather(in_task('a'), asyncio.gather(in_task('b'), in_task('c')))",
        "await asyncio.to_thread(in_pool, in_thread)",
    ],
)
def test_branches_that_repeat_a_key_get_their_own_results(program, expression, caplog):
    begin(program, expression, top=KEYED)
    first, replayed = program.go(days=901)
    assert (replayed, len(calls)) == (first, 3)
    assert "cannot tell" not in caplog.text


def stagger(program, slots):
    bills = "(bill(run, order, bool(calls), slots) for order in 'ab')"
    deployed = program.deploy(
        f"slots = asyncio.Semaphore({slots})",
        f"return await asyncio.gather(*{bills})",
        top=STAGGERED,
    )
    assert deployed == "sleeping"


def test_a_branch_without_a_record_leaves_the_key_to_its_owner(program):
    stagger(program, 2)
    assert (program.go(), len(calls)) == (calls, 2)


def test_the_run_asks_if_a_branch_has_taken_the_result_of_another(program):
    stagger(program, 1)
    assert ("one has got the result of another" in program.go(), len(calls)) == (True, 1)
    assert program.answer("continue") == calls[::-1]


@pytest.mark.parametrize(("old", "new"), [(1, 2), (2, 1), (0, 1), (1, 0)])
def test_a_repeated_key_keeps_its_order_if_a_deploy_shifts_the_tasks(program, old, new):
    def polls(others):
        steps = (
            f"*(run.step(f'other {{n}}', int, n) for n in range({others})), run.step('status', "
            "random.random)"
        )
        return f"note([(await asyncio.gather({steps}))[-1] for _ in range(4)])", WAIT

    assert program.deploy(*polls(old)) == "sleeping"
    assert "each other's results" in program.deploy(*polls(new))
    assert program.answer("continue") == program.go() == "sleeping"
    assert calls[0] == calls[1] == calls[2]


def test_distinct_keys_keep_their_results_in_other_branches(program):
    lines = (
        "found = await asyncio.gather(*(run.step(name, note, name) for name in ORDERS.pop()))",
        WAIT,
        "return found",
    )
    program.deploy(*lines, top="ORDERS = ['dcba', 'abc']")
    assert (program.go(days=901), sorted(calls)) == ([*"dcba"], [*"abcd"])


def test_unnumbered_branches_must_not_use_one_key_at_the_same_time(program):
    with pytest.raises(Invalid, match="two steps with the key 'key'"):
        program.deploy(
            "for each in asyncio.as_completed({run.step('key', int), run.step('key', int)}): "
            "await each"
        )


def test_a_step_with_a_computed_key_does_not_run_again_behind_a_semaphore(program):
    lines = [
        "slots = asyncio.Semaphore()",
        "async def bill(position, order):",
        "    for _ in range(5 * (position == 0 and len(ORDERS) == 0)): await asyncio.sleep(0)",
        "    async with slots:",
        "        await run.step(f'charge {random.random()}', lambda: note(order))",
        "        await run.sleep(DAY)",
        "await asyncio.gather(*(bill(*each) for each in enumerate(ORDERS.pop())))",
    ]
    assert program.deploy(*lines, top="ORDERS = ['ba', 'ab']") == "sleeping"
    assert ("has not come to 'charge" in program.go(), calls) == (True, ["a"])


@pytest.mark.parametrize(
    "charge", ["await fetch(name)", "pay(name)", "await run.step(name, lambda: note(name))"]
)
@pytest.mark.parametrize(
    "before",
    ["[await asyncio.sleep(0) for _ in range('dcba'.index(name))]", "await run.sleep(HOURS[name])"],
)
def test_unchanged_code_continues_behind_a_semaphore_without_a_question(program, charge, before):
    top = "HOURS = dict(zip('dcba', range(3600, DAY, 3600)))\npay = durable.step(note)\n"
    top += "@durable.step\nasync def fetch(name):\n    return note(name)"
    lines = [
        "slots = asyncio.Semaphore(2)",
        "async def bill(name):",
        f"    {before}",
        "    async with slots:",
        f"        {charge}",
        "        await run.sleep(DAY, key=name)",
        "await asyncio.gather(*map(bill, 'abcd'))",
    ]
    found = program.deploy(*lines, top=top)
    for days in range(2, 20, 2):
        found = found if found != "sleeping" else program.go(days)
    assert (found, sorted(calls)) == (None, [*"abcd"])


@pytest.mark.parametrize(
    "expression",
    [
        "with_queue, lambda order: charge(order, new_key())",
        "with_queue, lambda order: charge(order, locked_key(run))",
        "with_submissions, lambda order: charge(order, new_key()), as_completed",
        "with_submissions, lambda order: charge(order, new_key()), concurrent.futures.as_completed",
        "in_loop, lambda order: charge(order, new_key())",
    ],
    ids=["queue", "queue and key", "imported as_completed", "as_completed", "loop"],
)
def test_equal_calls_for_items_in_any_order_warn_and_ask(program, expression, caplog):
    top = UNORDERED + TOP.replace("as_completed = completed = ", "completed = ")
    top += (
        "LOCK = threading.Lock()\ndef locked_key(run):\n    with LOCK: return run.sync.step('key', "
        "random.random).hex()"
    )
    begin(program, f"await asyncio.to_thread({expression})", top=top)
    assert "parallel branches make equal calls" in caplog.text
    assert ("may get each other's results" in program.go(days=901), len(calls)) == (True, 3)


@pytest.mark.parametrize(
    "way", ["with_queue(bill)", "with_submissions(bill, as_completed)", "in_loop(bill)"]
)
def test_distinct_calls_for_items_in_any_order_need_no_person(program, way, caplog):
    top = (
        UNORDERED
        + TOP.replace("as_completed = completed = ", "completed = ")
        + "def bill(order): return charge(order, '')"
    )
    begin(program, f"{way} + [len(new_key() + new_key())]", top=top)
    assert (program.go(days=901), len(calls)) == ([[*"abc", 64]] * 2, 3)
    assert "cannot tell" not in caplog.text


def decide_twice(program, operation):
    lines = (
        f"async def decide(): return await {operation}",
        "done = asyncio.as_completed({decide(), decide()})",
    )
    program.deploy(*lines, "return sorted(await asyncio.gather(*done))")


def test_unnumbered_branches_get_different_answers_only_if_a_person_allows_it(program):
    decide_twice(program, "run.ask('Approve?')")
    assert "may get each other's results" in program.answer("yes", question="Approve? #2")
    assert program.answer("continue", question="Branches") == "Approve?"
    assert program.answer("no") == ["no", "yes"]


def test_unnumbered_branches_get_equal_answers_without_a_question(program):
    decide_twice(program, "run.ask('Approve?')")
    durable.answer("a", "yes", question="Approve? #2")
    assert program.answer("yes") == ["yes", "yes"]


def test_unnumbered_branches_get_recorded_messages_only_if_a_person_allows_it(program):
    decide_twice(program, "run.receive()")
    program.send("first")
    assert "may get each other's results" in program.send("second")
    assert program.answer("continue") == ["first", "second"]


@pytest.mark.parametrize("wait", ["sleep(30 * DAY{})", "receive(timeout=30 * DAY{})"])
@pytest.mark.parametrize(
    ("new_key", "answer"), [(", key='new'", "keep"), (", key='new'", "again"), ("", "keep")]
)
def test_a_finished_wait_with_another_key_starts_again_only_if_a_person_says_so(
    program, wait, new_key, answer
):
    old = "await run." + wait.format(", key='old'")
    program.deploy(old, *REMIND, WAIT)
    assert program.go(days=31) == "Approve?"
    durable.answer("a", "yes")
    assert "Keep its end, or wait again?" in program.deploy(
        AUDIT, "await run." + wait.format(new_key), *REMIND
    )
    assert program.answer(answer) == ("yes" if answer == "keep" else "sleeping")


def test_a_renamed_sleep_in_progress_keeps_its_end_also_after_a_rollback(program):
    program.deploy("await run.sleep(10 * DAY, key='old')")
    assert "Keep its end" in program.deploy("await run.sleep(10 * DAY, key='new')", days=5)
    durable.answer("a", "keep")
    before = program.go(5)
    after = program.deploy("await run.sleep(10 * DAY, key='old')", days=9)
    assert before == after == "sleeping"
    assert program.deploy("await run.sleep(10 * DAY, key='new')", days=10.1) is None


def test_a_sleep_that_is_added_before_one_with_a_key_needs_no_person(program):
    program.deploy(WAIT)
    assert program.deploy("await run.sleep(DAY, key='added')", WAIT) == "sleeping"


def test_a_loop_that_extends_create_task_labels_its_tasks_as_other_loops_do(db):
    class Loop(asyncio.SelectorEventLoop):
        def create_task(self, coro, **options):
            return super().create_task(coro, **options)

    @durable.workflow
    async def billing(run):
        await asyncio.gather(run.step("a", int), run.step("b", int))
        for each in asyncio.as_completed({run.step("c", int)}):
            await each

    with contextlib.closing(Loop()) as loop:
        loop.run_until_complete(billing.run_async("a"))
    steps = db.agent("runs/a").load()["steps"]
    assert [steps[key]["branch"][-2:] for key in "ab"] == [".0", ".1"]
    assert steps["c"]["branch"].startswith("?")


def test_a_second_schedule_for_one_series_is_refused():
    job = durable.workflow(lambda run, period: None)
    for _ in range(2):  # a program's setup may run twice
        job.every("report", datetime.timedelta(days=1))
        job.every("digest", datetime.timedelta(days=7), since=datetime.datetime.now(datetime.UTC))
    with pytest.raises(Invalid, match="already has another schedule for the series 'report'"):
        job.every("report", datetime.timedelta(days=7))
