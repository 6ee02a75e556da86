# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Retries, timeouts, circuit breakers and limits for calls to models, tools and services.

A call is a generator that yields the futures that it waits for, so that threads and asyncio share
one implementation.
"""

from __future__ import annotations

import asyncio
import concurrent.futures
import contextlib
import contextvars
import functools
import inspect
import math
import threading
import time
from collections.abc import Callable, Collection, Generator
from typing import Any, TypeVar, cast

from .._base.errors import CallFailed, Done, Invalid, NotDone
from .._base.jitter import with_jitter
from .._base.transient import BUSY, NOT_EXECUTED, causes, field, retry_after, status_of, verdict
from . import hang as _hang

T = TypeVar("T")
F = TypeVar("F", bound=Callable[..., Any])
Future = concurrent.futures.Future[Any] | asyncio.Future[Any]
Work = Generator[tuple[Collection[Future], float], None, T]
"""A generator that yields futures and a timeout.

It is resumed when a future is done or the timeout expires.
"""

# Consecutive failures that open the breaker, and the seconds for which it stays open.
FAILURES, OPEN_FOR = 5, 3.0
MAX_BACKOFF_FACTOR = 3  # the backoff grows to this multiple of the first pause
MAX_RETRY_AFTER = 60.0  # longest Retry-After that is honored, in seconds
MAX_ABANDONED = 256  # threads of abandoned attempts that have not returned
POLL_INTERVAL = 0.02  # seconds between two checks for a free slot
BUGS = (
    TypeError,
    NameError,
    AttributeError,
    ImportError,
    AssertionError,
    NotImplementedError,
    RecursionError,
)


class CallPolicy:
    """A decorator that adds retries, a circuit breaker, a timeout and limits to functions.

    Use one policy for the plain or async functions that call one target.

    >>> @CallPolicy("model", idempotent=True)
    ... def ask(question):
    ...     return "a rope"
    >>> ask("What is a hawser?")
    'a rope'

    If the target keeps failing, a decorated function raises :class:`CallFailed`, after which
    :meth:`Hawser.run` repeats the step. Permanent errors are raised unchanged: :class:`NotDone`, a
    status such as 401, a bug such as a ``TypeError``, and an error whose attribute ``transient`` is
    False.

    Args:
        target: The name of the called service.
        idempotent: Whether a failed call may be repeated. Other calls are repeated only if the
            target reports that nothing happened (408, 425, 429).
        attempts: The maximum number of attempts per call.
        pause: The approximate seconds before the first retry. The longest pause is three times as
            long.
        timeout: The seconds after which an attempt fails. A coroutine is then cancelled, and a
            plain function is abandoned on its thread. With None, a plain function runs on the
            caller's thread.
        concurrent: The maximum number of attempts at a time. Further attempts wait.
        per_second: The maximum number of attempts that start per second. Further attempts wait.

    Raises:
        TypeError: ``target`` is not a name, as in ``@CallPolicy`` without arguments.
        Invalid: An option is out of range.
    """

    def __init__(
        self,
        target: str,
        *,
        idempotent: bool = False,
        attempts: int = 5,
        pause: float = 1,
        timeout: float | None = 30,
        concurrent: int = 64,
        per_second: float | None = None,
    ) -> None:
        if not isinstance(target, str):
            raise TypeError('a call policy requires a target name: write @CallPolicy("model")')
        limits = {
            "attempts": attempts,
            "timeout": timeout,
            "concurrent": concurrent,
            "per_second": per_second,
        }
        for name, limit in limits.items():
            if limit is not None and not limit > 0:
                raise Invalid(f"{name} must be greater than 0, not {limit!r}")
        if not 0 <= pause < math.inf:
            raise Invalid(f"pause must be a non-negative number of seconds, not {pause!r}")
        self.target = target
        self._idempotent, self._attempts, self._pause, self._timeout = (
            idempotent,
            attempts,
            pause,
            timeout or math.inf,
        )
        self._concurrent, self._interval = concurrent, 1 / (per_second or math.inf)
        self._lock = threading.Lock()  # guards the fields below
        self._running = self._failures = 0
        self._next = self._open_until = -math.inf
        self._is_trying = False  # the single trial attempt of an open breaker is in flight
        self._abandoned: set[Future] = set()

    def __call__(self, function: F) -> F:
        """Return the function under this policy.

        All functions of one policy share its breaker and its limits.
        """
        if inspect.isgeneratorfunction(function) or inspect.isasyncgenfunction(function):
            raise TypeError(
                "a call policy cannot retry a generator; read the whole stream inside the function"
            )

        async def awaited(*args: Any, **kwargs: Any) -> Any:
            return await on_loop(
                self._work(
                    lambda end: self._once(
                        as_task(functools.partial(function, *args, **kwargs)), end
                    )
                )
            )

        def plain(*args: Any, **kwargs: Any) -> Any:
            return on_thread(
                self._work(
                    lambda end: self._once(
                        self._start(functools.partial(function, *args, **kwargs)), end
                    )
                )
            )

        return cast(
            "F",
            functools.wraps(function)(awaited if inspect.iscoroutinefunction(function) else plain),
        )

    def _work(self, attempt: Callable[[float], Work[T]]) -> Work[T]:
        """Make a call.

        If its attempts have a timeout, suspend hang detection for the calling step.
        """
        pulse = _hang.current.get()
        with pulse.waiting() if pulse and self._timeout < math.inf else contextlib.nullcontext():
            return (yield from self._repeat(attempt))

    def _repeat(self, attempt: Callable[[float], Work[T]]) -> Work[T]:
        """Run attempts until one succeeds or no retry is allowed.

        Each attempt receives its deadline.
        """
        attempts, last = 0, None
        while True:
            is_trial = yield from self._enter(attempts, last)
            attempts, is_healthy = attempts + 1, None
            try:
                result = yield from attempt(time.monotonic() + self._timeout)
                is_healthy = True
                return result
            except Exception as error:
                is_healthy, last = is_permanent(error), error
                if is_healthy:
                    raise
            finally:
                self._leave(is_trial, is_healthy)
            if attempts >= self._attempts or not self._may_repeat(last):
                raise self._failure(attempts, last) from last
            backoff = with_jitter(self._pause * min(attempts, MAX_BACKOFF_FACTOR), high=1.5)
            yield from _sleep(max(backoff, min(retry_after(last), MAX_RETRY_AFTER)))

    def _may_repeat(self, error: BaseException) -> bool:
        return self._idempotent or any(
            status_of(e) in NOT_EXECUTED or field(e, "transient") is True for e in causes(error)
        )

    def _failure(self, attempts: int, last: Exception | None, why: str = "") -> CallFailed:
        reasons = [f"{type(last).__name__}: {last}" if last else "", why]
        error = CallFailed(
            f"call to {self.target!r} (attempts: {attempts}): {'; '.join(filter(None, reasons))}"
        )
        error.attempts = attempts
        return error

    def _enter(self, attempts: int, last: Exception | None) -> Work[bool]:
        """Wait until the limits allow an attempt; report whether it tests an open breaker."""
        while True:
            with self._lock:
                now, is_open = time.monotonic(), self._failures >= FAILURES
                if is_open and (now < self._open_until or self._is_trying):
                    raise self._failure(attempts, last, "the circuit breaker is open") from last
                self._abandoned = {future for future in self._abandoned if not future.done()}
                if len(self._abandoned) >= MAX_ABANDONED:
                    raise self._failure(
                        attempts,
                        last,
                        "too many calls are hanging; set a timeout inside the function",
                    ) from last
                if self._running < self._concurrent and now >= self._next:
                    self._running, self._next = self._running + 1, now + self._interval
                    self._is_trying |= is_open
                    return is_open
                delay = self._next - now if now < self._next else POLL_INTERVAL
            yield (), delay

    def _leave(self, is_trial: bool, is_healthy: bool | None) -> None:
        """Release an attempt's slot, and update the breaker.

        ``is_healthy`` is None for a cancelled attempt.
        """
        with self._lock:
            self._running -= 1
            self._is_trying &= not is_trial
            if is_healthy is not None:
                self._failures = 0 if is_healthy else self._failures + 1
                self._open_until = time.monotonic() + OPEN_FOR

    def _start(self, function: Callable[[], Any]) -> Future:
        return in_thread(function, is_here=self._timeout == math.inf)

    def _once(self, future: Future, end: float) -> Work[Any]:
        try:
            while not future.done():
                yield [future], self._time_left(end)
            return result_of(future)
        finally:
            self._abandon(future)

    def _time_left(self, end: float) -> float:
        remaining = end - time.monotonic()
        if remaining <= 0:
            raise TimeoutError(f"no response within the policy's timeout of {self._timeout:g} s")
        return remaining

    def _abandon(self, future: Future) -> None:
        """Cancel an unfinished attempt.

        A thread cannot be cancelled, so it is counted as abandoned.
        """
        # The outcome is no longer needed.
        future.add_done_callback(lambda done: done.cancelled() or done.exception())
        if not future.cancel() and not future.done():
            with self._lock:
                self._abandoned.add(future)


class _BusyAnswer(Exception):
    """A response of requests or httpx that a function returned, and whose status is retryable."""

    def __init__(self, response: Any) -> None:
        super().__init__(f"HTTP {response.status_code}")
        self.response = response


def result_of(future: Future) -> Any:
    """Return the result of an attempt, or raise its error."""
    result = future.result()
    if inspect.isawaitable(result):
        getattr(result, "close", lambda: None)()
        raise TypeError(
            "the function returned an awaitable; "
            "define it with async def, and await the call inside it"
        )
    if field(result, "raise_for_status") and field(result, "status_code") in BUSY:
        raise _BusyAnswer(result)
    return result


def is_permanent(error: Exception) -> bool:
    """Report whether an error shows that the target is healthy and that a retry would fail too."""
    transient = verdict(error)
    is_bug = transient is None and isinstance(error, BUGS)
    return isinstance(error, (NotDone, Done)) or transient is False or is_bug


def _sleep(seconds: float) -> Work[None]:
    yield (), seconds


def in_thread(
    function: Callable[..., Any], *args: Any, is_here: bool = False
) -> concurrent.futures.Future[Any]:
    """Call a function on a daemon thread, or on the current thread if ``is_here`` is set."""
    future: concurrent.futures.Future[Any] = concurrent.futures.Future()
    future.set_running_or_notify_cancel()

    def run() -> None:
        try:
            future.set_result(function(*args))
        except BaseException as error:
            future.set_exception(error)

    if is_here:
        run()
    else:
        threading.Thread(
            target=contextvars.copy_context().run, args=(run,), name="hawserdb call", daemon=True
        ).start()
    return future


def as_task(function: Callable[[], Any]) -> Future:
    """Await a function's result in a new task."""

    async def run() -> Any:
        return await function()

    return asyncio.ensure_future(run())


def on_thread(work: Work[T]) -> T:
    """Run a Work generator to completion, blocking the current thread while it waits."""
    with contextlib.closing(work):
        while True:
            try:
                futures, seconds = next(work)
            except StopIteration as end:
                return cast("T", end.value)
            if futures:
                concurrent.futures.wait(
                    cast("Any", futures), min(seconds, 3600), concurrent.futures.FIRST_COMPLETED
                )
            else:
                time.sleep(seconds)


async def on_loop(work: Work[T]) -> T:
    """Run a Work generator to completion on the event loop."""
    with contextlib.closing(work):
        while True:
            try:
                futures, seconds = next(work)
            except StopIteration as end:
                return cast("T", end.value)
            if futures:
                awaited = [asyncio.wrap_future(future) for future in futures]
                await asyncio.wait(
                    awaited, timeout=min(seconds, 3600), return_when=asyncio.FIRST_COMPLETED
                )
            else:
                await asyncio.sleep(seconds)
