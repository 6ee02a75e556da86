# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The worker, which claims due runs from the cluster's queues and executes them."""

from __future__ import annotations

import concurrent.futures
import functools
import math
import threading
from collections.abc import Callable, Mapping

from ..._base.errors import HawserError, Invalid, OwnershipLost
from ..._base.monotonic import now
from ..._client.client import Hawser
from ..._codec import state as _state
from ..._engine import kinds
from ..._leases.hold import TTL
from ..._store.batch import SaveBatcher
from ..._tasks.calls import in_thread
from ..._workers.loop import ClaimLoop, Offer
from ..._workers.queue import LISTEN, Claimer, Grant, checked_grace, postpone
from ..._workers.step_error import report_step_error
from .._asyncio.blocks import block_listeners
from .._asyncio.loops import is_held_back, run_on_new_loop
from .._concurrency.futures import Latch, fire
from .._concurrency.parking import run_counter, worker_counters
from .._driver.execution import Execution
from .._driver.mailbox import SKEW
from .._journal.claim import log
from .._journal.journal import CANCELLED, PREFIX, STATUS, TAGS, Journal, values_of, wake_of
from ..control import cancel_children
from ..stopped import Stopped
from ..workflow import AnyWorkflow
from .capacity import Capacity, Job
from .presence import Presence
from .series_timer import TIMERS, SeriesTimer, end, end_removed

PAUSE = 1.0  # seconds before the worker repeats a failed request to the cluster
# The bounds, in seconds, for postponing a run. Each postponement is 1.5 times as long as the last.
MIN_DELAY = 0.2
MAX_DELAY = 60.0
GRACE = 60.0  # seconds for which a stopped worker lets its running steps finish
LINGER = 30.0  # seconds for which a stopped worker retries saves while the cluster is unavailable
RELEASE_TIMEOUT = 5.0  # seconds for which a worker waits for the cluster after the grace period

# The next three constants are numbers of postponements, which the cluster counts for each run.
# A run whose input has unknown classes or fields is left to other workers for about ten minutes.
DECLINE = 22
# A run of format 1 is postponed for about four seconds, so that a worker with the source file
# that started the run can take it.
YIELD = 6
# A run that this worker's code cannot accept is logged at once, after three minutes, and then every
# 15 minutes.
LOG_EVERY = 15


