# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""What a workflow works with."""

from __future__ import annotations

import asyncio
import contextvars
import inspect
from collections.abc import Callable, Coroutine, Sequence
from typing import Any, TypeVar, cast

from .execution import TICK, Execution, Stopped
from .step import PAUSE, AsyncStep, Policy, Step

__all__ = ["AsyncRun", "Run", "Stopped"]

T = TypeVar("T")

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
        call: Callable[..., Any],
        *args: Any,
        once: bool = False,
        retries: int | None = None,
        pause: float = PAUSE,
        timeout: float | None = None,
    ) -> Any:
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
        step = Step(self._execution, key, call, args, Policy(once, retries, pause, timeout))
        try:
            if _complete(step.admit()):
                _complete(step.work())
        finally:
            step.leave()
        return step.outcome()

    def ask(self, question: str, *, choices: Sequence[Any] = ()) -> Any:
        """Return the answer of a person, now or in days: until then the run needs no process.

        The question is known by its text. A text that comes up again is a new question, which ends
        with ``#2``. People answer with ``python -m hawserdb.durable answer``, programs with
        :func:`durable.answer`.
        """
        question = str(question)
        replay, _ = self._execution.scope()
        with self._execution.lock:
            if not (replay.asked[question] and replay.is_in_old_part()):
                replay.asked[question] += 1
            count = replay.asked[question]
        return self._execution.ask(f"{question} #{count}" if count > 1 else question, choices)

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

    async def step(
        self,
        key: str,
        call: Callable[..., Any],
        *args: Any,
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

    async def ask(self, question: str, *, choices: Sequence[Any] = ()) -> Any:
        """Return the answer of a person. See :meth:`durable.Run.ask`."""
        return self.sync.ask(question, choices=choices)

    async def _drain(self) -> None:
        """Wait until the steps that run are recorded. If another process has the run, cancel those that it will repeat."""
        execution = self.sync._execution
        while self._tasks:
            if execution.journal.claim.over.done() and not execution.is_hung:
                for task, step in self._tasks.items():
                    if not step.policy.once:
                        task.cancel()
            await asyncio.wait(self._tasks, timeout=TICK)
