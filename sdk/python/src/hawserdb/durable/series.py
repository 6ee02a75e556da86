# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Recurring runs. The id of a run names its period, so all workers start the same run."""

from __future__ import annotations

import contextlib
import datetime
import logging
from collections.abc import Callable, Mapping

from .._base.cron import Cron
from .._base.errors import Conflict, HawserError, Invalid, NotFound
from .._client.client import Hawser
from .._store.agent import Agent
from .inspection import RunStatus, status
from .journal import PREFIX

log = logging.getLogger("hawserdb")

UTC = datetime.timezone.utc
EPOCH = datetime.datetime(1970, 1, 1, tzinfo=UTC)
SECOND, DAY = datetime.timedelta(seconds=1), datetime.timedelta(days=1)
AHEAD = datetime.timedelta(hours=1)  # a period that was started this much too early came from a wrong clock
TAKEOVER = 10 * SECOND  # a due period is left to the workflow that owns the series for this long
MAX_WAIT = 60 * SECOND  # a longer wait for the owner was an outage, and begins again

# Labels of the series' versions. Workers of release 0.2.0 reject other keys in the state, and drop the labels when they save.
OWNER = "series-workflow"
PERIOD = "series-period"  # in seconds, of the schedule that handled the last period
PENDING = "series-pending"  # the period that a worker has decided to start
LAST_RUN = "series-last-run"  # the last period that was not skipped

CONFLICTS = PREFIX + ".series-conflicts/"  # these agents ask a person about a name that two series use
ASKS, MAX_QUESTION = "hawser.asks", 512  # the label that lists an agent as waiting for a person, and its max bytes

Start = Callable[[str, datetime.datetime], object]


