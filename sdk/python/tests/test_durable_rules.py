# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The rules of docs/reference/replay.md, with deploys that change real modules.

tests/model generates further cases.
"""

from __future__ import annotations

import importlib
import itertools
import os
import sys
import textwrap

import pytest
from runs import advance

from hawserdb import durable
from hawserdb.durable import decorator
from hawserdb.durable._driver import replay
from hawserdb.durable._journal import functions

HEAD = """
import asyncio, datetime, random
from hawserdb import durable
from test_durable_rules import note
DAY = 86400
"""
CHECK = "@durable.step\ndef check(order):\n    return note(__name__)\n"
ACCOUNT = """
class Account:
    def __init__(self, name):
        self.name, self.session = name, SESSION
    @durable.step(OPTIONS)
    async def balance(self):
        return note(self.name)
"""
FIRST = """
async def first(*waits):
    done, _ = await asyncio.wait([*map(asyncio.ensure_future, waits)], return_when=asyncio.FIRST_COMPLETED)
    return done.pop().result()
"""  # noqa: E501

calls = []


def note(text):
    calls.append(text)
    return text


class Program:
    """The run "a" of a coroutine workflow, whose code a test replaces."""

    def __init__(self, db, folder, monkeypatch):
        self.db, self.folder, self.monkeypatch, self.numbers, self.modules = (
            db,
            folder,
            monkeypatch,
            itertools.count(),
            {},
        )

    def deploy(self, *lines, top="", days=0, **modules):
        """Load new code as a new process would, and continue the run."""
        self.unload()
        body = textwrap.indent("\n".join(lines), "    ")
        imports = "".join(f"import {name}\n" for name in modules)
        self.modules = {
            **modules,
            "ruled": f"{imports}{top}\n@durable.workflow\nasync def order(run):\n{body}\n",
        }
        (folder := self.folder / str(next(self.numbers))).mkdir()
        for name, text in self.modules.items():
            (folder / f"{name}.py").write_text(HEAD + text)
        self.monkeypatch.setattr(
            sys,
            "path",
            [str(folder), *(path for path in sys.path if not path.startswith(str(self.folder)))],
        )
        self.monkeypatch.setattr(functions, "declared", set())
        self.monkeypatch.setattr(decorator, "_modules", type(decorator._modules)(dict))
        self.workflow = importlib.import_module("ruled").order
        return self.go(days)

    def unload(self):
        for name in self.modules:
            del sys.modules[name]

    def go(self, days=0):
        """Return the run's result, its questions or its state."""
        found = advance(self.db, self.workflow, "a", days)
        return (
            " | ".join(found.questions) or found.state
            if isinstance(found, durable.RunStatus)
            else found
        )

    def answer(self, value, question=""):
        durable.answer("a", value, question=question)
        return self.go()

    def send(self, value):
        durable.send("a", value)
        return self.go()


@pytest.fixture
def program(db, tmp_path, monkeypatch):
    monkeypatch.setattr(replay, "GRACE", 0.1)
    calls.clear()
    yield (program := Program(db, tmp_path, monkeypatch))
    program.unload()


WAIT = "await run.sleep(900 * DAY, key='end')"


def test_a_step_does_not_get_the_result_of_its_namesake(program):
    program.deploy("stock.check(1)", WAIT, stock=CHECK)
    assert program.deploy("return [fraud.check(1), stock.check(1)]", stock=CHECK, fraud=CHECK) == [
        "fraud",
        "stock",
    ]
    assert calls == ["stock", "fraud"]


@pytest.mark.usefixtures("format_3")
def test_an_old_record_without_a_module_needs_a_person_once_it_has_a_namesake(program):
    program.deploy("stock.check(1)", WAIT, stock=CHECK)
    assert "another object or module" in program.deploy(
        "return [fraud.check(1), stock.check(1)]", stock=CHECK, fraud=CHECK
    )
    assert "another object or module" in program.answer("again")
    assert (program.answer("keep"), calls) == (["fraud", "stock"], ["stock", "fraud"])


@pytest.mark.parametrize("old", [{}, {"stock": "from store import check"}])
def test_a_moved_function_keeps_its_result(program, old):
    program.deploy("stock.check(1)", WAIT, stock=CHECK)
    assert program.deploy("return store.check(1)", store=CHECK, **old) == "stock"


