# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Wraps the standard library's functions that start tasks and threads, to label them in runs.

A replay uses the labels to tell concurrent calls apart; see :mod:`.._driver.branch_labels`. Outside
of runs the wrappers only call the original functions.
"""

from __future__ import annotations

import asyncio
import concurrent.futures
import contextlib
import contextvars
import functools
import inspect
import os
import queue
import sys
import threading
import types
from collections.abc import Callable, Iterable, Iterator, KeysView, Sequence, Set
from typing import Any, NamedTuple, Protocol

from ..._engine.labels import MAIN
from ..._store.step import current_scope, in_scope
from .._concurrency.tasks import branch_of_caller
from .._driver import contract
from .._driver.branch_labels import BranchLabels, task_or_thread
from .._driver.execution import Attempt, Execution, attempt_for_thread, inside, setting
from .._driver.inputs import arguments_of, arguments_of_call
from . import timed_waits, timeouts
from .completions import SortedTasks, Sorter


class ActiveRun(Protocol):
    """The part of ``Run`` that this module uses."""

    @property
    def _own_execution(self) -> Execution: ...


active_run: contextvars.ContextVar[ActiveRun | None] = contextvars.ContextVar(
    "hawserdb active run", default=None
)
"""The durable run in which the current code executes, or None."""
_submitted_by: contextvars.ContextVar[contextvars.Context | None] = contextvars.ContextVar(
    "hawserdb submitter", default=None
)
"""On a thread of a pool, the context of the code that submitted the current call."""

# The functions of asyncio.tasks that start a single task for their caller.
_TASK_STARTERS = ("create_task", "ensure_future", "_ensure_future")
# The functions of asyncio.tasks that start tasks in the order of a set, which differs in a replay.
_UNORDERED = ("as_completed", "__init__", "wait", "<setcomp>")
# The coroutines of the tasks that Hawser itself starts for each step. They get no labels, because
# the workflow did not start them.
_DRIVER_TASKS = ("Step.work", "AsyncStep._await_call")

_original_as_completed: Callable[..., Any] = asyncio.as_completed
_original_futures_as_completed: Callable[..., Any] = concurrent.futures.as_completed
_original_wait: Callable[..., Any] = concurrent.futures.wait
_patching: dict[int, threading.Lock] = {}  # by process id, because a fork may inherit a held lock


class _Parent(NamedTuple):
    """A task or thread that starts another: its label, and the set of labels it belongs to."""

    labels: BranchLabels
    label: str
    follows: str  # the key of the last outcome in its scope

    def begin(self, function: str, arguments: Sequence[object]) -> str:
        """Return the label for a new task or pool call of ``function``."""
        return self.labels.begin(self.label, function, self.follows, arguments)


def context_of_run() -> contextvars.Context | None:
    """Return a context in which ``active_run`` is the current run, or None outside of runs."""
    return contextvars.copy_context() if active_run.get() else _submitted_by.get()


def install(function: Callable[..., Any]) -> None:
    """Patch the standard library's task and thread starters. Called for each workflow and step.

    The module of ``function`` may already have imported the originals, so replace those names
    in the module too.
    """
    _wrap_standard_library()
    names = getattr(inspect.unwrap(function), "__globals__", {})
    if names.get("as_completed") is _original_as_completed:
        names["as_completed"] = _as_completed
    elif names.get("as_completed") is _original_futures_as_completed:
        names["as_completed"] = _futures_as_completed
    if names.get("wait") is _original_wait:
        names["wait"] = concurrent.futures.wait


@functools.cache
def _wrap_standard_library() -> None:
    _wrap_submit()
    wrap_create_task(asyncio.BaseEventLoop)
    asyncio.as_completed = asyncio.tasks.as_completed = _as_completed
    concurrent.futures.as_completed = _futures_as_completed
    concurrent.futures.wait = timeouts.wrap_wait(concurrent.futures.wait, _caller)


def wrap_waiting_methods() -> None:
    """Patch the methods with which threads wait. Only a process that executes runs needs that."""
    with _patching.setdefault(os.getpid(), threading.Lock()):
        _wrap_waiting_methods()


@functools.cache
def _wrap_waiting_methods() -> None:
    future: Any = concurrent.futures.Future
    event: Any = threading.Event
    thread: Any = threading.Thread
    fifo: Any = queue.Queue
    future.result = timeouts.wrap_getter(future.result, _caller)
    future.exception = timeouts.wrap_getter(future.exception, _caller)
    wrap = functools.partial(timed_waits.wrap_blocking, owner=scope_of_caller)
    thread.join = wrap(thread.join, lambda joined, _: not joined.is_alive())
    # gevent replaces these two classes with immutable ones, which stay unwrapped.
    with contextlib.suppress(TypeError):
        event.wait = wrap(event.wait, lambda _, is_set: is_set)
    with contextlib.suppress(TypeError):
        fifo.get = timed_waits.wrap_get(_with_new_labels(fifo.get), scope_of_caller)


def _scope_in(context: contextvars.Context | None) -> Attempt | Execution | None:
    """Return the step attempt that ``context`` belongs to or, outside of steps, the execution.

    Return None outside of runs, or if that attempt or execution has ended. After an open question
    has stopped the execution, the workflow may still start branches that ask their own questions.
    Those branches need labels too, so that execution counts until its function has exited.
    """
    run = context.get(active_run) if context else None
    if not (context and run):
        return None
    execution, attempt = run._own_execution, context.get(inside)
    # A forked process may have inherited the execution's locks while they were held.
    if execution.pid != os.getpid():
        return None
    may_ask = execution.ending.is_waiting and not execution.ending.has_exited
    if execution.closed.done() and not may_ask:
        return None
    if attempt and attempt.execution is execution and attempt not in execution.attempts:
        return None  # a task that has outlived its step
    return attempt if attempt and attempt.execution is execution else execution


def _caller() -> tuple[BranchLabels, str] | None:
    """Return the labels of the current scope and the caller's own label, or None outside of one."""
    scope = scope_of_caller()
    if not scope:
        return None
    return scope.labels, scope.labels.of_caller(is_side=branch_of_caller() != scope.branch)


