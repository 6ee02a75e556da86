# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Monitors the shared event loop, and limits the harm of code that blocks it.

A *block* is a period in which one callback keeps the loop busy. It delays all runs on the loop, as
in any asyncio program. They keep their claims, the log shows the stack, and workers take no further
runs for the loop. Two kinds of block would never end:

- The blocking code waits for another run. That run gets a loop of its own, and so do the runs for
  which it waits.
- The blocking code waits for a lock that another run on the loop holds. Hawser cannot see that
  wait, so it treats every long block outside of steps as such a deadlock.
  :mod:`.._commands.shutdown` then restarts the worker.
"""

from __future__ import annotations

import concurrent.futures
import contextlib
import contextvars
import math
import sys
import threading
import time
import traceback
from collections.abc import Callable, Iterator
from concurrent.futures import Future
from dataclasses import dataclass, field
from types import FrameType
from typing import Any

from ..._base.errors import HawserError
from ..._tasks.calls import in_thread
from .._concurrency.parking import AwaitedRun, WorkerSlot, awaited_runs
from .._driver.execution import inside
from .._journal.claim import log
from .._journal.journal import child_prefix
from ..stopped import Stopped
from .shared_loop import BLOCK, RunningCallback, SharedLoop, Tenant

# The monitor measures how long the loop is blocked by counting its polls. A clock would also count
# the time for which the operating system has stopped the whole process.
POLL = 0.1  # seconds between two polls of the loop
# If code blocks the loop while it waits for a run that has already begun on the same loop, the
# awaited run is restarted on a separate loop after this many seconds.
REPLAY_AFTER = 2.0
# Seconds for which code outside of steps may block the loop before that counts as a deadlock.
DEADLOCK = 60.0
LOG_INTERVAL = 60.0  # min seconds between two log lines about one workflow
MAX_REPLAYED = 1000  # max size of the set of runs that must get a separate loop when replayed

block_listeners: set[Callable[[], None]] = set()
"""Called when the result of :meth:`BlockMonitor.holds_back` may have changed."""
deadlock_listeners: set[Callable[[str], None]] = set()
"""Callbacks that end the process after a deadlock of the loop. They get the workflow's name."""


@dataclass(eq=False)
class MonitoredRun:
    """The monitor's state for one run on its loop."""

    tenant: Tenant
    # Receives the workflow's result. Cancelling it before the workflow has begun makes the run use
    # a loop of its own.
    outcome: Future[Any]
    slot: WorkerSlot = field(default_factory=WorkerSlot)
    lag: float = 0.0  # seconds for which the code of other runs has blocked this run
    is_released: bool = False  # the monitor has given up this process's ownership of the run