def test_a_removed_function_has_not_moved_to_a_namesake_that_existed_beside_it(program):
    program.deploy("stock.check(1)", "await run.step('pay', int)", WAIT, stock=CHECK, fraud=CHECK)
    result = program.deploy("await run.step('pay', int)", "return fraud.check(1)", fraud=CHECK)
    assert result == "fraud"


def test_a_renamed_function_keeps_its_result_under_its_old_name(program):
    program.deploy("stock.check(1)", WAIT, stock=CHECK)
    result = program.deploy(
        "return verify(1)", top="verify = durable.step(name='check')(lambda order: 'again')"
    )
    assert result == "stock"


def test_a_function_that_may_have_moved_to_either_of_two_modules_needs_a_person(program):
    program.deploy("stock.check(1)", WAIT, stock=CHECK)
    assert "another object or module" in program.deploy(
        "fraud.check(1), store.check(1)", store=CHECK, fraud=CHECK
    )


def test_a_key_does_not_get_the_result_of_a_decorated_function_with_that_name(program):
    program.deploy("stock.check(1)", WAIT, stock=CHECK)
    assert program.deploy(
        "return [await run.step('check', str, 1), stock.check(1)]", stock=CHECK
    ) == ["1", "stock"]


def test_children_with_one_short_name_keep_their_own_runs(program):
    child = "@durable.workflow\ndef check(run):\n    pass"
    program.deploy("note((await run.spawn(stock.check)).id)", WAIT, stock=child)
    new, old = program.deploy(
        "return [(await run.spawn(each.check)).id for each in (fraud, stock)]",
        stock=child,
        fraud=child,
    )
    assert new != old == calls[0]


def account(session="1", options=""):
    return ACCOUNT.replace("SESSION", session).replace("OPTIONS", options)


@pytest.mark.usefixtures("each_format")
def test_a_method_of_another_object_needs_a_person_after_a_deploy(program):
    program.deploy("await Account('anna').balance()", WAIT, top=account())
    both = "return [await Account(name).balance() for name in ('bert', 'anna')]"
    assert "another object" in program.deploy(both, top=account())
    assert (program.answer("again"), calls) == (["bert", "anna"], ["anna", "bert"])


CHECKERS = """
import dataclasses, functools, threading
def stock(order): return note('stock')
def fraud(order): return note('fraud')
@durable.step
def call(function, order): return function(order)
def traced(function):
    return durable.step(lambda order: function(order))
def check(kind, order): return note(kind)
class Base:
    @classmethod
    @durable.step
    def check(cls, order): return note(cls.__name__.lower())
class Stock(Base): pass
class Fraud(Base): pass
class Plain:
    def __init__(self, kind): self.kind = kind
    def __call__(self, order): return note(self.kind[-5:])
    check = durable.step(lambda self, order: self(order))
class Tool:
    def __init__(self, function): self.function = function
    @durable.step
    def check(self, order): return self.function(order)
class Prompted:
    def __init__(self, kind): self.prompt = 'Be careful. ' * 20 + kind
    @durable.step
    def check(self, order): return note(self.prompt[-5:])
@dataclasses.dataclass
class Service:
    kind: str
    client: object = dataclasses.field(default_factory=threading.Lock)
    @durable.step
    def check(self, order): return note(self.kind)
"""


@pytest.mark.parametrize(
    "call",
    [
        "call(stock, 1)",
        "call(lambda order: stock(order), 1)",
        "call(functools.partial(check, 'stock'), 1)",
        "traced(stock)(1)",
        "durable.step(functools.partial(check, 'stock'))(1)",
        "durable.step(Plain('stock'))(1)",
        "Stock.check(1)",
        "Plain('stock').check(1)",
        "Tool(stock).check(1)",
        "Prompted('stock').check(1)",
        "Service('stock').check(1)",
    ],
)
def test_a_step_does_not_get_the_result_of_another_function_class_or_object(program, call):
    program.deploy(call, WAIT, top=CHECKERS)
    added = call.replace("stock", "fraud").replace("Stock", "Fraud")
    assert "another object" in program.deploy(f"return [{added}, {call}]", top=CHECKERS)
    assert (program.answer("again"), calls) == (["fraud", "stock"], ["stock", "fraud"])


