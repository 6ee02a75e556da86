# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The reference: which periods of a series have a run. It does no I/O, and has no tolerance.

Time is a number of hours since 1970. Periods begin on the hour, and everything else happens half an
hour later. The reference reads the clock at every hour, and keeps a list of the periods that it has
seen.
"""

from __future__ import annotations

import datetime
import itertools
from dataclasses import dataclass, field

from model.series.program import HOUR, UTC, Schedule


def time_of(hour: int) -> datetime.datetime:
    return datetime.datetime.fromtimestamp(hour * 3600, UTC)


def _reading(schedule: Schedule, hour: int) -> datetime.datetime:
    """Return the reading of the clock in a schedule's zone."""
    return time_of(hour).astimezone(schedule.since.tzinfo).replace(tzinfo=None)


def has_period(schedule: Schedule, hour: int) -> bool:
    reading = _reading(schedule, hour)
    if schedule.every % 24:
        return (time_of(hour) - schedule.since) // HOUR % schedule.every == 0
    if schedule.every:  # whole days keep their local time
        return (reading - schedule.since.replace(tzinfo=None)) // HOUR % schedule.every == 0
    return _matches(schedule.hours, reading.hour) and _matches(
        schedule.weekdays, reading.isoweekday() % 7
    )


def _matches(cron_field: str, value: int) -> bool:
    if cron_field.startswith("*"):
        return value % int(cron_field[2:] or 1) == 0
    return str(value) in cron_field.split(",")


def _newest(schedule: Schedule, hour: int) -> int:
    return next(earlier for earlier in itertools.count(hour, -1) if has_period(schedule, earlier))


def _length(schedule: Schedule, hour: int) -> int:
    """Return the hours of the period that contains an hour.

    A change of the clock does not shorten whole days.
    """
    if schedule.every:
        return schedule.every
    begin = _newest(schedule, hour)
    end = next(later for later in itertools.count(hour + 1) if has_period(schedule, later))
    on_the_clock = (_reading(schedule, end) - _reading(schedule, begin)) // HOUR
    return end - begin if on_the_clock % 24 else on_the_clock


@dataclass
class Run:
    started: int
    state: str  # "waiting", "done" or "cancelled"


@dataclass
class Series:
    name: str
    catch_up: bool = False
    skip_if_running: bool = False
    asks: int = 0  # the runs of this many in seven hours ask a person
    schedule: Schedule | None = None  # of the last worker that has started
    # The periods that have begun since the last one that was handled.
    owed: list[int] = field(default_factory=list)
    last: tuple[int, int] | None = None  # the last period that was run or skipped, and its length
    runs: dict[int, Run] = field(default_factory=dict)  # by their periods, in order

    def deploy(self, schedule: Schedule | None) -> None:
        """Note the start of a worker. A worker without the series ends it."""
        self.schedule = schedule
        if schedule is None:
            self.owed.clear()

    def tick(self, hour: int) -> bool:
        """Note the start of an hour, with or without a worker; report whether a period begins."""
        if self.schedule and has_period(self.schedule, hour):
            self.owed.append(hour)
        return hour in self.owed

    def work(self, now: int) -> list[str]:
        """Do what a worker must do now, and return the names of the situations."""
        schedule, situations = self.schedule, []
        if schedule is None:
            return situations
        for period in [period for period in self.owed if has_period(schedule, period)]:
            if self._is_too_soon(schedule, period) or not (
                self.catch_up or period == _newest(schedule, now)
            ):
                continue
            previous = self.runs[max(self.runs)] if self.runs else None
            if not (self.skip_if_running and previous and previous.state == "waiting"):
                self.runs[period] = Run(now, "waiting" if period % 7 < self.asks else "done")
                situations.append("runs on time" if period == now else "late runs")
            elif self.catch_up and previous.started >= period:
                return [*situations, "periods that wait for a run"]
            else:
                situations.append("skipped periods")
            self.last = period, _length(schedule, period)
            self.owed = [later for later in self.owed if later > period]
        return situations

    def _is_too_soon(self, schedule: Schedule, period: int) -> bool:
        """Report whether a period is too close to the last period of another schedule.

        The least distance is the shorter of both periods.
        """
        if self.last is None or has_period(schedule, self.last[0]):
            return False
        last, old_length = self.last
        gap = min(old_length, _length(schedule, last))
        if gap % 24:
            return period - last < gap
        days = (_reading(schedule, period).date() - _reading(schedule, last).date()).days
        return days < gap // 24 or period - last <= gap - 12
