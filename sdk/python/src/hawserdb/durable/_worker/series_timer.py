# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The timer of a series, which is a schedule that starts one run of a workflow in each period.

The timer is a stored record in the workflow's queue. It becomes due when the next period begins.

The timer cannot share the stored record that tracks the progress of the series. Workers save that
record without claiming it, which the cluster refuses once a record has ever been claimed.
"""

from __future__ import annotations

import contextlib
import copy
import datetime
import functools
import hashlib
import threading
import urllib.parse
from collections.abc import Callable, Mapping, Sequence

from ..._base.errors import Busy, HawserError, NotFound, OwnershipLost
from ..._base.version import FINISHED, Version
from ..._base.wake import QUEUE, WAKE, millis
from ..._client.client import Hawser
from ..._store.agent import Owned
from ..._workers.queue import LISTEN, TOPIC, Grant
from .._journal.journal import PREFIX, TAGS
from .._series.schedule import EPOCH, SECOND, UTC
from .._series.series import UNREAD, Series, TimerState
from ..workflow import AnyWorkflow
from .presence import LENGTH

TIMERS = PREFIX + ".series/"
# The prefix of the locks that workers hold for their series of scheduled runs. There is one lock
# for each definition (workflow and schedule) of a series. ``hawser doctor`` reports a series that
# has more than one such lock, because its workers then disagree about the definition.
LOCKS = PREFIX + "series/"
MAX_CHECK = datetime.timedelta(minutes=10)  # the longest time between two checks of a series
# The longest time between two checks while the run for a missed period cannot start until the
# previous run has ended. The previous run can end without any worker noticing, for example when it
# is cancelled.
WAIT_CHECK = 5 * SECOND


class SeriesTimer:
    """Starts the runs of one series when its timer is due, and keeps the timer set.

    Any thread may call the methods.
    """

    def __init__(
        self, hawser: Hawser, workflow: AnyWorkflow, series: Series, is_stopped: Callable[[], bool]
    ) -> None:
        self._hawser = hawser
        self._workflow = workflow
        self._is_stopped = is_stopped
        # A Series has mutable state, and later workers of this process reuse the declared object.
        self.series = copy.copy(series)
        self.name = TIMERS + series.name
        definition = f"{workflow.full_name} {series.schedule.identity}"
        digest = hashlib.sha256(definition.encode(errors="replace")).hexdigest()[:16]
        self.lock = f"{_lock_prefix(series.name)}/{digest}"
        """The lock that the workers with this definition of the series share."""
        # Stored timers have the topic of format 3, whatever the format of their runs.
        self._topic = TAGS[0] + workflow.full_name
        self._advancing = threading.Lock()  # guards the series
        self._advanced_at = EPOCH
        self._check_at = EPOCH

    def fire(self, grant: Grant) -> None:
        """Start the runs that are due, and set the timer."""
        self._set(grant.own, self._advance(_state_of(grant.version)))

    def check(self) -> None:
        """Start the due runs and set the timer, unless a worker has done so in this period.

        This is the fallback for a timer that does not fire: it may be new or deleted, follow
        another schedule, or wait for a worker with a free thread.
        """
        moment = self._now()
        interval = WAIT_CHECK if self.series.is_waiting else MAX_CHECK
        is_stale = moment >= self._advanced_at + interval
        if moment < self._check_at and not is_stale:
            return
        coming = self.series.schedule.after(moment)
        version = self._read()
        labels = version.labels if version else {}
        if is_stale or labels != self._labels(coming):
            timer = _state_of(version)
            coming = self._advance(timer)
            if self._is_stopped():
                # The worker is stopping, so _advance may have returned early. Setting the timer now
                # could overwrite its FINISHED label, the only record that the series had ended.
                return
            is_early_enough = (
                labels.get(TOPIC) == self._topic and timer.wake and moment < timer.wake <= coming
            )
            is_left_to_owner = self.series.is_foreign and timer.wake
            if not (is_early_enough or is_left_to_owner or self._try_to_set(coming)):
                # Check again soon, because the worker that has claimed the timer may run code that
                # does not declare this series, and would then not set the timer.
                coming = moment
            elif timer.is_missing:
                self._advance(TimerState(wake=coming))  # records that the timer exists
        self._check_at = coming

    def continue_after(self, agent: str) -> None:
        """Start the next missed period's run, if it had to wait for the run named ``agent``."""
        if self.series.may_wait_for(agent):
            self.continue_backlog()

    def continue_backlog(self) -> None:
        """Start the run for the next missed period, unless the previous run is still active."""
        # Leave the first call of _advance to check or fire. They read the stored timer, and only
        # the timer shows whether the series had been ended.
        if self._advanced_at > EPOCH:
            self._advance(UNREAD)

    def _advance(self, timer: TimerState) -> datetime.datetime:
        """Start the runs that are due, and return the time at which the next run is due."""
        start = functools.partial(self._workflow.start, hawser=self._hawser)
        due = EPOCH
        with self._advancing:
            while not self._is_stopped() and due <= (moment := self._now()):
                due = self.series.advance(self._hawser, start, moment, timer)
                if due > moment and self.series.is_replaced and self._is_only_definition():
                    self.series.reinstate()
                    due, timer = moment, UNREAD
            self._advanced_at = self._now()
        return due

    def _is_only_definition(self) -> bool:
        """Report whether no running worker has another definition of the series."""
        try:
            return _held_locks(self._hawser, self.series.name) == [self.lock]
        except HawserError:  # the next call of _advance repeats the request
            return False

    def _now(self) -> datetime.datetime:
        return datetime.datetime.fromtimestamp(self._hawser._clock.read(), UTC)

    def _read(self) -> Version | None:
        with contextlib.suppress(NotFound):
            return self._hawser.agent(self.name).show().version
        return None

    def _labels(self, due: datetime.datetime) -> Mapping[str, str]:
        return {
            QUEUE: PREFIX[:-1],
            TOPIC: self._topic,
            LISTEN: "false",
            WAKE: str(millis(due.timestamp())),
        }

    def _set(self, own: Owned, due: datetime.datetime) -> None:
        own.save({"series": self.series.name}, labels=self._labels(due))

    def _try_to_set(self, due: datetime.datetime) -> bool:
        """Set the timer unless another worker has claimed it, and report whether it was set."""
        with (
            contextlib.suppress(Busy, OwnershipLost),
            self._hawser.agent(self.name).claim(timeout=0) as own,
        ):
            self._set(own, due)
            return True
        return False


