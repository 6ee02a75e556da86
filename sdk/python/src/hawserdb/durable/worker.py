# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The worker, which executes new runs and continues runs that have no owner."""

from __future__ import annotations

import concurrent.futures
import datetime
import functools
import math
import threading
import time
from collections.abc import Callable, Mapping
from concurrent.futures import Future

from ..agent import Agent
from ..calls import in_thread
from ..client import Hawser
from ..errors import Busy, HawserError, Invalid, NotFound, OwnershipLost
from ..hold import TTL, checked_ttl, now
from ..version import AgentInfo
from ..watch import Watch
from .backlog import Backlog
from .claim import log
from .execution import Execution
from .futures import fire
from .inspection import RunCancelled
from .journal import CANCELLED, CHANGED, OPEN, PREFIX, STATUS, WAITING, WORKFLOW, Journal, display_name, is_old, wake_of
from .loops import run_on_new_loop
from .presence import Presence
from .series import EPOCH, UTC, Series
from .stopped import Stopped
from .workflow import AnyWorkflow

MAX_FOREIGN = 1000  # max workflows of other workers that are logged
MAX_DECLINED = 100_000  # runs that the worker remembers having left to other workers
PAUSE = 1.0  # seconds before a retry
GRACE = 60.0  # seconds for which a stopped worker lets its running steps finish
LINGER = 30.0  # seconds for which a stopped worker waits for the cluster to record its outcomes
RELEASE_TIMEOUT = 5.0  # seconds for which a worker waits for the cluster after the grace period
DECLINE = 600.0  # seconds for which a run with unknown classes or fields is left to other workers
YIELD = 3.0  # seconds for which a run of 0.1.0 is left to a worker with the same source file that started it


class _Declined(Exception):
    """The worker's code does not accept the arguments of a run."""


