# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Runs that recur, and what runs tell the nodes for their signals."""

from __future__ import annotations

import datetime
import functools
import logging
import secrets
import zoneinfo
from collections.abc import Iterator
from typing import Any

import pytest
from outside import working
from wait import until

from hawserdb import Hawser, Invalid, durable, testing
from hawserdb.calls import in_thread
from hawserdb.durable import steer
from hawserdb.durable.presence import Presence, lock_of
from hawserdb.durable.run import Stopped
from hawserdb.durable.series import DAY, SECOND, UTC, Series

NOON = datetime.datetime(2027, 3, 26, 12, tzinfo=UTC)


@pytest.fixture
def db(hawser: testing.Server, monkeypatch: pytest.MonkeyPatch) -> Iterator[Any]:
    """A namespace without runs, which is also the default."""
    monkeypatch.setenv("HAWSER_URL", hawser.url)
    monkeypatch.setenv("HAWSER_NAMESPACE", f"series-{secrets.token_hex(4)}")
    with Hawser() as client:
        yield client


def started(db: Hawser, series: Series, days: float) -> list[str]:
    """Return the runs that a worker starts so many days after NOON."""
    ids: list[str] = []
    now = NOON + days * DAY
    while series.advance(db, lambda run, _: ids.append(run), now) <= now:
        pass
    return ids


def test_a_series_keeps_its_local_time_and_skips_what_it_has_missed(db: Hawser) -> None:
    since = datetime.datetime(2020, 1, 1, 3, tzinfo=zoneinfo.ZoneInfo("Europe/Berlin"))  # summer time begins on 28 March
    series = Series("n", DAY, since, catch_up=False)
    assert [started(db, series, days) for days in (0, 0.5, 1, 1, 2, 9)] == [
        [],
        [],
        ["n/2027-03-27T02:00:00Z"],
        [],
        ["n/2027-03-28T01:00:00Z"],
        ["n/2027-04-04T01:00:00Z"],
    ]


def test_a_series_catches_up_and_loses_no_period_to_a_crash(db: Hawser) -> None:
    series = Series("n", DAY, NOON + 1.5 * DAY, catch_up=True)
    assert started(db, series, 0) == started(db, series, 1) == []
    with pytest.raises(ZeroDivisionError):
        series.advance(db, lambda *_: 1 / 0, NOON + 2 * DAY)
    assert started(db, series, 4) == [f"n/2027-03-{day}T00:00:00Z" for day in (28, 29, 30)]


def test_a_series_recovers_from_a_clock_that_was_ahead(db: Hawser) -> None:
    series = Series("n", DAY, None, catch_up=False)
    started(db, series, 1000)
    assert started(db, series, 1) == ["n/2027-03-27T00:00:00Z"]


def test_workers_do_each_period_once(db: Any) -> None:
    done: list[datetime.datetime] = []

    @durable.workflow
    def tick(run: durable.Run, period: datetime.datetime) -> None:
        run.step("note", done.append, period)

    tick.every("tick", SECOND, catch_up=True)
    with working(db, tick), working(db, tick):
        until(lambda: len(done) >= 3)
    assert len(set(done)) == len(done)
    ids = [run.id for run in durable.list("tick", ended=True)]
    first = datetime.datetime.strptime(ids[0], "tick/%Y-%m-%dT%H:%M:%S%z")
    assert ids == [f"tick/{first + n * SECOND:%Y-%m-%dT%H:%M:%SZ}" for n in range(len(ids))]


def test_mistakes_in_a_series_are_refused(db: Hawser) -> None:
    job = durable.workflow(lambda run, period: None)
    for period, since in [(60, None), (SECOND / 2, None), (DAY, datetime.datetime(2027, 1, 1))]:
        with pytest.raises(Invalid):
            job.every("n", period, since=since)
    job.start("taken", 1)
    with pytest.raises(Invalid, match="another name"):
        started(db, Series("taken", DAY, None, catch_up=False), 0)
    started(db, Series("n", DAY, None, catch_up=False), 0)
    with pytest.raises(Invalid, match="another id"):
        job.start("n", 1)


