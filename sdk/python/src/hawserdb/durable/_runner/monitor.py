# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""A watchdog thread for each execution of a run.

It checks that this process still owns the run, and gives up a run that hangs or delays a shutdown.
"""

from __future__ import annotations

import contextlib
import functools
import os
import threading
from collections.abc import Iterator

from ..._base.errors import HawserError
from ..._engine import kinds
from ..._engine.journal import in_doubt
from ..._tasks.calls import in_thread
from .._concurrency.futures import fire
from .._concurrency.launcher import Launcher
from .._driver.clock import TICK
from .._driver.execution import Attempt, Execution
from .._driver.late import CLEANUP_WAIT, postpone_cleanup
from .._journal.claim import log
from .._journal.journal import AT_ONCE, OPEN, WAITING

SLOW = 30.0  # seconds after which an attempt is logged as slow
# These two limits count the monitor's checks instead of seconds, so that they do not expire while
# the operating system has the whole process stopped.
OVERDUE = 20  # checks for which an attempt may exceed its time limit before a person is asked
IDLE = 8  # checks for which a shutdown waits for a workflow that is not in any step


@functools.cache
def _launcher_of(_pid: int, _lock_type: object) -> Launcher:
    """Return the launcher that starts the monitors' threads.

    The arguments are only cache keys: a fork, or gevent's patching of ``threading``, makes the lock
    of an earlier launcher unusable.
    """
    return Launcher(TICK / 2)


@contextlib.contextmanager
def monitored(execution: Execution) -> Iterator[None]:
    """Monitor an execution during a block, and then wait for the steps that are still running."""
    claim, ended = execution.journal.claim, threading.Event()
    thread = threading.Thread(
        target=_monitor, args=(execution, ended), name=f"hawserdb run {execution.id}", daemon=True
    )
    launcher = _launcher_of(os.getpid(), threading.Lock)
    launcher.add(thread)
    try:
        yield
    except KeyboardInterrupt:
        claim.close()
        raise
    finally:
        fire(execution.closed)
        with execution.lock:
            while execution.running and not claim.over.done():
                execution.lock.wait(TICK)
        ended.set()
        if launcher.cancel(thread):
            _hold_back_cleanup_if_lost(execution)
        else:
            thread.join()


def _monitor(execution: Execution, ended: threading.Event) -> None:
    journal = execution.journal
    ending = execution.ending
    shown = 0  # the number of questions at this thread's last save
    idle = 0  # consecutive checks during a shutdown at which no step was running
    try:
        while not ended.is_set():
            journal.claim.confirm()
            journal.save_slow_attempt()
            stopped_for_question = ending.is_waiting and ending.is_stopped
            if stopped_for_question and execution.attempts and shown < len(journal.questions):
                # Save the question now, so that people see it while other steps are finishing.
                shown = len(journal.questions)
                journal.save(WAITING, AT_ONCE)
            with execution.lock:
                execution.limit_claim()
                attempts = list(execution.attempts)
                idle = idle + 1 if execution.draining.done() and not execution.running else 0
            for attempt in attempts:
                _check_attempt(execution, attempt)
            if idle == IDLE:
                execution.abandon(OPEN)
            ended.wait(TICK)
    except HawserError as error:
        if not execution.ending.is_abandoned:
            log.warning("stopping run %r in this process: %s", execution.id, error)
        journal.claim.close()
    _hold_back_cleanup_if_lost(execution)


def _hold_back_cleanup_if_lost(execution: Execution) -> None:
    journal = execution.journal
    if journal.claim.over.done() and journal.about.get("cleanup") and not journal.needs_cleanup:
        in_thread(_hold_back_cleanup, execution)


def _check_attempt(execution: Execution, attempt: Attempt) -> None:
    """Log a slow attempt. If it is far past its time limit, give up the run and ask a person."""
    seconds = execution.now() - attempt.began
    if seconds > SLOW and not attempt.is_slow:
        attempt.is_slow = True
        log.warning(
            "run %r: step %r has been running for %.0f s", execution.id, attempt.key, seconds
        )
    attempt.overdue += execution.now() > attempt.due
    if attempt.overdue == OVERDUE:
        log.warning(
            "run %r needs manual intervention: step %r has not finished after %.0f s",
            execution.id,
            attempt.key,
            seconds,
        )
        execution.ending.is_waiting = True
        execution.journal.ask(kinds.UNKNOWN_OUTCOME, in_doubt(attempt.key), ())
        execution.abandon(WAITING)


def _hold_back_cleanup(execution: Execution) -> None:
    """If the run was cancelled, postpone its cleanup until this process's steps have ended."""
    claim = execution.journal.claim
    while True:
        with execution.lock:
            is_idle = execution.lock.wait_for(lambda: not execution.running, CLEANUP_WAIT / 5)
        if not postpone_cleanup(claim, 0 if is_idle else CLEANUP_WAIT) or is_idle:
            return