class Worker:
    """Executes the runs of some workflows on some threads, until it is stopped."""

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
        if not grace >= 0:
            raise Invalid(f"grace must be a non-negative number of seconds, not {grace!r}")
        self._hawser, self._workflows, self._ttl = hawser, list(workflows.values()), checked_ttl(ttl)
        self._grace, self._signal_delay, self._runner = grace, signal_delay, run_on_new_loop if loop_per_run else None
        self._backlog = Backlog(self._workflows, threads, self._end_watch)
        self._threads = [threading.Thread(target=self._work, name=f"run {i}", daemon=True) for i in range(threads)]
        self._threads.append(threading.Thread(target=self._maintain, name="series", daemon=True))
        self._started_at = time.time()
        self._stopped = threading.Event()
        self._draining: Future[None] = Future()
        self._deadline = math.inf  # the end of the grace period
        self._executions: dict[str, Execution] = {}
        self._declined: dict[str, tuple[int, float]] = {}  # runs, each with its version and the time of the next try
        self._foreign: set[str] = set()  # workflows of other workers that were already logged
        self._events: Watch | None = None
        self.has_left_threads = False
        """Whether the worker gave up a run whose code is still running."""

    def run(self) -> None:
        """Work until another thread calls stop, and then until the running steps have ended or the grace period is over."""
        for thread in self._threads:
            thread.start()
        search = in_thread(self._search)  # it may wait for the cluster, which must not delay the end
        search.add_done_callback(lambda _: self.stop())
        try:
            self._stopped.wait()
        finally:
            self.stop()
            if not self._join(self._deadline):
                self.has_left_threads = True
                for execution in list(self._executions.values()):
                    in_thread(_release, execution)
                self._join(now() + RELEASE_TIMEOUT)
        if concurrent.futures.wait([search], PAUSE).done:
            search.result()

    def stop(self) -> None:
        """Take no new work. Running steps finish and are recorded, and then their runs are released."""
        self._deadline = min(self._deadline, now() + self._grace)
        fire(self._draining)
        self._stopped.set()
        self._backlog.close()
        for execution in list(self._executions.values()):
            execution.journal.claim.linger = LINGER
        self._end_watch()

    def _join(self, deadline: float) -> bool:
        """Wait for the threads, and report whether all have ended by a deadline."""
        for thread in self._threads:
            thread.join(min(max(deadline - now(), 0), threading.TIMEOUT_MAX))
        return not any(thread.is_alive() for thread in self._threads)

    def _search(self) -> None:
        while not self._stopped.is_set():
            try:
                self._find()
            except HawserError as error:
                log.warning("the worker cannot poll for runs, retrying shortly: %s", error)
                self._stopped.wait(PAUSE)

    def _maintain(self) -> None:
        """Hold the locks that show the workflows of this worker, and start the runs of their series."""
        presence = Presence(self._hawser, (name for one in self._workflows for name in (one.full_name, one._tagged_name)))
        due = {(workflow, series): EPOCH for workflow in self._workflows for series in workflow._series.values()}
        logged: dict[str, str] = {}  # the last error of each job

        def attempt(job: str, call: Callable[[], object]) -> None:
            try:
                if not self._stopped.is_set():
                    call()
                logged.pop(job, None)
            except HawserError as error:
                if logged.get(job) != error.code:
                    log.warning("the worker cannot %s, retrying: %s", job, error)
                logged[job] = error.code

        def advance(workflow: AnyWorkflow, series: Series) -> None:
            start = functools.partial(workflow.start, hawser=self._hawser)
            while not self._stopped.is_set() and due[workflow, series] <= (moment := datetime.datetime.now(UTC)):
                due[workflow, series] = series.advance(self._hawser, start, moment)

        try:
            while not self._stopped.is_set():
                attempt("announce its workflows", presence.renew)
                for workflow, series in due:
                    attempt(f"start the series {series.name!r}", functools.partial(advance, workflow, series))
                self._stopped.wait(PAUSE - time.time() % PAUSE)  # periods begin at whole seconds
        finally:
            presence.close()

    def _end_watch(self) -> None:
        """End the watch of ``_find``, which restarts unless the worker is stopped."""
        if self._events:
            self._events.close()

    def _find(self) -> None:
        """Find runs that have no owner: first all, then those that become free."""
        with self._hawser.watch(PREFIX[:-1], kinds=["VERSION_SAVED", "CLAIM_ENDED"]) as events:
            self._events = events
            for agent in self._hawser.agents(PREFIX[:-1]):
                if self._stopped.is_set():
                    return
                self._enqueue_if_eligible(agent)
            while not self._stopped.is_set() and (event := next(events, None)):
                if event.kind == "CLAIM_ENDED" or event.number == 1 or event.reason:  # an undelete has a reason
                    try:
                        self._enqueue_if_eligible(self._hawser.agent(event.name).show())
                    except NotFound:
                        self._backlog.forget(event.name)

    def _enqueue_if_eligible(self, agent: AgentInfo) -> None:
        """Add a run to the backlog if this worker can execute it, now or at a known time."""
        labels = agent.version.labels if agent.version and not agent.owner else {}
        name = labels.get(WORKFLOW, ":")
        wake = wake_of(labels)
        if wake == math.inf and labels.get(STATUS) == WAITING and is_old(name):
            wake = 0  # _choose_old decides
        if (declined := self._declined.get(agent.name)) and agent.version:
            if declined[0] == agent.version.number:
                wake = max(wake, declined[1])
            else:
                self._declined.pop(agent.name, None)
        if wake == math.inf:
            self._backlog.forget(agent.name)
        elif found := self._known_as(name):
            self._backlog.add(agent.name, found[0], wake)
        elif name not in self._foreign and len(self._foreign) < MAX_FOREIGN:
            self._foreign.add(name)
            log.info("leaving run %r, and all other runs of workflow %r, to other workers", agent.name, display_name(name))

    def _known_as(self, name: str) -> list[AnyWorkflow]:
        return [workflow for workflow in self._workflows if name in workflow._names]

    def _work(self) -> None:
        """Execute runs from the backlog, one at a time."""
        while found := self._backlog.take():
            is_due = self._try(*found)
            self._executions.pop(found[0], None)
            self._backlog.finish(found[0], again=is_due)

    def _try(self, name: str, since: float) -> bool:
        """Execute a run, and report whether to try it again."""
        try:
            if not self._stopped.is_set():
                self._execute(self._hawser.agent(name), since)
        except (Busy, NotFound, OwnershipLost, RunCancelled, Stopped):
            pass
        except BaseException as error:  # raised by the workflow
            is_outage = isinstance(error, HawserError) and error.retry != "never"
            if self._stopped.is_set() and isinstance(error, KeyboardInterrupt):
                log.warning("run %r was interrupted by the shutdown", name)
            elif is_outage:
                log.warning("retrying run %r shortly: %s", name, error)
            else:
                log.exception("run %r failed", name)
            if isinstance(error, HawserError):
                self._stopped.wait(PAUSE)  # avoid a busy loop on a run that cannot be saved
            return is_outage
        return False

    def _execute(self, agent: Agent, since: float) -> None:
        """Execute a run, unless it has ended, waits for a person or a time, or has an owner."""
        version = agent.show().version
        workflow = self._choose(agent, version.labels, since) if version else None
        if not version or not workflow:
            return None
        declined_version, next_try = self._declined.get(agent.name, (0, 0))
        was_declined = declined_version == version.number
        if was_declined and time.time() < next_try:
            return self._backlog.add(agent.name, workflow, next_try)
        with agent.claim(ttl=self._ttl, timeout=0) as own:
            if own.head != version.number:
                return None  # the end of this claim reports the run again
            if version.labels[STATUS] == CANCELLED and not (journal := Journal(own)).needs_cleanup:
                return journal.save()  # 0.2.0 has cancelled it; the new labels show that nothing is left to do
            abandoned: Future[None] = Future()

            def on_begin(execution: Execution) -> None:
                if reason := self._reason_to_decline(workflow, execution, was_declined=was_declined):
                    raise _Declined(reason)
                self._executions[agent.name] = execution
                execution.is_blocking_others = lambda: self._backlog.is_blocking_others(agent.name)
                execution.draining, execution.signal_delay = self._draining, self._signal_delay
                execution.journal.claim.over.add_done_callback(lambda _: fire(abandoned) if execution.is_abandoned else None)
                if self._stopped.is_set():
                    execution.journal.claim.linger = LINGER

            # Use a separate thread, because a hung step may block its thread forever.
            ended = in_thread(workflow._continue, own, on_begin, self._runner)
            concurrent.futures.wait([ended, abandoned], return_when=concurrent.futures.FIRST_COMPLETED)
            if not ended.done():
                self.has_left_threads = True
            elif isinstance(error := ended.exception(), _Declined):
                log.warning("leaving run %r to workers with different code: %s", agent.name.removeprefix(PREFIX), error)
                self._decline(agent.name, version.number, workflow)
            else:
                ended.result()
        return None

    def _reason_to_decline(self, workflow: AnyWorkflow, execution: Execution, *, was_declined: bool) -> str:
        """Return why this worker's code cannot take the arguments of a run, or an empty string.

        An unknown class or field may be new, or a deploy may have removed it. The worker assumes the latter
        if the run was in progress before the worker started, or if no other worker has taken the run for long.
        """
        state = execution.journal.about
        if reason := workflow._refusal_of(state):
            return f"workflow {workflow.name!r} does not accept the run's arguments: {reason}"
        if was_declined or ("starts" in state and state.get("started_at", 0) < self._started_at):
            return ""
        try:
            for name in state.keys() & {"input", "keywords"}:
                execution.values.check_restorable(name, state)
        except Invalid as error:
            return f"the run's input{error.detail}"
        return ""

    def _decline(self, name: str, version: int, workflow: AnyWorkflow) -> None:
        if len(self._declined) >= MAX_DECLINED:
            self._declined.clear()
        self._declined[name] = version, (next_try := time.time() + DECLINE)
        self._backlog.add(name, workflow, next_try)

    def _choose(self, agent: Agent, labels: Mapping[str, str], since: float) -> AnyWorkflow | None:
        """Return the workflow with which to continue a run now."""
        name, is_due = labels.get(WORKFLOW, ":"), wake_of(labels) <= time.time()
        found = self._known_as(name)
        if found and is_old(name) and (is_due or labels.get(STATUS) == WAITING):
            return self._choose_old(agent, found, not is_due, since)
        return found[0] if found and is_due else None

    def _choose_old(self, agent: Agent, found: list[AnyWorkflow], is_waiting: bool, since: float) -> AnyWorkflow | None:
        """Return the workflow for a run of 0.1.0. A run that has stopped for a changed file is checked again."""
        state = agent.load()
        has_stopped_for_file = "starts" not in state and any(text.startswith(CHANGED) for text in state["questions"])
        if is_waiting and not has_stopped_for_file:
            return None
        same = [workflow for workflow in found if workflow._code == state.get("code")]
        if not same:
            self._stopped.wait(since + YIELD - now())
        return (same or found)[0]


def _release(execution: Execution) -> None:
    """Give up a run whose steps have outlasted the grace period. The next owner treats them as after a crash."""
    steps = ", ".join(map(repr, sorted(execution.running))) or "none"
    log.warning("releasing run %r at the end of the grace period; steps without a saved outcome: %s", execution.id, steps)
    execution.journal.claim.linger = RELEASE_TIMEOUT
    execution.abandon(WAITING if execution.is_waiting else OPEN)
