# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Calls the function of a workflow, and the cleanup steps of a cancelled run."""

from __future__ import annotations

import asyncio
import contextlib
import functools
import inspect
import math
from collections.abc import Callable, Iterator
from typing import Any

from ..._engine import commands, events, kinds
from ..._engine.journal import MAX_SHOWN
from ..._engine.labels import MAIN
from ..._tasks.calls import in_thread
from .._asyncio.branching import active_run, wrap_waiting_methods
from .._asyncio.loops import LoopRunner
from .._asyncio.plain_threads import wrap_threads
from .._concurrency.futures import fire
from .._concurrency.parking import run_of_caller
from .._concurrency.tasks import branch_of_caller
from .._driver import contract
from .._driver.execution import CLEANUP, Attempt, Execution, inside, previous, setting
from .._driver.steps import StepCall
from ..decorator import executing
from ..handle import run_client
from ..run import AsyncRun, Run, current
from ..stopped import Stopped


def invoke(function: Callable[..., Any], execution: Execution, runner: LoopRunner) -> Any:
    """Call a workflow from its beginning, and return its result."""
    wrap_waiting_methods()
    wrap_threads()
    about = execution.journal.about
    run, args = Run(execution), execution.restore("input", about)
    if "keywords" in about:
        function = functools.partial(function, **execution.restore("keywords", about))
    executing.add(run)
    try:
        with (
            setting(active_run, run),
            setting(run_of_caller, run.id),
            setting(previous, ""),
            setting(run_client, execution.journal.claim.hawser),
        ):
            if inspect.iscoroutinefunction(function):
                return runner(execution, lambda: _await(function, AsyncRun(run), args))
            return _call(function, run, args)
    finally:
        executing.remove(run)
        contract.note_return()


def _call(function: Callable[..., Any], run: Run, args: list[Any]) -> Any:
    with _ending(run._execution):
        with _unwinding(run._execution):
            result = function(run, *args)
            if not run._execution.threads.close_if_idle():
                _close_threads(run._execution)
            return _checked(run, result)
        with _cleanup_of(run) as steps:
            for step in steps:
                run._perform(step)
    return None


async def _await(function: Callable[..., Any], run: AsyncRun, args: list[Any]) -> Any:
    """Await an async workflow. Its task is cancelled if this process loses the run."""
    loop, task, execution = asyncio.get_running_loop(), asyncio.current_task(), run.sync._execution
    awaited = [task] if task else []
    current.set(run)

    def cancel(_: object) -> None:
        with contextlib.suppress(RuntimeError):  # the loop is closed
            loop.call_soon_threadsafe(lambda: [task.cancel() for task in awaited])

    execution.journal.claim.over.add_done_callback(cancel)
    try:
        with _ending(execution):
            with _unwinding(execution):
                result = await function(run, *args)
                if not execution.threads.close_if_idle():
                    await asyncio.wrap_future(in_thread(_close_threads, execution))
                return _checked(run.sync, result)
            with _cleanup_of(run.sync) as steps:
                for step in steps:
                    await run.sync._perform_async(step)
    finally:
        awaited.clear()
        await run.sync._scheduler().drain()
    return None


def _close_threads(execution: Execution) -> None:
    """Wait for the steps of the threads that a workflow has not joined before its return."""

    def has_unreached() -> bool:
        with execution.journal.changing:
            return bool(execution.replay.root.unreached()) and not execution.closed.done()

    execution.threads.close(has_unreached, execution.replay.shared.settings.grace)


def _checked(run: Run, result: Any) -> Any:
    """Return the result of a workflow, or raise Stopped if the run must not succeed yet.

    The run may have been cancelled meanwhile, or the replay may have left its record.
    """
    execution = run._execution
    if execution.journal.needs_cleanup or execution.ending.is_stopped:
        raise Stopped
    replay = execution.replay
    abandoned = execution.labels.branch(MAIN).abandoned
    if isinstance(ask := replay.feed(replay.root, events.Returned(abandoned)), commands.Ask):
        execution.ask_for_engine(ask)
        replay.feed(replay.root, events.Returned(abandoned, is_allowed=True))
    return result


@contextlib.contextmanager
def _unwinding(execution: Execution) -> Iterator[None]:
    """Suppress the exception that ends the replay of a cancelled run, so that its cleanup runs."""
    try:
        yield
    except BaseException as error:
        is_over = (
            execution.ending.is_stopped
            or execution.journal.claim.over.done()
            or isinstance(error, KeyboardInterrupt)
        )
        if is_over or not execution.journal.needs_cleanup:
            raise


@contextlib.contextmanager
def _cleanup_of(run: Run) -> Iterator[list[StepCall]]:
    """Yield a cancelled run's cleanup steps, the last registered first.

    Steps in the ``with`` block are recorded as nested under the key CLEANUP, separately from the
    workflow's own steps.
    """
    execution = run._execution
    replay = execution.replay
    if unreached := replay.root.unreached():
        keys = ", ".join(map(repr, unreached[:MAX_SHOWN]))
        question = (
            f"The program has changed: it has not come to {keys}, "
            "so the cleanup may be incomplete. Continue?"
        )
        execution.decide(kinds.CHANGED, question, ["continue"])
        replay.feed(replay.root, events.Excused(unreached))
    scope = Attempt(execution, CLEANUP, 0, math.inf, branch_of_caller())
    with setting(inside, scope), setting(previous, ""):
        yield list(reversed(run._cleanup.values()))


@contextlib.contextmanager
def _ending(execution: Execution) -> Iterator[None]:
    """Mark the execution as ended after the block. Re-raise Stopped if the workflow caught it."""
    execution.branch = branch_of_caller()
    contract.note_resume()
    try:
        yield
    except Stopped as stop:
        execution.labels.note_error(MAIN, stop)
        raise
    finally:
        execution.labels.warn_of_timeouts(MAIN)
        execution.ending.has_ended = not execution.ending.is_stopped
        execution.ending.has_exited = True
        fire(execution.closed)
    if execution.ending.is_stopped:
        raise Stopped