def test_the_dataclass_of_a_method_may_gain_fields_with_defaults(program):
    program.deploy("Service('stock').check(1)", WAIT, top=CHECKERS)
    fields = (
        "    kind: str\n    retries: int = 3\n    name: "
        "str = dataclasses.field(default_factory=lambda: 'new')\n"
    )
    result = program.deploy(
        "return Service('stock').check(1)", top=CHECKERS.replace("    kind: str\n", fields)
    )
    assert result == "stock"
    assert calls == ["stock"]


@pytest.mark.usefixtures("each_format")
def test_a_step_that_captures_its_run_keeps_its_result_in_another_process(program, monkeypatch):
    pay = "sync = run.sync", "paid = durable.step(lambda: note(sync.id))()"
    program.deploy(*pay, WAIT)
    monkeypatch.setattr(os, "getpid", lambda pid=os.getpid(): pid + 1)  # noqa: B008
    assert (program.deploy(*pay, "return paid"), calls) == ("a", ["a"])


@pytest.mark.parametrize("has_key", [False, True])
def test_an_attribute_that_always_differs_needs_a_key_only_for_a_deploy(program, has_key):
    top = account("random.random()", "key=lambda self: self.name" * has_key)
    deployed = program.deploy("await Account('anna').balance()", WAIT, top=top)
    assert deployed == program.go() == "sleeping"
    found = program.deploy("return await Account('anna').balance()", top=top)
    assert (found if has_key else program.answer("keep"), calls) == ("anna", ["anna"])


@pytest.mark.parametrize(
    ("call", "asks"),
    [
        ("run.step(name, lambda: note(name))", True),
        ("run.step(name, note, name)", False),
        ("run.step(name, note, name, once=True)", True),
        ("Account(name).balance()", True),
        ("fetch(name)", True),
    ],
)
def test_a_task_that_overtakes_recorded_ones_at_a_semaphore_needs_a_key_or_a_person(
    program, call, asks
):
    lines = [
        "slots, found, arrivals = asyncio.Semaphore(2), {}, ORDERS.pop()",
        "async def one(name):",
        "    for _ in range(arrivals.index(name)): await asyncio.sleep(0)",
        "    async with slots:",
        f"        found[name] = await {call}",
        "        await run.sleep(DAY * (name in 'cd'), key=name)",
        "await asyncio.gather(*map(one, 'abcdef'))",
        "return found",
    ]
    top = account() + (
        "ORDERS = ['fedcba', 'abcdef']\n@durable.step\nasync def fetch(name):\n"
        "    return note(name)"
    )
    assert program.deploy(*lines, top=top) == "sleeping"
    found = program.go(days=2)
    if asks:
        assert (durable.status("a").state, sorted(calls)) == ("waiting", [*"abcd"])
    else:
        assert (found, sorted(calls)) == ({name: name for name in "abcdef"}, [*"abcdef"])


@pytest.mark.parametrize(
    ("old", "new", "asks"),
    [
        (
            "'pay', lambda: note('pay')",
            "'audit', lambda: note('audit')); await run.step('pay', lambda: note('pay')",
            False,
        ),
        ("'pay', note, 'pay'", "'audit', note, 'audit'", False),
        ("'pay', note, 'pay'", "'charge', note, 'pay'", True),
        ("'pay', note, 'pay', once=True", "'audit', str, once=True", True),
        ("'pay', lambda: note('pay')", "'charge', lambda: note('charge')", True),
    ],
)
def test_a_new_step_runs_unless_it_may_replace_a_record(program, old, new, asks):
    program.deploy(f"await run.step({old})", WAIT)
    found = program.deploy(f"await run.step({new})", WAIT)
    assert (found.startswith("The program has changed"), calls) == (
        asks,
        ["pay"] if asks else ["pay", "audit"],
    )


def test_a_race_keeps_its_winner_after_an_added_step(program):
    race = [
        (
            "async def late(): await asyncio.to_thread(threading.Event().wait, 0.05); "
            "return await run.step('late', str, 'late')"
        ),
        (
            "tasks = [asyncio.ensure_future(each) for each in (late(), run.step('early', WON.wait, "
            "120))]"
        ),
        "note((await asyncio.wait(tasks, return_when=asyncio.FIRST_COMPLETED))[0].pop().result())",
        "WON.set(), await asyncio.gather(*tasks)",
        WAIT,
    ]
    program.monkeypatch.setattr(replay, "GRACE", 120)
    for added in ("pass", "await run.step('audit', int)"):
        program.deploy(added, *race, top="import threading\nWON = threading.Event()")
    assert calls == ["late", "late"]


