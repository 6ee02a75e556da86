# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The cleanup steps of cancelled runs."""

from __future__ import annotations

import asyncio
import threading

import pytest
from outside import working
from runs import advance, idle_in
from wait import until

from hawserdb import Invalid, durable


def test_cleanup_steps_run_once_in_reverse_order_and_no_other_step_begins(db):
    calls = []

    @durable.workflow
    def booking(run):
        for what in ("room", "car", "table"):
            run.step(f"reserve {what}", calls.append, what)
            keep = run.on_cancel("release", calls.append, f"no {what}")
        keep()
        try:
            run.ask("Book it?")
        finally:
            run.step("finally", calls.append, "finally")

    advance(db, booking, "a")
    for _ in range(2):
        durable.cancel("a", reason="too dear")
    assert (durable.status("a").state, durable.status("a").questions) == ("cancelling", {})
    for _ in range(2):
        with pytest.raises(durable.RunCancelled, match="too dear"):
            advance(db, booking, "a")
    assert (durable.status("a").state, calls) == (
        "cancelled",
        ["room", "car", "table", "no car", "no room"],
    )


def test_a_run_that_ends_normally_does_not_clean_up(db):
    @durable.workflow
    def booking(run):
        run.on_cancel("release", pytest.fail)
        return run.step("reserve", str, "room")

    assert booking.run("a") == "room"


def test_a_failed_cleanup_is_retried_without_repeating_its_other_steps(db):
    calls, errors = [], [ValueError("the hotel is down")]

    async def release(what):
        if what == "room" and errors:
            raise errors.pop()
        calls.append(what)

    @durable.workflow
    async def booking(run):
        async def reserve(what):
            await run.step(what, str)
            run.on_cancel("release", release, what)

        await reserve("room")
        await asyncio.gather(run.sleep(86400), reserve("car"))

    with working(db, booking):
        handle = booking.start("a")
        idle_in("a", "sleeping")
        handle.cancel()
        assert "the hotel is down" in idle_in("a", "failed").reason
        durable.retry("a")
        with pytest.raises(durable.RunCancelled):
            handle.result(timeout=120)
    assert calls == ["car", "room"]


def test_the_cleanup_waits_for_the_step_that_was_running_and_undoes_it(db):
    calls, began, may_end = [], threading.Event(), threading.Event()

    def reserve():
        began.set()
        assert may_end.wait(120)
        calls.append("reserved")
        return "room 7"

    @durable.workflow
    def booking(run):
        run.on_cancel("release", calls.append, run.step("reserve", reserve))
        run.step("pay", calls.append, "paid")

    with working(db, booking), working(db, booking):
        try:
            handle = booking.start("a")
            assert began.wait(120)
            handle.cancel()
            until(lambda: "cleanup_at" in db.agent("runs/a").load())
        finally:
            may_end.set()
        idle_in("a", "cancelled")
    assert calls == ["reserved", "room 7"]


def test_a_changed_program_does_not_skip_the_cleanup_silently(db, monkeypatch):
    monkeypatch.setattr("hawserdb.durable._driver.replay.GRACE", 0)
    keys, calls = ["reserve"], []

    @durable.workflow
    def booking(run):
        for key in keys:
            run.step(key, str)
        run.on_cancel("release", calls.append, "released")
        run.ask("Book it?")

    advance(db, booking, "a")
    durable.cancel("a")
    keys.insert(0, "audit")
    assert "has not come to 'reserve', so the cleanup may be incomplete" in str(
        advance(db, booking, "a")
    )
    del keys[0]
    with pytest.raises(durable.RunCancelled):
        advance(db, booking, "a")
    assert calls == ["released"]


def test_on_cancel_is_refused_inside_of_a_step(db):
    with pytest.raises(Invalid, match="call it in the workflow itself"):
        durable.workflow(lambda run: run.step("outer", run.on_cancel, "undo", print)).run("a")


def test_cancel_is_queued_when_it_first_asks_for_a_handover(db, monkeypatch):
    """Otherwise the node refuses the handover, and the run continues until the next request."""
    monkeypatch.setattr("hawserdb.durable.control.TTL", 60)
    durable.workflow(lambda run: None).start("a")
    call, waiters = db.call, []

    def observe(method, path, **options):
        if path.startswith("handover/"):
            waiters.append(len(call("GET", "claims/runs/a").json()["waiters"]))
            own.hold.release()
        return call(method, path, **options)

    with db.agent("runs/a").claim(ttl=60) as own:
        monkeypatch.setattr(db, "call", observe)
        durable.cancel("a", hawser=db)
    assert (waiters, durable.status("a").state) == ([1], "cancelled")
