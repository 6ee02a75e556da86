# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Recurring runs, and the data that runs report to the nodes for signals."""

from __future__ import annotations

import datetime
import functools
import logging
import zoneinfo
from collections.abc import Iterator
from typing import Any

import aged
import pytest
from outside import working
from wait import until

from hawserdb import Hawser, Invalid, durable, testing
from hawserdb._tasks.calls import in_thread
from hawserdb.durable import inspection
from hawserdb.durable._series.schedule import DAY, SECOND, UTC
from hawserdb.durable._series.series import TAKEOVER, Series
from hawserdb.durable._worker.presence import Presence, lock_of
from hawserdb.durable.run import Stopped

NOON = datetime.datetime(2027, 3, 26, 12, tzinfo=UTC)
HOUR = datetime.timedelta(hours=1)


@pytest.fixture
def db(hawser: testing.Server, monkeypatch: pytest.MonkeyPatch) -> Iterator[Any]:
    """A namespace without runs, which is also the default."""
    monkeypatch.setenv("HAWSER_URL", hawser.url)
    monkeypatch.setenv("HAWSER_NAMESPACE", aged.namespace())
    with Hawser() as client:
        yield client


def started(db: Hawser, series: Series, days: float) -> list[str]:
    """Return the runs that a worker starts ``days`` days after NOON."""
    ids: list[str] = []
    now = NOON + days * DAY
    while series.advance(db, lambda run, _: ids.append(run), now) <= now:
        pass
    return ids


def test_a_series_keeps_its_local_time_and_skips_what_it_has_missed(db: Hawser) -> None:
    # Summer time begins on 28 March.
    since = datetime.datetime(2020, 1, 1, 3, tzinfo=zoneinfo.ZoneInfo("Europe/Berlin"))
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


def daily(hour: int, **options: Any) -> Series:
    return Series(
        "n", DAY, datetime.datetime(2027, 1, 1, hour, tzinfo=UTC), catch_up=False, **options
    )


def simulate(db: Hawser, workers: list[Series], start: int, end: int) -> list[str]:
    """Run workers side by side between two offsets from NOON, in hours.

    Return the day and time of each new run.
    """
    runs: list[str] = []
    for hour in range(start, end):
        now = NOON + hour * HOUR
        for series in workers:
            for moment in (now, now + TAKEOVER):
                while series.advance(db, lambda run, _: runs.append(run[10:-4]), moment) <= moment:
                    pass
    return runs


@pytest.mark.parametrize(
    ("old", "new", "expected"),
    [
        (13, 15, ["26T13:00", "27T15:00"]),
        (13, 23, ["26T13:00", "27T23:00"]),
        (13, 9, ["26T13:00", "27T09:00"]),
    ],
)
def test_a_moved_time_of_day_gives_one_run_per_day(
    db: Hawser, old: int, new: int, expected: list[str]
) -> None:
    assert simulate(db, [daily(old)], 0, 2) + simulate(db, [daily(new)], 2, 36) == expected


def test_two_schedules_side_by_side_give_one_run_per_day(db: Hawser) -> None:
    assert simulate(db, [daily(15), daily(13)], 0, 36) == ["26T13:00", "27T13:00"]


def test_two_schedules_that_are_due_at_once_agree_on_one_run(db: Hawser) -> None:
    started(db, daily(13), 0)
    runs: list[str] = []

    def start_while_another_worker_advances(run: str, _: object) -> None:
        runs.extend([run, *started(db, daily(15), 0.25)])

    daily(13).advance(db, start_while_another_worker_advances, NOON + DAY / 4)
    assert set(runs + started(db, daily(15), 0.25)) == {"n/2027-03-26T13:00:00Z"}


def test_a_changed_period_neither_repeats_nor_stalls(db: Hawser) -> None:
    hourly = Series("n", HOUR, None, catch_up=True)
    assert simulate(db, [daily(13)], 0, 6) == ["26T13:00"]
    assert simulate(db, [hourly, daily(13)], 6, 8) == ["26T18:00", "26T19:00"]
    assert simulate(db, [daily(3)], 8, 17) == ["27T03:00"]


