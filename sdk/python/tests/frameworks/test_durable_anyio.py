# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""anyio's deadlines and threads work in a run that is suspended."""

import pytest
from test_durable_rules import WAIT, calls, program

__all__ = ["program"]

TOP = """
import anyio

@durable.step(once=True)
def pay():
    return note('pay')

async def move_on(wait):
    with anyio.move_on_after(2 * DAY):
        return await wait()
    return 'expired'

async def fail(wait):
    try:
        with anyio.fail_after(2 * DAY):
            return await wait()
    except TimeoutError:
        return 'expired'

async def in_group(wait):
    with anyio.move_on_after(2 * DAY) as scope:
        async with asyncio.TaskGroup() as group:
            group.create_task(wait())
    return 'expired' if scope.cancelled_caught else 'in time'
"""


@pytest.mark.parametrize("wait", ["run.receive", "lambda: run.sleep(9 * DAY)"])
@pytest.mark.parametrize("deadline", ["move_on", "fail", "in_group"])
def test_a_deadline_expires_while_the_run_is_suspended(program, deadline, wait):
    lines = f"found = await {deadline}({wait})", "pay()", WAIT, "return found"
    program.deploy(*lines, top=TOP)
    program.go(days=1)
    assert calls == []
    assert (program.go(days=3), calls) == ("sleeping", ["pay"])
    assert (program.go(days=910), calls) == ("expired", ["pay"])


@pytest.mark.parametrize("deadline", ["move_on", "fail"])
def test_a_message_before_the_deadline_is_received(program, deadline):
    program.deploy(f"found = await {deadline}(run.receive)", WAIT, "return found", top=TOP)
    assert program.send("offer") == "sleeping"
    assert program.go(days=910) == "offer"


def test_a_replay_repeats_no_step_of_a_worker_thread(program):
    assert program.deploy("await anyio.to_thread.run_sync(pay)", WAIT, top=TOP) == "sleeping"
    assert (program.go(days=901), calls) == (None, ["pay"])
