# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Series through edits, endings and downtime, with real workers on a test clock."""

import contextlib
import datetime
import zoneinfo

import aged
import pytest
from wait import until

from hawserdb import durable, testing
from hawserdb.durable._series import schedule
from hawserdb.testing.workflows import Kit

UTC = datetime.UTC
HOUR, DAY = datetime.timedelta(hours=1), datetime.timedelta(days=1)
DAYS = ["Mon", "Tue", "Wed", "Thu", "Fri", "Sat", "Sun"]


@pytest.fixture(scope="module")
def node():
    with testing.server(test_clock=True) as server:
        yield server


@pytest.fixture
def week(node, monkeypatch):
    monkeypatch.setenv("HAWSER_URL", node.url)
    monkeypatch.setenv("HAWSER_NAMESPACE", aged.namespace())
    with Kit() as kit:
        yield Week(kit)


class Week:
    """A namespace whose time begins on a Monday at 00:30 UTC.

    Times are texts such as "Thu 15:00".
    """

    def __init__(self, kit):
        self.kit = kit
        today = kit.now().replace(hour=0, minute=0, second=0, microsecond=0)
        self.monday = today + (7 - today.weekday()) * DAY
        self.runs = []
        self.asking = set()  # the periods whose runs wait for a person
        self.go_to("Mon 00:30")

    def time(self, text):
        day, clock = text.split()
        return (
            self.monday
            + DAYS.index(day) * DAY
            + datetime.timedelta(hours=int(clock[:2]), minutes=int(clock[3:]))
        )

    def go_to(self, text, kit=None):
        (kit or self.kit).advance(self.time(text) - self.kit.now())

    def run_id(self, text):
        return f"n/{self.time(text):%Y-%m-%dT%H:%M:%SZ}"

    @contextlib.contextmanager
    def worker(self, period, name="job", **options):
        """Run a worker during a block.

        Without a period, the worker has the workflow but not the series.
        """

        def job(run, period):
            text = f"{DAYS[period.weekday()]} {period:%H:%M}"
            run.step("note", lambda: self.runs.append(text))
            if text in self.asking:
                run.ask("Continue?")

        workflow = durable.workflow(job, name=name)
        if period:
            workflow.every("n", period, **options)
        with Kit() as kit:
            kit.worker(workflow)
            kit.until_idle()
            yield kit

    def work_until(self, text, period, **options):
        with self.worker(period, **options) as kit:
            self.go_to(text, kit)

    def periods(self):
        """Return the periods that have run, in their order. Their runs may have overlapped."""
        return sorted(self.runs, key=self.time)

    def locks(self):
        return [
            lock["name"]
            for lock in self.kit.call("GET", "locks", query={"prefix": "runs/series/n"}).json()[
                "holdings"
            ]
        ]


@pytest.mark.parametrize("catch_up", [False, True])
@pytest.mark.parametrize(
    ("old", "new", "expected"),
    [
        ("0 9 * * MON", "0 9 * * MON,WED,FRI", ["Mon 09:00", "Fri 09:00"]),
        ("0 9 * * SUN", "0 9 * * WED,FRI", ["Fri 09:00"]),
        ("0 9 * * MON", 12 * HOUR, ["Mon 09:00", "Fri 00:00", "Fri 12:00"]),
    ],
)
def test_an_edited_schedule_applies_from_its_deploy(week, old, new, expected, catch_up):
    week.work_until("Thu 15:00", old, catch_up=catch_up)
    week.work_until("Fri 15:00", new, catch_up=catch_up)
    assert week.periods() == expected


def test_an_earlier_since_does_not_run_for_the_past(week):
    week.work_until("Thu 15:00", DAY, since=week.monday + 30 * DAY, catch_up=True)
    week.work_until("Fri 15:00", DAY, since=week.monday, catch_up=True)
    assert week.periods() == ["Fri 00:00"]


def test_an_edit_after_downtime_catches_up_the_periods_of_both_schedules(week):
    week.work_until("Mon 15:00", "0 9 * * MON,TUE,THU", catch_up=True)
    week.go_to("Fri 15:00")
    week.work_until("Fri 16:00", "0 9 * * *", catch_up=True)
    assert week.periods() == ["Mon 09:00", "Tue 09:00", "Thu 09:00"]


def test_downtime_after_an_edit_catches_up_from_the_deploy(week):
    week.work_until("Wed 15:00", "0 9 * * MON", catch_up=True)
    week.work_until("Wed 16:00", "0 9 * * *", catch_up=True)
    week.go_to("Fri 15:00")
    week.work_until("Fri 16:00", "0 9 * * *", catch_up=True)
    assert week.periods() == ["Mon 09:00", "Thu 09:00", "Fri 09:00"]


def test_a_since_that_moves_with_each_start_loses_no_period(week):
    week.work_until("Mon 15:00", DAY, since=week.time("Mon 00:00"), catch_up=True)
    week.go_to("Wed 15:00")
    week.work_until("Wed 16:00", DAY, since=week.time("Mon 00:00") - DAY, catch_up=True)
    assert week.periods() == ["Tue 00:00", "Wed 00:00"]


def test_the_schedule_that_survives_a_rollback_is_recorded_again(week):
    with week.worker("0 9 * * *", catch_up=True) as kit:
        week.work_until("Mon 01:00", "0 9 * * SUN", catch_up=True)
        until(lambda: len(week.locks()) == 1)
        week.go_to("Mon 15:00", kit)
    week.go_to("Wed 15:00")
    week.work_until("Wed 16:00", "0 9 * * *", catch_up=True)
    assert week.periods() == ["Mon 09:00", "Tue 09:00", "Wed 09:00"]


