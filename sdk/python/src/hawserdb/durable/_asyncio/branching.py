# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Wraps the functions of the standard library that start tasks and threads, so that a run knows its branches.

Outside of runs the wrappers only call the original functions.
"""

from __future__ import annotations

import asyncio
import concurrent.futures
import contextlib
import contextvars
import functools
import inspect
import queue
import sys
import threading
import types
from collections.abc import Awaitable, Callable, Iterable, Iterator
from typing import Any, NamedTuple, Protocol

from ..._engine.labels import MAIN
from .._concurrency.tasks import branch_of_caller
from .._driver.branch_labels import BranchLabels, task_or_thread
from .._driver.execution import Attempt, Execution, inside, setting


class ActiveRun(Protocol):
    """The part of ``Run`` that this module uses."""

    @property
    def _own_execution(self) -> Execution: ...


active_run: contextvars.ContextVar[ActiveRun | None] = contextvars.ContextVar(
    "hawserdb active run", default=None
)
"""The run that the caller belongs to."""
_submitted_by: contextvars.ContextVar[contextvars.Context | None] = contextvars.ContextVar(
    "hawserdb submitter", default=None
)

_TASK_STARTERS = (
    "create_task",
    "ensure_future",
    "_ensure_future",
)  # functions of asyncio.tasks, like the next ones
_UNORDERED = (
    "as_completed",
    "__init__",
    "wait",
    "<setcomp>",
)  # they start tasks in the order of a set
_DRIVER_TASKS = (
    "Step.work",
    "AsyncStep._await_call",
)  # each step has these tasks, which are not branches

_original_as_completed: Callable[..., Any] = asyncio.as_completed
_original_futures_as_completed: Callable[..., Any] = concurrent.futures.as_completed


class _Parent(NamedTuple):
    """A branch that starts another branch."""

    labels: BranchLabels
    label: str


def context_of_run() -> contextvars.Context | None:
    """Return a context that has the caller's run, or None outside a run."""
    return contextvars.copy_context() if active_run.get() else _submitted_by.get()


def install(function: Callable[..., Any]) -> None:
    """Install the wrappers for a workflow or a step. Its module may have imported ``as_completed`` before that was wrapped."""
    _wrap_standard_library()
    names = getattr(inspect.unwrap(function), "__globals__", {})
    if names.get("as_completed") is _original_as_completed:
        names["as_completed"] = _as_completed
    elif names.get("as_completed") is _original_futures_as_completed:
        names["as_completed"] = _futures_as_completed


@functools.cache
def _wrap_standard_library() -> None:
    _wrap_submit()
    wrap_create_task(asyncio.BaseEventLoop)
    asyncio.as_completed = asyncio.tasks.as_completed = _as_completed
    concurrent.futures.as_completed = _futures_as_completed
    _wrap_queue()


def _scope_in(context: contextvars.Context | None) -> Attempt | Execution | None:
    """Return the attempt or the execution to which the caller belongs, unless that has ended."""
    run = context.get(active_run) if context else None
    if not (context and run) or run._own_execution.closed.done():
        return None
    execution, attempt = run._own_execution, context.get(inside)
    if attempt and attempt.execution is execution and attempt not in execution.attempts:
        return None  # a task that has outlived its step
    return attempt if attempt and attempt.execution is execution else execution


def _parent_in(context: contextvars.Context | None) -> _Parent | None:
    """Return the caller's branch, unless that has no position or belongs to no running scope."""
    scope = _scope_in(context)
    if (
        not scope
        or scope.branch is None
        or (scope.labels.unordered and task_or_thread() in scope.labels.unordered)
    ):
        return None
    label = (
        MAIN if branch_of_caller() == scope.branch else scope.labels.by_caller.get(task_or_thread())
    )
    return None if label is None else _Parent(scope.labels, label)


@functools.cache
def wrap_create_task(loop_class: Any) -> None:
    """Make the loops of a class label the tasks of runs. The tasks of a class that cannot be changed stay unnumbered."""
    create_task: Callable[..., Any] = loop_class.create_task

    @functools.wraps(create_task)
    def create_task_in_run(loop: Any, coro: Any, *args: Any, **kwargs: Any) -> Any:
        parent = (
            None
            if getattr(coro, "__qualname__", "") in _DRIVER_TASKS
            else _parent_in(context_of_run())
        )
        if not parent:
            return create_task(loop, coro, *args, **kwargs)
        starter = _asyncio_function_in(sys._getframe(1))
        is_ordered = starter not in _UNORDERED
        # From Python 3.12 on, wait_for starts no task, and a run must survive that upgrade.
        has_own_label = is_ordered and starter != "wait_for"
        label = (
            parent.labels.begin(parent.label, getattr(coro, "__name__", ""))
            if has_own_label
            else parent.label
        )
        if loop_class is asyncio.BaseEventLoop:
            task = create_task(loop, coro, *args, **kwargs)
        else:
            with _without_position(
                parent.labels
            ):  # the method may call that of another class, which must not label the task again
                task = create_task(loop, coro, *args, **kwargs)
        if not is_ordered:
            return task
        parent.labels.by_caller[task] = label
        if label != parent.label:
            task.add_done_callback(lambda _: parent.labels.end(label))
        return task

    with contextlib.suppress(TypeError):
        loop_class.create_task = create_task_in_run


