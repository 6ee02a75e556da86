# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Lets steps wait, and decides when a run whose steps only wait is suspended.

To *suspend* a run is to unwind its workflow with an exception and give up ownership of the run.
That frees the run's thread, but the workflow must be replayed when the run continues. A run is
therefore suspended only if the wait is long, or if another run needs the thread.
"""

from __future__ import annotations

import asyncio
import math
from collections.abc import Generator
from concurrent.futures import Future

from .._concurrency.tasks import Awaits
from .._journal.claim import log
from .execution import Execution
from .mailbox import MESSAGES, SourceWait
from .pauses import Pause

SHORT = 1.0  # seconds; a run is never suspended for a pause of at most this length
LONG = 60.0  # seconds; a longer pause suspends a run even if no other run needs its thread
# A suspension is delayed by this many seconds for each operation that the next replay would have to
# repeat, because a long replay costs more than a short wait.
PER_OPERATION = 0.1
MIN_OPERATIONS = 10  # a replay of fewer operations is too cheap to delay a suspension
# The max seconds by which the suspension of an idle run is delayed, depending on what it awaits.
MAX_FOR_MESSAGES = 60.0
MAX_FOR_CHILDREN = 3600.0
MAX_FOR_TASKS = 300.0  # an asyncio task of the workflow waits for something outside of steps


def intervals_of(execution: Execution, pause: Pause) -> Generator[float | None]:
    """Register a pause, and yield timeouts with which the caller waits for ``pause.woken``.

    The generator ends when the pause is due, its message or child is ready, or the process shuts
    down. It raises Stopped if the run is suspended meanwhile.
    """
    pauses, clock = execution.pauses, execution.clock
    with execution.lock:
        pauses.add(pause)
    try:
        while (left := pause.due - clock()) > 0 and not pause.is_ready():
            execution.check()
            if execution.draining.done():
                return
            with execution.lock:
                pause.woken = Future()
                polls = pauses.polls(pause)
                if polls:
                    _suspend_if_idle(execution)
                    pauses.wake_due(clock())
            clock.cluster.poll()
            if polls:
                yield min(left, clock.tick)
            else:
                yield left if left < math.inf else None
        execution.check()
    finally:
        with execution.lock:
            pauses.remove(pause)


def _suspend_if_idle(execution: Execution) -> None:
    """Call ``_suspend`` once all running steps have only been waiting for half a clock tick."""
    pauses = execution.pauses
    is_idle = len(execution.running) == len(pauses.by_key)
    if execution.clock.skips and not is_idle:
        # The test clock also skips the waits of nested steps, so a running step counts as idle if a
        # step nested in it is waiting.
        others = execution.running.copy() - pauses.by_key.keys()
        is_idle = all(pauses.has_pause_inside(key) for key in others)
    has_stayed_idle = pauses.observe(is_idle=is_idle)
    if has_stayed_idle and pauses.idle_seconds() >= execution.clock.tick / 2:
        _suspend(execution, min(pause.due for pause in pauses.by_key.values()))


def _suspend(execution: Execution, wake: float) -> None:
    """Suspend an idle run, unless its wait is too short to justify a replay.

    The run continues at the time ``wake``, at a message, or at the end of a child.
    """
    clock, timers, host = execution.clock, execution.timers, execution.host
    since = clock()
    left = min(wake - since, timers.seconds_left())
    wake = min(wake, since + left)
    waits = [pause.wait for pause in execution.pauses.by_key.values() if pause.wait]
    if any(not execution.mailbox.has_read or wait.is_ready() for wait in waits):
        return  # a wait is over, or an unread message may end it
    if clock.skips and wake < math.inf and not _has_children(waits):
        timers.suspend(since, wake)
        clock.skip_to(wake)
        return
    if waits and host.run_child and not execution.journal.claim.gives_way:
        return  # without a worker, run() would block its thread even if the run were suspended
    is_long = left > LONG or (left > SHORT and (bool(waits) or host.is_blocking_others()))
    if is_long and not _delays_suspension(execution, waits):
        timers.suspend(since, wake)
        execution.ending.wake = min(execution.ending.wake, wake)
        execution.ending.awaited |= {wait.source: wait.seen for wait in waits}
        execution.stop()


def _delays_suspension(execution: Execution, waits: list[SourceWait]) -> bool:
    """Report whether to postpone the suspension of an idle run.

    There are two reasons: an asyncio task of the workflow is still active outside of steps, or the
    replay after the suspension would be expensive.
    """
    idle_seconds, has_children = execution.pauses.idle_seconds(), _has_children(waits)
    loop = execution.host.loop
    is_on_own_loop = loop is not None and loop is asyncio._get_running_loop()
    awaits = set(execution.tasks.waits()) if is_on_own_loop else set()
    task_waits_outside = Awaits.OUTSIDE in awaits
    task_polls = bool(waits) and Awaits.SLEEP in awaits and execution.timers.has_transient()
    if task_waits_outside or task_polls:
        execution.slot.park(is_parked=True)
        if idle_seconds < MAX_FOR_TASKS and (task_waits_outside or not _must_give_way(execution)):
            return True
        log.warning(
            "run %r leaves its worker and stops a task that waits outside of steps; "
            "move that wait into a step",
            execution.id,
        )
    elif waits and idle_seconds < _delay_for_replay(execution, has_children=has_children):
        execution.slot.park(is_parked=has_children)
        return not _must_give_way(execution)
    return False


def _delay_for_replay(execution: Execution, *, has_children: bool) -> float:
    """Return the seconds for which a run waits for a message or a child before it is suspended.

    The delay grows with the length of a replay, so that a run with n messages costs O(n) in total.
    """
    operations = execution.replay.shared.count + execution.output.count
    if not execution.slot.is_in_worker or operations < MIN_OPERATIONS:
        return 0
    return min(PER_OPERATION * operations, MAX_FOR_CHILDREN if has_children else MAX_FOR_MESSAGES)


def _has_children(waits: list[SourceWait]) -> bool:
    return any(wait.source != MESSAGES for wait in waits)


def _must_give_way(execution: Execution) -> bool:
    """Report whether other runs may need this run's thread, or its concurrency limit slot."""
    return execution.journal.claim.gives_way or execution.host.is_blocking_others()
