# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The warnings about code that may break the contract of docs/reference/replay.md."""

import asyncio
import contextlib
import linecache
import re
import sys

import pytest
from outside import output, python
from pages import blocks
from runs import advance
from test_durable_divergence import NEXT, _first_execution, deploy
from test_durable_rules import program

from hawserdb import durable
from hawserdb.durable._driver import contract
from hawserdb.testing import ReplayWarning
from hawserdb.testing._warnings import replay_warnings

__all__ = ["_first_execution", "program"]

REVIEW = "async def review(): return await run.ask('Allow?')"


@pytest.fixture
def warned(caplog):
    """A function that returns the logged warnings."""
    contract._occurrences.cache_clear()
    return lambda: [text for name, _, text in caplog.record_tuples if name == "hawserdb.replay"]


def source_of(warning):
    """Return the line of code that a warning names."""
    file, line, _ = warning.split(":", 2)
    return linecache.getline(file, int(line)).strip()


@pytest.mark.parametrize(
    "line",
    [
        "await asyncio.wait_for(review(), 600)",
        "await asyncio.wait_for(run.ask('Allow?'), 600)",
        "await asyncio.wait_for(run.step('a', review), 600)",
        "async def limited(): await asyncio.wait_for(review(), 600)\nawait run.step('a', limited)",
        "await asyncio.wait_for(asyncio.gather(review()), 600)",
        "await asyncio.wait_for(asyncio.create_task(run.ask('Allow?')), 600)",
    ],
)
def test_a_timeout_around_a_question_warns_once(program, warned, line):
    deploy(program, REVIEW, line)
    assert program.answer("no") is None
    [warning] = warned()
    assert "use the timeout= of run.ask" in warning
    assert "run.ask('Allow?')" in source_of(warning)


@pytest.mark.parametrize(
    "line",
    [
        "await asyncio.wait_for(run.step('a', int), 600)",
        "await asyncio.wait([asyncio.Future()], timeout=0.01)",
        "asyncio.get_running_loop().call_later(600, int)",
        "first and await run.step('cached', int)",
    ],
)
def test_other_timers_and_a_cache_cause_no_warning(program, warned, line):
    deploy(program, REVIEW, line, "await review()", "await run.step('b', review, timeout=600)")
    program.answer("yes")
    assert program.answer("yes") is None
    assert warned() == []


def test_a_timeout_beside_a_question_causes_no_warning(program, warned):
    limited = "asyncio.wait_for(run.step('a', int), 600)"
    deploy(program, REVIEW, f"await asyncio.gather({limited}, review())")
    assert program.answer("yes") is None
    assert warned() == []


@pytest.mark.parametrize("call", ["ask()", "asyncio.create_task(ask())", "run.step('a', ask)"])
def test_a_question_with_a_changing_text_warns_once(program, warned, call):
    ask = "async def ask(): await run.ask(f'Pay {random.random()}?')"
    deploy(program, ask, f"await {call}")
    assert warned() == []
    for _ in range(2):
        assert program.answer("yes").startswith("Pay")
    [warning] = warned()
    assert "not deterministic" in warning
    assert source_of(warning) == ask


def test_a_deploy_may_change_the_text_of_a_question(program, warned):
    deploy(program, "await run.ask('Old?')", NEXT)
    program.answer("yes")
    assert deploy(program, "await run.ask('New?')", NEXT) == "New?"
    assert warned() == []


