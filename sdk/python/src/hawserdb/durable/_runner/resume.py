# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Continues a run that this process owns, and records how the execution ends."""

from __future__ import annotations

import asyncio
import concurrent.futures
import contextlib
import dis
import inspect
import itertools
import math
import traceback
from collections.abc import Callable, Iterator
from typing import Any

from ..._base.errors import HawserError, OwnershipLost, TooLarge
from ..._base.monotonic import now
from ..._base.scrub import shorten
from ..._engine import events, kinds
from ..._engine.questions import withdraw_unreached
from ..._engine.records import has_open_attempt
from ..._engine.retry import reopen
from ..._engine.state import has_begun_cleanup
from ..._engine.step import return_unseen_messages
from ..._workers.crashes import SUSPECT, CrashRule, Isolation
from .._asyncio.loops import LoopRunner
from .._concurrency.futures import fire
from .._driver import announce
from .._driver.children import cancel_abandoned
from .._driver.execution import Execution
from .._driver.late import CLEANUP_WAIT
from .._driver.pauses import Pause
from .._driver.policy import FAILURES, RETRIES, Policy
from .._journal.claim import MAX_PAUSE, log
from .._journal.failure import describe
from .._journal.journal import (
    CANCELLED,
    DIED,
    DONE,
    MAX_DEATHS,
    OPEN,
    SET_ASIDE,
    SLEEPING,
    WAITING,
    Journal,
    failure_question,
)
from ..inspection import RunFailed
from ..stopped import Stopped
from .invoke import invoke
from .monitor import monitored

MAX_REASON = 500  # characters of an error's text that the question about a failed run includes
BODY = Policy()  # the retry policy for errors that a workflow raises outside of its steps
BODY_RETRY = "(retry)"  # the key of the pause before a workflow is called again after an error

# Runs that are suspected of crashing their process take turns, to find the one at fault. The wait
# for a turn is bounded, because the run whose turn it is may need a waiting run's result.
_isolation = Isolation(CrashRule(max_crashes=MAX_DEATHS, first_wait=15.0))


def resume(
    function: Callable[..., Any],
    journal: Journal,
    on_begin: Callable[[Execution], object],
    runner: LoopRunner,
    *,
    retry: bool,
) -> None:
    """Call a workflow until the run has a result or, if it was cancelled, has done its cleanup.

    Raise the workflow's error if the run fails, and Stopped if the run must continue later. With
    ``retry``, a run that has failed before continues without a person's answer.
    """
    reopen(journal, retry=retry)
    if journal.needs_cleanup:
        # Stop waiting for messages, because an unread one would keep waking the cancelled run.
        journal.about.pop("waits", None)
        _await_former_owner(journal)
    elif _mentions_cleanup(function):
        journal.about["cleanup"] = True
    failures = 0
    while True:
        execution = Execution(journal)
        on_begin(execution)
        if execution.host.run_child or journal.open_questions():
            execution.mailbox.stop_waiting()
        elif execution.mailbox.keeps_waiting(execution.clock()):
            raise Stopped
        try:
            with _counted(execution), _with_mailbox(execution), monitored(execution):
                result = invoke(function, execution, runner)
            return _succeed(execution, result)
        except BaseException as error:
            ending = execution.ending
            has_stopped = ending.is_stopped or journal.claim.over.done()
            if has_stopped and not isinstance(error, KeyboardInterrupt):
                if ending.is_to_replay and not (ending.is_waiting or ending.error):
                    continue
                break
            failures += 1
            if not isinstance(error, FAILURES):
                raise  # SystemExit and the like count as a crash of the process, not as a failure
            execution.forget_cancellations(error)
            if journal.format >= 4:
                handlers = execution.errors.handlers_of(error)
                execution.replay.feed(execution.replay.root, events.HandlersFailed(handlers))
            execution.timers.forget_last()
            if _is_interrupted(execution, error):
                break
            if _is_own_timeout(function, error) or not _is_retried(execution, error, failures):
                _fail(execution, error)
                raise
            log.warning(
                "run %r failed outside its steps, retrying: %s", execution.id, describe(error)
            )
            pause = 0 if execution.clock.skips else BODY.pause_after(failures, error)
        _sleep(execution, pause)
        if execution.draining.done():
            break
    _save_unfinished(execution)
    raise execution.ending.error or Stopped


