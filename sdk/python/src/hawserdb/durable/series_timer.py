# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The timer of a series: an agent in the workflow's queue that is due when the next period begins.

The timer is not the agent that records the last period. Workers of 0.2.0 save that agent without a claim, which
the cluster refuses once the agent has been claimed, and they drop its labels.
"""

from __future__ import annotations

import contextlib
import datetime
import functools
from collections.abc import Callable, Mapping

from .._base.errors import Busy, NotFound, OwnershipLost
from .._base.wake import QUEUE, WAKE, millis
from .._client.client import Hawser
from .._store.agent import Owned
from .._workers.queue import LISTEN, TOPIC, Grant
from .journal import PREFIX, TAGS
from .series import EPOCH, UTC, Series
from .workflow import AnyWorkflow

TIMERS = PREFIX + ".series/"
MAX_CHECK = datetime.timedelta(minutes=10)  # the longest time between two checks of a timer


class SeriesTimer:
    """Starts the runs of one series when its timer is due, and keeps the timer set."""

    def __init__(self, hawser: Hawser, workflow: AnyWorkflow, series: Series, is_stopped: Callable[[], bool]) -> None:
        self._hawser, self._workflow, self.series, self._is_stopped = hawser, workflow, series, is_stopped
        self.name = TIMERS + series.name
        self._topic = TAGS[0] + workflow.full_name  # as in 0.3.0, so that its workers share the timer
        self._check_at = EPOCH

    def fire(self, grant: Grant) -> None:
        """Start the runs that are due, and set the timer."""
        self._set(grant.own, self._advance())

    def check(self) -> None:
        """Start the due runs and set the timer, if the cluster has not had that done since the last period began.

        The timer may be new or deleted, follow another schedule, or wait for a worker that has a free thread.
        """
        moment = self._now()
        if moment < self._check_at:
            return
        agent, coming, labels = self._hawser.agent(self.name), self.series.period_after(moment), dict[str, str]()
        with contextlib.suppress(NotFound):
            labels |= version.labels if (version := agent.show().version) else {}
        if self._check_at == EPOCH or labels != self._labels(coming):
            coming = self._advance()
            wake = int(labels.get(WAKE, 0)) / 1000 if labels.get(TOPIC) == self._topic else 0
            if not (self.series.is_foreign or moment.timestamp() < wake <= coming.timestamp()):
                with contextlib.suppress(Busy, OwnershipLost), agent.claim(timeout=0) as own:
                    self._set(own, coming)
        self._check_at = min(coming, moment + MAX_CHECK)

    def _advance(self) -> datetime.datetime:
        """Start the runs that are due, and return when the next one is."""
        start, due = functools.partial(self._workflow.start, hawser=self._hawser), EPOCH
        while not self._is_stopped() and due <= (moment := self._now()):
            due = self.series.advance(self._hawser, start, moment)
        return due

    def _now(self) -> datetime.datetime:
        return datetime.datetime.fromtimestamp(self._hawser._clock.read(), UTC)

    def _labels(self, due: datetime.datetime) -> Mapping[str, str]:
        return {QUEUE: PREFIX[:-1], TOPIC: self._topic, LISTEN: "false", WAKE: str(millis(due.timestamp()))}

    def _set(self, own: Owned, due: datetime.datetime) -> None:
        own.save({"series": self.series.name}, labels=self._labels(due))