def _asyncio_function_in(frame: types.FrameType | None) -> str:
    """Return the name of the function of ``asyncio.tasks`` that starts a task, or an empty string."""
    while frame and frame.f_globals.get("__name__") == "asyncio.tasks":
        if frame.f_code.co_name not in _TASK_STARTERS:
            return frame.f_code.co_name
        frame = frame.f_back
    return ""


@functools.wraps(_original_as_completed)
def _as_completed(fs: Any, *args: Any, **kwargs: Any) -> Any:
    has_order = isinstance(fs, Iterable) and not (
        isinstance(fs, set | frozenset) or asyncio.isfuture(fs)
    )
    if has_order and context_of_run():
        fs = map(
            _start, dict.fromkeys(fs)
        )  # asyncio would start the coroutines in the order of their addresses
    return _original_as_completed(fs, *args, **kwargs)


def _start(awaitable: Awaitable[Any]) -> asyncio.Future[Any]:
    """Start an item of ``as_completed``. Because of this frame, the task does not count as started by asyncio."""
    return asyncio.ensure_future(awaitable)


@contextlib.contextmanager
def _without_position(labels: BranchLabels) -> Iterator[None]:
    """Make the caller a new unnumbered branch for the duration of a block."""
    caller = task_or_thread()
    before, labels.unordered[caller] = labels.unordered.get(caller), labels.new_unnumbered()
    try:
        yield
    finally:
        if before and caller in labels.unordered:
            labels.unordered[caller] = before
        else:
            labels.unordered.pop(caller, None)


@functools.wraps(_original_futures_as_completed)
def _futures_as_completed(*args: Any, **kwargs: Any) -> Any:
    futures, scope = _original_futures_as_completed(*args, **kwargs), _scope_in(context_of_run())
    return _each_without_position(futures, scope.labels) if scope else futures


def _each_without_position(futures: Iterator[Any], labels: BranchLabels) -> Iterator[Any]:
    """Make each iteration of the caller's loop an unnumbered branch, because threads end in another order in a replay."""
    for future in futures:
        with _without_position(labels):
            yield future


def _wrap_queue() -> None:
    """Make a call in a thread pool a new unnumbered branch with each item from a queue. A replay may give it other items."""
    get: Callable[..., Any] = queue.Queue.get

    @functools.wraps(get)
    def get_in_run(self: Any, *args: Any, **kwargs: Any) -> Any:
        item = get(self, *args, **kwargs)
        scope = (
            None if isinstance(self, queue.LifoQueue) else _scope_in(context_of_run())
        )  # urllib3 keeps connections in those
        if scope and (thread := threading.current_thread()) in scope.labels.by_caller:
            scope.labels.unordered[thread] = scope.labels.new_unnumbered()
        return item

    queue.Queue.get = get_in_run  # type: ignore[method-assign]


def _wrap_submit() -> None:
    """Make ``ThreadPoolExecutor.submit`` pass on the caller's run, and label the call.

    Threads inherit no context, so a step in ``pool.map`` would be an ordinary call, and each replay would repeat it.
    """
    submit: Callable[..., Any] = concurrent.futures.ThreadPoolExecutor.submit

    @functools.wraps(submit)
    def submit_in_run(pool: Any, function: Callable[..., Any], /, *args: Any, **kwargs: Any) -> Any:
        context = context_of_run()
        if not context or _has_own_interpreters(pool):
            return submit(pool, function, *args, **kwargs)
        parent = _parent_in(context)
        label = parent.labels.begin(parent.label, _name_of_call(function, args)) if parent else ""

        def call_in_run() -> Any:
            thread = threading.current_thread()
            labels: Any = parent.labels.by_caller if parent else {}
            labels[thread] = label
            try:
                with setting(_submitted_by, context):
                    return function(*args, **kwargs)
            finally:
                labels.pop(thread, None)
                if parent:
                    parent.labels.unordered.pop(thread, None)

        future = submit(pool, call_in_run)
        if parent:
            future.add_done_callback(lambda _: parent.labels.end(label))
        return future

    concurrent.futures.ThreadPoolExecutor.submit = submit_in_run  # type: ignore[method-assign]


def _has_own_interpreters(pool: object) -> bool:
    """Report whether a pool pickles its calls for other interpreters, which know no run."""
    module = sys.modules.get("concurrent.futures.interpreter")
    return isinstance(pool, getattr(module, "InterpreterPoolExecutor", ()))


def _name_of_call(function: Any, args: tuple[Any, ...]) -> str:
    """Return the name of a submitted function. ``asyncio.to_thread`` submits it as an argument of ``Context.run``."""
    if isinstance(function, functools.partial):
        return _name_of_call(function.func, (*function.args, *args))
    if args and isinstance(getattr(function, "__self__", None), contextvars.Context):
        return _name_of_call(args[0], args[1:])
    return str(getattr(function, "__name__", ""))
