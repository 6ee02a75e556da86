# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""What a workflow works with."""

from __future__ import annotations

import asyncio
import contextvars
import datetime
import inspect
import math
from collections.abc import Awaitable, Callable, Coroutine, Sequence
from typing import TYPE_CHECKING, Any, TypeVar, cast, overload

from ..errors import Invalid
from .execution import TICK, Execution, Stopped
from .step import PAUSE, AsyncStep, Policy, Step

if TYPE_CHECKING:
    from typing_extensions import TypeVarTuple, Unpack  # type checkers bring it along

    Ts = TypeVarTuple("Ts")

__all__ = ["AsyncRun", "Run", "Stopped"]

T = TypeVar("T")
When = float | datetime.timedelta | datetime.datetime
MOST_SECONDS = 1e9  # a larger number is probably a time since 1970
LAST_DAY = datetime.datetime(9999, 1, 1, tzinfo=datetime.timezone.utc).timestamp()

current: contextvars.ContextVar[AsyncRun | None] = contextvars.ContextVar("hawserdb run", default=None)
"""The run of the coroutine workflow in which the caller is, for adapters that are made before their run."""


class Run:
    """One run of a workflow. Its steps may run on several threads."""

    def __init__(self, execution: Execution) -> None:
        self.id = execution.id
        """The id with which it was started."""
        self._execution = execution

    def step(
        self,
        key: str,
        call: Callable[[Unpack[Ts]], T],
        *args: Unpack[Ts],
        once: bool = False,
        retries: int | None = None,
        pause: float = PAUSE,
        timeout: float | None = None,
    ) -> T:
        """Return what a call returns, or raise its error. Once that outcome is recorded, the call is not made again.

        ``key`` names the step within the run, such as ``f"search {topic}"``. A key that comes up
        again with the same arguments is a new step: ``"status"``, ``"status #2"``. Most values come
        back with their types; a tuple comes back as a list.

        After a broken connection, a timeout or an HTTP status such as 503 the call is repeated up
        to 5 times. With ``retries`` it is repeated that often after any error. The first pause has
        ``pause`` seconds, and each further one twice as many, up to a minute.

        After ``timeout`` seconds an attempt fails with TimeoutError. A coroutine is cancelled then.
        Any other function with a timeout runs on a thread of its own, which is left behind. A step
        without a timeout asks a person after an hour, unless the timeout is ``math.inf``.

        If the process dies during the call, it is made again. With ``once`` the call is never
        repeated without a person's answer: after a death or a timeout the run asks what happened.
        """
        if inspect.iscoroutinefunction(call):
            raise TypeError(f"the function of step {key!r} is a coroutine function; make the workflow one too")
        return cast("T", self._step(key, call, args, Policy(once, retries, pause, timeout)))

    def _step(self, key: str, call: Callable[..., Any], args: Sequence[Any], policy: Policy) -> Any:
        step = Step(self._execution, key, call, args, policy)
        try:
            if _complete(step.admit()):
                _complete(step.work())
        finally:
            step.leave()
        return step.outcome()

    def sleep(self, until: When, *, key: str = "") -> None:
        """Wait for some seconds or a ``timedelta``, or until a ``datetime``. A run that sleeps for long needs no process.

        The end is recorded when the sleep first comes up. Sleeps are steps that are known by their
        order; give those of parallel branches a ``key``.
        """
        self._step(*self._sleep(until, key))

    def _sleep(self, until: When, key: str) -> tuple[str, Callable[[], None], Sequence[Any], Policy]:
        """Return the step of a sleep."""
        policy = Policy(due=self._time_of(until))
        replay, _ = self._execution.scope()
        with self._execution.lock:
            replay.sleeps += not key
            return f"(sleep {key or replay.sleeps})", lambda: None, (), policy

    def _time_of(self, when: When) -> float:
        """Return a time, or the end of a duration, in seconds since 1970."""
        if isinstance(when, datetime.datetime):
            return min(when.timestamp(), LAST_DAY)
        seconds = when.total_seconds() if isinstance(when, datetime.timedelta) else when
        if not (isinstance(seconds, (int, float)) and -math.inf < seconds < MOST_SECONDS):
            raise Invalid(f"a wait takes seconds from now (up to 30 years), a timedelta or a datetime, not {when!r}")
        return self._execution.clock() + seconds

    def ask(self, question: str, *, choices: Sequence[Any] = (), timeout: When | None = None, default: Any = None) -> Any:
        """Return the answer of a person, now or in days: until then the run needs no process.

        The question is known by its text. A text that comes up again is a new question, which ends
        with ``#2``. People answer with ``python -m hawserdb.durable answer``, programs with
        :func:`durable.answer`.

        Without an answer after ``timeout``, which is given as for :meth:`durable.Run.sleep`, the
        answer is ``default``. The time counts from when the question first came up.
        """
        question, due = str(question), math.inf if timeout is None or timeout == math.inf else self._time_of(timeout)
        replay, _ = self._execution.scope()
        with self._execution.lock:
            if not (replay.asked[question] and replay.is_in_old_part()):
                replay.asked[question] += 1
            count = replay.asked[question]
        return self._execution.ask(f"{question} #{count}" if count > 1 else question, choices, due=due, default=default)

    def _allows(self, question: str) -> bool:
        """Report whether a person allows the call of a tool. The question names the call, so a repeat gets the same answer."""
        return bool(self._execution.ask(question, ["yes", "no"]) == "yes")

    def _is_in_old_part(self) -> bool:
        """Report whether steps of commit bc06c10a are still to come. Until then adapters record only what that commit did."""
        return self._execution.scope()[0].is_in_old_part()


