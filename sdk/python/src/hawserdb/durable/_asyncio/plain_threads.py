# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Finds the run of a step that is called on a thread without the context of a run.

A thread works for the run that has started it. Several runs may share such a thread, so it works
for another run while it handles an item that this run has put into a ``queue.Queue``. A call in a
pool works for the code that has submitted it, and its future's callback for the code that has
added the callback.

Only steps and transactions use this link. Libraries start threads too, and those must not
count as branches of a run.
"""

from __future__ import annotations

import collections
import concurrent.futures
import contextlib
import contextvars
import functools
import multiprocessing.pool
import os
import queue
import threading
from collections.abc import Callable, Iterator
from typing import Any, NamedTuple, cast

from ..._base.errors import Invalid
from ..._store.step import Scope, current_scope, in_scope
from .._driver.execution import Attempt, Execution, attempt_for_thread, inside, setting
from ..stopped import Stopped
from .branching import active_run, context_of_run, has_own_interpreters

_SENDERS = "_hawser_senders"  # the attribute of a queue with the sender of each of its items
_IS_OF_RUN = "_hawser_is_of_run"  # the attribute of a future whose call a run has submitted
_POOL_METHODS = (
    "apply_async",
    "map",
    "map_async",
    "starmap",
    "starmap_async",
    "imap",
    "imap_unordered",
)


class _Origin(NamedTuple):
    """The code for which a thread works."""

    starter: contextvars.Context
    sender: contextvars.Context | None = None  # the workflow that has put the thread's last item
    takes_items: bool = False

    @property
    def context(self) -> contextvars.Context:
        """The context in which ``active_run`` is the thread's run."""
        return self.sender or self.starter


_origin: contextvars.ContextVar[_Origin | None] = contextvars.ContextVar(
    "hawserdb thread origin", default=None
)
_is_submitting = contextvars.ContextVar("hawserdb submitting", default=False)
_patching: dict[int, threading.Lock] = {}  # by process id, because a fork may inherit a held lock


class _ThreadScope(Scope):
    """The scope of a durable step's transactions, on a thread that works for that step.

    The thread leaves the scope when the attempt ends, or when it takes an item from a queue,
    because the item may be another caller's payment.
    """

    def __init__(self, outer: Scope, attempt: Attempt) -> None:
        super().__init__(outer.step, outer.effect)
        self.occurrences = outer.occurrences
        self.outer: Scope = outer.outer if isinstance(outer, _ThreadScope) else outer
        self._attempt = attempt
        self.takes_items = False

    @property
    def is_open(self) -> bool:
        """Whether a call in this scope still belongs to the step."""
        is_running = self._attempt in self._attempt.execution.attempts
        return is_running and self.outer.is_open and not self.takes_items


def _scope_for(origin: _Origin | None, outer: Scope | None) -> Scope | None:
    """Return the scope for work that code in the scope ``outer`` passes to another thread."""
    attempt = _place_of(origin.context)[1] if origin else None
    return _ThreadScope(outer, attempt) if outer and attempt else None


@contextlib.contextmanager
def context_of_step(name: str) -> Iterator[contextvars.Context | None]:
    """Yield the context of the run that records the caller's step, or None.

    Raise Invalid if the thread has outlived an execution whose replay would repeat the step.
    """
    context, origin = context_of_run(), _origin.get()
    if context or not origin:
        yield context
        return
    execution, attempt = _place_of(origin.context)
    if execution.pid != os.getpid():
        yield origin.context  # the caller reports the fork
    elif attempt:
        yield None if attempt.has_returned else _unless_exited(origin, name)
    else:
        with execution.threads.step() as is_before_return:
            is_final = not is_before_return and not execution.ending.is_stopped
            yield None if is_final else _unless_exited(origin, name)


def _unless_exited(origin: _Origin, name: str) -> contextvars.Context | None:
    execution, _ = _place_of(origin.context)
    if not execution.ending.has_exited:
        return origin.context
    if origin.takes_items and not origin.sender:
        return None  # no workflow has sent this work
    raise Invalid(
        f"step {name!r} cannot be recorded, because its thread has outlived an execution of run "
        f"{execution.id!r}. Join the thread before the workflow waits. Start a thread that belongs "
        "to no run with contextvars.Context().run(thread.start)"
    )


def _place_of(context: contextvars.Context) -> tuple[Execution, Attempt | None]:
    """Return the execution of a run's context, and the attempt if the context is inside a step."""
    run, attempt = context[active_run], context.get(inside)
    assert run  # noqa: S101
    execution = run._own_execution
    return execution, attempt if attempt and attempt.execution is execution else None


def _origin_of_caller() -> _Origin | None:
    """Return the origin for work that the caller passes to another thread."""
    context = context_of_run()
    return _Origin(context) if context else _origin.get()


@contextlib.contextmanager
def _working_for(origin: _Origin | None) -> Iterator[None]:
    """Let the current thread work for ``origin`` in the block, inside the origin's step."""
    attempt = attempt_for_thread(origin.context) if origin else None
    with setting(_origin, origin), setting(inside, inside.get() or attempt):
        yield


def _bind(function: Callable[..., Any], origin: _Origin | None) -> Callable[..., Any]:
    outer = current_scope()

    def call_for_origin(*args: Any, **kwargs: Any) -> Any:
        with _working_for(origin), in_scope(_scope_for(origin, outer)):
            return function(*args, **kwargs)

    return call_for_origin


