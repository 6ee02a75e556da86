# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""A replay that stops waiting for a branch does not act without that branch's records."""

import threading
from unittest import mock

import pytest
from test_durable_divergence import LEFT, NEXT, PAY, _first_execution, deploy, world
from test_durable_rules import calls, program
from test_durable_warnings import warned

from hawserdb.durable._asyncio import timed_waits
from hawserdb.durable._concurrency.timers import Timers

__all__ = ["_first_execution", "program", "warned"]

# In a replay, the guard reaches its question only after the workflow has opened the gate.
GUARD = (
    "gate, limit = threading.Event(), None if first else 0.01",
    "def guard(): first or gate.wait(120); return run.sync.ask('Allow?')",
)
CALLS = ["decide()", "asyncio.create_task(decide())", "run.step('a', decide)"]
RESULT = "future.result(limit)"


def decide_in_pool(wait):
    """Return a function whose guard has ended, and has reached its answer, before it returns."""
    return (
        *GUARD,
        "async def decide():",
        "    with futures.ThreadPoolExecutor() as pool:",
        "        future = pool.submit(contextvars.copy_context().run, guard)",
        f"        try: return {wait}",
        "        except futures.TimeoutError: return 'yes'",
        "        finally: gate.set()",
    )


@pytest.mark.parametrize(
    ("wait", "call", "rest"),
    [
        *((RESULT, call, PAY) for call in CALLS),
        (RESULT, CALLS[0], "return 'approved'"),
        (RESULT, CALLS[0], "in_pool(fetch, ['pay'])"),
        ("future.result() if futures.wait([future], limit).done else 'yes'", CALLS[0], PAY),
        ("next(futures.as_completed([future], limit)).result()", CALLS[0], PAY),
    ],
)
def test_the_timeout_of_a_future_passes_no_refusal(program, wait, call, rest):
    deploy(program, *decide_in_pool(wait), f"if await {call} == 'yes': {rest}")
    assert (LEFT in program.answer("no"), calls) == (True, [])
    assert program.answer("continue") in (None, "approved")


@pytest.mark.parametrize("call", CALLS)
@pytest.mark.parametrize("rest", ["await pay()", "pass"])
def test_the_timeout_of_a_task_passes_no_refusal(program, call, rest):
    lines = (
        f"async def pay(): asyncio.get_running_loop().call_soon(gate.set); {PAY}",
        "async def decide():",
        "    try: return await asyncio.wait_for(asyncio.to_thread(guard), limit)",
        f"    except asyncio.TimeoutError: {rest}",
        f"try: await {call} == 'no' or await pay()",
        "finally: gate.set()",
    )
    deploy(program, *GUARD, *lines)
    assert (LEFT in program.answer("no"), calls) == (True, [])


def test_a_timeout_does_not_replace_a_step_that_its_branch_still_reaches(program):
    lines = [
        line.replace("run.sync.ask('Allow?')", "fetch('a')") for line in decide_in_pool(RESULT)
    ]
    deploy(program, *lines, f"await decide() == 'a' or {PAY}", "await run.sleep(DAY)")
    assert (LEFT in program.go(days=2), calls) == (True, ["a"])


def test_a_workflow_may_poll_a_future(program):
    lines = decide_in_pool("[futures.wait([future], limit), gate.set(), future.result()]")
    deploy(program, *lines, "await decide()", PAY, NEXT)
    assert (program.answer("yes"), calls) == ("Next?", ["pay"])


def test_as_completed_may_yield_another_future_before_an_answer(program):
    lines = (
        "async def other(): first and await asyncio.Event().wait(); return 'other'",
        "for each in asyncio.as_completed([asyncio.to_thread(guard), other()]):",
        "    name = await each",
        "    asyncio.get_running_loop().call_soon(gate.set)",
        "    await run.step(name, note, name)",
    )
    program.monkeypatch.setattr("hawserdb.durable._driver.replay.GRACE", 120)
    deploy(program, *GUARD, *lines)
    assert (program.answer("yes"), calls) == (None, ["other", "yes"])


