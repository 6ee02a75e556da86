# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Monitors the shared event loop, and limits the harm of code that blocks it.

A block delays all runs on the loop, as in any asyncio program. They keep their claims, the log shows the stack, and
workers take no further runs for the loop. Two kinds of block would never end:

- The blocking code waits for another run. That run gets a loop of its own, and so do the runs for which it waits.
- The blocking code waits for a lock that another run on the loop holds. Hawser cannot see that wait, so it treats every
  long block outside of steps as such a deadlock. :mod:`.shutdown` then restarts the worker.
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
from .._concurrency.parking import Awaited, Counter, awaited_runs, run_counter
from .._driver.execution import inside
from .._journal.claim import log
from .._journal.journal import child_prefix
from ..stopped import Stopped
from .shared_loop import BLOCK, Call, SharedLoop, Tenant

# The monitor counts its polls instead of reading the clock, because the whole process may have been suspended.
POLL = 0.1  # seconds
REPLAY_AFTER = 2.0  # seconds of a wait, after which an awaited run that has begun on the loop is replayed on its own loop
DEADLOCK = 60.0  # seconds of a block outside of steps, after which the block counts as a deadlock
LOG_INTERVAL = 60.0  # min seconds between two log lines about one workflow
MAX_REPLAYED = 1000  # ids of runs that get their own loop when they are claimed again

block_listeners: set[Callable[[], None]] = set()
"""Called when the result of :meth:`BlockMonitor.holds_back` may have changed."""
deadlock_listeners: set[Callable[[str], None]] = set()
"""Called with the name of the workflow that has deadlocked the loop. They end the process."""


@dataclass(eq=False)
class Guest:
    """A tenant, and the thread that waits for its outcome."""

    tenant: Tenant
    outcome: Future[
        Any
    ]  # cancelled before the tenant has begun, it sends the tenant to a loop of its own
    count_wait: Counter | None = field(default_factory=run_counter.get)
    lag: float = 0.0  # seconds for which other code has blocked the tenant
    is_parked: bool = False
    is_released: bool = False


