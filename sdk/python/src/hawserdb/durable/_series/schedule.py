# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Schedules: the times at which the periods of a series begin.

Methods take times in any zone, and return times in UTC.
"""

from __future__ import annotations

import abc
import datetime
import hashlib
import json
import zoneinfo
from typing import TypedDict

from ..._base.cron import Cron
from ..._base.errors import Invalid

UTC = datetime.UTC
EPOCH = datetime.datetime(1970, 1, 1, tzinfo=UTC)
MICROSECOND = datetime.timedelta(microseconds=1)
SECOND = datetime.timedelta(seconds=1)
DAY = datetime.timedelta(days=1)
UNKNOWN = "unknown"  # stands in for Schedule.text if the schedule was not stored
MAX_EXPRESSION = 300  # characters of a stored cron expression, which must fit into a label


class Description(TypedDict):
    """The stored form of a schedule."""

    period: int | str  # the length of a period in seconds, or a cron expression
    since: str  # the time from which periods count, in ISO 8601
    zone: str  # an IANA name such as "Europe/Berlin"; if empty, the UTC offset of ``since`` applies
    from_now: bool  # as Schedule.is_from_now; ``since`` then gives only the time zone


class Schedule(abc.ABC):
    """An immutable sequence of periods."""

    def __init__(self, period: int | str, since: datetime.datetime, *, is_from_now: bool) -> None:
        self.zone = since.tzinfo
        self.is_from_now = is_from_now
        """Whether ``since`` was given as ``datetime.now()``, and so differs between workers."""
        self._zone_key = (self.zone.key or "") if isinstance(self.zone, zoneinfo.ZoneInfo) else ""
        shared_since = EPOCH.astimezone(self.zone) if is_from_now else since
        description = Description(
            period=period, since=shared_since.isoformat(), zone=self._zone_key, from_now=is_from_now
        )
        self.text = json.dumps(description, separators=(",", ":"))
        """The stored form, which :func:`parse` reads."""

    @property
    @abc.abstractmethod
    def identity(self) -> str:
        """A text that is equal for two declarations that differ only in their first period."""

    @abc.abstractmethod
    def after(self, moment: datetime.datetime) -> datetime.datetime:
        """Return the beginning of the first period after a time."""

    @abc.abstractmethod
    def newest(self, moment: datetime.datetime) -> datetime.datetime:
        """Return the beginning of the period that contains a time, or else of the first period."""

    @abc.abstractmethod
    def length_at(self, moment: datetime.datetime) -> datetime.timedelta:
        """Return the length of the period that contains a time."""

    def at_or_after(self, moment: datetime.datetime) -> datetime.datetime:
        """Return the beginning of the first period that is not before a time."""
        return self.after(moment - MICROSECOND)

    def begins_at(self, moment: datetime.datetime) -> bool:
        """Report whether a period begins at a time."""
        return self.at_or_after(moment) == moment

    def anchored(self, last_period: datetime.datetime) -> Schedule:
        """Return the schedule on which all workers agree, given the last period of the series.

        That matters only with ``is_from_now``, where each worker has declared another start.
        """
        return self


class _Interval(Schedule):
    """Periods of one length. Periods of whole days keep the local time of ``since``."""

    def __init__(
        self, length: datetime.timedelta, since: datetime.datetime, *, is_from_now: bool
    ) -> None:
        is_in_range = isinstance(length, datetime.timedelta) and SECOND <= length <= 36500 * DAY
        if not is_in_range or length % SECOND:
            raise Invalid(
                "the period must be a timedelta of whole seconds between 1 second and 100 years, "
                f"not {length!r}"
            )
        self._length = length
        self._since = (since.astimezone(UTC) if length % DAY else since).replace(microsecond=0)
        super().__init__(length // SECOND, self._since, is_from_now=is_from_now)

    @property
    def identity(self) -> str:
        if self.is_from_now:
            return f"{self._length} from now"
        since = self._since.replace(tzinfo=UTC) if self._zone_key else self._since
        return f"{self._length} {(since - EPOCH) % self._length} {self._zone_key}"

    def after(self, moment: datetime.datetime) -> datetime.datetime:
        return self._begin(self._first_after(moment))

    def newest(self, moment: datetime.datetime) -> datetime.datetime:
        return self._begin(max(self._first_after(moment) - 1, 0))

    def length_at(self, moment: datetime.datetime) -> datetime.timedelta:
        return self._length

    def anchored(self, last_period: datetime.datetime) -> Schedule:
        if not self.is_from_now:
            return self
        return _Interval(self._length, last_period.astimezone(self.zone), is_from_now=True)

    def _begin(self, number: int) -> datetime.datetime:
        return (self._since + number * self._length).astimezone(UTC)

    def _first_after(self, moment: datetime.datetime) -> int:
        """Return the number of the first period that begins after a time."""
        number = max((moment - self._begin(0)) // self._length - 1, 0)
        while self._begin(number) <= moment:
            number += 1
        return number


class _CronSchedule(Schedule):
    """Periods that begin at the times of a cron expression, in the time zone of ``since``."""

    def __init__(self, expression: str, since: datetime.datetime, *, is_from_now: bool) -> None:
        self._cron = Cron(expression, since.tzinfo)
        # From since=datetime.now(zone), use only the zone. That time is different after each
        # restart, so as a start it would hide the periods that were missed before the restart.
        since = EPOCH.astimezone(since.tzinfo) if is_from_now else since.replace(microsecond=0)
        self._first = self._cron.after(since.astimezone(UTC) - SECOND)
        self._offset = since.utcoffset()
        self._expression = " ".join(expression.upper().split())
        if len(self._expression) > MAX_EXPRESSION:
            # Store a digest. It cannot be parsed, but a worker still recognizes its own schedule.
            self._expression = hashlib.sha256(self._expression.encode()).hexdigest()
        super().__init__(self._expression, since, is_from_now=False)

    @property
    def identity(self) -> str:
        return f"{self._expression} {self._zone_key or self._offset}"

    def after(self, moment: datetime.datetime) -> datetime.datetime:
        return max(self._cron.after(moment), self._first)

    def newest(self, moment: datetime.datetime) -> datetime.datetime:
        return max(self._cron.latest(moment), self._first)

    def length_at(self, moment: datetime.datetime) -> datetime.timedelta:
        begin, end = self._cron.latest(moment), self._cron.after(moment)
        local = end.astimezone(self.zone) - begin.astimezone(self.zone)
        return local if local and not local % DAY else end - begin


def declare(period: datetime.timedelta | str, since: datetime.datetime | None) -> Schedule:
    """Return the schedule for the arguments of ``every``, or raise Invalid."""
    since = EPOCH if since is None else since
    if not isinstance(since, datetime.datetime) or since.utcoffset() is None:
        raise Invalid(
            f"since must be a datetime with a time zone, so that all workers agree, not {since!r}"
        )
    is_from_now = datetime.timedelta() <= datetime.datetime.now(UTC) - since < SECOND
    if isinstance(period, str):
        return _CronSchedule(period, since, is_from_now=is_from_now)
    return _Interval(period, since, is_from_now=is_from_now)


def parse(text: str) -> Schedule | None:
    """Return the schedule for a stored text.

    Return None for UNKNOWN, or if this process cannot evaluate the time zone or cron expression.
    """
    if text == UNKNOWN:
        return None
    try:
        found: Description = json.loads(text)
        since = datetime.datetime.fromisoformat(found["since"])
        if found["zone"]:
            since = since.replace(tzinfo=zoneinfo.ZoneInfo(found["zone"]))
        if isinstance(found["period"], str):
            return _CronSchedule(found["period"], since, is_from_now=False)
        return _Interval(found["period"] * SECOND, since, is_from_now=found["from_now"])
    except Invalid, ImportError, zoneinfo.ZoneInfoNotFoundError:
        return None