class BlockMonitor:
    """Detects when code blocks a shared event loop, by polling the loop while it has runs.

    The polling thread lives until the process exits.
    """

    def __init__(self, loop: SharedLoop) -> None:
        self.loop = loop
        self._changed = threading.Condition()  # guards _runs
        self._runs: set[MonitoredRun] = set()
        self._is_blocked = False
        # The ids of the runs that the code which blocks the loop is waiting for. The descendants of
        # these runs count as awaited too.
        self._needed: set[str] = set()
        self._replayed: dict[str, None] = {}  # ids of runs whose next execution gets its own loop
        self._waited = 0  # consecutive polls at which the blocking code was waiting for runs
        self._outside = 0  # consecutive polls at which the blocking code was outside of steps
        # For each workflow, when it was last logged as blocking the loop, and whether that log line
        # included a stack trace.
        self._logged: dict[str, tuple[float, bool]] = {}
        loop.after_block = self._log
        threading.Thread(
            target=contextvars.Context().run,
            args=(self._run,),
            name="hawserdb loop monitor",
            daemon=True,
        ).start()

    @contextlib.contextmanager
    def monitoring(self, tenant: Tenant, outcome: Future[Any]) -> Iterator[MonitoredRun]:
        """Monitor a run for the duration of a ``with`` statement."""
        run = MonitoredRun(tenant, outcome)
        with self._changed:
            if tenant.run_id in self._replayed:
                del self._replayed[tenant.run_id]
                outcome.cancel()
            self._runs.add(run)
            self._changed.notify()
        try:
            yield run
        finally:
            with self._changed:
                self._runs.remove(run)
                run.slot.park(is_parked=False)

    def holds_back(self, run_id: str | None) -> bool:
        """Report whether a run could not start now, because the loop is blocked.

        A run that the blocking code waits for can start, on a loop of its own. With None, report
        whether no run at all could start.
        """
        needed = self._needed
        return self._is_blocked and not (needed if run_id is None else _is_among(run_id, needed))

    def _run(self) -> None:
        polls, turn, polled_at = 0, -1, 0.0
        while True:
            with self._changed:
                self._changed.wait_for(lambda: self._runs or self._is_blocked)
            is_silent, call = self.loop.ping(), self.loop.call
            polls = polls + 1 if is_silent and turn == self.loop.turn else 0
            turn = self.loop.turn
            elapsed = time.monotonic() - polled_at
            polled_at = time.monotonic()
            self._update(call, elapsed if polls else 0, is_blocked=polls * POLL >= BLOCK)
            threading.Event().wait(POLL)  # not time.sleep, which users' tests often patch

    def _update(self, call: RunningCallback | None, lag: float, *, is_blocked: bool) -> None:
        """Handle the result of one poll of the loop.

        ``call`` is the callback that the loop is executing, or None unless it belongs to a run.
        """
        waits = self._blocking_waits(call) if is_blocked else []
        before = self._is_blocked, bool(self._needed)
        self._is_blocked, self._needed = is_blocked, _needed_by(waits)
        self._waited = self._waited + 1 if waits else 0
        self._outside = self._outside + 1 if is_blocked and call and _is_unsupervised(call) else 0
        with self._changed:
            for run in self._runs:
                if not call or run.tenant is not call.tenant:
                    run.lag += lag
                    if _is_among(run.tenant.run_id, self._needed):
                        self._evict(run, waits)
                # While the blocking code waits for a run, exempt the loop's runs from the worker's
                # thread limit, so that the worker can start the awaited run.
                run.slot.park(is_parked=bool(waits))
        if before != (self._is_blocked, bool(self._needed)):
            for on_change in block_listeners.copy():
                on_change()
        frame = sys._current_frames().get(self.loop.thread.ident or 0) if is_blocked else None
        if frame and call is self.loop.call:
            self._log(call, frame)
        if call and self._outside == round(DEADLOCK / POLL) and deadlock_listeners:
            self._give_up(call)

    def _blocking_waits(self, call: RunningCallback | None) -> list[AwaitedRun]:
        """Return the waits for other runs that are blocking the loop.

        Such a wait is on the loop's thread, or on the helper thread of a synchronous step with a
        timeout, for which the loop's thread waits.
        """
        attempt = call and call.context.get(inside)
        return [
            wait
            for wait in awaited_runs.copy()
            if wait.thread is self.loop.thread
            or (wait.thread and attempt and wait.context.get(inside) is attempt)
        ]

    def _evict(self, run: MonitoredRun, waits: list[AwaitedRun]) -> None:
        """Move a run that the blocking code waits for to a loop of its own.

        A coroutine cannot change loops, so a run that has already begun is released and replayed.
        """
        tenant = run.tenant
        if run.outcome.cancel():
            return  # the run has not begun, and now starts on a new loop
        if run.outcome.done() or run.is_released or self._waited * POLL < REPLAY_AFTER:
            return
        records = tenant.execution.journal.steps().values()
        is_in_once_step = any("began" in record and "once" in record for record in records)
        if is_in_once_step:
            for wait in waits:
                wait.refuse(
                    f"this call blocks the event loop on which run {tenant.run_id!r} is in a step "
                    "that must not be repeated, "
                    "so it would never return; await the result instead, "
                    "or set loop_per_run=True for the calling workflow"
                )
            return
        log.warning(
            "replaying run %r on a loop of its own, "
            "because the code that blocks its loop waits for it",
            tenant.run_id,
        )
        self._replayed[tenant.run_id] = None
        if len(self._replayed) > MAX_REPLAYED:
            del self._replayed[next(iter(self._replayed))]
        _release(run)

    def _give_up(self, call: RunningCallback) -> None:
        """Report a deadlock, and release the loop's runs, because their steps cannot finish."""
        for on_deadlock in deadlock_listeners.copy():
            on_deadlock(call.tenant.workflow)
        with self._changed:
            for run in self._runs:
                _release(run)

    def _log(self, call: RunningCallback | None, frame: FrameType | None = None) -> None:
        """Log that the loop is or was blocked, with the stack of ``frame`` if it still is.

        The loop also calls this method, without a frame, after the blocking code has returned. That
        is needed because the monitor's thread cannot run while the blocking code holds the GIL.
        """
        if self.loop.thread is threading.main_thread() and len(self._runs) < 2:
            return  # the only run of a script delays no other run
        workflow = call.tenant.workflow if call else ""
        last, had_stack = self._logged.get(workflow, (-math.inf, False))
        if time.monotonic() < last + LOG_INTERVAL and (had_stack or not frame):
            return
        self._logged[workflow] = time.monotonic(), bool(frame)
        culprit, stack = "the event loop is blocked", ""
        if call:
            culprit = f"workflow {workflow!r} blocks the event loop in run {call.tenant.run_id!r}"
        if frame:
            stack = f". The loop's stack:\n{''.join(traceback.format_stack(frame)).rstrip()}"
        log.warning(
            "%s, which delays other runs; use await asyncio.to_thread(...) there, "
            "or set loop_per_run=True if runs share no async client%s",
            culprit,
            stack,
        )


def _is_unsupervised(call: RunningCallback) -> bool:
    """Report whether no time limit of a step applies to a callback.

    That is the case outside of steps, and in a run that has already been given up.
    """
    return call.tenant.execution.ending.is_abandoned or call.tenant.is_outside_of_steps(
        call.context
    )


def _is_among(run_id: str, runs: set[str]) -> bool:
    """Report whether ``run_id`` is in ``runs``, or is a descendant of a run in ``runs``."""
    return any(run_id == other or run_id.startswith(child_prefix(other)) for other in runs)


def _needed_by(waits: list[AwaitedRun]) -> set[str]:
    """Return the ids of the awaited runs, and of all runs that those await in this process."""
    needed: set[str] = set()
    while found := {wait.run_id for wait in waits} - needed:
        needed |= found
        waits = [wait for wait in awaited_runs.copy() if _is_among(wait.waiter, needed)]
    return needed


def _release(run: MonitoredRun) -> None:
    """Give up a run whose loop is blocked. Its next owner continues as after a crash."""
    execution = run.tenant.execution

    def release() -> None:
        with contextlib.suppress(HawserError):  # the claim ends in any case
            execution.hand_over()
        with contextlib.suppress(concurrent.futures.InvalidStateError):
            run.outcome.set_exception(Stopped())

    if not (run.is_released or run.outcome.done()):
        run.is_released = True
        in_thread(release)