def scope_of_caller() -> Attempt | Execution | None:
    """Return the step attempt or the execution in which the caller runs, if that has not ended."""
    scope = _scope_in(context_of_run())
    execution = scope.execution if isinstance(scope, Attempt) else scope
    return None if execution and execution.closed.done() else scope


def _parent_in(context: contextvars.Context | None) -> _Parent | None:
    """Return the current task or thread as the parent for a new task's or thread's label.

    Return None if it has no label that is stable across replays, or its workflow or step has ended.
    """
    scope = _scope_in(context)
    if not scope or scope.branch is None:
        return None
    labels = scope.labels
    if labels.unordered and task_or_thread() in labels.unordered:
        return None
    label = MAIN if branch_of_caller() == scope.branch else labels.by_caller.get(task_or_thread())
    if label is None:
        return None
    steps = scope.scope if isinstance(scope, Attempt) else scope.replay.root
    return _Parent(labels, label, steps.last_ended if steps else "")


@functools.cache
def wrap_create_task(loop_class: Any) -> None:
    """Wrap ``create_task`` of an event loop class, so that it labels the tasks of runs.

    If the class is immutable, as an extension type may be, it stays unwrapped, and its tasks get no
    labels that are stable across replays.
    """
    create_task: Callable[..., Any] = loop_class.create_task

    @functools.wraps(create_task)
    def create_task_in_run(loop: Any, coro: Any, *args: Any, **kwargs: Any) -> Any:
        is_driver_task = getattr(coro, "__qualname__", "") in _DRIVER_TASKS
        parent = None if is_driver_task else _parent_in(context_of_run())
        if not parent:
            return create_task(loop, coro, *args, **kwargs)
        starter = _asyncio_function_in(sys._getframe(1))
        is_ordered = starter not in _UNORDERED
        # wait_for starts a task only if it has no time to wait. That task shares its parent's
        # label, so that the timeout does not change the labels of a run.
        has_own_label = is_ordered and starter != "wait_for"
        label = parent.label
        if has_own_label:
            label = parent.begin(getattr(coro, "__name__", ""), arguments_of(coro))
        if loop_class is asyncio.BaseEventLoop:
            task = create_task(loop, coro, *args, **kwargs)
        else:
            # The method may call the wrapped method of a base class, which must add no label.
            with _without_position(parent.labels):
                task = create_task(loop, coro, *args, **kwargs)
        if not is_ordered:
            return task
        parent.labels.by_caller[task] = label
        if label != parent.label:
            # Task.exception() would suppress asyncio's log of an error that nothing retrieves.
            task.add_done_callback(
                lambda done: parent.labels.end(label, getattr(done, "_exception", None))
            )
        return task

    with contextlib.suppress(TypeError):
        loop_class.create_task = create_task_in_run


