# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""A worker ends while one branch of a run is in a step and another branch has an open question."""

from __future__ import annotations

import contextlib
import signal

import pytest
from outside import command
from runs import idle_in
from wait import until

from hawserdb import durable

PROGRAM = """
import asyncio, pathlib
from hawserdb import durable

@durable.workflow(name="shop:order")
async def order(run):
    has_begun = asyncio.Event()

    async def refund():
        has_begun.set()
        if pathlib.Path("hang").exists():
            await asyncio.Event().wait()
        with open("refunds", "a") as file:
            file.write("refund ")
        return "refunded"

    async def ask():
        if not pathlib.Path("refunds").exists():
            await has_begun.wait()
        return await run.ask("Transfer?")

    return await asyncio.gather(run.step("refund", refund), ask())
"""


@contextlib.contextmanager
def worker_in(folder):
    with command("work", "shop", "--ttl", "2", "--grace", "0.1", folder=folder) as worker:
        try:
            yield worker
        finally:
            worker.kill()


@pytest.mark.parametrize(
    "ending", [signal.SIGKILL, signal.SIGTERM], ids=["killed", "after its grace period"]
)
def test_the_next_worker_finishes_the_step_without_an_answer(db, tmp_path, ending):
    (tmp_path / "shop.py").write_text(PROGRAM)
    (tmp_path / "hang").touch()
    durable.workflow(name="shop:order")(lambda run: None).start("a")
    with worker_in(tmp_path) as worker:
        until(lambda: durable.status("a").state == "waiting")
        worker.send_signal(ending)
        worker.wait()
    status = durable.status("a")
    assert (status.steps, [*status.questions], status.wakes_at) == (
        {"refund": "has begun attempt 1"},
        ["Transfer?"],
        None,
    )

    (tmp_path / "hang").unlink()
    with worker_in(tmp_path):
        until(lambda: not durable.status("a").steps)
        # Only the answer makes the run due again.
        until(lambda: "wake" not in db.agent("runs/a").show().version.labels)
        assert [*idle_in("a", "waiting").questions] == ["Transfer?"]
        durable.answer("a", "yes")
        assert durable.result("a") == ["refunded", "yes"]
    assert (tmp_path / "refunds").read_text() == "refund "
