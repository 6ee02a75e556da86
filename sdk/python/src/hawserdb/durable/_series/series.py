# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""A *series* is a workflow that gets one run in each period of a schedule.

The id of a run contains its period, so workers that act at the same time start the same run. The
workflow that has handled the last period *owns* the series. Two workflows can use one name for a
series, by mistake or during a deploy that renames the workflow.
"""

from __future__ import annotations

import contextlib
import datetime
import logging
from collections.abc import Callable
from dataclasses import dataclass, replace

from ..._base import tracing
from ..._base.errors import Conflict, HawserError, Invalid, NotFound
from ..._client.client import Hawser
from ..._store.agent import Agent
from .._journal.journal import PREFIX
from ..inspection import RunStatus, status
from . import series_record
from .schedule import DAY, EPOCH, SECOND, UNKNOWN, declare
from .series_record import Deployed, SeriesRecord

log = logging.getLogger("hawserdb")

# A stored time that is further than this in the future was written by a worker with a wrong clock.
AHEAD = datetime.timedelta(hours=1)
# How long a worker leaves a due period to another workflow that owns the series.
TAKEOVER = 10 * SECOND
# If a worker's wait for the workflow that owns the series has lasted longer than this, an outage
# has interrupted the wait, and it starts over.
MAX_WAIT = 60 * SECOND

# The name prefix of the stored records that ask a person what to do about two series with the same
# name.
CONFLICTS = PREFIX + ".series-conflicts/"
ASKS = "hawser.asks"  # the label that lists a stored record as waiting for a person's answer
MAX_QUESTION = 512  # the max size of the ASKS label's value, in bytes

Start = Callable[[str, datetime.datetime], object]


@dataclass(frozen=True)
class TimerState:
    """The state in which a worker has found the timer of a series.

    The timer is a stored record that wakes a worker when the next period is due.
    """

    wake: datetime.datetime | None = None  # the next period of the schedule that set the timer
    # When the series was ended by a worker whose code no longer declares it.
    ended_at: datetime.datetime | None = None
    is_missing: bool = False  # the timer's stored record does not exist


UNREAD = TimerState()


class Series:
    """A recurring workflow, and one worker's view of it. Each worker has its own copy."""

    def __init__(
        self,
        name: str,
        period: datetime.timedelta | str,
        since: datetime.datetime | None,
        catch_up: bool,
        *,
        workflow: str = "",
        skip_if_running: bool = False,
    ) -> None:
        if not (isinstance(name, str) and name):
            raise Invalid(f"the series name must be a non-empty string, not {name!r}")
        self.name = name
        self.schedule = declare(period, since)
        self._workflow = workflow
        self._catch_up = catch_up
        self._skip_if_running = skip_if_running
        self.is_waiting = False
        """Whether the last :meth:`advance` left a missed period waiting for the previous run."""
        self.is_replaced = False
        """Whether the last :meth:`advance` found another schedule, recorded by a later worker."""
        self._running_since = EPOCH  # the time of this worker's first call of advance
        self._is_starting = True  # this worker has not recorded its schedule yet
        # When this worker began to wait for another workflow to handle a due period.
        self._waiting_since: datetime.datetime | None = None
        # If another workflow owns the series: its name, and the last period that it has handled.
        self._seen: tuple[str, datetime.datetime] | None = None
        self._reported_until = EPOCH  # the last period for which a name conflict was reported

    @property
    def is_foreign(self) -> bool:
        """Whether another workflow owned the series at the last call of :meth:`advance`."""
        return self._seen is not None

    def may_wait_for(self, agent: str) -> bool:
        """Report whether a missed period may be waiting for a given run to end.

        ``agent`` is the name of that run's stored record.
        """
        is_run_of_series = agent.rpartition("/")[0] == PREFIX + self.name
        return self._catch_up and self._skip_if_running and is_run_of_series

    def reinstate(self) -> None:
        """Make the next :meth:`advance` record this worker's schedule as the current schedule."""
        self._is_starting = True

    def advance(
        self, hawser: Hawser, start: Start, now: datetime.datetime, timer: TimerState = UNREAD
    ) -> datetime.datetime:
        """Start the run of one due period, and return when to call again.

        A worker saves its decision, starts the run, and then saves the period. So workers with
        different schedules agree on one run, and if a worker dies in between, the next worker
        starts the same run.
        """
        if not EPOCH < self._running_since <= now + AHEAD:
            self._running_since = now
        agent = hawser.agent(PREFIX + self.name)
        with contextlib.suppress(Conflict):  # another worker has saved the record first
            return self._advance(hawser, agent, self._open(agent, now, timer), start, now)
        return now

    def _open(self, agent: Agent, now: datetime.datetime, timer: TimerState) -> SeriesRecord:
        """Load the record of the series, and save in it when this worker's schedule began."""
        stored = series_record.load(agent)
        record = self._with_schedule(stored, now, timer) if stored else self._new_record(now)
        if timer.wake and not record.has_period:
            record = replace(record, has_timer=True)
        if record != stored:
            series_record.save(agent, record)
        self._is_starting = False
        self.is_replaced = record.schedules[-1].text != self.schedule.text
        return record

    def _new_record(self, now: datetime.datetime) -> SeriesRecord:
        """Return the record of a series that begins with the coming period."""
        until = self.schedule.newest(now) if self.schedule.is_from_now else now
        until = until.replace(microsecond=until.microsecond or 1)  # marks "no period yet"
        return SeriesRecord(
            until,
            self._workflow,
            self.schedule.length_at(until),
            schedules=(Deployed(now, self.schedule.text),),
        )

    def _with_schedule(
        self, record: SeriesRecord, now: datetime.datetime, timer: TimerState
    ) -> SeriesRecord:
        """Add this worker's schedule to a record, unless a later worker has replaced it."""
        if record.until <= now + AHEAD:
            self.schedule = self.schedule.anchored(record.until)
        text = self.schedule.text
        if self._had_ended(record, timer):
            # A worker may have started the pending period's run without saving that it did.
            last_run = record.pending or record.last_run
            return replace(
                record,
                pending=None,
                last_run=last_run,
                schedules=(Deployed(self._running_since, text),),
            )
        if not record.schedules or record.schedules[-1].since > now + AHEAD:
            return replace(record, schedules=self._first_schedules(record, timer.wake))
        if self._is_starting and record.schedules[-1].text != text:
            return replace(record, schedules=(*record.schedules, Deployed(now, text)))
        return record

    def _had_ended(self, record: SeriesRecord, timer: TimerState) -> bool:
        """Report whether the series ended before this worker started, and has not begun again."""
        if timer.ended_at:
            has_begun_again = bool(record.schedules) and record.schedules[-1].since > timer.ended_at
            return timer.ended_at < self._running_since and not has_begun_again
        # A missing timer means that the series was ended, but only if there once was a timer. A
        # worker creates the timer before the first period, so a handled period proves that it
        # existed. A record without a period length is the exception: it may never have had a timer.
        has_handled_period = bool(record.length and record.has_period and not record.pending)
        had_timer = record.has_timer or has_handled_period
        return timer.is_missing and had_timer and self._is_starting

    def _first_schedules(
        self, record: SeriesRecord, wake: datetime.datetime | None
    ) -> tuple[Deployed, ...]:
        """Infer the history of schedules for a record that has none.

        ``wake`` is the time for which the timer of the series is set.
        """
        text, began = self.schedule.text, self._running_since
        if wake and (wake <= record.until or wake.microsecond):
            wake = None  # the timer's worker stopped before it set the timer to the next period
        if record.has_period:
            is_unchanged = self._is_own_period(record)
        else:
            is_timer_unchanged = wake in (None, self.schedule.after(record.until))
            is_unchanged = self._has_own_length(record) and is_timer_unchanged
        if is_unchanged:
            return (Deployed(min(record.until, began), text),)
        if wake and wake + SECOND < began:
            # Of the earlier schedule, only one missed period is known: the time of the timer.
            return Deployed(wake, text), Deployed(wake + SECOND, UNKNOWN), Deployed(began, text)
        return (Deployed(min(wake or began, began), text),)

    def _advance(
        self,
        hawser: Hawser,
        agent: Agent,
        record: SeriesRecord,
        start: Start,
        now: datetime.datetime,
    ) -> datetime.datetime:
        self.is_waiting = False
        self._check_owner(hawser, record, now)
        if self._waiting_since and now > self._waiting_since + MAX_WAIT:
            self._waiting_since = None

        unhandled = self._first_unhandled(record, now)
        first = record.first_owed(self.schedule, unhandled, self._running_since)
        period = record.pending or self._period_to_run(record, first, now)
        if period > now and not record.pending:
            self._waiting_since = None
            return self.schedule.after(now)
        if self._waits_for_owner(now):
            return now + SECOND

        length = self.schedule.length_at(period)
        handled = SeriesRecord(period, self._workflow, length, schedules=record.schedules)
        if not record.pending:
            if first < period:
                log.warning(
                    "series %r skipped the periods since %s, in which no worker was running",
                    self.name,
                    first,
                )
            previous = record.last_run or record.until
            active = self._active_run(hawser, previous) if self._skip_if_running else None
            if active:
                started_at = record.started_at or previous
                if self._catch_up and not self._overlaps(active, started_at, period, now):
                    self.is_waiting = True
                    return self.schedule.after(now)
                log.info(
                    "series %r skipped %s because run %r is still active",
                    self.name,
                    period,
                    active.id,
                )
                skipped = replace(handled, last_run=previous, started_at=record.started_at)
                series_record.save(agent, skipped)
                return now
            series_record.save(agent, replace(record, owner=self._workflow, pending=period))
        self._start(hawser, start, period)
        series_record.save(agent, replace(handled, started_at=now))
        return now

    def _waits_for_owner(self, now: datetime.datetime) -> bool:
        """Report whether to keep waiting for the workflow that owns the series to start a due run.

        After TAKEOVER, this worker's workflow takes the series over.
        """
        if not self._seen:
            return False
        self._waiting_since = self._waiting_since or now
        if now < self._waiting_since + TAKEOVER:
            return True
        log.warning(
            "workflow %r is taking over series %r from workflow %r",
            self._workflow,
            self.name,
            self._seen[0],
        )
        return False

    def _first_unhandled(self, record: SeriesRecord, now: datetime.datetime) -> datetime.datetime:
        """Return the first period of this schedule after the last handled period.

        If the schedule has changed since, skip the periods that would follow that period too soon.
        """
        if record.until > now + AHEAD:
            return self.schedule.newest(now)
        first = self.schedule.after(record.until)
        if record.has_period and not self.is_foreign and not self.schedule.begins_at(record.until):
            length = self.schedule.length_at(record.until)
            while self._is_too_soon(record.until, first, min(record.length or length, length)):
                first = self.schedule.after(first)
        return first

    def _is_too_soon(
        self, last: datetime.datetime, begin: datetime.datetime, length: datetime.timedelta
    ) -> bool:
        """Report whether a period would follow the last period of an old schedule too soon.

        They must be ``length`` apart. A length in whole days is counted on the local calendar.
        """
        if length % DAY:
            return begin - last < length
        zone = self.schedule.zone
        calendar_days = begin.astimezone(zone).date() - last.astimezone(zone).date()
        return calendar_days < length or begin - last <= length - DAY / 2

    def _period_to_run(
        self, record: SeriesRecord, first: datetime.datetime, now: datetime.datetime
    ) -> datetime.datetime:
        """Return the next period to start a run for; ``first`` is the earliest that needs a run."""
        if record.until > now + AHEAD:
            return self.schedule.newest(now)
        if self._catch_up or first > now:
            return first
        # This worker may have waited for another workflow with the same series to start a run.
        # The periods that began during that wait do not count as missed.
        newest = self.schedule.newest(self._waiting_since or now)
        return record.first_owed(self.schedule, max(first, newest), self._running_since)

    def _overlaps(
        self,
        run: RunStatus,
        started_at: datetime.datetime,
        period: datetime.datetime,
        now: datetime.datetime,
    ) -> bool:
        """Report whether a run that is still active was also active when a period began.

        If the period began before this worker started, the run counts only if it was sleeping or
        waiting. Otherwise it may be unfinished just because no worker was running.
        """
        if period >= self._running_since:
            return started_at < period
        needs_no_worker = run.wakes_at > now if run.wakes_at else run.state == "waiting"
        return needs_no_worker and run.updated_at < period

    def _check_owner(self, hawser: Hawser, record: SeriesRecord, now: datetime.datetime) -> None:
        """Note whether another workflow owns the series, and report a conflict over its name."""
        owner = record.owner
        if not owner:
            last = self._status(hawser, record.until)
            owner = last.workflow if last else owner
        is_own = owner.removeprefix(":") == self._workflow.removeprefix(":")
        if is_own or not (owner and self._workflow):
            self._seen = None
        elif self._seen != (owner, record.until):
            if not self._seen or self._seen[0] != owner:
                log.error(
                    "series %r is already used by workflow %r, "
                    "so workflow %r does not run in periods that both share; "
                    "rename one of the two series, unless you have renamed the workflow",
                    self.name,
                    owner,
                    self._workflow,
                )
            self._seen = (owner, record.until)
            self._waiting_since = None

        is_new_period = max(self._running_since, self._reported_until) < record.until <= now + AHEAD
        if not is_new_period:
            return
        if self.is_foreign:
            self._report_conflict(hawser, record.until, f"workflow {owner!r}")
        elif record.has_period and not self._is_own_period(record):
            self._report_conflict(hawser, record.until, "another schedule of that workflow")

    def _is_own_period(self, record: SeriesRecord) -> bool:
        """Report whether the last period that was handled belongs to this schedule."""
        return self.schedule.begins_at(record.until) and self._has_own_length(record)

    def _has_own_length(self, record: SeriesRecord) -> bool:
        return record.length in (None, self.schedule.length_at(record.until))

    def _report_conflict(self, hawser: Hawser, period: datetime.datetime, other: str) -> None:
        """Ask a person, because another series with this name has just handled a period.

        The worker cannot simply start its own run too. A deploy that renames the workflow or
        changes the schedule looks the same, and the period would then run twice.
        """
        self._reported_until = period
        agent = hawser.agent(CONFLICTS + self.name)
        question = (
            f"The series {self.name!r} of workflow {self._workflow!r} may lose periods, "
            f"because {other} uses the same name. "
            "Rename one series, unless a deploy has replaced the other. Then delete the agent "
            f"{agent.name!r}."
        )
        try:
            with contextlib.suppress(NotFound):
                version = agent.show().version
                if version and ASKS in version.labels:
                    return
            log.error("%s", question)
            text = question.encode(errors="replace")
            if len(text) > MAX_QUESTION:
                text = text[: MAX_QUESTION - 3] + b"..."
            label = text.decode(errors="ignore")
            agent.save({"question": question}, labels={ASKS: label}, overwrite=True)
        except HawserError as error:
            # The series must continue anyway. The report is tried again at the next period.
            log.error("cannot report that two series use the name %r: %s", self.name, error)

    def _start(self, hawser: Hawser, start: Start, period: datetime.datetime) -> None:
        run = self._run_id(period)
        try:
            with tracing.without_current_span():
                start(run, period.astimezone(self.schedule.zone))
        except Invalid as error:
            if hawser.agent(PREFIX + run).load(default=None) is None:
                raise
            log.error(
                "series %r cannot start a run of workflow %r: %s", self.name, self._workflow, error
            )

    def _active_run(self, hawser: Hawser, period: datetime.datetime) -> RunStatus | None:
        """Return the run of a period if that run is active.

        A failed run does not count as active, because it would block the series indefinitely.
        """
        run = self._status(hawser, period)
        if run is None or run.state in ("done", "failed"):
            return None
        has_stopped = run.state == "cancelled" and not run.owner
        return None if has_stopped else run

    def _status(self, hawser: Hawser, period: datetime.datetime) -> RunStatus | None:
        with contextlib.suppress(NotFound, Invalid):
            return status(self._run_id(period), hawser=hawser)
        return None

    def _run_id(self, period: datetime.datetime) -> str:
        return f"{self.name}/{period:%Y-%m-%dT%H:%M:%SZ}"
