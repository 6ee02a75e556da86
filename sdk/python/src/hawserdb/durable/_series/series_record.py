# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The record of a series: the last period that was handled, and the recent schedules.

The record is stored under the name ``runs/<name>``. Its JSON state has one key, and labels hold the
further fields. A missing label means "unknown".
"""

from __future__ import annotations

import datetime
from dataclasses import dataclass
from typing import NamedTuple, TypedDict, cast

from ..._base.errors import Conflict, Invalid
from ..._store.agent import Agent
from .schedule import SECOND, Schedule, parse

# The labels of the series' stored record. Each stores one field of SeriesRecord; times are in ISO
# 8601.
OWNER = "series-workflow"
PERIOD = "series-period"  # stores ``length``, in seconds
PENDING = "series-pending"
LAST_RUN = "series-last-run"
STARTED_AT = "series-started-at"
HAS_TIMER = "series-has-timer"
# The prefix of the numbered labels for ``schedules``. A value is a time, a space and Schedule.text.
SCHEDULE = "series-schedule-"

# The max number of schedules in a record; periods that were missed under an older schedule get no
# run.
MAX_SCHEDULES = 8
MAX_COMPARISONS = 10_000  # bounds the search for a period that two schedules have in common


class StoredState(TypedDict):
    """The JSON state of the series' stored record."""

    started_until: str  # SeriesRecord.until, in ISO 8601


class Deployed(NamedTuple):
    """A schedule that applies from a time until the next schedule begins."""

    since: datetime.datetime  # when the first worker with this schedule ran
    text: str  # the schedule, as Schedule.text


@dataclass(frozen=True)
class SeriesRecord:
    """What is stored about a series. A period is identified by the time at which it begins."""

    # The last period that was started or skipped. Periods begin at whole seconds. A time with
    # microseconds marks the creation of a series that has had no period yet.
    until: datetime.datetime
    owner: str = ""  # the full name of the workflow that handled the period ``until``
    length: datetime.timedelta | None = None  # the length of the period ``until``
    # The period whose run a worker is about to start. If that worker dies, the next one starts it.
    pending: datetime.datetime | None = None
    # The last period that got a run. It is set only if later periods were skipped.
    last_run: datetime.datetime | None = None
    started_at: datetime.datetime | None = None  # when a worker started the last run
    # A worker has created the timer of the series. It is recorded only before the first period.
    has_timer: bool = False
    schedules: tuple[Deployed, ...] = ()  # the schedules of recent deploys, oldest first

    @property
    def has_period(self) -> bool:
        """Whether the series has had a period. Until then, ``until`` has microseconds."""
        return not self.until.microsecond

    def first_owed(
        self, schedule: Schedule, earliest: datetime.datetime, running_since: datetime.datetime
    ) -> datetime.datetime:
        """Return the first period of a worker's schedule that needs a run, from ``earliest`` on.

        A period before ``running_since``, the worker's start, needs a run only if the schedule that
        applied at its time had that period too.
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


def load(agent: Agent) -> SeriesRecord | None:
    """Return the record of a series, or None if the series is new.

    Raise Conflict if another worker saves the record between the reads of its state and labels.
    """
    state = agent.load(default=None)
    if state is None:
        return None
    if not (isinstance(state, dict) and state.keys() == StoredState.__required_keys__):
        raise Invalid(
            f"agent {agent.name!r} exists and is not a series; choose another series name"
        )
    version = agent.show().version
    if not version or version.number != agent.head:
        raise Conflict(f"another worker has saved {agent.name!r}")
    stored = cast("StoredState", state)
    labels = version.labels

    def time_in(label: str) -> datetime.datetime | None:
        return datetime.datetime.fromisoformat(labels[label]) if label in labels else None

    schedules = [labels[key].split(" ", 1) for key in sorted(labels) if key.startswith(SCHEDULE)]
    return SeriesRecord(
        until=datetime.datetime.fromisoformat(stored["started_until"]),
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


def save(agent: Agent, record: SeriesRecord) -> None:
    """Save a record, without the old schedules whose periods are all handled.

    Raise Conflict if another worker has saved the record since it was loaded.
    """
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
    agent.save(StoredState(started_until=record.until.isoformat()), labels=labels)