class BlockMonitor:
    """Polls a loop from a thread of its own while the loop has guests. It runs until the process exits."""

    def __init__(self, loop: SharedLoop) -> None:
        self.loop = loop
        self._changed = threading.Condition()  # guards _guests
        self._guests: set[Guest] = set()
        self._is_blocked = False
        self._needed: set[str] = (
            set()
        )  # the runs that the block waits for; their descendants count too
        self._replayed: dict[str, None] = {}
        self._waited = self._outside = (
            0  # polls for which the block has waited for runs, and has been outside of steps
        )
        self._logged: dict[
            str, tuple[float, bool]
        ] = {}  # when each workflow was last logged, and whether with a stack
        loop.after_block = self._log
        threading.Thread(
            target=contextvars.Context().run,
            args=(self._run,),
            name="hawserdb loop monitor",
            daemon=True,
        ).start()

    @contextlib.contextmanager
    def hosting(self, tenant: Tenant, outcome: Future[Any]) -> Iterator[Guest]:
        """Register a tenant of the loop for the duration of a block."""
        guest = Guest(tenant, outcome)
        with self._changed:
            if tenant.run_id in self._replayed:
                del self._replayed[tenant.run_id]
                outcome.cancel()
            self._guests.add(guest)
            self._changed.notify()
        try:
            yield guest
        finally:
            with self._changed:
                self._guests.remove(guest)
                _park(guest, is_parked=False)

    def holds_back(self, run_id: str | None) -> bool:
        """Report whether a run would only wait for the blocked loop. With None, report whether every run would."""
        needed = self._needed
        return self._is_blocked and not (needed if run_id is None else _is_among(run_id, needed))

    def _run(self) -> None:
        polls, turn, polled_at = 0, -1, 0.0
        while True:
            with self._changed:
                self._changed.wait_for(lambda: self._guests or self._is_blocked)
            is_silent, call = self.loop.ping(), self.loop.call
            polls = polls + 1 if is_silent and turn == self.loop.turn else 0
            turn, elapsed, polled_at = (
                self.loop.turn,
                time.monotonic() - polled_at,
                time.monotonic(),
            )
            self._update(call, elapsed if polls else 0, is_blocked=polls * POLL >= BLOCK)
            threading.Event().wait(POLL)  # a program's tests may have replaced time.sleep

    def _update(self, call: Call | None, lag: float, *, is_blocked: bool) -> None:
        """Act on one poll. ``call`` is the running callback, if it belongs to a tenant."""
        waits = self._blocking_waits(call) if is_blocked else []
        before = self._is_blocked, bool(self._needed)
        self._is_blocked, self._needed = is_blocked, _needed_by(waits)
        self._waited = self._waited + 1 if waits else 0
        self._outside = self._outside + 1 if is_blocked and call and _is_unsupervised(call) else 0
        with self._changed:
            for guest in self._guests:
                if not call or guest.tenant is not call.tenant:
                    guest.lag += lag
                    if _is_among(guest.tenant.run_id, self._needed):
                        self._evict(guest, waits)
                _park(guest, is_parked=bool(waits))  # the awaited run may need the thread
        if before != (self._is_blocked, bool(self._needed)):
            for on_change in block_listeners.copy():
                on_change()
        if (
            is_blocked
            and (frame := sys._current_frames().get(self.loop.thread.ident or 0))
            and call is self.loop.call
        ):
            self._log(call, frame)
        if call and self._outside == round(DEADLOCK / POLL) and deadlock_listeners:
            self._give_up(call)

    def _blocking_waits(self, call: Call | None) -> list[Awaited]:
        """Return the waits that block the loop: on its thread, or on the thread of a synchronous step with a timeout."""
        attempt = call and call.context.get(inside)
        return [
            wait
            for wait in awaited_runs.copy()
            if wait.thread is self.loop.thread
            or (wait.thread and attempt and wait.context.get(inside) is attempt)
        ]

    def _evict(self, guest: Guest, waits: list[Awaited]) -> None:
        """Send a run to a loop of its own. A coroutine cannot change loops, so a run that has begun is replayed."""
        tenant = guest.tenant
        if (
            guest.outcome.cancel()
            or guest.outcome.done()
            or guest.is_released
            or self._waited * POLL < REPLAY_AFTER
        ):
            return
        if any(
            "began" in record and "once" in record
            for record in tenant.execution.journal.steps().values()
        ):
            for wait in waits:
                wait.refuse(
                    f"this call blocks the event loop on which run {tenant.run_id!r} is in a step that must not be repeated, "
                    "so it would never return; await the result instead, or set loop_per_run=True for the calling workflow"
                )
            return
        log.warning(
            "replaying run %r on a loop of its own, because the code that blocks its loop waits for it",
            tenant.run_id,
        )
        self._replayed[tenant.run_id] = None
        if len(self._replayed) > MAX_REPLAYED:
            del self._replayed[next(iter(self._replayed))]
        _release(guest)

    def _give_up(self, call: Call) -> None:
        """Report a deadlock, and release the runs on the loop, because their steps cannot finish."""
        for on_deadlock in deadlock_listeners.copy():
            on_deadlock(call.tenant.workflow)
        with self._changed:
            for guest in self._guests:
                _release(guest)

    def _log(self, call: Call | None, frame: FrameType | None = None) -> None:
        """Log a block. There is no frame after a block has ended; the monitor misses a block that holds the interpreter lock."""
        if (
            self.loop.thread is threading.main_thread() and len(self._guests) < 2
        ):  # a script that delays no other run
            return
        workflow = call.tenant.workflow if call else ""
        last, had_stack = self._logged.get(workflow, (-math.inf, False))
        if time.monotonic() < last + LOG_INTERVAL and (had_stack or not frame):
            return
        self._logged[workflow] = time.monotonic(), bool(frame)
        log.warning(
            "%s, which delays other runs; use await asyncio.to_thread(...) there, "
            "or set loop_per_run=True if runs share no async client%s",
            f"workflow {workflow!r} blocks the event loop in run {call.tenant.run_id!r}"
            if call
            else "the event loop is blocked",
            f". The loop's stack:\n{''.join(traceback.format_stack(frame)).rstrip()}"
            if frame
            else "",
        )


def _is_unsupervised(call: Call) -> bool:
    """Report whether no step's timeout covers a callback: it is outside of steps, or its run has been given up."""
    return call.tenant.execution.ending.is_abandoned or call.tenant.is_outside_of_steps(
        call.context
    )


def _is_among(run_id: str, runs: set[str]) -> bool:
    """Report whether a run is one of some runs, or a descendant of one."""
    return any(run_id == other or run_id.startswith(child_prefix(other)) for other in runs)


def _needed_by(waits: list[Awaited]) -> set[str]:
    """Return the runs that some waits are for, and the runs for which those wait in this process."""
    needed: set[str] = set()
    while found := {wait.run_id for wait in waits} - needed:
        needed |= found
        waits = [wait for wait in awaited_runs.copy() if _is_among(wait.waiter, needed)]
    return needed


def _park(guest: Guest, *, is_parked: bool) -> None:
    if guest.count_wait and guest.is_parked != is_parked:
        guest.is_parked = is_parked
        guest.count_wait(1 if is_parked else -1)


def _release(guest: Guest) -> None:
    """Give up a run whose loop is blocked. The next owner treats its running steps as after a crash."""
    execution = guest.tenant.execution

    def release() -> None:
        with contextlib.suppress(HawserError):  # the claim ends in any case
            execution.hand_over()
        with contextlib.suppress(concurrent.futures.InvalidStateError):
            guest.outcome.set_exception(Stopped())

    if not (guest.is_released or guest.outcome.done()):
        guest.is_released = True
        in_thread(release)