def test_a_series_from_now_keeps_the_time_of_its_first_worker(db: Hawser) -> None:
    def restart(days: float) -> list[datetime.datetime]:
        periods: list[datetime.datetime] = []
        series = Series("n", DAY, datetime.datetime.now(UTC), catch_up=False)
        now = datetime.datetime.now(UTC) + days * DAY
        # As if the process had started that much later.
        series.schedule = series.schedule.anchored(now)
        now += SECOND
        while series.advance(db, lambda _, period: periods.append(period), now) <= now:
            pass
        return periods

    periods = [
        period for tenth in range(0, 33, 4) for period in restart(tenth / 10 + 0.01 * bool(tenth))
    ]
    assert [period - periods[0] for period in periods] == [0 * DAY, DAY, 2 * DAY]


def test_a_second_workflow_is_refused_and_a_renamed_one_takes_over(
    db: Hawser, caplog: pytest.LogCaptureFixture
) -> None:
    old, new = (
        Series("n", 2 * SECOND, None, catch_up=False, workflow=name)
        for name in ("jobs:old", "jobs:new")
    )
    runs: list[tuple[str, int]] = []
    for second in range(50):
        now = NOON + second * SECOND
        for series in [old] if second < 1 else [new, old] if second < 25 else [new]:
            while (
                series.advance(
                    db, lambda _, period, s=series: runs.append((s._workflow, period.second)), now
                )
                <= now
            ):
                pass
    assert runs == [
        ("jobs:old" if second < 25 else "jobs:new", second) for second in range(2, 50, 2)
    ]
    count = caplog.text.count(
        "series 'n' is already used by workflow 'jobs:old', so workflow 'jobs:new' does not run"
    )
    assert count == 1


def test_workflows_that_share_a_name_at_different_times_both_run(
    db: Hawser, caplog: pytest.LogCaptureFixture
) -> None:
    workers = [daily(13, workflow="jobs:a"), daily(15, workflow="jobs:b")]
    assert simulate(db, workers, 0, 28) == ["26T13:00", "26T15:00", "27T13:00", "27T15:00"]
    assert "rename one of the two series" in caplog.text


def questions(db: Hawser) -> list[str]:
    return [str(item) for item in db.call("GET", "waiting").json()["waiting"]]


@pytest.mark.parametrize(
    ("workflow", "length", "hour"),
    [("b:job", DAY, 13), ("b:job", HOUR, 13), ("a:job", DAY, 15), ("a:job", HOUR, 13)],
)
def test_a_person_is_asked_about_two_series_with_one_name(
    db: Hawser, workflow: str, length: datetime.timedelta, hour: int
) -> None:
    workers = [
        daily(13, workflow="a:job"),
        Series("n", length, NOON.replace(day=1, hour=hour), catch_up=False, workflow=workflow),
    ]
    for start in (0, 24):  # the question returns for as long as the conflict lasts
        simulate(db, workers, start, start + 4)
        [question] = questions(db)
        assert "The series 'n' of workflow" in question
        assert list(durable.list()) == []
        db.agent("runs/.series-conflicts/n").delete()
        assert questions(db) == []


def test_equal_workers_and_completed_deploys_ask_nothing(db: Hawser) -> None:
    simulate(db, [daily(13, workflow="old"), daily(13, workflow="old")], 0, 2)
    simulate(db, [daily(13, workflow="new"), daily(13, workflow="new")], 2, 26)
    simulate(db, [daily(15, workflow="new"), daily(15, workflow="new")], 26, 52)
    assert questions(db) == []


def test_the_workers_of_two_programs_report_their_series_with_one_name(db: Any) -> None:
    first, second = (
        durable.workflow(name=name)(lambda run, period: None) for name in ("first", "second")
    )
    first.every("tick", SECOND)
    second.every("tick", 2 * SECOND)
    with working(db, first), working(db, second):
        until(lambda: questions(db))


def test_a_run_of_another_workflow_does_not_block_a_series(db: Hawser) -> None:
    old, new = (durable.workflow(lambda run, period: None, name=name) for name in ("old", "new"))
    series = Series("n", DAY, None, catch_up=True, workflow=new.full_name)
    started(db, series, 0)
    old.start("n/2027-03-27T00:00:00Z", NOON + DAY / 2)
    while series.advance(db, new.start, NOON + 2 * DAY) <= NOON + 2 * DAY:
        pass
    assert [run.workflow for run in durable.list("n")] == ["old", "new"]


def test_a_series_shares_its_state_with_workers_of_0_2_0(db: Hawser) -> None:
    job = durable.workflow(lambda run, period: None, name="job")
    agent = db.agent("runs/n")
    agent.save({"started_until": "2027-03-26T13:00:00+00:00"})
    job.start("n/2027-03-26T13:00:00Z", NOON + HOUR)
    assert simulate(db, [daily(15, workflow=job.full_name)], 2, 28) == ["27T15:00"]
    states = [agent.load(version=version.number) for version in agent.versions()]
    assert states[0] == {"started_until": "2027-03-27T15:00:00+00:00"}
    assert all(state.keys() == {"started_until"} for state in states)


