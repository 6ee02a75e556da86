# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""A replay that stops waiting for a branch does not act without that branch's records."""

import pytest
from test_durable_divergence import LEFT, NEXT, PAY, _first_execution, deploy
from test_durable_rules import calls, program

__all__ = ["_first_execution", "program"]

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
