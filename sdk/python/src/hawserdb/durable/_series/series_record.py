# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The record of a series: the agent ``runs/<name>``, with the last period that was handled and the recent schedules.

Workers of every release share the agent. Those of 0.2.0 reject other keys in its state, so labels hold the further
fields. A worker drops the labels that its release does not know, and a missing label therefore means "unknown".
"""

from __future__ import annotations

import datetime
from dataclasses import dataclass
from typing import NamedTuple

from ..._base.errors import Conflict, Invalid
from ..._store.agent import Agent
from .schedule import SECOND, Schedule, parse

OWNER = "series-workflow"
PERIOD = "series-period"
PENDING = "series-pending"
LAST_RUN = "series-last-run"
STARTED_AT = "series-started-at"
HAS_TIMER = "series-has-timer"
SCHEDULE = (
    "series-schedule-"  # and a number; the value is a time, a space, and the text of a schedule
)

MAX_SCHEDULES = 8  # in one record; the missed periods of an older schedule get no run
MAX_COMPARISONS = 10_000  # in the search for a period that two schedules share


class Deployed(NamedTuple):
    """A schedule that applies from a time until the next schedule begins."""

    since: datetime.datetime
    text: str


@dataclass(frozen=True)
class Record:
    """The stored state of a series."""

    until: (
        datetime.datetime
    )  # the last period that was started or skipped; microseconds show that there was none yet
    owner: str = ""  # the workflow that handled that period
    length: datetime.timedelta | None = None  # of that period
    pending: datetime.datetime | None = None  # the period that a worker has decided to start
    last_run: datetime.datetime | None = (
        None  # the last period that got a run, if later periods were skipped
    )
    started_at: datetime.datetime | None = None  # when the last run was started
    has_timer: bool = (
        False  # the timer has been created; this is recorded only before the first period
    )
    schedules: tuple[Deployed, ...] = ()  # oldest first

    @property
    def has_period(self) -> bool:
        """Whether ``until`` is a period, and not only the beginning of the series."""
        return not self.until.microsecond

    def first_owed(
        self, schedule: Schedule, earliest: datetime.datetime, running_since: datetime.datetime
    ) -> datetime.datetime:
        """Return the first period of a worker's schedule that needs a run, and is not before ``earliest``.

        A period before the worker's start needs a run only if the schedule that applied at its time had that period too.
        """
        ends = [*(later.since for later in self.schedules[1:]), running_since]
        for deployed, end in zip(self.schedules, ends, strict=False):
            begin, limit = max(earliest, deployed.since), min(end, running_since)
            if begin >= limit:
                continue
            other = schedule if deployed.text == schedule.text else parse(deployed.text)
            shared = other and _first_shared(schedule, other.anchored(self.until), begin, limit)
            if shared:
                return shared
        return schedule.at_or_after(max(earliest, running_since))


def _first_shared(
    one: Schedule, other: Schedule, begin: datetime.datetime, end: datetime.datetime
) -> datetime.datetime | None:
    """Return the first period of both schedules from ``begin`` on, if it is before ``end``."""
    for _ in range(MAX_COMPARISONS):
        period = one.at_or_after(begin)
        if period >= end:
            break
        begin = other.at_or_after(period)
        if begin == period:
            return period
    return None


def load(agent: Agent) -> Record | None:
    """Return the record of a series, or None if the series is new. Raise Conflict if a worker saves it meanwhile."""
    state = agent.load(default=None)
    if state is None:
        return None
    if not (isinstance(state, dict) and state.keys() == {"started_until"}):
        raise Invalid(
            f"agent {agent.name!r} exists and is not a series; choose another series name"
        )
    version = agent.show().version
    if not version or version.number != agent.head:
        raise Conflict(f"another worker has saved {agent.name!r}")
    labels = version.labels

    def time_in(label: str) -> datetime.datetime | None:
        return datetime.datetime.fromisoformat(labels[label]) if label in labels else None

    schedules = [labels[key].split(" ", 1) for key in sorted(labels) if key.startswith(SCHEDULE)]
    return Record(
        until=datetime.datetime.fromisoformat(state["started_until"]),
        owner=labels.get(OWNER, ""),
        length=int(labels[PERIOD]) * SECOND if PERIOD in labels else None,
        pending=time_in(PENDING),
        last_run=time_in(LAST_RUN),
        started_at=time_in(STARTED_AT),
        has_timer=HAS_TIMER in labels,
        schedules=tuple(
            Deployed(datetime.datetime.fromisoformat(since), text) for since, text in schedules
        ),
    )


def save(agent: Agent, record: Record) -> None:
    """Save a record without the schedules whose periods are all handled. Raise Conflict if a worker has saved since the load."""
    schedules = record.schedules[-MAX_SCHEDULES:]
    while len(schedules) > 1 and schedules[1].since <= record.until:
        schedules = schedules[1:]
    times = {PENDING: record.pending, LAST_RUN: record.last_run, STARTED_AT: record.started_at}
    labels = {label: time.isoformat() for label, time in times.items() if time}
    for number, deployed in enumerate(schedules):
        labels[f"{SCHEDULE}{number}"] = f"{deployed.since.isoformat()} {deployed.text}"
    if record.has_timer:
        labels[HAS_TIMER] = "true"
    if record.owner:
        labels[OWNER] = record.owner
    if record.length:
        labels[PERIOD] = str(record.length // SECOND)
    agent.save({"started_until": record.until.isoformat()}, labels=labels)