@pytest.mark.parametrize("catch_up", [False, True])
@pytest.mark.parametrize(
    "ending", ["worker", "worker before an outage", "deletion", "deletion before the first run"]
)
def test_a_series_that_is_added_again_begins_with_the_next_period(week, ending, catch_up):
    has_run = ending != "deletion before the first run"
    week.work_until("Mon 15:00" if has_run else "Mon 01:00", "0 9 * * *", catch_up=catch_up)
    if ending == "worker":
        week.work_until("Thu 15:00", None)
    elif ending == "worker before an outage":
        with week.worker(None):
            until(
                lambda: "hawser.finished" in week.kit.agent("runs/.series/n").show().version.labels
            )
        week.go_to("Thu 15:00")
    else:
        week.kit.agent("runs/.series/n").delete()
        week.go_to("Thu 15:00")
    week.work_until("Thu 16:00", "0 9 * * *", catch_up=catch_up)
    week.go_to("Fri 15:00")  # downtime after the new beginning
    week.work_until("Fri 16:00", "0 9 * * *", catch_up=catch_up)
    assert week.periods() == ["Mon 09:00"] * has_run + ["Fri 09:00"]


BOTH = {"catch_up": True, "skip_if_running": True}


def test_missed_periods_run_one_after_the_other(week):
    week.asking = {"Tue 03:00", "Wed 03:00"}
    week.work_until("Mon 15:00", "0 3 * * *", **BOTH)
    week.go_to("Thu 15:00")
    week.work_until("Fri 15:00", "0 3 * * *", **BOTH)  # Friday's period begins during the backlog
    with week.worker("0 3 * * *", **BOTH) as kit:
        assert week.runs == ["Mon 03:00", "Tue 03:00"]
        durable.answer(week.run_id("Tue 03:00"), "yes")
        kit.until_idle()
        assert week.runs[2:] == ["Wed 03:00"]
        durable.cancel(week.run_id("Wed 03:00"))
        kit.until_idle()
    assert week.runs[3:] == ["Thu 03:00", "Fri 03:00"]


def test_a_backlog_survives_an_edit_and_its_rollback(week):
    week.asking = {"Tue 03:00"}
    week.work_until("Mon 15:00", "0 3 * * *", **BOTH)
    week.go_to("Thu 15:00")
    week.work_until("Thu 16:00", "0 3 * * *", **BOTH)
    week.work_until("Thu 17:00", "0 3,12 * * *", **BOTH)
    durable.answer(week.run_id("Tue 03:00"), "yes")
    week.work_until("Thu 18:00", "0 3 * * *", **BOTH)
    assert week.runs == ["Mon 03:00", "Tue 03:00", "Wed 03:00", "Thu 03:00"]


def test_a_period_during_an_active_run_is_skipped_with_or_without_a_worker(week):
    week.asking = {"Mon 03:00"}
    week.work_until("Tue 15:00", "0 3 * * *", **BOTH)
    week.go_to("Thu 15:00")
    with week.worker("0 3 * * *", **BOTH) as kit:
        durable.answer(week.run_id("Mon 03:00"), "yes")
        week.go_to("Fri 15:00", kit)
    assert week.runs == ["Mon 03:00", "Fri 03:00"]


def test_a_run_that_only_lacked_a_worker_costs_no_period(week):
    week.asking = {"Mon 03:00"}
    week.work_until("Mon 15:00", "0 3 * * *", **BOTH)
    durable.answer(week.run_id("Mon 03:00"), "yes")
    week.go_to("Wed 15:00")
    week.work_until("Wed 16:00", "0 3 * * *", **BOTH)
    assert week.runs == ["Mon 03:00", "Tue 03:00", "Wed 03:00"]


@pytest.mark.parametrize(
    ("other", "definitions"),
    [
        ({"period": DAY, "since": datetime.datetime(2020, 1, 1, tzinfo=UTC)}, 1),
        ({"period": 2 * DAY}, 2),
        ({"period": DAY, "name": "other"}, 2),
    ],
)
def test_workers_hold_a_lock_for_each_definition_of_a_series(week, other, definitions):
    """The doctor reports a series that has several of these locks."""

    def holders():
        return sum(
            len(week.kit.call("GET", f"locks/{name}").json()["holders"]) for name in week.locks()
        )

    with week.worker(DAY), week.worker(**other):
        until(lambda: holders() == 2)
        assert len(week.locks()) == definitions
    until(lambda: not week.locks())


@pytest.mark.parametrize("period", [DAY, 5 * HOUR, "30 2 * * sat,sun"])
@pytest.mark.parametrize(
    "zone", [UTC, zoneinfo.ZoneInfo("Europe/Berlin"), datetime.timezone(-3 * HOUR)]
)
def test_a_stored_schedule_has_the_periods_of_its_declaration(period, zone):
    declared = schedule.declare(period, datetime.datetime(2027, 3, 28, 2, 30, tzinfo=zone))
    stored = schedule.parse(declared.text)
    moments = [
        datetime.datetime(2027, 1, 1, tzinfo=UTC) + number * 17 * DAY for number in range(25)
    ]
    assert [*map(stored.after, moments)] == [*map(declared.after, moments)]


def test_a_very_long_expression_fits_into_the_record(week):
    expression = ",".join(["0"] * 400) + " 9 * * *"
    week.work_until("Mon 15:00", expression)
    week.go_to("Tue 15:00")
    week.work_until("Tue 16:00", expression)
    week.work_until("Wed 15:00", "0 10 * * *")
    assert week.runs == ["Mon 09:00", "Tue 09:00", "Wed 10:00"]
