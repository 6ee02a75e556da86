# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Cron expressions, and the series that follow them."""

import datetime
import sys
import zoneinfo

import pytest
from test_durable_series import NOON, started

from hawserdb import Invalid, durable
from hawserdb._base.cron import Cron
from hawserdb.durable._series.schedule import DAY, SECOND, UTC
from hawserdb.durable._series.series import Series

MINUTE = 60 * SECOND
BERLIN = datetime.datetime(2020, 1, 1, tzinfo=zoneinfo.ZoneInfo("Europe/Berlin"))


@pytest.mark.parametrize(
    ("expression", "zone", "times"),
    [
        ("30 2 * * *", "Europe/Berlin", "03-27T01:30 03-28T01:00 03-29T00:30"),
        ("30 2 * * *", "Europe/Berlin", "10-30T00:30 10-31T00:30 11-01T01:30"),
        ("0,30 2,3 * * *", "Europe/Berlin", "03-27T02:30 03-28T01:00 03-28T01:30 03-29T00:00"),
        ("30 * * * *", "Europe/Berlin", "03-27T23:30 03-28T00:30 03-28T01:30"),
        ("30 * * * *", "Europe/Berlin", "10-30T23:30 10-31T00:30 10-31T01:30 10-31T02:30"),
        # Midnight is skipped.
        ("0 0 * * *", "America/Havana", "03-13T05:00 03-14T05:00 03-15T04:00"),
        # By half an hour.
        ("15 2 * * *", "Australia/Lord_Howe", "10-01T15:45 10-02T15:30 10-03T15:15"),
    ],
)
def test_all_moments_around_a_change_of_summer_time_agree_on_the_times(expression, zone, times):
    cron = Cron(expression, zoneinfo.ZoneInfo(zone))
    times = [datetime.datetime.fromisoformat(f"2027-{time}+00:00") for time in times.split()]
    for seconds in range(0, (times[-1] - times[0]) // SECOND, 900):
        moment = times[0] + seconds * SECOND
        assert cron.after(moment) == min(time for time in times if time > moment)
        assert cron.latest(moment) == max(time for time in times if time <= moment)


def matches(field, value):
    """Evaluate a field of the expressions below."""
    if field.startswith("*"):
        return value % int(field[2:] or 1) == 0
    return str(value) in field.split(",")


def times_by_minute(expression, zone, begin, end):
    """Return the times at which Debian's cron runs a job.

    It wakes each minute, and compares the clock with its last reading.
    """
    minute, hour, _, _, weekday = expression.split()

    def is_due(reading):
        return (
            matches(minute, reading.minute)
            and matches(hour, reading.hour)
            and matches(weekday, reading.isoweekday() % 7)
        )

    times, newest = [], begin.astimezone(zone).replace(tzinfo=None)
    for number in range(1, (end - begin) // MINUTE):
        time = begin + number * MINUTE
        reading = time.astimezone(zone).replace(tzinfo=None)
        if minute.startswith("*") or hour.startswith("*"):
            readings = [reading]
        else:  # a job with a fixed time makes up for skipped readings, and ignores repeated ones
            readings = [
                newest + count * MINUTE for count in range(1, (reading - newest) // MINUTE + 1)
            ]
        newest = max(newest, reading)
        if any(map(is_due, readings)):
            times.append(time)
    return times


@pytest.mark.parametrize(
    "name",
    [
        # Midnight is skipped.
        *("America/Havana", "America/Santiago", "Africa/Cairo", "Asia/Beirut"),
        *("Australia/Lord_Howe", "Pacific/Chatham"),  # by half an hour, and at 02:45
        "Europe/Berlin",
    ],
)
def test_the_times_around_each_change_of_the_clock_equal_those_of_a_model(name):
    zone = zoneinfo.ZoneInfo(name)
    days = [datetime.datetime(2025, 1, 1, tzinfo=UTC) + number * DAY for number in range(365)]
    changes = [
        day
        for day in days
        if day.astimezone(zone).utcoffset() != (day + DAY).astimezone(zone).utcoffset()
    ]
    assert len(changes) == 2
    for day in changes:
        # The change is on one of these local days.
        weekdays = [(day + number * DAY).isoweekday() % 7 for number in (0, 1)]
        clocks = [
            "0 */6",
            "0 *",
            "15 */2",
            "*/20 0",
            "*/20 2",
            "*/20 3",
            "*/30 23",
            "0 0",
            "30 0,23",
            "15 2",
            "50 2,3",
        ]
        for expression in [f"{clock} * * {weekday}" for clock in clocks for weekday in weekdays] + [
            "0 */6 * * *"
        ]:
            cron, begin, end = Cron(expression, zone), day - DAY, day + 2 * DAY
            times = times_by_minute(expression, zone, begin, end)
            for moment in [*times, *(begin + number * 197 * MINUTE for number in range(21))]:
                expected = min((time for time in times if time > moment), default=end)
                assert min(cron.after(moment), end) == expected, (expression, moment)
            for time in times[:: max(len(times) // 2, 1)]:
                assert cron.latest(time + SECOND) == time, expression


@pytest.mark.parametrize("catch_up", [False, True])
def test_a_series_follows_uneven_periods_into_summer_time(db, catch_up, caplog):
    series = Series("n", "30 2 * * sat,sun", BERLIN, catch_up)
    missed = ["n/2027-04-03T00:30:00Z"] if catch_up else []
    found = [started(db, series, days) for days in (0, 1, 1, 2, 7, 10)]
    assert found == [
        [],
        ["n/2027-03-27T01:30:00Z"],
        [],
        ["n/2027-03-28T01:00:00Z"],
        [],
        [*missed, "n/2027-04-04T00:30:00Z"],
    ]
    assert "same name" not in caplog.text


def test_a_series_begins_at_since(db):
    series = Series("n", "0 12 * * *", NOON + 3 * DAY, True)
    assert [started(db, series, days) for days in (0, 2, 3)] == [[], [], ["n/2027-03-29T12:00:00Z"]]


def test_a_changed_schedule_runs_once_per_day(db):
    daily = Series("n", DAY, BERLIN.replace(hour=3), True)
    started(db, daily, 0)
    schedules = [
        daily,
        Series("n", "0 4 * * *", BERLIN, True),
        Series("n", "0 1 * * *", BERLIN, True),
        daily,
    ]
    found = [
        run
        for day, series in enumerate(schedules)
        for days in (day, day + 1)
        for run in started(db, series, days)
    ]
    assert found == [f"n/2027-03-{time}:00:00Z" for time in ("27T02", "28T02", "28T23", "30T01")]


@pytest.mark.parametrize(
    ("expression", "cause"),
    [
        ("@daily", "five fields"),
        ("0 0 3 * * *", "five fields"),
        ("0 24 * * *", "bad hour"),
        ("0 0 30 2 *", "bad day"),
    ],
)
def test_a_bad_expression_is_refused_at_once(expression, cause):
    with pytest.raises(Invalid, match=cause):
        durable.workflow(lambda run, period: None).every("n", expression)


def test_a_missing_library_names_the_extra(monkeypatch):
    monkeypatch.setitem(sys.modules, "cronsim", None)
    with pytest.raises(ImportError, match=r"\[cron\]"):
        Cron("* * * * *")