def decide_by(box, wait):
    """Return a function that gets its answer through a container, and then joins the guard."""
    return (
        *GUARD,
        f"box, loop = {box}, asyncio.get_running_loop()",
        "def review(): box.put(guard())",
        "async def relay(): box.put_nowait(await asyncio.to_thread(guard))",
        "async def decide():",
        "    if isinstance(box, asyncio.Queue): task = asyncio.create_task(relay())",
        "    else: task = loop.run_in_executor(None, contextvars.copy_context().run, review)",
        "    first and await asyncio.wait([task])",
        f"    try: return {wait}",
        "    except (asyncio.TimeoutError, queue.Empty): return 'yes'",
        "    finally: gate.set(), await asyncio.wait([task]), task.exception()",
    )


@pytest.mark.parametrize("call", CALLS)
@pytest.mark.parametrize(
    ("box", "wait"),
    [
        ("queue.Queue()", "box.get(timeout=0.01)"),
        ("asyncio.Queue()", "await asyncio.wait_for(box.get(), 0.01)"),
    ],
)
def test_the_timeout_of_a_queue_passes_no_refusal(program, box, wait, call):
    deploy(program, *decide_by(box, wait), f"if await {call} == 'yes': {PAY}")
    assert (LEFT in program.answer("no"), LEFT in program.go(), calls) == (True, True, [])
    assert (program.answer("continue"), calls) == (None, ["pay"])


@pytest.fixture
def postponed(program):
    """Set world["postponed"] when a timeout is postponed, and let no such timeout expire."""
    world["postponed"] = threading.Event()
    is_early = timed_waits.TimedWait.is_early

    def observe(wait):
        if found := is_early(wait):
            world["postponed"].set()
        return found

    program.monkeypatch.setattr(timed_waits.TimedWait, "is_early", observe)
    program.monkeypatch.setattr("hawserdb.durable._driver.replay.GRACE", 120)
    return (*GUARD, "gate = world['postponed']")


def test_a_workflow_may_poll_for_an_answer(program, postponed):
    lines = (
        "task = asyncio.create_task(asyncio.to_thread(guard))",
        "while not (await asyncio.wait([task], timeout=limit))[0]: pass",
    )
    deploy(program, *postponed, *lines, "await task", PAY)
    assert (program.answer("yes"), calls) == (None, ["pay"])


# In a replay, each of these waits gets the answer of a plain thread, or else times out.
ON_THREAD = (
    "box, ended, idle = queue.Queue(), threading.Event(), queue.Queue()",
    "def review():",
    "    try: box.put(guard())",
    "    except BaseException: box.put('stopped')",
    "    ended.set()",
    "def get(source):",
    "    try: return source.get(timeout=limit)",
    "    except queue.Empty: return 'yes'",
    "thread = threading.Thread(target=review)",
    "thread.start(), idle.put('idle')",
)
THREAD_WAITS = [
    "box.get() if ended.wait(limit) else 'yes'",
    "'yes' if thread.join(limit) or box.empty() else box.get()",
    "[get(each) for each in (box, idle)][0]",
]
DECIDE = "gate.set(), thread.join()", f"return {PAY} if answer == 'yes' else answer"


@pytest.mark.parametrize("wait", THREAD_WAITS)
def test_the_timeout_of_a_thread_passes_no_refusal(program, wait):
    deploy(program, *GUARD, *ON_THREAD, f"answer = {wait}", *DECIDE)
    assert (LEFT in program.answer("no"), calls) == (True, [])


@pytest.mark.parametrize("wait", THREAD_WAITS)
def test_a_timeout_waits_for_a_late_answer(program, postponed, wait):
    program.monkeypatch.setattr(timed_waits, "HANDOVER", 120)
    deploy(program, *postponed, *ON_THREAD, f"answer = {wait}", *DECIDE)
    assert (program.answer("no"), calls) == ("no", [])


@pytest.mark.parametrize("call", CALLS)
def test_an_asyncio_timeout_waits_for_a_late_answer(program, postponed, call):
    program.monkeypatch.setattr(timed_waits, "HANDOVER", 120)
    decide = "async def decide(): return await asyncio.wait_for(asyncio.to_thread(guard), limit)"
    deploy(program, *postponed, decide, f"return await {call}")
    assert program.answer("no") == "no"


