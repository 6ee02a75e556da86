# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Tests of workflows and served agents, with real workers and a clock that skips their waits."""

from __future__ import annotations

import contextlib
import datetime
import itertools
import json
import math
import threading
import types
from collections.abc import Callable, Iterator
from typing import Any, NamedTuple, TypeVar, cast

from .._base.errors import Invalid
from .._base.monotonic import now
from .._base.wake import WAKE
from .._client.client import Hawser
from .._workers.queue import TOPIC
from ..durable import inspection
from ..durable._driver.branch_labels import ambiguity_listeners
from ..durable._journal.journal import PREFIX, WORKFLOW, wake_of
from ..durable.handle import AsyncRunHandle, RunHandle
from ..durable.workflow import AnyWorkflow, WorkflowFunction
from ._served import ServedWorker, await_workers
from ._worker import KitWorker

R = TypeVar("R")

TIMEOUT = 60.0  # the default timeout of the kit's waits, in real seconds
MAX_SHOWN = 10  # the most runs whose status an error message shows
POLL = 0.005  # real seconds between two checks whether the workers are idle


class _IdleState(NamedTuple):
    """A snapshot of idle workers. Two equal snapshots show that nothing has happened in between."""

    executions: int  # the number of executions so far
    pauses: list[float]  # the times at which the runs that wait inside the workers continue
    is_limited: bool  # a limit holds back some run


