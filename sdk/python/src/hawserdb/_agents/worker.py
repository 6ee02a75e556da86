# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Claims due agents for :meth:`Hawser.serve`, and gives each a thread or a task."""

from __future__ import annotations

import collections
import concurrent.futures
import contextlib
import inspect
import math
from collections.abc import Callable, Iterator
from typing import Any

from .._base.errors import Invalid, Unavailable
from .._base.monotonic import now
from .._base.scrub import scrub
from .._base.transient import is_transient, retry_after
from .._base.wake import checked_prefix
from .._codec import state as _state
from .._leases.takeover import log_loss
from .._store.agent import Client
from .._tasks.calls import in_thread
from .._tasks.scheduler import spawn
from .._workers.health import HealthMonitor
from .._workers.loop import ClaimLoop, Offer, release_all
from .._workers.queue import VOTES, Claimer, Grant, Topic, checked_grace, postpone
from .._workers.step_error import report_step_error
from .conflicts import Conflicts
from .full_inbox import FullInboxes, Slot, StepGivenUp
from .kept_states import MAX_GRANTED, KeptStates
from .prepare import failure_text
from .run import log, require_functions
from .serve import FIRST_PAGE, MAX_DELAY, DueRunner, retry_delay
from .served_votes import ServedVotes

STEP_LIMIT, GRACE = 600.0, 30.0  # defaults, in seconds
# Seconds between two checks for a stop; a signal handler must not set an event on which its own
# thread waits.
POLL = 0.1
# A step that continues after the loss of its claim is stuck. Python cannot end its thread, so such
# threads are limited.
MAX_STUCK, MAX_STUCK_PER_AGENT = 1000, 3
# The steps that may wait for answers or for inboxes without a slot, unless the concurrency is
# higher. Each has a connection and a thread.
MAX_ASKING = 500
# The min seconds between two places beyond that number. They go to saves that cannot be given up,
# and would otherwise keep all slots from their own recipient.
EXTRA_PLACE_INTERVAL = 10.0
MAX_CONFLICTED = 10_000  # the agents whose conflicts a worker remembers between claims


