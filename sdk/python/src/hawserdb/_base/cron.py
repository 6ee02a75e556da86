# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The times of a cron expression. The library cronsim computes them, and follows Debian's cron."""

from __future__ import annotations

import bisect
import datetime
import zoneinfo
from collections.abc import Iterable, Iterator

from .errors import Invalid
from .extra import extra

UTC = datetime.UTC
DAY = datetime.timedelta(days=1)


class Cron:
    """An expression with five fields, in a time zone.

    The methods take times in any zone, and return times in UTC.
    """

    def __init__(self, expression: str, zone: datetime.tzinfo | None = UTC) -> None:
        """Raise Invalid for a bad expression or zone, ImportError without the extra ``cron``."""
        if len(expression.split()) != 5:
            # Other programs disagree on whether a sixth field is the second or the year.
            raise Invalid(
                f"cron expression {expression!r} must have five fields: "
                "minute, hour, day, month and weekday"
            )
        if not isinstance(zone, zoneinfo.ZoneInfo | datetime.timezone):
            raise Invalid(
                "the time zone of a cron expression must be a ZoneInfo or a datetime.timezone, "
                f"not {zone!r}"
            )
        with extra("cron"):
            import cronsim
        self._expression, self._zone, self._times = expression, zone, cronsim.CronSim
        self._follows_clock = any(field.startswith("*") for field in expression.split()[:2])
        try:
            self.after(datetime.datetime.fromtimestamp(0, UTC))
        except cronsim.CronSimError as error:
            raise Invalid(f"invalid cron expression {expression!r}: {str(error).lower()}") from None

    def after(self, moment: datetime.datetime) -> datetime.datetime:
        """Return the first time after a moment."""
        moment = moment.astimezone(UTC)
        if not self._follows_clock:
            fixed_times = self._times(self._expression, moment.astimezone(self._zone))
            return self._first_after(moment, (local.astimezone(UTC) for local in fixed_times))
        # If the clock is set back soon, the next time may have an earlier reading than the moment
        # has.
        offsets = {
            time.astimezone(self._zone).utcoffset() or datetime.timedelta()
            for time in (moment, moment + DAY)
        }
        return min(
            self._first_after(moment, self._clock_times(moment.replace(tzinfo=None) + offset))
            for offset in offsets
        )

    def _first_after(
        self, moment: datetime.datetime, times: Iterable[datetime.datetime]
    ) -> datetime.datetime:
        for time in times:
            if time > moment:  # during a repeated hour, the first times may be in its first pass
                return time
        raise Invalid(f"cron expression {self._expression!r} matches no date")

    def _clock_times(self, start: datetime.datetime) -> Iterator[datetime.datetime]:
        """Yield the times after the naive time ``start`` at which the zone's clock matches.

        A skipped reading has no time, and a repeated reading has two. cronsim gets no zone here,
        because it assumes that midnight exists and that clocks change by whole hours, on the hour.
        """
        for reading in self._times(self._expression, start):
            for fold in (0, 1):
                time = reading.replace(tzinfo=self._zone, fold=fold).astimezone(UTC)
                if time.astimezone(self._zone).replace(tzinfo=None) == reading:
                    yield time

    def latest(self, moment: datetime.datetime) -> datetime.datetime:
        """Return the last time that is not after a moment, or else the beginning of 1970."""
        # cronsim's reverse iteration omits a time that daylight saving time has moved, so search
        # with after.
        seconds = range(int(moment.timestamp()) + 1)
        found = bisect.bisect_right(
            seconds,
            moment,
            key=lambda second: self.after(datetime.datetime.fromtimestamp(second, UTC)),
        )
        return datetime.datetime.fromtimestamp(found, UTC)