def test_a_period_is_skipped_while_the_previous_run_is_active(db: Hawser) -> None:
    @durable.workflow
    def job(run: durable.Run, period: datetime.datetime) -> None:
        if period.day == 29:
            raise ValueError("failed")

    def runs_after(days: int) -> list[str]:
        # Each day has another worker.
        series = daily(0, workflow=job.full_name, skip_if_running=True)
        while series.advance(db, job.start, NOON + days * DAY) <= NOON + days * DAY:
            pass
        return [run.id[10:12] for run in durable.list("n", ended=True)]

    def finish(day: int) -> None:
        job.run(f"n/2027-03-{day}T00:00:00Z", datetime.datetime(2027, 3, day, tzinfo=UTC))

    assert [runs_after(days) for days in (0, 1, 2)] == [[], ["27"], ["27"]]
    finish(27)
    assert [runs_after(days) for days in (2, 3)] == [["27"], ["27", "29"]]
    with pytest.raises(ValueError, match="failed"):
        finish(29)
    assert [runs_after(days) for days in (4, 5, 6)] == [["27", "29", "30"]] * 3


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
    with pytest.raises(Invalid, match="choose another series name"):
        started(db, Series("taken", DAY, None, catch_up=False), 0)
    started(db, Series("n", DAY, None, catch_up=False), 0)
    with pytest.raises(Invalid, match="another id"):
        job.start("n", 1)


def test_arguments_may_have_names(db: Hawser) -> None:
    @durable.workflow
    async def order(
        run: durable.AsyncRun, number: int, note: str = "", *, due: datetime.datetime
    ) -> list[Any]:
        return [number, note, due]

    order.start("a", number=17, due=NOON)
    assert order.run("a", 17, due=NOON) == [17, "", NOON]
    with pytest.raises(Invalid, match="a different run"):
        order.start("a", 17, due=NOON + DAY)
    with pytest.raises(TypeError):
        order.start("b", 17, due=NOON, gift=True)


def test_a_call_that_can_never_work_starts_no_run(db: Hawser) -> None:
    @durable.workflow
    def order(run: durable.Run, number: int) -> int:
        return number

    for args in [(), (17, 18)]:
        with pytest.raises(TypeError, match="'order' does not accept the arguments of run 'a'"):
            order.start("a", *args)
    with pytest.raises(TypeError, match="the time of each period"):
        durable.workflow(lambda run: None).every("n", DAY)
    for call in (order.start, order.run, durable.status, durable.result, durable.cancel):
        with pytest.raises(TypeError, match="must be the run id"):
            call(17)
        with pytest.raises(Invalid, match="invalid run id"):
            call("")
    assert order.run("a", 17) == 17


def test_a_decorator_may_add_arguments(db: Hawser) -> None:
    def order(run: durable.Run, number: int, shop: str) -> str:
        return f"{shop} {number}"

    result = durable.workflow(functools.wraps(order)(lambda *args: order(*args, "shop"))).run(
        "a", 17
    )
    assert result == "shop 17"


def test_a_repeated_start_tries_no_save(db: Hawser, monkeypatch: pytest.MonkeyPatch) -> None:
    """The cluster would refuse the save, and keep the refusal in its history."""
    job = durable.workflow(lambda run: 7)
    assert job.run("a") == 7
    monkeypatch.setattr(
        "hawserdb.Agent.save", lambda *_, **__: pytest.fail("the start has tried a save")
    )
    assert job.run("a") == 7


def test_labels_name_the_running_step_and_the_question(
    db: Hawser, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(durable._journal.claim, "BEGIN_WINDOW", 0)  # every attempt saves its start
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
    # Must match the name that the nodes compute.
    assert name == "runs/workflows/shop%2Fmain:%C3%BC%20b%"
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
    monkeypatch.setattr(inspection, "LOG_WAIT_AFTER", 0.01)
    job = durable.workflow(lambda run: 7)
    job.start("a")
    with caplog.at_level(logging.WARNING):
        result = in_thread(durable.result, "a")
        until(lambda: "is open, and no worker is executing it" in caplog.text)
    with working(db, job):
        assert result.result(60) == 7
