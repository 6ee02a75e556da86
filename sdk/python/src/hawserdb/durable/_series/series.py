# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Recurring runs. The id of a run names its period, so all workers start the same run."""

from __future__ import annotations

import contextlib
import datetime
import logging
from collections.abc import Callable
from dataclasses import dataclass, replace

from ..._base.errors import Conflict, HawserError, Invalid, NotFound
from ..._client.client import Hawser
from ..._store.agent import Agent
from .._journal.journal import PREFIX
from ..inspection import RunStatus, status
from . import series_record
from .schedule import DAY, EPOCH, SECOND, UNKNOWN, declare
from .series_record import Deployed, Record

log = logging.getLogger("hawserdb")

AHEAD = datetime.timedelta(
    hours=1
)  # a period that was started this much too early came from a wrong clock
TAKEOVER = 10 * SECOND  # a due period is left to the workflow that owns the series for this long
MAX_WAIT = 60 * SECOND  # a longer wait for the owner was an outage, and begins again

CONFLICTS = (
    PREFIX + ".series-conflicts/"
)  # these agents ask a person about a name that two series use
ASKS, MAX_QUESTION = (
    "hawser.asks",
    512,
)  # the label that lists an agent as waiting for a person, and its max bytes

Start = Callable[[str, datetime.datetime], object]