def _complete(coroutine: Coroutine[Any, Any, T]) -> T:
    """Return the result of a coroutine that never suspends."""
    try:
        coroutine.send(None)
    except StopIteration as end:
        return cast("T", end.value)
    raise AssertionError("a blocking step has suspended")


class AsyncRun:
    """A :class:`durable.Run` for workflows that are coroutines. Steps run beside each other."""

    def __init__(self, sync: Run) -> None:
        self.sync = sync
        self.id = sync.id
        """The id with which it was started."""
        self._tasks: dict[asyncio.Task[None], Step] = {}

    @overload
    async def step(
        self,
        key: str,
        call: Callable[[Unpack[Ts]], Awaitable[T]],
        *args: Unpack[Ts],
        once: bool = False,
        retries: int | None = None,
        pause: float = PAUSE,
        timeout: float | None = None,
    ) -> T: ...
    @overload
    async def step(
        self,
        key: str,
        call: Callable[[Unpack[Ts]], T],
        *args: Unpack[Ts],
        once: bool = False,
        retries: int | None = None,
        pause: float = PAUSE,
        timeout: float | None = None,
    ) -> T: ...
    async def step(
        self,
        key: str,
        call: Callable[[Unpack[Ts]], Any],
        *args: Unpack[Ts],
        once: bool = False,
        retries: int | None = None,
        pause: float = PAUSE,
        timeout: float | None = None,
    ) -> Any:
        """Return what a call returns. See :meth:`durable.Run.step`; a function that is no coroutine runs on a thread."""
        return await self._step(key, call, args, Policy(once, retries, pause, timeout))

    async def _step(self, key: str, call: Callable[..., Any], args: Sequence[Any], policy: Policy) -> Any:
        step = AsyncStep(self.sync._execution, key, call, args, policy)
        task = None
        try:
            if await step.admit():
                task = asyncio.ensure_future(step.work())
        finally:
            if not task:
                step.leave()
        if task:
            self._tasks[task] = step
            task.add_done_callback(self._forget)
            await asyncio.shield(task)  # the outcome is recorded even if the caller is cancelled
        return step.outcome()

    def _forget(self, task: asyncio.Task[None]) -> None:
        self._tasks.pop(task).leave()
        task.cancelled() or task.exception()  # the workflow may not look any more

    async def sleep(self, until: When, *, key: str = "") -> None:
        """Wait for a time, while other steps go on. See :meth:`durable.Run.sleep`."""
        await self._step(*self.sync._sleep(until, key))

    async def ask(self, question: str, *, choices: Sequence[Any] = (), timeout: When | None = None, default: Any = None) -> Any:
        """Return the answer of a person. See :meth:`durable.Run.ask`."""
        return self.sync.ask(question, choices=choices, timeout=timeout, default=default)

    async def _drain(self) -> None:
        """Wait until the steps that run are recorded. If another process has the run, cancel those that it will repeat."""
        execution = self.sync._execution
        while self._tasks:
            if execution.journal.claim.over.done() and not execution.is_hung:
                for task, step in self._tasks.items():
                    if not step.policy.once:
                        task.cancel()
            await asyncio.wait(self._tasks, timeout=TICK)