def _save_unfinished(execution: Execution) -> None:
    """Save a run whose execution has stopped, with the answer, message or time it waits for."""
    journal, ending = execution.journal, execution.ending
    has_wake_time = ending.wake < math.inf
    if ending.awaited or ending.is_waiting or has_wake_time:
        withdraw_unreached(execution.replay.shared)
    with contextlib.suppress(OwnershipLost):
        announce.settle(execution)
        if ending.is_waiting:
            journal.save(WAITING, ending.wake, is_last=not ending.error)
            questions = " | ".join(journal.open_questions())
            log.info("run %r is waiting for an answer: %s", execution.id, questions)
            advice = kinds.advice_for(journal.questions)
            if advice:
                log.warning("run %r differs from its records. %s", execution.id, advice)
        elif ending.awaited:
            execution.mailbox.suspend(ending.awaited, ending.wake)
        elif has_wake_time:
            journal.save(SLEEPING, ending.wake, is_last=not ending.error)
            log.info("run %r is sleeping for %.0f s", execution.id, ending.wake - execution.clock())
        else:
            journal.save(OPEN, ending.wake, is_last=not ending.error)


def _sleep(execution: Execution, seconds: float) -> None:
    """Sleep by the cluster's clock. Return early at a shutdown, or if ownership is lost."""
    clock, ends = execution.clock, [execution.journal.claim.over, execution.draining]
    pause = Pause(BODY_RETRY, clock.read() + seconds, wait=None, group=None)
    with execution.lock:
        execution.pauses.add(pause)  # registered so that hawserdb.testing can skip this wait
    try:
        while (left := pause.due - clock()) > 0 and not any(end.done() for end in ends):
            clock.cluster.poll()
            concurrent.futures.wait(ends, min(left, clock.tick), concurrent.futures.FIRST_COMPLETED)
    finally:
        with execution.lock:
            execution.pauses.remove(pause)


def _is_own_timeout(function: Callable[..., Any], error: BaseException) -> bool:
    """Report whether code in the workflow's own module has raised a TimeoutError.

    Such an error is not retried, because a replay would only raise it again.
    """
    if type(error) is not TimeoutError:
        return False
    frames = [frame for frame, _ in traceback.walk_tb(error.__traceback__)]
    return frames[-1].f_globals is getattr(inspect.unwrap(function), "__globals__", None)


def _is_retried(execution: Execution, error: BaseException, failures: int) -> bool:
    """Report whether the workflow is called again after an error."""
    culprits = execution.errors.culprits(error)
    if isinstance(error, asyncio.CancelledError):
        # Another run on the same event loop may have cancelled all of the loop's tasks.
        return failures <= RETRIES and not culprits - execution.cancelled
    return not culprits and BODY.repeats(error, failures)


def _is_interrupted(execution: Execution, error: BaseException) -> bool:
    """Report whether a shutdown may have caused an error of the workflow."""
    is_recorded = isinstance(error, Exception) and execution.errors.culprits(error)
    return not is_recorded and execution.may_be_shutdown(error)


def _mentions_cleanup(function: Callable[..., Any]) -> bool:
    """Report whether a workflow's bytecode uses ``on_cancel`` of its first parameter.

    This must be known in advance: a run can be cancelled during the step before the first call of
    ``on_cancel``, and that step needs its cleanup too.
    """
    code = getattr(inspect.unwrap(function), "__code__", None)
    if code is None or "on_cancel" not in code.co_names:
        return False
    instructions = (one for one in dis.get_instructions(code) if one.opname != "EXTENDED_ARG")
    owners = (
        first.argval
        for first, second in itertools.pairwise(instructions)
        if second.argval == "on_cancel"
    )
    # One instruction can load two variables, and then has a tuple of names.
    return any(
        code.co_varnames[0] in (owner if isinstance(owner, tuple) else (owner,)) for owner in owners
    )


def _await_former_owner(journal: Journal) -> None:
    """Postpone the cleanup of a cancelled run while its former owner may still be in a step.

    The cleanup has to undo that step too, so it must not begin before the step has ended.
    """
    if has_begun_cleanup(journal.about):
        return
    has_running_step = any(map(has_open_attempt, journal.steps().values()))
    if has_running_step:
        due = journal.about.setdefault("cleanup_at", journal.clock() + CLEANUP_WAIT)
        if due > journal.clock():
            journal.save(SLEEPING, due)
            raise Stopped
    journal.about["cleaning"] = True