def test_a_step_may_be_added_before_a_recorded_cancellation(program):
    start = "task = asyncio.ensure_future(run.sleep(DAY)); await run.step('quote', int)"
    program.deploy(start, "task.cancel()", WAIT)
    deployed = program.deploy(
        start, "await run.step('audit', note, 'audit')", "task.cancel()", WAIT
    )
    assert deployed == "sleeping"
    assert calls == ["audit"]


@pytest.mark.parametrize("steps", ["", "ab", "ba", "abc"])
def test_a_sleep_keeps_its_end_when_the_steps_before_it_change(program, steps):
    lines = "for key in {!r}: await run.step(key, note, key)\nawait run.sleep(10 * DAY)"
    program.deploy(lines.format("a"))
    assert (program.deploy(lines.format(steps), days=9), program.go(days=11)) == ("sleeping", None)


@pytest.mark.parametrize(("new", "end"), [(14, 14), (2, 7), (8, 10)])
def test_a_changed_sleep_counts_from_its_start_or_ends_by_its_deadline(program, new, end):
    program.deploy("await run.sleep(10 * DAY)")
    program.deploy(f"await run.sleep({new} * DAY)", days=5)
    assert (program.go(end - 0.1), program.go(end + 0.1)) == ("sleeping", None)


AUDIT = "await run.step('audit', note, 'audit')"
REMIND = "await run.step('remind', note, 'remind')", "return await run.ask('Approve?')"


@pytest.mark.parametrize(
    ("old", "new"),
    [
        (["await run.sleep(30 * DAY)"], [AUDIT, "await run.sleep(29 * DAY)"]),
        (
            ["await run.sleep(30 * DAY + random.random())"],
            [AUDIT, "await run.sleep(30 * DAY + random.random())"],
        ),
        (
            ["await run.step('old', int)", "await run.sleep(30 * DAY)"],
            ["await run.sleep(29 * DAY)"],
        ),
        (["await run.sleep(30 * DAY)"], ["await run.sleep(30 * DAY, key='trial')"]),
        (["await run.receive(timeout=30 * DAY)"], [AUDIT, "await run.receive(timeout=29 * DAY)"]),
    ],
    ids=["added step", "jitter", "removed step", "added key", "receive"],
)
@pytest.mark.parametrize("answer", ["keep", "again"])
def test_a_finished_wait_starts_again_only_if_a_person_says_so(program, old, new, answer):
    program.deploy(*old, *REMIND)
    assert program.go(days=31) == "Approve?"
    durable.answer("a", "yes")
    assert "Keep its end, or wait again?" in program.deploy(*new, *REMIND)
    assert program.answer(answer) == ("yes" if answer == "keep" else "sleeping")
    assert answer == "keep" or program.go(days=31) == "yes"
    assert calls.count("remind") == 1


@pytest.mark.parametrize(("new", "end"), [(14, 14), (8, 10)])
def test_a_sleep_in_progress_keeps_its_start_if_a_person_says_so(program, new, end):
    program.deploy("await run.sleep(10 * DAY)")
    assert "Keep its end" in program.deploy(AUDIT, f"await run.sleep({new} * DAY)", days=5)
    durable.answer("a", "keep")
    assert (program.go(5), program.go(end - 0.1), program.go(end + 0.1)) == (
        "sleeping",
        "sleeping",
        None,
    )


def test_a_kept_receive_keeps_its_message_in_later_replays(program):
    program.deploy("found = await run.receive(timeout=DAY)", WAIT)
    program.send("first")
    program.deploy(AUDIT, "found = await run.receive(timeout=2 * DAY)", WAIT, "return found")
    assert (program.answer("keep"), program.go(days=901)) == ("sleeping", "first")


def test_an_added_sleep_needs_no_person_if_the_recorded_one_is_still_in_the_code(program):
    old = "await run.step('begin', int)", "await run.sleep(30 * DAY)", *REMIND
    program.deploy(*old)
    assert program.go(days=31) == "Approve?"
    durable.answer("a", "yes")
    assert (program.deploy(AUDIT, "await run.sleep(DAY)", *old), program.go(days=2)) == (
        "sleeping",
        "yes",
    )