def wrap_threads() -> None:
    """Patch the ways to pass work to a thread. Only a process that executes runs needs that."""
    with _patching.setdefault(os.getpid(), threading.Lock()):
        _wrap_threads()


@functools.cache
def _wrap_threads() -> None:
    _wrap_start(threading.Thread)
    _wrap_submit(concurrent.futures.ThreadPoolExecutor)
    _wrap_callbacks(concurrent.futures.Future)
    for name in _POOL_METHODS:
        _wrap_pool_method(name)
    # gevent replaces the class with an immutable one, which stays unwrapped.
    with contextlib.suppress(TypeError, AttributeError):
        _wrap_queue(queue.Queue)


def _wrap_start(thread_class: Any) -> None:
    start = thread_class.start

    @functools.wraps(start)
    def start_in_run(thread: Any) -> Any:
        origin = None if _is_submitting.get() else _origin_of_caller()
        if not origin or thread.name.startswith("hawserdb") or thread.ident is not None:
            return start(thread)
        run, scope = thread.run, _scope_for(origin, current_scope())

        def run_for_origin() -> None:
            vars(thread).pop("run", None)  # breaks the reference cycle
            _origin.set(origin)
            inside.set(inside.get() or attempt_for_thread(origin.context))
            try:
                with in_scope(current_scope() or scope):  # the thread may have a context
                    run()
            except Stopped:
                # The workflow stops too. But other runs may need a thread that takes items.
                if (_origin.get() or origin).takes_items:
                    raise

        thread.run = run_for_origin
        execution, attempt = _place_of(origin.context)
        if not attempt and execution.pid == os.getpid():
            execution.threads.add(thread)
        return start(thread)

    thread_class.start = start_in_run


def _wrap_submit(pool_class: Any) -> None:
    """Keep an executor's threads out of the run that makes the executor start them."""
    submit = pool_class.submit

    @functools.wraps(submit)
    def submit_for_origin(pool: Any, function: Any, /, *args: Any, **kwargs: Any) -> Any:
        is_in_run, origin = context_of_run() is not None, _origin.get()
        if not (is_in_run or origin):
            return submit(pool, function, *args, **kwargs)
        if not is_in_run and not has_own_interpreters(pool):
            function = _bind(function, origin)
        with setting(_is_submitting, True):
            future = submit(pool, function, *args, **kwargs)
        setattr(future, _IS_OF_RUN, True)
        return future

    pool_class.submit = submit_for_origin


def _wrap_callbacks(future_class: Any) -> None:
    """Pass the run to the callbacks of an executor's future, which run after its call has ended."""
    add = future_class.add_done_callback

    @functools.wraps(add)
    def add_for_origin(future: Any, fn: Callable[[Any], object]) -> Any:
        origin = _origin_of_caller() if hasattr(future, _IS_OF_RUN) else None
        if not origin:
            return add(future, fn)

        def call_for_origin(done: Any) -> None:
            try:
                with _working_for(origin):
                    fn(done)
            except Stopped:
                if context_of_run():  # otherwise it would end the executor's thread
                    raise

        return add(future, call_for_origin)

    future_class.add_done_callback = add_for_origin


def _wrap_pool_method(name: str) -> None:
    method = getattr(multiprocessing.pool.ThreadPool, name)

    @functools.wraps(method)
    def call_for_origin(pool: Any, func: Any, *args: Any, **kwargs: Any) -> Any:
        bound = _bind(func, _origin_of_caller())

        def call(*args: Any, **kwargs: Any) -> Any:
            try:
                return bound(*args, **kwargs)
            except Stopped as stop:  # it would end the pool's thread, and never reach the caller
                raise RuntimeError("the run has stopped, and continues in a replay") from stop

        return method(pool, call, *args, **kwargs)

    setattr(multiprocessing.pool.ThreadPool, name, call_for_origin)


def _wrap_queue(queue_class: Any) -> None:
    """Wrap the two methods that a FIFO queue calls under its lock.

    An item that a step puts has no sender, because it may be a connection that returns to a pool.
    """
    put, get = queue_class._put, queue_class._get

    def senders_of(fifo: Any) -> collections.deque[contextvars.Context | None]:
        found = vars(fifo).setdefault(_SENDERS, collections.deque())
        senders = cast("collections.deque[contextvars.Context | None]", found)
        if len(senders) != fifo._qsize():  # the queue has items without a sender, or was cleared
            senders.clear()
            senders.extend([None] * fifo._qsize())
        return senders

    def put_with_sender(fifo: Any, item: object) -> None:
        origin = _origin_of_caller()
        sender = origin.context if origin and not _place_of(origin.context)[1] else None
        if sender or vars(fifo).get(_SENDERS):
            senders_of(fifo).append(sender)
        put(fifo, item)

    def get_with_sender(fifo: Any) -> Any:
        sender = senders_of(fifo).popleft() if vars(fifo).get(_SENDERS) else None
        if origin := _origin.get():
            _origin.set(_Origin(origin.starter, sender, takes_items=True))
            if sender and inside.get() is attempt_for_thread(origin.starter):
                inside.set(None)  # the item is the workflow's
            if isinstance(scope := current_scope(), _ThreadScope):
                scope.takes_items = True
        return get(fifo)

    queue_class._put, queue_class._get = put_with_sender, get_with_sender