class Worker:
    """One call of :meth:`Hawser.serve`. ``options`` are passed to :class:`DueRunner`.

    With ``is_scheduled``, the agents are tasks of the scheduler. Otherwise each agent has a thread.
    With ``prepare``, idle agents vote without a claim. While votes must be stored, a second worker
    claims the topic of votes instead, with slots of its own.
    """

    def __init__(
        self,
        db: Client,
        prefix: str,
        step: Callable[[Any], object],
        concurrency: int,
        ttl: float,
        grace: float,
        *,
        is_scheduled: bool = False,
        topic: str = "",
        states: KeptStates | None = None,
        **options: Any,
    ) -> None:
        check, prepare = options["check"], options["prepare"]
        require_functions(step=step, check=check, prepare=prepare)
        for what, function in (("the step", step), ("check", check), ("prepare", prepare)):
            if inspect.iscoroutinefunction(function):
                raise TypeError(f"{what} is a coroutine function; use AsyncHawser.serve")
        if not isinstance(concurrency, int) or concurrency < 1:
            raise Invalid(f"concurrency must be a whole number of at least 1, not {concurrency!r}")
        limit = options["limit"]
        if limit is not None and not (isinstance(limit, int | float) and limit > 0):
            raise Invalid(f"step_limit must be a number of seconds above 0, or None, not {limit!r}")
        grace = checked_grace(grace)
        _state.encode_state(options["start"])
        prefix = checked_prefix(prefix)
        self._step, self._concurrency, self._grace, self._options = (
            step,
            concurrency,
            grace,
            options,
        )
        self._ttl, self._is_scheduled = ttl, is_scheduled
        self._states = states or KeptStates()
        limits = {"max_state": MAX_GRANTED, "max_messages": FIRST_PAGE}
        self._claimer = Claimer(db, prefix, ttl, serve=True, limits=limits)
        self._claims = ClaimLoop(self._claimer)
        self._is_claiming = not topic or options["stored_votes"]
        self._health = HealthMonitor(db.agent(prefix), failover=False)  # makes an idle worker ready
        self._changed = self._claims.changed
        self._stuck: set[Grant] = set()
        self._inboxes = FullInboxes(prefix)
        # By agent, the conflicts of steps that have not succeeded yet. The oldest is first.
        self._conflicts: dict[str, Conflicts] = {}
        # The open questions and waiting saves of each step that has no slot.
        self._asking = collections.Counter[Grant]()
        self._waiting_saves = 0
        self._exceeded_at = -math.inf  # when a save last got an extra place
        self._topics = [Topic(topic)] if topic else []
        self._votes: Worker | None = None
        self._served_votes: ServedVotes | None = None
        if prepare and not topic:
            settings = {**options, "is_scheduled": is_scheduled, "topic": VOTES}
            self._votes = votes = Worker(
                db, prefix, step, concurrency, ttl, grace, states=self._states, **settings
            )
            if not options["stored_votes"]:
                self._served_votes = ServedVotes(
                    db,
                    prefix,
                    concurrency,
                    ttl,
                    votes._set_claiming,
                    is_scheduled,
                    self._states,
                    options,
                )

    def run(self, should_stop: Callable[[], bool]) -> None:
        """Serve until ``should_stop`` or an interrupt, and then wait for the running steps.

        A second interrupt ends the wait.
        """
        # Votes stop last, because the last step may wait for one.
        workers = [self, self._votes] if self._votes else [self]
        with self._health.running():
            claiming = [in_thread(w._claims.run, w._offer, w._start) for w in workers]
            loops = (
                [*claiming, in_thread(self._served_votes.run)] if self._served_votes else claiming
            )
            try:
                while not (should_stop() or concurrent.futures.wait(loops, POLL).done):
                    pass
            finally:
                try:
                    end = now() + self._grace
                    for worker, loop in zip(workers, claiming, strict=True):
                        worker._claims.stop()
                        worker._inboxes.stop(max(end - now(), 0))
                        worker._claims.join(max(end - now(), 0))
                        concurrent.futures.wait([loop], max(end - now(), 0))
                    if self._served_votes:
                        self._served_votes.stop()
                        self._served_votes.join(max(end - now(), 0))
                        concurrent.futures.wait(loops, max(end - now(), 0))
                finally:
                    self.abort()
            for loop in loops:
                if loop.done():
                    loop.result()

    def abort(self) -> None:
        """Stop claiming, and release the agents whose steps are still running."""
        self._claims.stop()
        if self._served_votes:
            self._served_votes.stop()
        running = self._claims.grants()
        for grant in running:
            grant.own.hold._lose("serve has stopped")
        # The remaining claims have expired by then.
        release_all(running, 2 * self._ttl, is_scheduled=self._is_scheduled)
        if self._votes:
            self._votes.abort()
        self._states.clear()

    def _set_claiming(self, is_claiming: bool) -> None:
        """Begin or cease to claim agents."""
        with self._changed:
            was_claiming, self._is_claiming = self._is_claiming, is_claiming
            self._changed.notify_all()
        if was_claiming and not is_claiming:
            self._claimer.interrupt()

    def _offer(self) -> Offer:
        if not self._is_claiming:
            return Offer(0)
        running = self._claims.running
        busy = len(running) - len(running.intersection(self._asking))
        return Offer(self._concurrency - busy - max(len(self._stuck) - MAX_STUCK, 0), self._topics)

    def _has_free_slot(self) -> bool:
        """Report whether the worker would claim another agent."""
        with self._changed:
            return not self._claims.is_stopped and self._offer().agents > 0

    @contextlib.contextmanager
    def _without_slot(
        self, grant: Grant, *, is_save: bool, may_exceed: bool = False
    ) -> Iterator[None]:
        """Free a step's slot while it waits for another agent, which may need that slot.

        The step then continues without waiting for a slot: it may hold a lock that the other steps
        need. Saves take no place from questions, because a question without one fails.
        """
        with self._changed:
            limit = max(MAX_ASKING, self._concurrency)
            waiting = len(self._asking) - (0 if is_save else self._waiting_saves)
            if grant not in self._asking and waiting >= limit:
                if not may_exceed or now() - self._exceeded_at < EXTRA_PLACE_INTERVAL:
                    raise Unavailable(
                        f"{limit} steps of this worker already wait for answers; "
                        "a retry of the step gets its answer"
                    )
                self._exceeded_at = now()
            self._asking[grant] += 1
            self._waiting_saves += is_save
            self._changed.notify_all()
        try:
            yield
        finally:
            with self._changed:
                self._waiting_saves -= is_save
                self._asking[grant] -= 1
                if not self._asking[grant]:
                    del self._asking[grant]
            self._inboxes.offer_place()

    def _start(self, grant: Grant) -> None:
        """Serve an agent in the background, or return it to the queue."""
        own = grant.own
        own.hold._log_loss = lambda reason: self._on_loss(grant, reason)
        with self._changed:
            is_declined = (
                sum(other.own.name == own.name for other in self._stuck) >= MAX_STUCK_PER_AGENT
            )
        if not (is_declined or own.hold._reason):
            spawn(self._serve(grant), "hawserdb call", is_scheduled=self._is_scheduled)
            return
        if is_declined:
            log.error(
                "agent %r has %d steps that hang in this process; restart the process",
                own.name,
                MAX_STUCK_PER_AGENT,
            )
            postpone(own, MAX_DELAY)
        self._finish(grant)

    def _finish(self, grant: Grant) -> None:
        self._claims.finish(grant)
        with self._changed:
            if grant in self._stuck:
                self._stuck.remove(grant)
                self._changed.notify_all()

    def _on_loss(self, grant: Grant, reason: str) -> None:
        """Free the slot of an agent whose claim is lost, because its step may never return."""
        log_loss(grant.own.hold, reason)
        with self._changed:
            if grant in self._claims.running:
                self._stuck.add(grant)
                self._claims.forget(grant)

    async def _serve(self, grant: Grant) -> None:
        try:
            if grant.topic == VOTES and grant.reason != "vote":
                postpone(grant.own, MAX_DELAY)  # the agent's own label names that topic
            else:
                await self._run_agent(grant)
        finally:
            self._finish(grant)

    @contextlib.contextmanager
    def _conflicts_of(self, agent: str) -> Iterator[Conflicts]:
        """Lend a claim the agent's conflicts, so that the retry of a step does not pay again."""
        with self._changed:
            conflicts = self._conflicts.pop(agent, None) or Conflicts()
        try:
            yield conflicts
        finally:
            with self._changed:
                if conflicts:
                    self._conflicts[agent] = conflicts
                if len(self._conflicts) > MAX_CONFLICTED:
                    del self._conflicts[next(iter(self._conflicts))]

    async def _run_agent(self, grant: Grant) -> None:
        """Run an agent's steps or votes, and postpone the agent if necessary."""
        is_vote = grant.reason == "vote"
        runner = None
        slot = Slot(
            free=lambda: self._without_slot(grant, is_save=False),
            free_for_save=lambda extra: self._without_slot(grant, is_save=True, may_exceed=extra),
            is_stopped=lambda: self._claims.is_stopped,
            inboxes=self._inboxes,
        )
        try:
            with self._conflicts_of(grant.own.name) as conflicts:
                runner = DueRunner(
                    grant, self._step, slot, conflicts, self._states, **self._options
                )
                try:
                    if is_vote:
                        await runner.vote(self._has_free_slot)
                    delay = None if is_vote else await runner.serve()
                finally:
                    runner.keep_state()
            if delay is not None:
                postpone(grant.own, delay)
        except StepGivenUp as end:
            postpone(grant.own, 0, inbox=end._inbox)
        except BaseException as error:  # not even sys.exit() in a step may stop the other agents
            if grant.own.hold._reason:
                return
            delay = retry_delay(grant.failures + (runner.retries if runner else 0))
            is_outage = isinstance(error, Exception) and is_transient(error)
            delay = max(delay, retry_after(error)) if isinstance(error, Exception) else delay
            reason = scrub(f"{type(error).__name__}: {error}")
            log.warning(
                "agent %r will retry in %.1f s: %s",
                grant.own.name,
                delay,
                reason,
                exc_info=not is_outage,
            )
            if not is_vote:
                report_step_error(grant.own, error)
            postpone(grant.own, delay, failure_text(error) if is_vote else "")