class Worker:
    """Executes the runs of the given workflows on a limited number of threads, until stopped."""

    def __init__(
        self,
        hawser: Hawser,
        workflows: Mapping[str, AnyWorkflow],
        threads: int,
        ttl: float = TTL,
        *,
        grace: float = GRACE,
        loop_per_run: bool = False,
        signal_delay: float = 0,
    ) -> None:
        grace = checked_grace(grace)
        self._hawser = hawser
        self._workflows = list(workflows.values())
        self._grace = grace
        self._signal_delay = signal_delay
        self._runner = run_on_new_loop if loop_per_run else None
        self._claimer = Claimer(hawser, PREFIX[:-1], ttl)
        self._claims = ClaimLoop(self._claimer)
        self._capacity = Capacity(
            hawser,
            self._workflows,
            threads,
            self._claims.changed,
            self._claimer.interrupt,
            loop_per_run=loop_per_run,
        )
        self._batcher = SaveBatcher(hawser)
        self._clock = hawser._clock
        self._created_at = now()
        # The cluster's time at which the worker started. It is known after the first claim request.
        self._started_at = math.inf
        self._claimer.accepted.add_done_callback(self._record_start)
        self._stopped = threading.Event()
        self._draining = Latch()
        self._deadline = math.inf  # the end of the grace period
        self._timers = [
            SeriesTimer(hawser, workflow, series, self._stopped.is_set)
            for workflow in self._workflows
            for series in workflow._series.values()
        ]
        self.on_begin: Callable[[Execution], object] = lambda _: None
        """Called before each execution of a run. ``hawserdb.testing`` sets it."""
        self.has_left_threads = False
        """Whether the worker gave up a run whose code is still running."""

    def run(self) -> None:
        """Execute runs until another thread calls ``stop``.

        Then return when the running steps have ended, or when the grace period is over.
        """
        count_waits = functools.partial(self._capacity.park, None)
        worker_counters.add(count_waits)
        block_listeners.add(self._capacity.refresh)
        maintenance = in_thread(self._maintain)
        claims = in_thread(self._claims.run, self._offer, self._start, self._pause)
        claims.add_done_callback(lambda _: self.stop())
        try:
            self._stopped.wait()
        finally:
            self.stop()
            worker_counters.discard(count_waits)
            block_listeners.discard(self._capacity.refresh)
            if not self._claims.join(self._deadline - now()):
                self.has_left_threads = True
                for job in self._capacity.jobs():
                    if job.execution:
                        in_thread(_release, job.execution)
                self._claims.join(RELEASE_TIMEOUT)
        # The wait has a timeout, because both threads may hang while the cluster is unavailable.
        for ended in concurrent.futures.wait([claims, maintenance], RELEASE_TIMEOUT).done:
            ended.result()

    def stop(self) -> None:
        """Take no new work. Running steps finish and are saved; then their runs are released."""
        self._deadline = min(self._deadline, now() + self._grace)
        fire(self._draining)
        self._stopped.set()
        self._claims.stop()
        for job in self._capacity.jobs():
            if job.claim:
                job.claim.linger = LINGER

    def _maintain(self) -> None:
        """Announce this worker's workflows and schedules, and keep the schedules' timers set."""
        # Wait until the cluster has accepted a request for runs. A worker that cannot claim
        # runs must not announce workflows or schedules.
        concurrent.futures.wait(
            [self._claimer.accepted, self._draining], return_when=concurrent.futures.FIRST_COMPLETED
        )
        names = [tag + one.full_name for one in self._workflows for tag in ("", *TAGS)]
        presence = Presence(self._hawser, names, [timer.lock for timer in self._timers])
        # The kind of the last error of each maintenance task, so that a repeated error is logged
        # only once.
        logged: dict[str, str] = {}

        def attempt(job: str, call: Callable[[], object]) -> None:
            try:
                if not self._stopped.is_set():
                    call()
                logged.pop(job, None)
            except Exception as error:  # the key function of a limit may raise anything
                kind = error.code if isinstance(error, HawserError) else type(error).__name__
                if logged.get(job) != kind:
                    log.warning(
                        "the worker cannot %s, retrying: %s",
                        job,
                        error,
                        exc_info=not isinstance(error, HawserError),
                    )
                logged[job] = kind

        try:
            attempt("end its removed series", lambda: end_removed(self._hawser, self._workflows))
            while not self._stopped.is_set():
                attempt("announce its workflows", presence.renew)
                for timer in self._timers:
                    attempt(f"start the series {timer.series.name!r}", timer.check)
                # Wake up midway between whole seconds. The timers of scheduled runs are due at
                # whole seconds, so they normally fire before this fallback check.
                self._stopped.wait(PAUSE - (self._clock() + PAUSE / 2) % PAUSE)
        finally:
            presence.close()

    def _offer(self) -> Offer | None:
        offer = self._capacity.offer()
        # The first request for runs must not long-poll, because _maintain starts its work only
        # after that request has been answered.
        return offer._replace(wait=0) if offer and not self._claimer.accepted.done() else offer

    def _record_start(self, _: object) -> None:
        self._started_at = self._clock() - (now() - self._created_at)

    def _pause(self, error: HawserError) -> None:
        log.warning("the worker cannot claim runs, retrying shortly: %s", error)
        self._claims.pause(PAUSE)

    def _start(self, grant: Grant) -> None:
        job = Job(grant.own.name, self._known_as(grant.topic)[0])
        if self._capacity.add(job):
            in_thread(self._work, job, grant)
        else:
            self._claims.finish(grant)

    def _end(self, job: Job, grant: Grant) -> None:
        with self._claims.changed:
            self._capacity.remove(job)
            self._claims.forget(grant)

    def _known_as(self, name: str) -> list[AnyWorkflow]:
        return [workflow for workflow in self._workflows if name in workflow._names]

    def _work(self, job: Job, grant: Grant) -> None:
        """Execute a claimed run, or fire a claimed schedule timer. Then release the claim."""
        run_counter.set(functools.partial(self._capacity.park, job))
        try:
            if job.name.startswith(TIMERS) and STATUS not in grant.version.labels:
                self._fire_timer(job, grant)
            else:
                delay = self._continue(job, grant)
                if delay:
                    postpone(grant.own, delay)
        except OwnershipLost, Stopped:
            pass
        except BaseException as error:  # raised by the workflow, or by the cluster
            if not job.is_abandoned:
                self._report(job, grant, error)
        finally:
            if job.claim:
                job.claim.close()
            grant.release()
            self._continue_series(job)
            self._end(job, grant)

    def _continue_series(self, job: Job) -> None:
        """Start the next missed run of a schedule, if it had to wait for this job's run to end."""
        for timer in self._timers:
            try:
                timer.continue_after(job.name)
            except Exception as error:
                # The key function of a limit may raise anything. The timer's next check retries.
                log.warning(
                    "the worker cannot start the series %r, retrying: %s", timer.series.name, error
                )

    def _report(self, job: Job, grant: Grant, error: BaseException) -> None:
        """Log an error, and avoid a busy loop on a run that cannot be loaded or saved."""
        if self._stopped.is_set() and isinstance(error, KeyboardInterrupt):
            log.warning("run %r was interrupted by the shutdown", job.name)
        elif isinstance(error, HawserError) and error.retry != "never":
            log.warning("retrying run %r shortly: %s", job.name, error)
        else:
            log.error("run %r failed", job.name, exc_info=error)
        if job.claim and job.claim.over.done():
            self._stopped.wait(PAUSE if isinstance(error, HawserError) else 0)
        elif grant.own.head == grant.version.number:
            report_step_error(grant.own, error)
            postpone(grant.own, max(_backoff(grant), PAUSE))

    def _fire_timer(self, job: Job, grant: Grant) -> None:
        """Start the due runs of a schedule. If this worker's code lacks the schedule, end it."""
        for timer in self._timers:
            if timer.name == job.name:
                timer.fire(grant)
                return
        end(grant.own)

    def _continue(self, job: Job, grant: Grant) -> float:
        """Execute a run if it is due and suits this worker.

        Return the seconds for which to postpone the run, or 0 if it needs no postponement.
        """
        if self._is_executing(job.name):
            # This worker is still executing the run, but its lease expired during an outage.
            # Postpone the run, so that the running execution can claim it again.
            return PAUSE
        is_on_shared_loop = job.workflow in self._capacity.on_shared_loop
        if is_on_shared_loop and is_held_back(job.name.removeprefix(PREFIX)):
            # Some code is blocking the shared event loop. Postpone this run, because only the runs
            # for which that code is waiting may start now.
            return PAUSE
        labels = grant.version.labels
        journal = Journal(grant.own, lambda: grant.load(_state.decode))
        job.claim = journal.claim
        grant.own._batcher = self._batcher
        journal.adopt(grant)
        if labels.get(STATUS) == CANCELLED and not journal.needs_cleanup:
            # Finish a cancellation that is stored as begun, as after a crash of its process.
            cancel_children(journal)
            journal.save()
            return 0
        left = wake_of(labels) - self._clock()
        is_early = left > SKEW and LISTEN not in labels
        # The cluster delivers each waiting run of format 1 before it is due. That lets this
        # worker continue a run that has stopped only because its source file had changed.
        if is_early and not _has_stopped_for_file(journal):
            must_postpone = grant.reason == "wake" and (journal.is_old or left < math.inf)
            return left if must_postpone else 0
        candidates = self._known_as(grant.topic)
        with_same_code = [
            workflow
            for workflow in candidates
            if not journal.is_old or workflow._code == journal.about.get("code")
        ]
        workflow = (with_same_code or candidates)[0]
        awaits_same_code = not with_same_code and grant.failures < YIELD
        if self._declines(grant, journal, workflow) or awaits_same_code:
            return _backoff(grant)
        if job.workflow._admit(grant, journal):
            self._execute(job, grant, journal, workflow)
        return 0

    def _is_executing(self, name: str) -> bool:
        """Report whether an earlier job of this worker is still executing a run."""
        return any(
            job.name == name and job.claim and not job.claim.over.done()
            for job in self._capacity.jobs()
        )

    def _execute(self, job: Job, grant: Grant, journal: Journal, workflow: AnyWorkflow) -> None:
        def on_begin(execution: Execution) -> None:
            job.execution = execution
            execution.host.is_blocking_others = lambda: self._capacity.is_blocking_others(job)
            execution.host.signal_delay = self._signal_delay
            execution.draining = self._draining
            if self._stopped.is_set():
                journal.claim.linger = LINGER
            self.on_begin(execution)

        def on_over(_: object) -> None:
            if job.is_abandoned:  # a hung step may block the job's thread forever
                self.has_left_threads = True
                journal.claim.own.hold.release()
                self._end(job, grant)

        journal.claim.over.add_done_callback(on_over)
        if not self._stopped.is_set():
            workflow._resume(journal, on_begin, self._runner, retry=False)

    def _declines(self, grant: Grant, journal: Journal, workflow: AnyWorkflow) -> bool:
        """Report whether this worker's code cannot accept a run's arguments, and log the reason.

        A class or field that this worker lacks is either newer than its code, or was removed by a
        deploy. The worker assumes a removal, and takes the run, if the run was in progress before
        the worker started, or if no other worker has taken it after DECLINE postponements.
        """
        state, reason = journal.about, ""
        predates_worker = "starts" in state and state.get("started_at", 0) < self._started_at
        refusal = workflow._refusal_of(state)
        if refusal:
            reason = f"workflow {workflow.name!r} does not accept the run's arguments: {refusal}"
        elif grant.failures < DECLINE and not predates_worker:
            try:
                for name in state.keys() & {"input", "keywords"}:
                    values_of(journal.format).check_restorable(name, state)
            except Invalid as error:
                reason = f"the run's input{error.detail}"
        if reason and grant.failures % LOG_EVERY == 0:
            log.warning("leaving run %r to workers with different code: %s", journal.id, reason)
        return bool(reason)


def _backoff(grant: Grant) -> float:
    """Return the seconds for which to postpone a run.

    The first delays are short, because a postponed run is hidden from all workers.
    """
    return min(MIN_DELAY * 1.5 ** min(grant.failures, 100), MAX_DELAY)


def _has_stopped_for_file(journal: Journal) -> bool:
    """Report whether a run of format 1 has stopped because its source file had changed.

    A replay compares steps instead of files, so such a run may continue without an answer.
    """
    asked = (kinds.kind_of(text, record) for text, record in journal.questions.items())
    return journal.is_old and "starts" not in journal.about and kinds.CHANGED in asked


def _release(execution: Execution) -> None:
    """Give up a run whose steps have outlasted the grace period, as if its process had crashed."""
    steps = ", ".join(map(repr, sorted(execution.running))) or "none"
    log.warning(
        "releasing run %r at the end of the grace period; steps without a saved outcome: %s",
        execution.id,
        steps,
    )
    execution.journal.claim.linger = RELEASE_TIMEOUT
    execution.hand_over()