def test_a_removed_sleep_does_not_end_an_equal_one_after_the_next_question(program):
    program.deploy("await run.sleep(DAY)", "await run.ask('Begin?')")
    program.go(days=2)
    durable.answer("a", "yes")
    assert program.deploy("await run.ask('Begin?')", "await run.sleep(DAY)", days=2) == "sleeping"


@pytest.mark.usefixtures("each_format")
def test_a_receive_does_not_get_the_timeout_of_a_removed_one(program):
    rest = "await run.step('ask', int)", "return await run.receive(timeout=DAY)"
    program.deploy("await run.receive(timeout=0)", *rest)
    durable.send("a", "yes")
    assert program.deploy(*rest) == "yes"


def test_a_message_goes_to_two_receives_only_if_a_person_allows_it(program):
    program.deploy("await run.receive()", WAIT)
    program.send("first")
    assert "added receive" in program.deploy(
        "return [await run.receive(timeout=DAY), await run.receive()]"
    )
    assert (program.answer("again"), program.send("second")) == ("sleeping", ["first", "second"])


def test_an_added_receive_with_a_key_waits_for_a_new_message(program):
    program.deploy("await run.receive()", WAIT)
    program.send("first")
    program.deploy("return [await run.receive(key='coupon'), await run.receive()]")
    assert program.send("second") == ["second", "first"]


def test_computed_timeouts_keep_the_order_of_messages(program):
    lines = (
        "found = [await run.receive(timeout=days * DAY) for days in LEFT.pop()]",
        WAIT,
        "return found",
    )
    program.deploy(*lines, top="LEFT = [(1, 1), (2, 1), (2, 1)]")
    durable.send("a", "first")
    assert (program.send("second"), program.go(days=901)) == ("sleeping", ["first", "second"])


def test_a_question_is_withdrawn_and_keeps_its_deadline(program):
    ship = "return await run.ask('Ship?', timeout=2 * DAY, default='late')"
    program.deploy(ship)
    assert program.deploy("await run.ask('Pack?')", ship) == "Pack?"
    durable.answer("a", "yes")
    assert program.go(days=3) == "late"


@pytest.mark.usefixtures("each_format")
@pytest.mark.parametrize(
    "wait",
    [
        "await asyncio.wait_for(run.receive(), DAY)",
        "await first(run.sleep(DAY), run.receive())",
        "await first(asyncio.sleep(DAY), run.receive())",
    ],
)
def test_a_message_before_the_deadline_wins_after_an_outage(program, wait):
    assert program.deploy(f"return {wait}", top=FIRST) == "sleeping"
    durable.send("a", "in time")
    assert program.go(days=2) == "in time"


@pytest.mark.parametrize(
    "wait",
    ["await asyncio.to_thread(time.sleep, 1)", "for _ in range(20): await asyncio.sleep(0.05)"],
    ids=["thread", "poll"],
)
def test_a_receive_does_not_stop_a_task_that_waits_outside_of_steps(program, wait):
    lines = (
        "reply = asyncio.ensure_future(run.receive())",
        wait,
        "await run.step('send', note, 'mail')",
        "await reply",
    )
    assert (program.deploy(*lines, top="import time"), calls) == ("sleeping", ["mail"])


@pytest.mark.parametrize(
    "wait",
    [
        "first(run.sleep(DAY), run.call(page))",
        "asyncio.wait_for((await run.spawn(page)).result(), DAY)",
    ],
)
def test_a_child_that_ended_before_the_deadline_wins_after_an_outage(program, db, wait):
    program.deploy(
        f"return await {wait}",
        top=f"{FIRST}@durable.workflow\ndef page(run):\n    return 'in time'",
    )
    advance(db, sys.modules["ruled"].page, max(run.id for run in durable.list("a")))
    assert program.go(days=2) == "in time"


def test_the_status_counts_the_messages_that_a_run_has_not_read(program):
    program.deploy(
        "await run.receive()", "await run.step('close', durable.send, 'a', 'in the inbox')"
    )
    durable.send("a", "read")
    program.send("in the state")
    assert str(durable.status("a")).endswith("is done, with 2 unread messages")


