# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Continues runs whose processes died, and those that nobody has begun."""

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
from ..errors import Busy, HawserError, NotFound, OwnershipLost
from ..hold import TTL, checked_ttl, now
from ..version import AgentInfo
from ..watch import Watch
from .backlog import Backlog
from .claim import fire, log
from .execution import CHANGED, Execution, Stopped
from .journal import PREFIX, STATUS, WAITING, WORKFLOW, is_old, wake_of
from .presence import Presence
from .series import EPOCH, UTC, Series
from .workflow import AnyWorkflow

MOST_STRANGERS = 1000  # workflows of other workers that the log names
PAUSE = 1.0  # seconds until the next connection
LINGER = 30.0  # seconds that a stopped worker waits for the cluster to record its outcomes
YIELD = 3.0  # seconds for which a run of commit bc06c10a is left to a worker with the very file that started it


class Worker:
    """Does runs of some workflows on some threads, until it is stopped."""

    def __init__(self, hawser: Hawser, workflows: Mapping[str, AnyWorkflow], threads: int, ttl: float = TTL) -> None:
        self._hawser, self._workflows, self._ttl = hawser, list(workflows.values()), checked_ttl(ttl)
        self._backlog = Backlog(self._workflows, threads, self._end_watch)
        self._threads = [threading.Thread(target=self._work, name=f"run {i}") for i in range(threads)]
        self._threads.append(threading.Thread(target=self._tend, name="series"))
        self._stopped = threading.Event()
        self._executions: dict[str, Execution] = {}
        self._strangers: set[str] = set()  # workflows that the log has named
        self._events: Watch | None = None

    def run(self) -> None:
        """Work until another thread, or a signal, calls stop."""
        for thread in self._threads:
            thread.start()
        try:
            while not self._stopped.is_set():
                try:
                    self._find()
                except HawserError as error:
                    log.warning("the worker looks for runs again in a moment: %s", error)
                    self._stopped.wait(PAUSE)
        finally:
            self.stop()
            for thread in self._threads:
                thread.join()

    def stop(self) -> None:
        """End after the steps that run now. Their runs are continued elsewhere, or later."""
        self._stopped.set()
        self._backlog.close()
        for execution in list(self._executions.values()):
            _close(execution)
        self._end_watch()

    def _tend(self) -> None:
        """Hold the locks that show the workflows of this worker, and start the runs of their series."""
        presence = Presence(self._hawser, (name for one in self._workflows for name in (one.full_name, one._tagged_name)))
        due = {(workflow, series): EPOCH for workflow in self._workflows for series in workflow._series.values()}
        told: dict[str, str] = {}  # the last error of each chore

        def attempt(chore: str, call: Callable[[], object]) -> None:
            try:
                if not self._stopped.is_set():
                    call()
                told.pop(chore, None)
            except HawserError as error:
                if told.get(chore) != error.code:
                    log.warning("the worker cannot %s, and keeps trying: %s", chore, error)
                told[chore] = error.code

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
        """End _find. It begins again unless the worker is stopped."""
        if self._events:
            self._events.close()

    def _find(self) -> None:
        """Find runs that nobody does: first all, then those that become free."""
        with self._hawser.watch(PREFIX[:-1], kinds=["VERSION_SAVED", "CLAIM_ENDED"]) as events:
            self._events = events
            for agent in self._hawser.agents(PREFIX[:-1]):
                if self._stopped.is_set():
                    return
                self._consider(agent)
            while not self._stopped.is_set() and (event := next(events, None)):
                if event.kind == "CLAIM_ENDED" or event.number == 1 or event.reason:  # an undelete has a reason
                    try:
                        self._consider(self._hawser.agent(event.name).show())
                    except NotFound:
                        self._backlog.forget(event.name)

    def _consider(self, agent: AgentInfo) -> None:
        """Put a run into the backlog if it is one for this worker, now or at a known time."""
        labels = agent.version.labels if agent.version and not agent.owner else {}
        name = labels.get(WORKFLOW, ":")
        wake = wake_of(labels)
        if wake == math.inf and labels.get(STATUS) == WAITING and is_old(name):
            wake = 0  # _choose_old judges it
        if wake == math.inf:
            self._backlog.forget(agent.name)
        elif found := self._known_as(name):
            self._backlog.add(agent.name, found[0], wake)
        elif name not in self._strangers and len(self._strangers) < MOST_STRANGERS:
            self._strangers.add(name)
            log.info("run %r is left to other workers, as are all runs of the workflow %r", agent.name, name)

    def _known_as(self, name: str) -> list[AnyWorkflow]:
        return [workflow for workflow in self._workflows if name in workflow._names]

    def _work(self) -> None:
        """Do one run after the other."""
        while found := self._backlog.take():
            is_due = self._try(*found)
            self._executions.pop(found[0], None)
            self._backlog.give_back(found[0], again=is_due)

    def _try(self, name: str, since: float) -> bool:
        """Do a run, and report whether to try it again."""
        try:
            if not self._stopped.is_set():
                self._do(self._hawser.agent(name), since)
        except (Busy, NotFound, OwnershipLost, Stopped):
            pass
        except BaseException as error:  # of the workflow
            is_outage = isinstance(error, HawserError) and error.retry != "never"
            if is_outage:
                log.warning("run %r is tried again in a moment: %s", name, error)
            else:
                log.exception("run %r has failed", name)
            if isinstance(error, HawserError):
                self._stopped.wait(PAUSE)  # so that a run that cannot even be saved is not tried all the time
            return is_outage
        return False

    def _do(self, agent: Agent, since: float) -> None:
        """Do a run, unless it has ended, waits for a person or a time, or belongs to somebody."""
        version = agent.show().version
        workflow = self._choose(agent, version.labels, since) if version else None
        if not version or not workflow:
            return
        with agent.claim(ttl=self._ttl, timeout=0) as own:
            if own.head != version.number:
                return  # the end of this claim tells of the run again
            left: Future[None] = Future()

            def note(execution: Execution) -> None:
                self._executions[agent.name] = execution
                execution.is_in_the_way = lambda: self._backlog.is_in_the_way(agent.name)
                execution.journal.claim.over.add_done_callback(lambda _: fire(left) if execution.is_hung else None)
                if self._stopped.is_set():
                    _close(execution)

            # On a thread of its own, which a step that hangs may keep for ever.
            ended = in_thread(workflow._continue, own, note)
            concurrent.futures.wait([ended, left], return_when=concurrent.futures.FIRST_COMPLETED)
            if ended.done():
                ended.result()

    def _choose(self, agent: Agent, labels: Mapping[str, str], since: float) -> AnyWorkflow | None:
        """Return the workflow with which to continue a run now."""
        name, is_due = labels.get(WORKFLOW, ":"), wake_of(labels) <= time.time()
        found = self._known_as(name)
        if found and is_old(name) and (is_due or labels.get(STATUS) == WAITING):
            return self._choose_old(agent, found, not is_due, since)
        return found[0] if found and is_due else None

    def _choose_old(self, agent: Agent, found: list[AnyWorkflow], is_waiting: bool, since: float) -> AnyWorkflow | None:
        """Return the workflow for a run of commit bc06c10a. A run that has stopped for a changed file is judged anew."""
        state = agent.load()
        was_misjudged = "starts" not in state and any(text.startswith(CHANGED) for text in state["questions"])
        if is_waiting and not was_misjudged:
            return None
        same = [workflow for workflow in found if workflow._code == state.get("code")]
        if not same:
            self._stopped.wait(since + YIELD - now())
        return (same or found)[0]


def _close(execution: Execution) -> None:
    fire(execution.closed)
    execution.journal.claim.linger = LINGER