class Series:
    """The schedule of a recurring workflow. The agent ``runs/<name>`` records the last period that was handled."""

    def __init__(
        self,
        name: str,
        length: datetime.timedelta,
        since: datetime.datetime | None,
        catch_up: bool,
        *,
        workflow: str = "",
        skip_if_running: bool = False,
    ) -> None:
        if not (isinstance(name, str) and name):
            raise Invalid(f"the series name must be a non-empty string, not {name!r}")
        if not (isinstance(length, datetime.timedelta) and SECOND <= length <= 36500 * DAY and not length % SECOND):
            raise Invalid(f"the period must be a timedelta of whole seconds between 1 second and 100 years, not {length!r}")
        since = EPOCH if since is None else since
        if not isinstance(since, datetime.datetime) or since.utcoffset() is None:
            raise Invalid(f"since must be a datetime with a time zone, so that all workers agree, not {since!r}")
        self.name, self._length, self._catch_up = name, length, catch_up
        self._workflow, self._skip_if_running = workflow, skip_if_running
        # since=datetime.now() differs in each process, so such a series counts from its recorded period instead.
        self._is_from_now = datetime.timedelta() <= datetime.datetime.now(UTC) - since < SECOND
        self._since = (since.astimezone(UTC) if length % DAY else since).replace(microsecond=0)  # whole days keep local time
        self._waiting_since: datetime.datetime | None = None  # when this worker began to wait for the owner
        self._seen: tuple[str, datetime.datetime] | None = None  # another workflow that owns the series, and its last period
        self._checked_until: datetime.datetime | None = None  # this worker's start, or the last period with a reported conflict

    @property
    def is_foreign(self) -> bool:
        """Whether another workflow owned the series at the last call of :meth:`advance`."""
        return self._seen is not None

    def period_after(self, moment: datetime.datetime) -> datetime.datetime:
        """Return the beginning of the first period after a time."""
        return self._begin(self._first_after(moment))

    def advance(self, hawser: Hawser, start: Start, now: datetime.datetime) -> datetime.datetime:
        """Start the run of one due period, and return when to call again.

        A worker saves its decision, starts the run, and then saves the period. So workers with different
        schedules agree on one run, and if a worker dies in between, the next worker starts the same run.
        """
        with contextlib.suppress(Conflict):  # another worker was faster
            return self._advance(hawser, start, now)
        return now

    def _advance(self, hawser: Hawser, start: Start, now: datetime.datetime) -> datetime.datetime:
        agent = hawser.agent(PREFIX + self.name)
        state = agent.load(default=None)
        if state is None:  # a new series begins with the coming period; the microseconds show that this is not a period
            until = self._begin(self._newest(now)) if self._is_from_now else now
            self._save(agent, until.replace(microsecond=until.microsecond or 1), {})
            return now
        if not (isinstance(state, dict) and state.keys() == {"started_until"}):
            raise Invalid(f"agent {agent.name!r} exists and is not a series; choose another series name")
        version = agent.show().version
        if not version or version.number != agent.head:
            return now
        until = datetime.datetime.fromisoformat(state["started_until"])
        labels = {key: value for key, value in version.labels.items() if key in (OWNER, PERIOD, PENDING, LAST_RUN)}
        if self._is_from_now and until <= now + AHEAD:
            self._since = until.astimezone(self._since.tzinfo).replace(microsecond=0)
        owner = labels.get(OWNER) or (run.workflow if (run := self._status(hawser, until)) else "")
        is_foreign = self._check_owner(owner, until)
        self._checked_until = self._checked_until or now
        if self._checked_until < until <= now + AHEAD and (is_foreign or not self._is_own_period(until, labels)):
            self._report_conflict(hawser, until, f"workflow {owner!r}" if is_foreign else "another schedule of that workflow")
        if self._waiting_since and now > self._waiting_since + MAX_WAIT:
            self._waiting_since = None

        first, coming = self._next_period(until, labels, now, is_foreign=is_foreign), self._first_after(now)
        if first >= coming and PENDING not in labels:
            self._waiting_since = None
            return self._begin(coming)
        if is_foreign:
            self._waiting_since = self._waiting_since or now
            if now < self._waiting_since + TAKEOVER:
                return now + SECOND
            log.warning("workflow %r is taking over series %r from workflow %r", self._workflow, self.name, owner)

        if PENDING in labels:
            period = datetime.datetime.fromisoformat(labels[PENDING])
        else:
            newest = self._newest(self._waiting_since or now)  # periods that began during a takeover were not missed
            if first < newest and not self._catch_up:
                log.warning("series %r skipped %s in which no worker was running", self.name, self._describe(first, newest))
                first = newest
            period = self._begin(first)
            previous = datetime.datetime.fromisoformat(labels.get(LAST_RUN) or state["started_until"])
            if self._skip_if_running and self._is_active(hawser, previous):
                log.info("series %r skipped %s because run %r is still active", self.name, period, self._run_id(previous))
                self._save(agent, period, {LAST_RUN: previous.isoformat()})
                return now
            self._save(agent, until, {**labels, PENDING: period.isoformat()})
        self._start(hawser, start, period)
        self._save(agent, period, {})
        return now

    def _check_owner(self, owner: str, until: datetime.datetime) -> bool:
        """Report whether another workflow owns the series, and log that once."""
        if not (owner and self._workflow) or owner.removeprefix(":") == self._workflow.removeprefix(":"):
            self._seen = None
            return False
        if not self._seen or self._seen[0] != owner:
            log.error(
                "series %r is already used by workflow %r, so workflow %r does not run in periods that both share; "
                "rename one of the two series, unless you have renamed the workflow",
                *(self.name, owner, self._workflow),
            )
        if self._seen != (owner, until):
            self._seen, self._waiting_since = (owner, until), None
        return True

    def _is_own_period(self, until: datetime.datetime, labels: Mapping[str, str]) -> bool:
        """Report whether the last period that was handled belongs to this schedule, or there was no period yet."""
        length = str(self._length_of(until) // SECOND)
        return bool(until.microsecond) or (labels.get(PERIOD, length) == length and self.period_after(until - SECOND) == until)

    def _report_conflict(self, hawser: Hawser, period: datetime.datetime, rival: str) -> None:
        """Ask a person, because another series with this name has handled a period while this worker was running.

        A deploy that renames the workflow or changes the schedule looks the same, so starting both runs could repeat a period.
        """
        self._checked_until, agent = period, hawser.agent(CONFLICTS + self.name)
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
        except HawserError as error:  # the series must continue, and the next period repeats the report
            log.error("cannot report that two series use the name %r: %s", self.name, error)

    def _next_period(self, until: datetime.datetime, labels: Mapping[str, str], now: datetime.datetime, *, is_foreign: bool) -> int:
        """Return the number of the first period that needs a run. ``until`` may be a period of another schedule."""
        newest = self._newest(now)
        if until > now + AHEAD:
            return newest
        first = self._first_after(until)
        if until.microsecond or is_foreign:  # there was no period yet, or it was not this workflow's
            return first
        length = self._length_of(until)
        old_length = int(labels[PERIOD]) * SECOND if PERIOD in labels else length
        if old_length > length:  # the last run covered a longer period, so the shorter periods in it were not missed
            first = max(first, min(newest, self._first_after(until + old_length - SECOND)))
        if self.period_after(until - SECOND) != until:
            while self._is_too_soon(until, self._begin(first), min(old_length, length)):
                first = self._first_after(self._begin(first))
        return first

    def _is_too_soon(self, last: datetime.datetime, begin: datetime.datetime, length: datetime.timedelta) -> bool:
        """Report whether a period would repeat the last period of another schedule. Days are counted on the local calendar."""
        if length % DAY:
            return begin - last < length
        zone = self._since.tzinfo
        return begin.astimezone(zone).date() - last.astimezone(zone).date() < length or begin - last <= length - DAY / 2

    def _start(self, hawser: Hawser, start: Start, period: datetime.datetime) -> None:
        run = self._run_id(period)
        try:
            start(run, period.astimezone(self._since.tzinfo))
        except Invalid as error:
            if hawser.agent(PREFIX + run).load(default=None) is None:
                raise
            log.error("series %r cannot start a run of workflow %r: %s", self.name, self._workflow, error)

    def _is_active(self, hawser: Hawser, period: datetime.datetime) -> bool:
        """Report whether the run of a period is active. A failed run is not: it would block the series indefinitely."""
        run = self._status(hawser, period)
        if run is None or run.state in ("done", "failed"):
            return False
        return run.state != "cancelled" or bool(run.owner)

    def _status(self, hawser: Hawser, period: datetime.datetime) -> RunStatus | None:
        with contextlib.suppress(NotFound, Invalid):
            return status(self._run_id(period), hawser=hawser)
        return None

    def _save(self, agent: Agent, until: datetime.datetime, labels: Mapping[str, str]) -> None:
        owner = {OWNER: self._workflow} if self._workflow else {}
        length = str(self._length_of(until) // SECOND)
        agent.save({"started_until": until.isoformat()}, labels={PERIOD: length, **labels, **owner})

    def _run_id(self, period: datetime.datetime) -> str:
        return f"{self.name}/{period:%Y-%m-%dT%H:%M:%SZ}"

    def _begin(self, number: int) -> datetime.datetime:
        return (self._since + number * self._length).astimezone(UTC)

    def _first_after(self, moment: datetime.datetime) -> int:
        """Return the number of the first period that begins after a time."""
        number = max((moment - self._begin(0)) // self._length - 1, 0)
        while self._begin(number) <= moment:
            number += 1
        return number

    def _newest(self, moment: datetime.datetime) -> int:
        """Return the number of the period that contains a time, or else of the first period."""
        return max(self._first_after(moment) - 1, 0)

    def _length_of(self, moment: datetime.datetime) -> datetime.timedelta:
        """Return the length of the period that contains a time."""
        return self._length

    def _describe(self, first: int, end: int) -> str:
        return f"{end - first} periods"


class CronSeries(Series):
    """A series whose periods begin at the times of a cron expression. A period's number is its time in seconds since 1970."""

    def __init__(
        self,
        name: str,
        expression: str,
        since: datetime.datetime | None,
        catch_up: bool,
        *,
        workflow: str = "",
        skip_if_running: bool = False,
    ) -> None:
        super().__init__(name, DAY, since, catch_up, workflow=workflow, skip_if_running=skip_if_running)  # days keep the zone
        self._cron = Cron(expression, self._since.tzinfo)
        # since=datetime.now(zone) gives only the zone. As a start, it would hide the periods that a restart has missed.
        self._first = 0 if self._is_from_now else int(self._cron.after(self._since.astimezone(UTC) - SECOND).timestamp())
        self._is_from_now = False

    def _begin(self, number: int) -> datetime.datetime:
        return EPOCH + number * SECOND

    def _first_after(self, moment: datetime.datetime) -> int:
        return max(int(self._cron.after(moment).timestamp()), self._first)

    def _newest(self, moment: datetime.datetime) -> int:
        return max(int(self._cron.latest(moment).timestamp()), self._first)

    def _length_of(self, moment: datetime.datetime) -> datetime.timedelta:
        begin, end, zone = self._cron.latest(moment), self._cron.after(moment), self._since.tzinfo
        local = end.astimezone(zone) - begin.astimezone(zone)
        return local if local and not local % DAY else end - begin

    def _describe(self, first: int, end: int) -> str:
        return f"the periods since {self._begin(first)}"