IMPORTS = "import dataclasses, logging, secrets, time, uuid"
UNSTABLE = {
    "time.time()": "time",
    "time.strftime('%H:%M')": "strftime",
    "time.localtime()": "localtime",
    "asyncio.get_running_loop().time()": "loop.time",
    "datetime.datetime.now()": "datetime.now",
    "datetime.date.today()": "date.today",
    "random.choice('ab')": "random.choice",
    "secrets.token_hex()": "secrets.token_hex",
    "uuid.uuid1(1)": "uuid.uuid1",
    "uuid.uuid4()": "uuid.uuid4",
    "in_pool(lambda _: time.monotonic(), [1, 2])": "monotonic",
    "fetch('a'), random.random()": "Random.random",
    "await asyncio.wait([asyncio.create_task(run.step('b', int))])": "asyncio.wait",
    "await run.step('c', asyncio.sleep, 0), time.time_ns()": "time_ns",
}
STABLE = [
    "random.Random(7).choice('ab'), random.Random(7).random()",
    "datetime.datetime(2026, 1, 1).time(), uuid.uuid5(uuid.NAMESPACE_DNS, 'a')",
    "datetime.date(2026, 1, 1).strftime('%Y'), datetime.date(2026, 1, 1).ctime()",
    "logging.getLogger('shop').warning('a library reads the clock')",
    "await run.step('d', lambda: time.time()), await run.step('e', uuid.uuid4)",
    "durable.step(lambda: in_pool(lambda _: time.time(), [1]))()",
    "await asyncio.wait_for(asyncio.sleep(0.001), 600)",
]


def test_the_kit_warns_of_each_unstable_call_outside_of_steps(program, warned):
    with pytest.warns(ReplayWarning) as issued, replay_warnings():  # noqa: PT031
        deploy(program, IMPORTS, *UNSTABLE, *STABLE, NEXT)
        assert program.answer("yes") is None
    found = [(source_of(each), re.search(r"calls (\S+)\(", each)[1]) for each in warned()]
    assert found == [*UNSTABLE.items()]
    assert len(issued) == len(UNSTABLE)
    assert sys.getprofile() is None


def test_only_the_kit_checks_calls(program, warned):
    assert deploy(program, IMPORTS, *UNSTABLE) is None
    assert warned() == []


def test_the_kit_does_not_profile_steps(db):
    async def is_profiled():
        await asyncio.sleep(0)
        return bool(sys.getprofile())

    @durable.workflow
    async def job(run):
        return [await run.step("a", is_profiled), await is_profiled()]

    with replay_warnings():
        assert advance(db, job, "a") == [False, True]


@pytest.mark.parametrize("fails", [False, True])
def test_the_kit_stops_profiling_when_a_workflow_returns(db, fails):
    @durable.workflow
    def job(run):
        run.step("a", int)
        assert not fails

    with replay_warnings():
        with contextlib.suppress(AssertionError):
            job.run("a", ttl=600)
        assert sys.getprofile() is None


USER_TEST = """
import time, pytest
from hawserdb import durable

pytest_plugins = ["hawserdb.testing.plugin"]

@durable.workflow
def job(run):
    return time.time()

def case(action):
    mark = pytest.mark.filterwarnings(f"{action}::hawserdb.testing.ReplayWarning")
    return pytest.param(action, marks=mark)

@pytest.mark.parametrize("action", ["unchanged", case("ignore"), case("error")])
def test_job(hawser, action):
    hawser.worker(job)
    hawser.result(job.start("a"))
"""


def test_only_a_filter_for_the_category_makes_a_warning_an_error(tmp_path, monkeypatch):
    monkeypatch.setenv("PYTEST_DISABLE_PLUGIN_AUTOLOAD", "1")
    (tmp_path / "test_job.py").write_text(USER_TEST)
    report = output(python("-m", "pytest", "-W", "error", folder=tmp_path))
    assert "3 passed, 1 warning, 1 error" in report
    assert "ERROR test_job.py::test_job[error]" in report
    assert re.search(r"test_job\[unchanged]\n.*test_job.py:9: ReplayWarning", report)


@pytest.mark.parametrize("page", ["durable.md", "reference/replay.md"])
def test_the_right_examples_of_the_contract_cause_no_warning(program, warned, page):
    lines = "".join(blocks(page, "python")).splitlines()
    right = [line for line in lines if "# right" in line]
    assert len(right) == 3
    top = "orders = ['a', 'b']\n@durable.step\nasync def pay(order): note(order)"
    with replay_warnings():
        program.deploy(*right, "return answer", top=top)
        assert program.answer("yes") == "yes"
    assert warned() == []