@contextlib.contextmanager
def _counted(execution: Execution) -> Iterator[None]:
    """Count this execution as a crash in advance, because a dying process cannot record that.

    The count is reset when the run makes progress or the execution ends. After too many crashes, a
    person must decide whether the run continues.
    """
    journal = execution.journal
    deaths = journal.deaths()
    if _isolation.rule.gives_up(deaths):
        log.warning(
            "run %r needs an answer to continue: %d processes died while executing it",
            execution.id,
            deaths,
        )
        execution.decide(kinds.CRASHED, DIED, ["again"], reason=SET_ASIDE)
        deaths = SUSPECT
    if _isolation.rule.is_suspect(deaths):
        _isolate(execution, deaths)
    is_saved = True
    try:
        with execution.saving():
            is_saved = journal.count_start(deaths + 1)
        yield
    except BaseException as error:
        is_crash = not isinstance(error, (*FAILURES, Stopped, KeyboardInterrupt))
        if is_crash and not is_saved:
            # The run is about to be released normally, so its next owner will see no expired
            # ownership from which to infer a crash. Save the crash count explicitly.
            with contextlib.suppress(HawserError):
                journal.save()
        raise
    finally:
        journal.about["starts"] = 0
        fire(execution.progressed)


@contextlib.contextmanager
def _with_mailbox(execution: Execution) -> Iterator[None]:
    """After a block, close the inbox and cancel the children that the workflow no longer awaits."""
    try:
        yield
    finally:
        execution.mailbox.close()
        execution.slot.park(is_parked=False)
        if "children" in execution.journal.about and not execution.journal.claim.over.done():
            _cancel_abandoned(execution)


def _cancel_abandoned(execution: Execution) -> None:
    """Cancel the children that the workflow no longer awaits, and wait through an outage.

    The next save may finish the run, after which no execution would cancel them.
    """
    claim, began = execution.journal.claim, now()
    while not claim.over.done():
        try:
            cancel_abandoned(execution)
            return
        except HawserError as error:
            log.warning(
                "run %r cannot cancel a child for which it no longer waits: %s", execution.id, error
            )
            if error.retry == "never":
                return
        if now() >= began + claim.linger:
            claim.close()  # the next owner replays the run, and cancels them
        concurrent.futures.wait([claim.over], MAX_PAUSE)


def _isolate(execution: Execution, deaths: int) -> None:
    """Wait until a run that is suspected of crashing its process gets its turn to execute.

    The turn lasts until the run makes progress, or this process no longer owns it.
    """

    def check() -> None:
        if execution.draining.done():
            execution.stop()
        execution.check()

    admission = _isolation.admit(deaths, check)
    execution.progressed.add_done_callback(lambda _: admission.close())
    execution.journal.claim.over.add_done_callback(lambda _: fire(execution.progressed))


def _succeed(execution: Execution, result: Any) -> None:
    journal = execution.journal
    if "called_at" in journal.about:
        with contextlib.suppress(HawserError):
            # Children report their end with messages to this run's inbox. Consume those, because
            # the automatic deletion of old runs skips a run that has unread messages.
            execution.mailbox.fetch()
    if journal.needs_cleanup:
        journal.about["cleanup"] = False
        return journal.save(CANCELLED)
    kept = execution.values.pack("result", result, "the result of the run")
    withdraw_unreached(execution.replay.shared)
    return_unseen_messages(journal)
    announce.settle(execution)
    journal.about["result"] = kept["result"]
    if "result_types" in kept:
        journal.about["result_types"] = kept["result_types"]
    try:
        journal.save(DONE, is_last=True)
    except TooLarge:
        journal.about = journal.about.copy()
        del journal.about["result"]
        journal.about.pop("result_types", None)
        raise


def _fail(execution: Execution, error: BaseException) -> None:
    """Ask whether to retry the run, and record which steps a retry would repeat."""
    journal = execution.journal
    journal.about["failed"] = sorted(execution.errors.culprits(error))
    # If the error is another run's RunFailed, its advice does not apply to this run.
    reason = shorten(describe(error).removesuffix(f". {RunFailed.advice}"), MAX_REASON)
    journal.ask(kinds.FAILED, failure_question(reason.removesuffix(".")), ["again"], reason=reason)
    journal.save(WAITING)