def _asyncio_function_in(frame: types.FrameType | None) -> str:
    """Return which function of ``asyncio.tasks`` is starting a task, or an empty string."""
    while frame and frame.f_globals.get("__name__") == "asyncio.tasks":
        if frame.f_code.co_name not in _TASK_STARTERS:
            return frame.f_code.co_name
        frame = frame.f_back
    return ""


@functools.wraps(_original_as_completed)
def _as_completed(fs: Any, *args: Any, **kwargs: Any) -> Any:
    scope = _scope_in(context_of_run())
    is_valid = isinstance(fs, Iterable) and not asyncio.isfuture(fs)
    if not (scope and is_valid and asyncio._get_running_loop()):
        return _original_as_completed(fs, *args, **kwargs)

    has_order = _has_order(fs)
    # Start the coroutines in the given order. asyncio would use the order of a set.
    with contextlib.nullcontext() if has_order else _without_position(scope.labels):
        tasks = [asyncio.ensure_future(each) for each in dict.fromkeys(fs)]
    sorter = _sorter_of(tasks, scope, has_order=has_order)
    return SortedTasks(
        tasks, sorter, lambda signals: _original_as_completed(signals, *args, **kwargs)
    )


def _sorter_of(futures: list[Any], scope: Attempt | Execution, *, has_order: bool) -> Sorter:
    """Return the Sorter for one call of ``as_completed``.

    The futures are named by the labels of their branches, or else by their positions in the input.
    A position counts for only one revision of the code. If only some futures had names, a replay
    would yield those first.
    """
    labels = scope.labels
    execution = scope.execution if isinstance(scope, Attempt) else scope
    steps = execution.scope_of(scope) if isinstance(scope, Attempt) else execution.replay.root
    parent = _parent_in(context_of_run())
    names: dict[Any, str] = {}
    if all(future in labels.by_caller for future in futures):
        names = {future: labels.by_caller[future] for future in futures}
    elif has_order and parent:
        call = labels.number(parent.label, f"(as_completed {steps.shared.revision.number})")
        names = {future: f"{call}.{position}" for position, future in enumerate(futures)}
    return Sorter(names, steps.completions, execution, labels, parent.label if parent else None)


def _has_order(futures: Iterable[Any]) -> bool:
    """Report whether the input of ``as_completed`` has the same order in every execution."""
    return isinstance(futures, KeysView) or not isinstance(futures, Set)


@contextlib.contextmanager
def _without_position(labels: BranchLabels) -> Iterator[None]:
    """In the block, give the current task or thread a new label that replays do not rely on."""
    caller = task_or_thread()
    before = labels.unordered.get(caller)
    labels.unordered[caller] = labels.new_unnumbered()
    try:
        yield
    finally:
        if before and caller in labels.unordered:
            labels.unordered[caller] = before
        else:
            labels.unordered.pop(caller, None)


@functools.wraps(_original_futures_as_completed)
def _futures_as_completed(fs: Any, timeout: float | None = None) -> Any:
    scope = _scope_in(context_of_run())
    if not scope:
        return _original_futures_as_completed(fs, timeout)
    return _sorted_futures(fs, timeout, scope)