def test_arguments_may_have_names(db: Hawser) -> None:
    @durable.workflow
    async def order(run: durable.AsyncRun, number: int, note: str = "", *, due: datetime.datetime) -> list[Any]:
        return [number, note, due]

    order.start("a", number=17, due=NOON)
    assert order.run("a", 17, due=NOON) == [17, "", NOON]
    with pytest.raises(Invalid, match="another run"):
        order.start("a", 17, due=NOON + DAY)
    with pytest.raises(TypeError):
        order.start("b", 17, due=NOON, gift=True)


def test_a_call_that_can_never_work_starts_no_run(db: Hawser) -> None:
    @durable.workflow
    def order(run: durable.Run, number: int) -> int:
        return number

    for args in [(), (17, 18)]:
        with pytest.raises(TypeError, match="'order' cannot take the arguments of run 'a'"):
            order.start("a", *args)
    with pytest.raises(TypeError, match="the time of each period"):
        durable.workflow(lambda run: None).every("n", DAY)
    for call in (order.start, order.run, durable.status, durable.result, durable.cancel):
        with pytest.raises(TypeError, match="the id of the run"):
            call(17)
        with pytest.raises(Invalid, match="no id of a run"):
            call("")
    assert order.run("a", 17) == 17


def test_a_decorator_may_add_arguments(db: Hawser) -> None:
    def order(run: durable.Run, number: int, shop: str) -> str:
        return f"{shop} {number}"

    assert durable.workflow(functools.wraps(order)(lambda *args: order(*args, "shop"))).run("a", 17) == "shop 17"


def test_a_repeated_start_tries_no_save(db: Hawser, monkeypatch: pytest.MonkeyPatch) -> None:
    """The cluster would refuse the save, and keep the refusal in its history."""
    job = durable.workflow(lambda run: 7)
    assert job.run("a") == 7
    monkeypatch.setattr("hawserdb.Agent.save", lambda *_, **__: pytest.fail("the start has tried a save"))
    assert job.run("a") == 7


def test_labels_name_the_running_step_and_the_question(db: Hawser) -> None:
    seen: list[list[str | None]] = []

    def look() -> None:
        labels = db.agent("runs/a").show().version.labels
        seen.append([labels.get("step"), labels.get("timed")])
        if len(seen) == 1:
            raise ConnectionError

    @durable.workflow
    def order(run: durable.Run) -> None:
        run.step("look\nagain", look, pause=0)
        run.step("timed", look, timeout=600)
        run.ask("Ship\x1b it?\n" + "ü" * 500)

    order.start("a")
    with db.watch("runs", kinds=["SIGNAL"]) as events:
        with pytest.raises(Stopped), db.agent("runs/a").claim(ttl=60) as own:
            order._continue(own)
        event = next(events)
    assert seen == [["look again", None], ["look again", None], [None, "true"]]
    assert (event.name, event.reason) == ("runs/a", "agent-waits: a question waits for an answer")
    assert db.agent("runs/a").show().version.labels["question"] == "Ship it? " + "ü" * 144 + "..."
    assert db.agent("runs/a").load()["steps"]["look\nagain"]["failures"] == 1


def test_a_worker_holds_a_lock_for_each_workflow(db: Hawser) -> None:
    name = lock_of("shop/main:ü b%")
    assert name == "runs/workflows/shop%2Fmain:%C3%BC%20b%"  # as the nodes compute it
    presence = Presence(db, ["shop/main:ü b%"])

    def holders() -> int:
        return len(db.call("GET", "locks/" + name).json()["holders"])

    presence.renew()
    presence._holds[name]._lose("an outage")
    presence.renew()
    assert (holders(), presence._holds[name].left > 0) == (1, True)
    presence.close()
    assert holders() == 0


def test_a_wait_for_a_result_says_that_no_worker_has_the_run(
    db: Any, monkeypatch: pytest.MonkeyPatch, caplog: pytest.LogCaptureFixture
) -> None:
    monkeypatch.setattr(steer, "SILENT", 0.01)
    job = durable.workflow(lambda run: 7)
    job.start("a")
    with caplog.at_level(logging.WARNING):
        result = in_thread(durable.result, "a")
        until(lambda: "is open, and no worker has it" in caplog.text)
    with working(db, job):
        assert result.result(60) == 7