@pytest.mark.parametrize(
    "wait",
    [
        (
            "await asyncio.wait([reply, asyncio.ensure_future(run.sleep(-DAY))], "
            "return_when=asyncio.FIRST_COMPLETED)"
        ),
        (
            "while 'result' not in (run.sync._execution.journal.step('(receive)') or ()): "
            "await asyncio.sleep(0)\n"
            "for _ in range(5): await asyncio.sleep(0)"
        ),
    ],
    ids=["after an earlier timer", "during the save"],
)
def test_a_message_for_a_receive_that_the_workflow_has_left_behind_is_unread(program, wait):
    program.deploy(
        "await run.ask('Begin?')",
        "reply = asyncio.ensure_future(run.receive())",
        wait,
        "return reply.done()",
    )
    durable.send("a", "late")
    assert (program.answer("yes"), durable.status("a").unread) in [(False, 1), (True, 0)]


def test_many_waiting_children_are_listed_replayed_and_cancelled(program, db):
    child = "@durable.workflow\ndef page(run, number):\n    return number"
    program.deploy(
        "await asyncio.gather(*(run.call(page, number) for number in range(40)))", top=child
    )
    assert len(db.agent("runs/a").load()["steps"]) < len(durable.status("a").steps) == 40
    first = durable.status("a").steps["(call page)"].split("'")[1]
    advance(db, sys.modules["ruled"].page, first, args=[0])
    assert (program.go(), len(durable.status("a").steps)) == ("sleeping", 39)
    durable.cancel("a")
    assert sorted(run.state for run in durable.list("a", ended=True)) == ["cancelled"] * 40 + [
        "done"
    ]


TRACE = """
class Trace:
    def __init__(self):
        self.id = random.random()
"""


def test_an_argument_with_a_random_attribute_keeps_its_record_beside_a_queued_task(program):
    top = TRACE + ACCOUNT.replace("SESSION", "0").replace("OPTIONS", "").replace(
        "balance(self)", "balance(self, trace)"
    )
    lines = [
        "trace, ready = Trace(), asyncio.Event()",
        "async def second():",
        "    found = await Account('bob').balance(trace)",
        "    ready.set()",
        "    return found",
        (
            "found = [await Account('anna').balance(trace), (await asyncio.gather(second(), "
            "ready.wait()))[0]]"
        ),
    ]
    assert program.deploy(*lines, WAIT, "return found", top=top) == "sleeping"
    assert program.go(days=901) == calls == ["anna", "bob"]


@pytest.mark.parametrize("argument", ["None", "trace"])
@pytest.mark.parametrize("change", ["self.turns + 1", "1 - self.turns"])
def test_steps_that_change_their_objects_keep_their_results(program, change, argument):
    top = f"""{TRACE}
class Agent:
    def __init__(self, name):
        self.name, self.turns = name, 0
    @durable.step
    async def think(self, trace):
        self.turns = {change}
        return note(self.name + str(random.random()))
async def talk(agent, slots):
    trace = Trace()
    async with slots:
        return [await agent.think({argument}) for _ in range(4)]
"""
    lines = (
        "slots = asyncio.Semaphore()",
        "found = await asyncio.gather(*(talk(Agent(name), slots) for name in 'ab'))",
    )
    program.deploy(
        *lines, "found += [await talk(Agent('c'), slots)]", WAIT, "return sum(found, [])", top=top
    )
    assert (program.go(days=901), len(calls)) == (calls, 12)


def test_an_idle_task_does_not_hide_changed_arguments(program):
    idle = "task = asyncio.ensure_future(asyncio.Event().wait())"
    program.deploy(idle, "stock.check(1)", WAIT, stock=CHECK)
    assert "other arguments" in program.deploy(idle, "stock.check(2)", WAIT, stock=CHECK)


def test_changed_timeouts_do_not_swap_messages_unnoticed(program):
    program.deploy("for days in 1, 2: await run.receive(timeout=days * DAY)", WAIT)
    program.send("first"), program.send("second")
    assert "older message" in program.deploy(
        "for days in 2, 3: await run.receive(timeout=days * DAY)", WAIT
    )


@pytest.mark.parametrize(
    "wait",
    [
        "asyncio.wait_for(asyncio.ensure_future(run.receive()), DAY)",
        "asyncio.wait_for(run.receive(), DAY)",
    ],
)
def test_a_timeout_in_a_long_loop_outlasts_the_process(program, wait):
    program.deploy(
        "try:",
        f"    while True: await {wait}",
        "except asyncio.TimeoutError:",
        "    return 'quiet'",
    )
    for number in range(12):
        durable.send("a", number)
    assert (program.go(), program.go(days=2)) == ("sleeping", "quiet")