@dataclass(frozen=True)
class TimerState:
    """The state in which a worker has found the timer of a series."""

    wake: datetime.datetime | None = None  # the next period of the schedule that set the timer
    ended_at: datetime.datetime | None = None  # when a worker without the series finished the timer
    is_missing: bool = False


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
        self._workflow, self._catch_up, self._skip_if_running = workflow, catch_up, skip_if_running
        self.is_waiting = False
        """Whether a missed period waited for the previous run at the last call of :meth:`advance`."""
        self.is_replaced = False
        """Whether a later worker had recorded another schedule at the last call of :meth:`advance`."""
        self._running_since = EPOCH  # this worker's first call of advance
        self._is_starting = True  # this worker has not recorded its schedule yet
        self._waiting_since: datetime.datetime | None = (
            None  # when this worker began to wait for the owner
        )
        self._seen: tuple[str, datetime.datetime] | None = (
            None  # another workflow that owns the series, and its last period
        )
        self._reported_until = EPOCH  # the last period with a reported conflict

    @property
    def is_foreign(self) -> bool:
        """Whether another workflow owned the series at the last call of :meth:`advance`."""
        return self._seen is not None

    def may_wait_for(self, agent: str) -> bool:
        """Report whether a missed period may be waiting for the end of the run in an agent."""
        return (
            self._catch_up
            and self._skip_if_running
            and agent.rpartition("/")[0] == PREFIX + self.name
        )

    def reinstate(self) -> None:
        """Make the next call of :meth:`advance` record this worker's schedule as the current one."""
        self._is_starting = True

    def advance(
        self, hawser: Hawser, start: Start, now: datetime.datetime, timer: TimerState = UNREAD
    ) -> datetime.datetime:
        """Start the run of one due period, and return when to call again.

        A worker saves its decision, starts the run, and then saves the period. So workers with different
        schedules agree on one run, and if a worker dies in between, the next worker starts the same run.
        """
        if not EPOCH < self._running_since <= now + AHEAD:
            self._running_since = now
        agent = hawser.agent(PREFIX + self.name)
        with contextlib.suppress(Conflict):  # another worker was faster
            return self._advance(hawser, agent, self._open(agent, now, timer), start, now)
        return now

    def _open(self, agent: Agent, now: datetime.datetime, timer: TimerState) -> Record:
        """Return the record of the series, after saving since when this worker's schedule applies."""
        stored = series_record.load(agent)
        record = self._with_schedule(stored, now, timer) if stored else self._new_record(now)
        if timer.wake and not record.has_period:
            record = replace(record, has_timer=True)
        if record != stored:
            series_record.save(agent, record)
        self._is_starting = False
        self.is_replaced = record.schedules[-1].text != self.schedule.text
        return record

    def _new_record(self, now: datetime.datetime) -> Record:
        """Return the record of a series that begins with the coming period."""
        until = self.schedule.newest(now) if self.schedule.is_from_now else now
        until = until.replace(microsecond=until.microsecond or 1)
        return Record(
            until,
            self._workflow,
            self.schedule.length_at(until),
            schedules=(Deployed(now, self.schedule.text),),
        )

    def _with_schedule(self, record: Record, now: datetime.datetime, timer: TimerState) -> Record:
        """Return a stored record with this worker's schedule, unless a later worker has recorded another schedule."""
        if record.until <= now + AHEAD:
            self.schedule = self.schedule.anchored(record.until)
        text = self.schedule.text
        if self._had_ended(record, timer):
            last_run = record.pending or record.last_run  # the pending run may have been started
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

    def _had_ended(self, record: Record, timer: TimerState) -> bool:
        """Report whether the series had ended before this worker started, and no worker has begun it again."""
        if timer.ended_at:
            has_begun_again = bool(record.schedules) and record.schedules[-1].since > timer.ended_at
            return timer.ended_at < self._running_since and not has_begun_again
        # A worker creates the timer after the record, and before the first period. Workers of 0.2.0 save no timer and no length.
        had_timer = record.has_timer or bool(
            record.length and record.has_period and not record.pending
        )
        return timer.is_missing and had_timer and self._is_starting

    def _first_schedules(
        self, record: Record, wake: datetime.datetime | None
    ) -> tuple[Deployed, ...]:
        """Return the schedules for a record that an earlier release has saved without any. ``wake`` is the time of its timer."""
        text, began = self.schedule.text, self._running_since
        if wake and (
            wake <= record.until or wake.microsecond
        ):  # its worker stopped before it reached the next period
            wake = None
        if record.has_period:
            is_unchanged = self._is_own_period(record)
        else:
            is_unchanged = self._has_own_length(record) and wake in (
                None,
                self.schedule.after(record.until),
            )
        if is_unchanged:
            return (Deployed(min(record.until, began), text),)
        if (
            wake and wake + SECOND < began
        ):  # the timer shows one missed period of the earlier schedule
            return Deployed(wake, text), Deployed(wake + SECOND, UNKNOWN), Deployed(began, text)
        return (Deployed(min(wake or began, began), text),)

    def _advance(
        self, hawser: Hawser, agent: Agent, record: Record, start: Start, now: datetime.datetime
    ) -> datetime.datetime:
        self.is_waiting = False
        self._check_owner(hawser, record, now)
        if self._waiting_since and now > self._waiting_since + MAX_WAIT:
            self._waiting_since = None

        first = record.first_owed(
            self.schedule, self._first_unhandled(record, now), self._running_since
        )
        period = record.pending or self._period_to_run(record, first, now)
        if period > now and not record.pending:
            self._waiting_since = None
            return self.schedule.after(now)
        if self._seen:
            self._waiting_since = self._waiting_since or now
            if now < self._waiting_since + TAKEOVER:
                return now + SECOND
            log.warning(
                "workflow %r is taking over series %r from workflow %r",
                self._workflow,
                self.name,
                self._seen[0],
            )

        handled = Record(
            period, self._workflow, self.schedule.length_at(period), schedules=record.schedules
        )
        if not record.pending:
            if first < period:
                log.warning(
                    "series %r skipped the periods since %s, in which no worker was running",
                    self.name,
                    first,
                )
            previous = record.last_run or record.until
            active = self._active_run(hawser, previous) if self._skip_if_running else None
            if (
                active
                and self._catch_up
                and not self._overlaps(active, record.started_at or previous, period, now)
            ):
                self.is_waiting = True
                return self.schedule.after(now)
            if active:
                log.info(
                    "series %r skipped %s because run %r is still active",
                    self.name,
                    period,
                    active.id,
                )
                series_record.save(
                    agent, replace(handled, last_run=previous, started_at=record.started_at)
                )
                return now
            series_record.save(agent, replace(record, owner=self._workflow, pending=period))
        self._start(hawser, start, period)
        series_record.save(agent, replace(handled, started_at=now))
        return now

    def _first_unhandled(self, record: Record, now: datetime.datetime) -> datetime.datetime:
        """Return the first period that may follow the last period, which may be a period of another schedule."""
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
        """Report whether a period would repeat the last period of another schedule. Days are counted on the local calendar."""
        if length % DAY:
            return begin - last < length
        zone = self.schedule.zone
        return (
            begin.astimezone(zone).date() - last.astimezone(zone).date() < length
            or begin - last <= length - DAY / 2
        )

    def _period_to_run(
        self, record: Record, first: datetime.datetime, now: datetime.datetime
    ) -> datetime.datetime:
        """Return the next period that gets a run, given the first period that is owed one."""
        if record.until > now + AHEAD:
            return self.schedule.newest(now)
        if self._catch_up or first > now:
            return first
        newest = self.schedule.newest(
            self._waiting_since or now
        )  # periods that began during a takeover were not missed
        return record.first_owed(self.schedule, max(first, newest), self._running_since)

    def _overlaps(
        self,
        run: RunStatus,
        started_at: datetime.datetime,
        period: datetime.datetime,
        now: datetime.datetime,
    ) -> bool:
        """Report whether an active run was already active at the time of a period, and not only for lack of a worker."""
        if period >= self._running_since:
            return started_at < period
        needs_no_worker = run.wakes_at > now if run.wakes_at else run.state == "waiting"
        return needs_no_worker and run.updated_at < period

    def _check_owner(self, hawser: Hawser, record: Record, now: datetime.datetime) -> None:
        """Note whether another workflow owns the series, and report another series that has handled a period."""
        owner = record.owner
        if not owner and (last := self._status(hawser, record.until)):
            owner = last.workflow
        if not (owner and self._workflow) or owner.removeprefix(":") == self._workflow.removeprefix(
            ":"
        ):
            self._seen = None
        elif self._seen != (owner, record.until):
            if not self._seen or self._seen[0] != owner:
                log.error(
                    "series %r is already used by workflow %r, so workflow %r does not run in periods that both share; "
                    "rename one of the two series, unless you have renamed the workflow",
                    *(self.name, owner, self._workflow),
                )
            self._seen, self._waiting_since = (owner, record.until), None

        if not max(self._running_since, self._reported_until) < record.until <= now + AHEAD:
            return
        if self.is_foreign:
            self._report_conflict(hawser, record.until, f"workflow {owner!r}")
        elif record.has_period and not self._is_own_period(record):
            self._report_conflict(hawser, record.until, "another schedule of that workflow")

    def _is_own_period(self, record: Record) -> bool:
        """Report whether the last period that was handled belongs to this schedule."""
        return self.schedule.begins_at(record.until) and self._has_own_length(record)

    def _has_own_length(self, record: Record) -> bool:
        return record.length in (None, self.schedule.length_at(record.until))

    def _report_conflict(self, hawser: Hawser, period: datetime.datetime, rival: str) -> None:
        """Ask a person, because another series with this name has handled a period while this worker was running.

        A deploy that renames the workflow or changes the schedule looks the same, so starting both runs could repeat a period.
        """
        self._reported_until, agent = period, hawser.agent(CONFLICTS + self.name)
        question = (
            f"The series {self.name!r} of workflow {self._workflow!r} may lose periods, because {rival} uses the same name. "
            f"Rename one series, unless a deploy has replaced the other. Then delete the agent {agent.name!r}."
        )
        try:
            with contextlib.suppress(NotFound):
                if (version := agent.show().version) and ASKS in version.labels:
                    return
            log.error("%s", question)
            label = question.encode(errors="replace")[:MAX_QUESTION].decode(errors="ignore")
            agent.save({"question": question}, labels={ASKS: label}, overwrite=True)
        except (
            HawserError
        ) as error:  # the series must continue, and the next period repeats the report
            log.error("cannot report that two series use the name %r: %s", self.name, error)

    def _start(self, hawser: Hawser, start: Start, period: datetime.datetime) -> None:
        run = self._run_id(period)
        try:
            start(run, period.astimezone(self.schedule.zone))
        except Invalid as error:
            if hawser.agent(PREFIX + run).load(default=None) is None:
                raise
            log.error(
                "series %r cannot start a run of workflow %r: %s", self.name, self._workflow, error
            )

    def _active_run(self, hawser: Hawser, period: datetime.datetime) -> RunStatus | None:
        """Return the run of a period if it is active. A failed run is not: it would block the series indefinitely."""
        run = self._status(hawser, period)
        if (
            run is None
            or run.state in ("done", "failed")
            or (run.state == "cancelled" and not run.owner)
        ):
            return None
        return run

    def _status(self, hawser: Hawser, period: datetime.datetime) -> RunStatus | None:
        with contextlib.suppress(NotFound, Invalid):
            return status(self._run_id(period), hawser=hawser)
        return None

    def _run_id(self, period: datetime.datetime) -> str:
        return f"{self.name}/{period:%Y-%m-%dT%H:%M:%SZ}"