def end(timer: Owned) -> None:
    """Mark a series as ended. A worker whose code declares the series begins it again."""
    timer.save({}, labels={FINISHED: "true"})


def end_removed(hawser: Hawser, workflows: Sequence[AnyWorkflow]) -> None:
    """End the series that some workflows once had, and that no running worker declares now.

    Otherwise a removed series would end only when its timer is due. If it were added again before
    that, the periods in between would count as missed, and could get runs.
    """
    topics = {name for workflow in workflows for name in workflow._names}
    declared = {name for workflow in workflows for name in workflow._series}
    for timer in hawser.agents(TIMERS.removesuffix("/")):
        name = timer.name.removeprefix(TIMERS)
        is_of_these_workflows = timer.version and timer.version.labels.get(TOPIC) in topics
        if is_of_these_workflows and name not in declared and not _held_locks(hawser, name):
            with (
                contextlib.suppress(Busy, OwnershipLost),
                hawser.agent(timer.name).claim(timeout=0) as own,
            ):
                end(own)


def _lock_prefix(series: str) -> str:
    return LOCKS + urllib.parse.quote(series, safe="", errors="replace")[:LENGTH]


def _held_locks(hawser: Hawser, series: str) -> list[str]:
    """Return one lock for each definition of a series that a running worker has."""
    response = hawser.call("GET", "locks", query={"prefix": _lock_prefix(series)})
    return [lock["name"] for lock in response.json()["holdings"]]


def _state_of(version: Version | None) -> TimerState:
    if version is None:
        return TimerState(is_missing=True)
    if FINISHED in version.labels:
        return TimerState(ended_at=version.created_at)
    if WAKE in version.labels:
        return TimerState(wake=EPOCH + datetime.timedelta(milliseconds=int(version.labels[WAKE])))
    return UNREAD