class Deadline:
    """A deadline in one execution. It sets itself again if it fires early."""

    def __init__(self, about):
        self.time, self.is_over, self.expiry, self.callbacks = 0, False, mock.Mock(), []
        self.timers = Timers(about, [], lambda: self.time)
        self.check()

    def check(self):
        self.is_over = self.time >= 60
        if not self.is_over:
            self.timers.schedule(self.call_at, lambda: self.time, 60, self.check, "", self.expiry)

    def call_at(self, when, callback):
        self.callbacks.append(callback)
        return mock.Mock(cancelled=lambda: False)

    def become_due(self, *, has_unreached_answer):
        self.time, self.expiry.is_early.return_value = 60, has_unreached_answer
        self.callbacks[-1]()


@pytest.mark.parametrize("has_expired", [True, False])
def test_only_a_deadline_that_has_expired_before_overtakes_an_answer(has_expired):
    first = Deadline(about := {})
    if has_expired:
        first.become_due(has_unreached_answer=False)
    else:
        first.timers.note_pause()
        first.timers.suspend(1, 2)
    replay = Deadline(about)
    assert replay.timers.advance(60)
    replay.become_due(has_unreached_answer=True)
    assert replay.is_over == has_expired


def test_a_deadline_that_checks_the_clock_does_not_wait_for_its_own_answer(program, postponed):
    # This timer sets itself again if the replay fires it before its time.
    lines = (
        "async def review():",
        "    loop, over = asyncio.get_running_loop(), asyncio.Event()",
        "    when = loop.time() + (0.01 if first else 0.2)",
        "    def check(): over.set() if loop.time() >= when else loop.call_at(when, check)",
        "    loop.call_at(when, check)",
        "    await over.wait()",
        "    return await run.ask('Allow?')",
    )
    program.monkeypatch.setattr("hawserdb.durable._driver.replay.GRACE", 3)
    deploy(program, *postponed, *lines, "return await asyncio.create_task(review())")
    assert program.answer("no") == "no"
    assert not world["postponed"].is_set()


@pytest.mark.parametrize("operation", ["fetch('a')", "run.sync.ask('First?')"])
def test_a_timeout_does_not_wait_for_an_answer_that_came_later(program, operation):
    lines = (
        "gate = threading.Event()",
        "task = asyncio.to_thread(lambda: gate.wait() and run.sync.ask('Allow?'))",
        "task = asyncio.create_task(task)",
        f"try: threading.Event().wait(0.01), {operation}",
        "finally: gate.set()",
    )
    question = deploy(program, *lines, "await task", f"return {PAY}")
    if "First?" in question:
        program.answer("yes", question="First?")
    assert program.answer("yes") == "pay"


def test_the_timeout_of_a_step_passes_no_refusal(program):
    lines = (
        "async def review(): await run.ask('Allow?'); await asyncio.Event().wait()",
        "try: await run.step('a', review, timeout=120 if first else 0.1, retries=0)",
        f"except TimeoutError: {PAY}",
    )
    deploy(program, *lines)
    assert (LEFT in program.answer("no"), LEFT in program.go(), calls) == (True, True, [])
    assert (program.answer("continue"), calls) == (None, ["pay"])


def cancel_review(*review):
    """Return a workflow that cancels a step with a question when that step calls ``hang``."""
    return (
        "async def hang(): first or (task.cancel(), await asyncio.Event().wait())",
        f"async def review(): {'; '.join(review)}",
        "task = asyncio.create_task(run.step('review', review))",
        "await asyncio.wait([task])",
        "task.cancelled() or task.result()",
    )


ASK, HANG = "await run.ask('Allow?')", "await hang()"


