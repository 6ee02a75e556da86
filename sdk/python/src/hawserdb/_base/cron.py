# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The times of a cron expression. The library cronsim computes them, and follows Debian's cron."""

from __future__ import annotations

import bisect
import datetime
import zoneinfo

from .errors import Invalid
from .extra import extra

UTC = datetime.timezone.utc


class Cron:
    """An expression with five fields, in a time zone. The methods take times in any zone, and return times in UTC."""

    def __init__(self, expression: str, zone: datetime.tzinfo | None = UTC) -> None:
        """Raise Invalid for a bad expression or zone, and ImportError without the extra ``cron``."""
        if len(expression.split()) != 5:  # other programs disagree on whether a sixth field is the second or the year
            raise Invalid(f"cron expression {expression!r} must have five fields: minute, hour, day, month and weekday")
        if not isinstance(zone, zoneinfo.ZoneInfo | datetime.timezone):
            raise Invalid(f"the time zone of a cron expression must be a ZoneInfo or a datetime.timezone, not {zone!r}")
        with extra("cron"):
            import cronsim
        self._expression, self._zone, self._times = expression, zone, cronsim.CronSim
        try:
            self.after(datetime.datetime.fromtimestamp(0, UTC))
        except cronsim.CronSimError as error:
            raise Invalid(f"invalid cron expression {expression!r}: {str(error).lower()}") from None

    def after(self, moment: datetime.datetime) -> datetime.datetime:
        """Return the first time after a moment."""
        for local in self._times(self._expression, moment.astimezone(self._zone)):
            found: datetime.datetime = local.astimezone(UTC)
            if found > moment:  # during a repeated hour, cronsim may return a time in its first pass
                return found
        raise Invalid(f"cron expression {self._expression!r} matches no date")

    def latest(self, moment: datetime.datetime) -> datetime.datetime:
        """Return the last time that is not after a moment, or else the beginning of 1970."""
        # cronsim's reverse iteration omits a time that daylight saving time has moved, so search with after.
        seconds = range(int(moment.timestamp()) + 1)
        found = bisect.bisect_right(seconds, moment, key=lambda second: self.after(datetime.datetime.fromtimestamp(second, UTC)))
        return datetime.datetime.fromtimestamp(found, UTC)
