# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The claim loop of ``serve``, durable workers and LangGraph's resumer."""

from __future__ import annotations

import concurrent.futures
import math
import threading
from collections.abc import Callable, Iterator, Sequence
from typing import NamedTuple

from .._base.errors import HawserError
from .._base.monotonic import now
from .._leases.hold import LONG_POLL
from .._tasks.calls import in_thread
from .._tasks.scheduler import spawn
from .quarantine import check_quarantine, may_be_quarantined
from .queue import PAUSE, Claimer, Grant, Topic, log, postpone

MAX_QUARANTINE_DELAY = 60.0  # max seconds until a quarantined agent is checked again


class Offer(NamedTuple):
    """The work that a worker can take now."""

    agents: int
    topics: Sequence[Topic] = ()
    wait: float = LONG_POLL


class ClaimLoop:
    """Claims due agents whenever a worker has capacity, and tracks them until their work ends.

    A worker calls :meth:`run` on one thread. To drain, it calls :meth:`stop` and :meth:`join`, and
    then gives up the rest.
    """

    def __init__(self, claimer: Claimer) -> None:
        self._claimer = claimer
        self.changed = threading.Condition()
        """Guards the loop, and the data from which the worker makes offers.

        Notify it when an offer may have grown.
        """
        self.running: set[Grant] = set()
        self.is_stopped = False
        self._paused_until = -math.inf

    def run(
        self,
        offer: Callable[[], Offer | None],
        start: Callable[[Grant], object],
        on_error: Callable[[HawserError], None] | None = None,
    ) -> None:
        """Claim agents until :meth:`stop`. A quarantined agent is postponed instead of started.

        Args:
            offer: Returns the work that the worker can take, or None. It is called with
                :attr:`changed` held.
            start: Begins an agent's work in the background. That work must end with :meth:`finish`
                or :meth:`forget`.
            on_error: Handles an error that no retry can fix, by :meth:`pause` or :meth:`stop`. By
                default the error is raised.
        """
        while offered := self._await_offer(offer):
            try:
                grants = self._claimer.claim(*offered)
            except HawserError as error:
                if not on_error:
                    raise
                on_error(error)
                continue
            for grant in unless_quarantined(grants):
                if self._add(grant):
                    start(grant)
                else:
                    _return_unused(grant)

    def _await_offer(self, offer: Callable[[], Offer | None]) -> Offer | None:
        with self.changed:
            while not self.is_stopped:
                if self.is_paused:
                    self.changed.wait(self._paused_until - now())
                elif (offered := offer()) and offered.agents > 0:
                    return offered
                elif not self.is_stopped:  # offer may have stopped the loop
                    self.changed.wait()
        return None

    def _add(self, grant: Grant) -> bool:
        with self.changed:
            if self.is_stopped:
                return False
            self.running.add(grant)
            return True

    def finish(self, grant: Grant) -> None:
        """Release an agent whose work has ended."""
        try:
            grant.release()
        finally:
            self.forget(grant)

    def forget(self, grant: Grant) -> None:
        """Stop counting an agent, also if its work continues without the claim."""
        with self.changed:
            self.running.discard(grant)
            self.changed.notify_all()

    def grants(self) -> list[Grant]:
        """Return the agents whose work is running."""
        with self.changed:
            return list(self.running)

    @property
    def is_paused(self) -> bool:
        """Whether a pause is in progress."""
        return now() < self._paused_until

    def pause(self, seconds: float) -> None:
        """Begin no claim call for ``seconds``."""
        self._paused_until = now() + seconds

    def stop(self) -> None:
        """Claim no more agents."""
        with self.changed:
            self.is_stopped = True
            self.changed.notify_all()
        self._claimer.stop()

    def join(self, timeout: float) -> bool:
        """Wait until all work has ended, and report whether it did within ``timeout`` seconds."""
        with self.changed:
            return self.changed.wait_for(
                lambda: not self.running, min(max(timeout, 0), threading.TIMEOUT_MAX)
            )


def _return_unused(grant: Grant) -> None:
    """Release an agent whose work has not begun, and leave it due."""
    if grant.reason == "expired":  # the new claim has removed that reason
        postpone(grant.own, 0)
    grant.release()


def unless_quarantined(grants: Sequence[Grant]) -> Iterator[Grant]:
    """Yield each grant whose agent may be started, as soon as its own check has ended.

    The records are read in parallel.
    """
    checks = {
        in_thread(_decline_if_quarantined, grant): grant
        for grant in grants
        if may_be_quarantined(grant.own)
    }
    yield from (grant for grant in grants if grant not in checks.values())
    for check in concurrent.futures.as_completed(checks):
        if not check.result():
            yield checks[check]


def _decline_if_quarantined(grant: Grant) -> bool:
    """Postpone and release an agent that is or may be quarantined, and report whether it did."""
    try:
        check_quarantine(grant.own)
    except HawserError as error:
        delay = min(PAUSE * 2 ** min(grant.failures, 10), MAX_QUARANTINE_DELAY)
        log.warning("agent %r will retry within a minute: %s", grant.own.name, error)
        blocks_votes = grant.reason == "vote" and error.code == "quarantined"
        postpone(grant.own, delay, "the agent is quarantined" if blocks_votes else "")
        grant.release()
        return True
    return False


def release_all(
    grants: Sequence[Grant], timeout: float | None = None, *, is_scheduled: bool = False
) -> None:
    """Release agents in parallel, because each release may time out."""

    async def release(grant: Grant) -> None:
        grant.release()

    concurrent.futures.wait(
        [spawn(release(grant), "hawserdb call", is_scheduled=is_scheduled) for grant in grants],
        timeout,
    )