def _sorted_futures(fs: Any, timeout: float | None, scope: Attempt | Execution) -> Iterator[Any]:
    """Yield futures, and give the consuming thread a new temporary label for each future.

    These labels are marked as unstable, because the order is unknown for futures without a name,
    after a deploy that renames them, and in old runs, which do not record it.
    """
    futures = [*dict.fromkeys(fs)]
    sorter = _sorter_of(futures, scope, has_order=_has_order(fs))
    finished = _original_futures_as_completed(futures, timeout)
    pending = set(futures)
    del fs, futures  # like the original, keep no yielded future alive
    try:
        for each in finished:
            for future in sorter.release(each):
                pending.remove(future)
                with _without_position(scope.labels):
                    yield future
    except TimeoutError:
        timeouts.note_wait(_caller, pending, has_timed_out=True)
        raise


def _with_new_labels(get: Callable[..., Any]) -> Callable[..., Any]:
    """Wrap ``Queue.get``, so that a pool's thread gets a new temporary label with each item.

    The thread's own label cannot identify the steps that it calls for an item, because a replay may
    hand the item to another thread.
    """

    @functools.wraps(get)
    def get_in_run(self: Any, block: bool = True, timeout: float | None = None) -> Any:
        item = get(self, block, timeout)
        # urllib3 pools its connections in a LifoQueue, and a connection is no item of work.
        scope = None if isinstance(self, queue.LifoQueue) else _scope_in(context_of_run())
        if scope:
            thread = threading.current_thread()
            if thread in scope.labels.by_caller:
                scope.labels.unordered[thread] = scope.labels.new_unnumbered()
        return item

    return get_in_run


def _wrap_submit() -> None:
    """Make ``ThreadPoolExecutor.submit`` pass the current run to the thread, and label the call.

    Threads inherit no context. Without the wrapper, a step in ``pool.map`` would be an ordinary
    call, and each replay would repeat it.
    """
    submit: Callable[..., Any] = concurrent.futures.ThreadPoolExecutor.submit

    @functools.wraps(submit)
    def submit_in_run(pool: Any, function: Callable[..., Any], /, *args: Any, **kwargs: Any) -> Any:
        context = context_of_run()
        if not context or has_own_interpreters(pool):
            return submit(pool, function, *args, **kwargs)
        parent, scope, attempt = _parent_in(context), current_scope(), attempt_for_thread(context)
        label = parent.begin(*_unwrap_call(function, (*args, kwargs))) if parent else ""

        def call_in_run() -> Any:
            thread = threading.current_thread()
            labels: Any = parent.labels.by_caller if parent else {}
            labels[thread] = label
            try:
                with setting(_submitted_by, context), setting(inside, attempt), in_scope(scope):
                    contract.note_resume()
                    return function(*args, **kwargs)
            except BaseException as error:
                if parent:
                    parent.labels.note_error(label, error)
                raise
            finally:
                labels.pop(thread, None)
                if parent:
                    parent.labels.unordered.pop(thread, None)
                    # The future wakes its waiters before it calls its callbacks.
                    parent.labels.end(label)

        future = submit(pool, call_in_run)
        if parent:
            parent.labels.by_caller[future] = label
            timeouts.watch(future)
            future.add_done_callback(lambda _: parent.labels.end(label))
        return future

    concurrent.futures.ThreadPoolExecutor.submit = submit_in_run  # type: ignore[method-assign]


def has_own_interpreters(pool: object) -> bool:
    """Report whether a pool pickles its calls for other interpreters, which know no run."""
    module = sys.modules.get("concurrent.futures.interpreter")
    return isinstance(pool, getattr(module, "InterpreterPoolExecutor", ()))


def _unwrap_call(function: Any, args: tuple[Any, ...]) -> tuple[str, Sequence[object]]:
    """Return the name and the arguments of a function that is submitted to a pool.

    ``asyncio.to_thread`` submits ``Context.run``, with the real function as its first argument.
    """
    if isinstance(function, functools.partial):
        return _unwrap_call(function.func, (*function.args, *args, function.keywords))
    if args and isinstance(getattr(function, "__self__", None), contextvars.Context):
        return _unwrap_call(args[0], args[1:])
    return str(getattr(function, "__name__", "")), arguments_of_call(function, args)
