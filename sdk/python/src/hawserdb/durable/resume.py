# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Continues a run that this process owns, and records how that ends."""

from __future__ import annotations

import asyncio
import concurrent.futures
import contextlib
import functools
import inspect
import math
import threading
from collections.abc import Callable, Iterator
from typing import Any

from ..errors import OwnershipLost, TooLarge
from ..hold import now
from .claim import fire, log
from .execution import CHANGED, DIED, FAILED, MOST_DEATHS, TICK, Execution, Stopped
from .failure import describe
from .journal import DONE, OPEN, SLEEPING, WAITING, Journal
from .run import AsyncRun, Run, current
from .step import FAILURES, Policy

MOST_REASON = 500  # characters of an error in a question
SUSPECT = 2  # processes that ended in a row while a run did not get on
PATIENCE = 15.0  # seconds for which a suspect waits for other suspects; four times as long after each further death
BODY = Policy()  # for errors of the workflow outside of its steps

# A process does one suspect run at a time, so that the runs which have died together with a killer finish without it.
# The wait for that has an end, because one suspect may be waiting for the result of another.
_suspect = threading.Lock()


def resume(function: Callable[..., Any], journal: Journal, on_begin: Callable[[Execution], object], *, retry: bool) -> None:
    """Call a workflow until it has a result. Raise its error, or Stopped. With ``retry`` a failed run needs no answer."""
    _reopen(journal, retry)
    failures = 0
    while True:
        execution = Execution(journal)
        on_begin(execution)
        try:
            with _counted(execution), execution.watched():
                result = _call(function, execution)
            return _succeed(execution, result)
        except BaseException as error:
            if not isinstance(error, KeyboardInterrupt) and (execution.is_stopped or journal.claim.over.done()):
                if execution.is_to_replay and not (execution.is_waiting or execution.error):
                    continue
                break
            failures += 1
            if not isinstance(error, FAILURES):
                raise  # it counts as a death
            if execution.culprits(error) or not BODY.repeats(error, failures):
                _fail(execution, error)
                raise
            log.warning("run %r goes on in a moment: %s", execution.id, describe(error))
        concurrent.futures.wait([journal.claim.over], 0 if execution.clock.skips else BODY.pause_after(failures))
    with contextlib.suppress(OwnershipLost):
        journal.save(WAITING if execution.is_waiting else SLEEPING if execution.wake < math.inf else OPEN, execution.wake)
        if execution.is_waiting:
            log.info("run %r waits for a person: %s", execution.id, " | ".join(journal.open_questions()))
        elif execution.wake < math.inf:
            log.info("run %r sleeps for %.0f s", execution.id, execution.wake - execution.clock())
    raise execution.error or Stopped


def _reopen(journal: Journal, retry: bool) -> None:
    """Forget the failure of a run. If it is to be tried again, forget the errors that ended it too."""
    failures = [text for text in journal.questions if text.startswith(FAILED)]
    is_answered = any("answer" in journal.questions[text] for text in failures)
    for text in failures:
        journal.forget(text)
    for text in [text for text in journal.open_questions() if text.startswith(CHANGED)]:
        journal.forget(text)  # this program is judged anew
    keys = journal.about.pop("failed", [])
    while keys and (is_answered or retry):
        record = journal.step(key := keys.pop()) or {}
        if "error" in record and (is_answered or "once" not in record):
            journal.put(key, {name: record[name] for name in ("args", "lead", "in") if name in record})
            keys += record.get("inner", ())


@contextlib.contextmanager
def _counted(execution: Execution) -> Iterator[None]:
    """Count an execution before it begins. The count stays if the process dies before the run gets on."""
    journal = execution.journal
    deaths = journal.about.get("starts", 0)
    if deaths >= MOST_DEATHS:
        log.warning("run %r has ended %d processes, and needs a person's answer", execution.id, deaths)
        execution.decide(DIED, ["again"])
        deaths = SUSPECT
    if deaths >= SUSPECT:
        _isolate(execution, PATIENCE * 4 ** (deaths - SUSPECT))
    try:
        journal.about["starts"] = deaths + 1
        with execution.saving():
            journal.save()
        yield
    finally:
        journal.about["starts"] = 0
        fire(execution.progressed)


def _isolate(execution: Execution, patience: float) -> None:
    """Wait until no other suspect runs in this process, and keep other suspects waiting until this run gets on."""
    end = now() + patience
    while now() < end:
        if _suspect.acquire(timeout=TICK):
            execution.progressed.add_done_callback(lambda _: _suspect.release())
            execution.journal.claim.over.add_done_callback(lambda _: fire(execution.progressed))
            return
        execution.check()


def _succeed(execution: Execution, result: Any) -> None:
    journal = execution.journal
    kept = execution.values.pack("result", result, "the result of the run")
    journal.about |= kept
    try:
        journal.save(DONE)
    except TooLarge:
        journal.about = {name: part for name, part in journal.about.items() if name not in kept}
        raise


def _fail(execution: Execution, error: BaseException) -> None:
    """Ask whether to try again, and note which steps that repeats."""
    journal = execution.journal
    journal.about["failed"] = sorted(execution.culprits(error))
    journal.ask(f"{FAILED}{describe(error)[:MOST_REASON]}. Try it again?", ["again"])
    journal.save(WAITING)


def _call(function: Callable[..., Any], execution: Execution) -> Any:
    """Call the workflow from its begin."""
    about = execution.journal.about
    run, args = Run(execution), execution.restore("input", about)
    if "keywords" in about:
        function = functools.partial(function, **execution.restore("keywords", about))
    if inspect.iscoroutinefunction(function):
        return asyncio.run(_await(function, AsyncRun(run), args))
    with _ending(execution):
        return function(run, *args)


@contextlib.contextmanager
def _ending(execution: Execution) -> Iterator[None]:
    """Close an execution when the workflow ends. A workflow that has swallowed Stopped has not ended."""
    try:
        yield
    finally:
        execution.has_ended = not execution.is_stopped
        fire(execution.closed)
    if execution.is_stopped:
        raise Stopped


async def _await(function: Callable[..., Any], run: AsyncRun, args: list[Any]) -> Any:
    """Await the workflow. It is cancelled when the run is lost."""
    loop, task, execution = asyncio.get_running_loop(), asyncio.current_task(), run.sync._execution
    awaited = [task] if task else []
    current.set(run)

    def cancel(_: object) -> None:
        with contextlib.suppress(RuntimeError):  # the loop is closed
            loop.call_soon_threadsafe(lambda: [task.cancel() for task in awaited])

    execution.journal.claim.over.add_done_callback(cancel)
    try:
        with _ending(execution):
            return await function(run, *args)
    finally:
        awaited.clear()
        await run._drain()
