# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Keeps the claim of an execution, and gives up a run that hangs or delays a shutdown."""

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
from .._driver.execution import TICK, Attempt, Execution
from .._driver.late import CLEANUP_WAIT, postpone_cleanup
from .._journal.claim import log
from .._journal.journal import AT_ONCE, OPEN, WAITING

SLOW = 30.0  # seconds after which an attempt is logged as slow
# Ticks are counted instead of timed, because the process may have been suspended.
OVERDUE = 20  # ticks after an attempt's limit until the run asks a person
IDLE = 8  # ticks for which a shutdown waits for a workflow that runs no step


@functools.cache
def _launcher_of(_pid: int, _lock_type: object) -> Launcher:
    """Return the launcher of the monitors. A fork or gevent's patching makes an earlier launcher's lock unusable."""
    return Launcher(TICK / 2)


@contextlib.contextmanager
def monitored(execution: Execution) -> Iterator[None]:
    """Monitor an execution for the duration of a block, and then wait for the steps that still run."""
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
    shown = idle = 0  # the number of questions shown, and of idle ticks
    try:
        while not ended.is_set():
            journal.claim.confirm()
            journal.save_slow_attempt()
            if (
                execution.is_waiting
                and execution.is_stopped
                and execution.attempts
                and shown < len(journal.questions)
            ):
                shown = len(journal.questions)
                journal.save(WAITING, AT_ONCE)  # people see the question while the other steps end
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
        if not execution.is_abandoned:
            log.warning("stopping run %r in this process: %s", execution.id, error)
        journal.claim.close()
    _hold_back_cleanup_if_lost(execution)


def _hold_back_cleanup_if_lost(execution: Execution) -> None:
    journal = execution.journal
    if journal.claim.over.done() and journal.about.get("cleanup") and not journal.needs_cleanup:
        in_thread(_hold_back_cleanup, execution)


def _check_attempt(execution: Execution, attempt: Attempt) -> None:
    """Log a slow attempt. If an attempt is long past its limit, leave the run to a person."""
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
        execution.is_waiting = True
        execution.journal.ask(kinds.UNKNOWN_OUTCOME, in_doubt(attempt.key), ())
        execution.abandon(WAITING)


def _hold_back_cleanup(execution: Execution) -> None:
    """If the run was lost to ``cancel``, keep its cleanup waiting until the steps of this process have ended."""
    claim = execution.journal.claim
    while True:
        with execution.lock:
            is_idle = execution.lock.wait_for(lambda: not execution.running, CLEANUP_WAIT / 5)
        if not postpone_cleanup(claim, 0 if is_idle else CLEANUP_WAIT) or is_idle:
            return