class Kit(Hawser):
    """The value of the pytest fixture ``hawser``: a client of a node with a test clock.

    Its waits raise TimeoutError after ``timeout`` real seconds, and AssertionError if
    ``replay_always`` finds a difference, or if branches that a replay cannot tell apart make equal
    calls.
    """

    def __init__(self) -> None:
        super().__init__()
        self._workers: list[KitWorker] = []
        self._served: list[ServedWorker] = []
        self._has_raised = False
        self._ambiguities: list[str] = []
        self._jump(0)
        ambiguity_listeners.add(self._note_ambiguity)

    def __exit__(self, *_: object) -> None:
        for worker in self._workers:
            worker.stop()
        try:
            for worker in self._workers:
                worker.ended.result()
        finally:
            ambiguity_listeners.discard(self._note_ambiguity)
            self.close()
        self._raise_difference()

    def _note_ambiguity(self, warning: str) -> None:
        self._ambiguities.append(warning)

    def worker(
        self,
        *workflows: types.ModuleType | AnyWorkflow,
        threads: int = 8,
        replay_always: bool = False,
    ) -> None:
        """Start a worker in this process, where the test's mocks apply.

        It stops at the end of the test.

        Args:
            *workflows: Workflows, or modules that contain workflows.
            threads: The maximum number of concurrent runs.
            replay_always: Replay a run after every step, or after the last of its parallel steps.

        Raises:
            Invalid: An argument contains no workflow, or ``threads`` is less than 1.
        """
        found: list[AnyWorkflow] = []
        for given in workflows:
            items = vars(given).values() if isinstance(given, types.ModuleType) else [given]
            own = [item for item in items if isinstance(item, WorkflowFunction)]
            if not own:
                raise Invalid(
                    f"{given!r} is neither a workflow nor an imported module with a workflow"
                )
            found += own
        if not found or threads < 1:
            raise Invalid("a worker needs at least one workflow and one thread")
        self._workers.append(KitWorker(self, found, threads, replay_always=replay_always))

    @contextlib.contextmanager
    def serving(self, prefix: str, step: Callable[[Any], object], **options: Any) -> Iterator[None]:
        """Serve agents on a thread of this process during a ``with`` block.

        Inside the block, :meth:`testing.workflows.Kit.advance` and
        :meth:`testing.workflows.Kit.until_idle` also wait for served agents.

        Args:
            prefix: The first segments of the agents' names.
            step: The step. A coroutine function runs under :meth:`AsyncHawser.serve`.
            **options: The options of :meth:`Hawser.serve`, such as ``start``, except ``stop``.

        Yields:
            Nothing. The worker stops at the end of the block.
        """
        worker = ServedWorker(self, prefix, step, options)
        self._served.append(worker)
        try:
            yield
        finally:
            self._served.remove(worker)
            worker.stop()

    def now(self) -> datetime.datetime:
        """Return the node's time, in UTC."""
        return datetime.datetime.fromtimestamp(self._clock.read(), datetime.UTC)

    def until_idle(self, *, timeout: float = TIMEOUT) -> None:
        """Wait until every run and served agent of the workers has ended or is waiting.

        A run may wait for a time, a limit, a message or a person.
        """
        self._settle(now() + timeout)

    def advance(self, duration: float | datetime.timedelta, *, timeout: float = TIMEOUT) -> None:
        """Move the clock forward by seconds or a ``timedelta``.

        The workers handle each timer on the way at its own time.

        Raises:
            Invalid: The duration is negative or not finite.
        """
        seconds = duration.total_seconds() if isinstance(duration, datetime.timedelta) else duration
        deadline = now() + timeout
        if not (isinstance(seconds, int | float) and 0 <= seconds < math.inf):
            raise Invalid(
                "the duration must be seconds or a timedelta, finite and not negative, "
                f"not {duration!r}"
            )
        if self._served and not self._workers:
            await_workers(self, seconds, deadline)
            return
        due = self._settle(deadline)
        # Only the jumps count towards the duration, not the real time for which the workers run.
        while seconds > 0:
            seconds -= self._jump(min(due - self._clock(), seconds))
            due = self._settle(deadline)

    def result(self, run: RunHandle[R] | AsyncRunHandle[R] | str, *, timeout: float = TIMEOUT) -> R:
        """Move the clock from timer to timer until a run has ended, and return its result.

        The run is given by its handle or id.

        Raises:
            RunFailed: The run has failed.
            RunCancelled: The run was cancelled.
            AssertionError: No timer is left, so the run needs an answer, a message or another
                worker.
        """
        run_id = run if isinstance(run, str) else run.id
        deadline = now() + timeout
        while True:
            due = self._settle(deadline)
            if inspection.status(run_id, hawser=self).state in ("done", "failed", "cancelled"):
                return cast("R", inspection.result(run_id, hawser=self))
            if due == math.inf:
                raise AssertionError(
                    f"run {run_id!r} cannot end without an answer, "
                    f"a message or a worker:{self._statuses()}"
                )
            self._jump(due - self._clock())

    def _jump(self, seconds: float) -> float:
        millis = math.ceil(1000 * max(seconds, 0))
        self._transport.call("POST", "clock/advance", body=json.dumps({"by_ms": millis}).encode())
        self._clock.read()
        return millis / 1000

    def _settle(self, deadline: float) -> float:
        """Wait until the workers are idle, and return the time of the next timer."""
        while now() < deadline:
            idle = self._idle_state()
            if idle:
                next_wake = self._next_wake()
                next_start = self._next_start() if idle.is_limited else math.inf
                next_step = await_workers(self, 0, deadline) if self._served else math.inf
                due = min(*idle.pauses, next_wake, next_start, next_step)
                if self._idle_state() == idle and due > self._clock():
                    self._raise_difference()
                    return due
            self._raise_difference()
            threading.Event().wait(POLL)  # not time.sleep, which the test may have patched
        raise TimeoutError(
            f"the workers are still busy at the end of the timeout:{self._statuses()}"
        )

    def _idle_state(self) -> _IdleState | None:
        """Return a snapshot of the workers, or None if some run is busy or due."""
        pauses = [due for worker in self._workers for due in worker.pauses()]
        if None in pauses:
            return None
        queues = self.call("GET", "queues", query={"prefix": PREFIX[:-1]}).json()["queues"]
        queues = [queue for queue in queues if self._has_worker(queue["topic"])]
        if sum(queue["due"] + queue["running"] for queue in queues) != len(pauses):
            return None
        executions = sum(worker.executions for worker in self._workers)
        is_limited = any(queue["limited"] for queue in queues)
        return _IdleState(executions, sorted(filter(None, pauses)), is_limited)

    def _has_worker(self, topic: str | None) -> bool:
        return any(topic in worker.topics for worker in self._workers)

    def _next_wake(self) -> float:
        """Return the earliest time at which a suspended run or a series continues.

        A parent also wakes periodically to check its children. Those wake times do not count.
        """
        times = [math.inf]
        for found in self.agents(PREFIX[:-1]):
            labels = found.version.labels if found.version else {}
            is_suspended_run = self._has_worker(labels.get(WORKFLOW)) and not found.owner
            if is_suspended_run and 0 < wake_of(labels) < math.inf:
                waits = self.agent(found.name).load().get("waits")
                times.append(waits.get("until", math.inf) if waits else wake_of(labels))
            elif self._has_worker(labels.get(TOPIC)) and WAKE in labels:
                times.append(int(labels[WAKE]) / 1000)
        return min(times)

    def _next_start(self) -> float:
        """Estimate when a rate limit next allows a start. The node does not report that time."""
        rates = [rate for worker in self._workers for rate in worker.rates]
        moment = self._clock()
        after_retry = moment + min((interval for _, interval in rates), default=math.inf)
        next_starts = (began + interval for began, interval in rates)
        return min((start for start in next_starts if start > moment), default=after_retry)

    def _statuses(self) -> str:
        shown = itertools.islice(inspection.list(hawser=self), MAX_SHOWN)
        return "".join(f"\n{status}" for status in shown)

    def _raise_difference(self) -> None:
        """Fail the test, once, if a replay has differed or parallel calls were ambiguous."""
        differences = [text for worker in self._workers for text in worker.differences]
        found = differences + self._ambiguities
        if found and not self._has_raised:
            self._has_raised = True
            raise AssertionError(found[0])
