# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Runs that recur. The id of a run names its period, so all workers start the same run."""

from __future__ import annotations

import contextlib
import datetime
from collections.abc import Callable

from ..client import Hawser
from ..errors import Conflict, Invalid
from .claim import log
from .journal import PREFIX

UTC = datetime.timezone.utc
EPOCH = datetime.datetime(1970, 1, 1, tzinfo=UTC)
SECOND, DAY = datetime.timedelta(seconds=1), datetime.timedelta(days=1)
AHEAD = datetime.timedelta(hours=1)  # a period that was started so much too early came from a wrong clock


class Series:
    """The periods of a workflow. The agent ``runs/<name>`` records up to when they have been started."""

    def __init__(self, name: str, length: datetime.timedelta, since: datetime.datetime | None, catch_up: bool) -> None:
        if not (isinstance(name, str) and name):
            raise Invalid(f"the name of a series is a text that is not empty, not {name!r}")
        if not (isinstance(length, datetime.timedelta) and SECOND <= length <= 36500 * DAY and not length % SECOND):
            raise Invalid(f"a period is a timedelta of whole seconds, from a second to 100 years, not {length!r}")
        since = EPOCH if since is None else since
        if not isinstance(since, datetime.datetime) or since.utcoffset() is None:
            raise Invalid(f"since is a datetime with a time zone, so that all workers agree; {since!r} is not")
        self.name, self._length, self._catch_up = name, length, catch_up
        self._since = (since.astimezone(UTC) if length % DAY else since).replace(microsecond=0)  # days keep their local time

    def _begin(self, number: int) -> datetime.datetime:
        return (self._since + number * self._length).astimezone(UTC)

    def _first_after(self, moment: datetime.datetime) -> int:
        """Return the number of the first period that begins after a time."""
        number = max((moment - self._begin(0)) // self._length - 1, 0)
        while self._begin(number) <= moment:
            number += 1
        return number

    def advance(
        self, hawser: Hawser, start: Callable[[str, datetime.datetime], object], now: datetime.datetime
    ) -> datetime.datetime:
        """Start the run of one period that is due, and return when to call again.

        The run is started before that is recorded. If the worker dies in between, the next worker starts the same run.
        """
        agent, coming = hawser.agent(PREFIX + self.name), self._first_after(now)
        state = agent.load(default=None)
        if state is not None and not (isinstance(state, dict) and state.keys() == {"started_until"}):
            raise Invalid(f"agent {agent.name!r} is a run or has another use; give the series another name")
        until = now  # a new series begins with the coming period
        if state is not None:
            until = datetime.datetime.fromisoformat(state["started_until"])
            first = max(coming - 1, 0) if until > now + AHEAD else self._first_after(until)
            if first >= coming:
                return self._begin(coming)
            if first < coming - 1 and not self._catch_up:
                log.warning("series %r skips %d periods in which no worker ran", self.name, coming - 1 - first)
                first = coming - 1
            until = self._begin(first)
            start(f"{self.name}/{until:%Y-%m-%dT%H:%M:%SZ}", until.astimezone(self._since.tzinfo))
        with contextlib.suppress(Conflict):  # another worker was faster
            agent.save({"started_until": until.isoformat()})
        return now