@pytest.mark.parametrize("rest", [PAY, "return 'approved'"])
@pytest.mark.parametrize(
    "review", [(HANG, ASK), (ASK, HANG), ("await run.step('ask', run.ask, 'Allow?')", HANG)]
)
def test_a_cancelled_step_passes_no_refusal(program, review, rest):
    again = "world['first'] is None and asyncio.get_running_loop().call_later(0, task.cancel)"
    lines = cancel_review(*review)
    deploy(program, *lines[:3], again, *lines[3:], rest)
    assert (LEFT in program.answer("no"), calls) == (True, [])
    world["first"] = None  # a cancelled step is not called again, so it cannot cancel itself
    assert (LEFT in program.go(), calls) == (True, [])
    assert program.answer("continue") in (None, "approved")


def test_a_step_may_be_cancelled_after_it_has_acted_on_its_answer(program):
    deploy(program, *cancel_review(ASK, "await run.step('log', int)", HANG), PAY)
    assert (program.answer("yes"), calls) == (None, ["pay"])


HOLDING = (
    "asked, gate = asyncio.Event(), asyncio.Event()",
    "async def review():",
    f"    try: {ASK}",
    "    finally: asked.set()",
    "    await gate.wait()",
)
POLL = "asyncio.wait([task], timeout=0.01)"


@pytest.mark.parametrize("call", ["review()", "run.step('a', review)"])
@pytest.mark.parametrize(
    "wait",
    [
        POLL,
        f"asyncio.create_task({POLL})",
        "asyncio.wait_for(asyncio.sleep(120), 0.01)",
        "asyncio.to_thread(threading.Event().wait, 0.01)",
    ],
)
def test_a_timeout_only_warns_of_an_answer_that_its_branch_holds(program, warned, call, wait):
    lines = (
        f"task = asyncio.create_task({call})",
        "await (task if first else asked.wait())",
        f"try: await {wait}",
        "except asyncio.TimeoutError: pass",
    )
    deploy(program, *HOLDING, *lines, "gate.set(), await asyncio.wait_for(task, 120)", PAY)
    assert (program.answer("no"), calls) == (None, ["pay"])
    [warning] = warned()
    assert "never treat a timeout as consent" in warning


def test_a_timeout_beside_a_reached_answer_is_recorded_for_later_replays(program):
    lines = (
        "task = asyncio.create_task(review())",
        "await (task if first else asked.wait())",
        f"await {POLL}",
    )
    deploy(program, *HOLDING, *lines, PAY, NEXT)
    assert program.answer("no") == "Next?"
    assert len(program.db.agent("runs/a").load()["timers"]) == 1


@pytest.mark.parametrize("call", ["review()", "run.step('a', review)"])
def test_a_workflow_may_poll_a_branch_that_works_after_its_answer(program, warned, call):
    lines = (
        f"task = asyncio.create_task({call})",
        "await asked.wait()",
        "for limit in (0.01, 120): await asyncio.wait([task], timeout=limit), gate.set()",
    )
    deploy(program, *HOLDING, *lines, "await task", f"return {PAY}")
    assert program.answer("yes") == "pay"
    assert warned() == []


FAILING = "def review(): 1 / world['first']; return run.sync.ask('Allow?')"


@pytest.mark.parametrize("call", ["review", "lambda: run.sync.step('inner', review)"])
def test_a_step_that_fails_before_its_answer_passes_no_refusal(program, call):
    deploy(program, FAILING, f"try: await run.step('a', {call})", f"except Exception: {PAY}")
    assert (LEFT in program.answer("no"), LEFT in program.go(), calls) == (True, True, [])
    assert (program.answer("continue"), calls) == (None, ["pay"])


def test_a_step_that_fails_before_its_answer_can_be_retried(program):
    deploy(program, FAILING, "return await run.step('a', review)")
    with pytest.raises(ZeroDivisionError):
        program.answer("no")
    world["first"] = True
    assert program.answer("again") == "no"


def test_another_wait_through_the_same_helper_is_no_polling(program):
    lines = (
        "task = asyncio.create_task(asyncio.to_thread(guard))",
        "async def wait(seconds): return (await asyncio.wait([task], timeout=seconds))[0]",
        "answer = task.result() if await wait(limit) else 'yes'",
        "gate.set(), await wait(120)",
    )
    deploy(program, *GUARD, *lines, f"answer == 'no' or {PAY}")
    assert (LEFT in program.answer("no"), calls) == (True, [])
