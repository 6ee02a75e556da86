# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The ``run`` object, through which a workflow performs steps, waits and starts child runs."""

from __future__ import annotations

import asyncio
import contextlib
import contextvars
import datetime
import inspect
import math
import os
import weakref
from collections.abc import Awaitable, Callable, Coroutine, Sequence
from typing import Any, Generic, ParamSpec, TypeVar, TypeVarTuple, cast, overload

from .._base.errors import Invalid
from .._client.aio import _throttle
from .._codec.values import printable
from .._engine import kinds
from .._engine.events import Asked, Waited
from .._engine.journal import is_answered, name_of_question
from .._engine.labels import UNNUMBERED
from .._engine.operation import AgentStep, Deadline, Kind
from .._engine.questions import text_in_step
from .._engine.scope import RECEIVE, SLEEP
from ._asyncio.async_steps import AsyncStep, StepScheduler
from ._asyncio.branching import active_run
from ._asyncio.shared_loop import timeout_around_caller
from ._concurrency.tasks import branch_of_caller
from ._driver import announce, contract, stream
from ._driver.callee import Callee
from ._driver.children import ChildCall, ChildStart, ChildWait
from ._driver.execution import Execution, previous, setting
from ._driver.policy import PAUSE, Policy
from ._driver.steps import Step, StepCall, flatten
from ._journal.journal import result_of
from .stopped import Stopped, Unwound

__all__ = ["AsyncChildRun", "AsyncRun", "ChildRun", "Run", "Stopped"]

P = ParamSpec("P")
T = TypeVar("T")
Ts = TypeVarTuple("Ts")
When = float | datetime.timedelta | datetime.datetime
MAX_DURATION = 1e9  # seconds
LAST_DAY = datetime.datetime(9999, 1, 1, tzinfo=datetime.UTC).timestamp()

current: contextvars.ContextVar[AsyncRun | None] = contextvars.ContextVar(
    "hawserdb run", default=None
)
"""The run of the async workflow that is executing in the current context.

Adapters for AI agent frameworks that were created before the run began find the run here.
"""


class Run:
    """One run of a workflow, which the workflow gets as its first argument.

    Its steps may run on several threads.
    """

    def __init__(self, execution: Execution) -> None:
        self.id = execution.id
        """The id with which the run was started."""
        self._own_execution = execution
        self._cleanup: dict[object, StepCall] = {}
        self._schedulers: weakref.WeakKeyDictionary[asyncio.AbstractEventLoop, StepScheduler] = (
            weakref.WeakKeyDictionary()
        )

    def _is_in_fork(self) -> bool:
        return os.getpid() != self._own_execution.pid

    @property
    def _execution(self) -> Execution:
        if self._is_in_fork():
            raise RuntimeError(
                f"run {self.id!r} cannot be used in a forked process; "
                "use the process pool inside of a step"
            )
        return self._own_execution

    @overload
    def step(
        self,
        key: str,
        call: Callable[[*Ts], T],
        *args: *Ts,
        once: bool = False,
        retries: int | None = None,
        pause: float = PAUSE,
        timeout: float | None = None,
    ) -> T: ...
    @overload
    def step(self, key: str, call: Callable[P, T], *args: P.args, **kwargs: P.kwargs) -> T: ...
    def step(  # type: ignore[misc]
        self,
        key: str,
        call: Callable[..., T],
        *args: Any,
        once: bool = False,
        retries: int | None = None,
        pause: float = PAUSE,
        timeout: float | None = None,
        **kwargs: Any,
    ) -> T:
        """Call a function and record its outcome.

        Once the outcome is recorded, the function is not called again. If the process dies during
        the call, another process repeats the call, unless ``once`` is set.

        Args:
            key: Names the step within the run, such as ``f"search {topic}"``. A key that is used
                again with the same arguments is a new step: ``"status"``, ``"status #2"``. Each
                concurrent task or thread gets its own results for such a key.
            call: The function.
            *args: Its arguments.
            once: Never repeat the call without a person's answer. After a crash or a timeout the
                run asks whether the call happened.
            retries: How often to repeat the call after any error. By default it is repeated up to 5
                times, and only after a transient error such as a broken connection or HTTP 503.
                :class:`NotDone`, and an error with ``transient = False``, are never retried.
            pause: Seconds before the first retry. Each further pause is twice as long, up to a
                minute, or as long as the error's ``Retry-After`` asks.
            timeout: Seconds after which an attempt fails with TimeoutError. A coroutine is
                cancelled then. Any other function with a timeout runs on a thread of its own, which
                keeps running. Without a timeout the run asks a person after an hour; ``math.inf``
                allows any time.
            **kwargs: Further keyword arguments of the function.

        Returns:
            The recorded result. Most values keep their types; a tuple becomes a list.

        Raises:
            Invalid: The key is in use with other arguments, or an option is out of range.
            Exception: The recorded error of the function's last attempt.
        """
        if inspect.iscoroutinefunction(call):
            raise TypeError(
                f"the function of step {key!r} is a coroutine function; "
                "define the workflow with async def"
            )
        policy = Policy(once, retries, pause, timeout)
        return cast("T", self._perform(StepCall(key, call, args, policy, kwargs)))

    def _step(
        self, key: str | AgentStep, call: Callable[..., Any], args: Sequence[Any], policy: Policy
    ) -> Any:
        """Perform a step on behalf of an adapter for an AI agent framework."""
        return self._perform(_adapter_step(key, call, args, policy))

    def _perform(self, call: StepCall) -> Any:
        with self._as_active():
            step = Step(self._execution, call)
            try:
                if _complete(step.admit()):
                    _complete(step.work())
            finally:
                step.leave()
            return step.outcome()

    async def _perform_async(self, call: StepCall) -> Any:
        with self._as_active():
            return await AsyncStep(self._scheduler(), call).perform()

    def _as_active(self) -> contextlib.AbstractContextManager[None]:
        """Give a thread the context of this run, so that it passes its step on to other code."""
        if active_run.get() or not self._execution.nests_threads:
            return contextlib.nullcontext()
        return setting(active_run, self)

    def _scheduler(self) -> StepScheduler:
        loop = asyncio.get_running_loop()
        if loop not in self._schedulers:
            self._schedulers[loop] = StepScheduler(self._execution)
        return self._schedulers[loop]

    def stream(self, value: Any) -> None:
        """Append a value to the run's output stream.

        The call waits only if more than 1 MiB is unsent. Inside a step, the value belongs to that
        step: readers get a reset if the step is repeated, and a replay streams nothing again.
        Outside of steps, a replay skips as many calls as earlier executions have made.

        Args:
            value: Any value that can be stored as JSON, such as the next piece of an answer.

        Raises:
            Invalid: The value cannot be stored as JSON, or the caller's thread lacks the context of
                the workflow.
            TooLarge: The value exceeds 64 KiB.
            HawserError: The cluster has refused an earlier value of the step.
        """
        stream.add(self._execution, value).throttle()

    def sleep(self, until: When, *, key: str = "") -> None:
        """Wait for a time. A run that sleeps for long needs no process.

        The end is recorded when the run first reaches the sleep, and a replay keeps it.

        Args:
            until: Seconds, a ``timedelta``, or the ``datetime`` at which the sleep ends.
            key: Names the sleep. Without a key, a sleep is identified by the step, question or
                child before it, and its duration. Give a key to sleeps on the threads of a pool.

        Raises:
            Invalid: ``until`` is no duration of up to 30 years, and no ``datetime``.
        """
        self._perform(self._sleep(until, key))

    def _sleep(self, until: When, key: str) -> StepCall:
        name = f"(sleep {key})" if key else SLEEP
        return _waiting(Kind.SLEEP, name, is_keyless=not key, deadline=_deadline_of(until))

    def ask(
        self,
        question: str,
        *,
        choices: Sequence[Any] = (),
        timeout: When | None = None,
        default: Any = None,
        data: Any = None,
    ) -> Any:
        """Ask a person, and return the answer. While the run waits, it needs no process.

        People answer in the console or with ``python -m hawserdb.durable answer``, and programs
        with :func:`durable.answer`.

        Args:
            question: The text, which also identifies the question. A text that is used again is a
                new question, which ends with ``#2``, or with the key of the step around it.
            choices: The allowed answers. By default any value is allowed.
            timeout: How long to wait, given as for :meth:`durable.Run.sleep`. It counts from when
                the run first reached the question.
            default: The answer after the timeout.
            data: A JSON value for readers of the output stream, if the workflow has
                ``stream_questions=True``.

        Returns:
            The answer.

        Raises:
            Invalid: A choice or the default cannot be recorded, or ``timeout`` is out of range. Or
                the workflow streams its questions, and ``data`` is not JSON.
            TooLarge: The workflow streams its questions, and ``data`` does not fit into a chunk.
        """
        return self._ask(self._number(question), choices, timeout, default, data)

    def _number(self, question: str, agent: AgentStep | None = None) -> str:
        """Return the text of a question, with a suffix such as ``#2`` if it was asked before."""
        execution = self._execution
        scope = execution.scope()
        branch = execution.branch_of(is_side=execution.is_side(branch_of_caller()))
        if branch.label == UNNUMBERED and not agent:
            execution.labels_of_caller().check_unnumbered_call(
                str(question), str(question), branch.name
            )
        if branch.label == UNNUMBERED or not agent:  # a framework may ask from another task
            with execution.journal.changing:
                doubt = scope.doubt_about_question(str(question), branch)
            if doubt:
                execution.ask(kinds.CHANGED, doubt, ["continue"])
        with execution.journal.changing:
            return printable(scope.number_question(str(question), branch, agent))

    def _ask(
        self,
        question: str,
        choices: Sequence[Any],
        timeout: When | None = None,
        default: Any = None,
        data: Any = None,
        agent: AgentStep | None = None,
    ) -> Any:
        execution = self._execution
        deadline = _timeout_of(timeout)
        scope = execution.scope()
        is_side = execution.is_side(branch_of_caller())
        with execution.journal.changing:
            question = text_in_step(execution.journal, question, scope.outer)
            if not agent:  # the text of an approval contains its data
                announce.check_data(execution, question, data)
            branch = execution.branch_of(is_side=is_side)
            handles_error = bool(execution.errors.handled())
            site = execution.labels_of_caller().call_site(branch.name)
            asked = Asked(
                question, previous.get() or "", handles_error, is_side, branch, site.modules, agent
            )
            replaces_answer = scope.replaces_answer(asked)
            execution.replay.feed(scope, asked)
        if replaces_answer:
            contract.warn(site.where, contract.NEW_QUESTION)
        # A timeout around an agent limits its model and tools, and the remedy does not apply.
        if not agent and (enclosing := timeout_around_caller(self.id)):
            contract.warn(site.where or enclosing.where, contract.TIMEOUT_AROUND_QUESTION)
        if previous.get() is not None:
            previous.set(name_of_question(question))
        if scope.is_unwinding and not is_answered(execution.journal, question):
            raise Unwound
        try:
            return execution.ask(
                kinds.PROGRAM, question, choices, deadline=deadline, default=default
            )
        except Stopped as stop:
            stops = execution.labels_of_caller().stops
            stops[stop] = lambda waiter: execution.replay.feed(scope, Waited(asked, waiter))
            raise
        finally:
            if execution.journal.streams_questions and question in execution.journal.questions:
                offered = [
                    execution.values.pack("answer", choice, "a choice")["answer"]
                    for choice in choices
                ]
                announce.reached(execution, question, data, offered)

    def receive(self, *, timeout: When | None = None, default: Any = None, key: str = "") -> Any:
        """Wait for the run's next message, and return it. While the run waits, it needs no process.

        Each message is received once, in the order of arrival, and a replay gets the same messages.
        :func:`durable.send` sends one.

        Args:
            timeout: How long to wait, given as for :meth:`durable.Run.sleep`. It counts from when
                the run first reached this call.
            default: The result after the timeout.
            key: Names the receive, as for :meth:`durable.Run.sleep`.

        Returns:
            The value that was sent. The payload of any other client is decoded as JSON, or else as
            text, or stays bytes.

        Raises:
            Invalid: The default cannot be recorded, or ``timeout`` is out of range.
        """
        return self._perform(self._receive(timeout, default, key))

    def _receive(self, timeout: When | None, default: Any, key: str) -> StepCall:
        fallback = result_of(self._execution.values.pack("result", default, "the default"))
        # Runs that are stored in a format before 4 identify their receive calls only by number, so
        # the key is ignored for them.
        has_key = key and self._execution.journal.format >= 4
        name = f"(receive {key})" if has_key else RECEIVE
        return _waiting(
            Kind.RECEIVE,
            name,
            is_keyless=name == RECEIVE,
            deadline=_timeout_of(timeout),
            default=fallback,
        )

    def call(self, workflow: Callee[P, T], /, *args: P.args, **kwargs: P.kwargs) -> T:
        """Start a child run exactly once, wait for it, and return its result.

        While the run waits, it needs no process. Any worker of the workflow executes the child.
        Cancelling this run cancels the child. If an error of this call fails the run,
        :func:`durable.retry` continues a failed child, and replaces any other child.

        Args:
            workflow: The child's workflow. A replay finds the child by the workflow's name and the
                arguments.
            *args: The arguments of the workflow.
            **kwargs: The keyword arguments of the workflow.

        Returns:
            The result of the child.

        Raises:
            RunFailed: The child has failed.
            RunCancelled: The child was cancelled.
            NotFound: The child was deleted.
            TypeError: The workflow cannot take the arguments.
            Invalid: An argument cannot be recorded.
        """
        return cast("T", self._perform(self._call(_child_call(workflow, args, kwargs))))

    def _call(self, call: ChildCall) -> StepCall:
        return _child_step("call", call, ChildWait(self._execution, call))

    def spawn(self, workflow: Callee[P, T], /, *args: P.args, **kwargs: P.kwargs) -> ChildRun[T]:
        """Start a child run as :meth:`durable.Run.call` does, but do not wait for it.

        Args:
            workflow: The child's workflow.
            *args: The arguments of the workflow.
            **kwargs: The keyword arguments of the workflow.

        Returns:
            The child, whose ``result()`` waits for it.

        Raises:
            TypeError: The workflow cannot take the arguments.
            Invalid: An argument cannot be recorded.
        """
        call = _child_call(workflow, args, kwargs)
        return ChildRun(self, call, self._perform(self._spawn(call)))

    def _spawn(self, call: ChildCall) -> StepCall:
        return _child_step("spawn", call, ChildStart(self._execution, call))

    def on_cancel(
        self,
        key: str,
        call: Callable[..., object],
        *args: Any,
        once: bool = False,
        retries: int | None = None,
        pause: float = PAUSE,
        timeout: float | None = None,
        **kwargs: Any,
    ) -> Callable[[], None]:
        """Register a step that runs only if the run is cancelled.

        After :func:`durable.cancel`, a worker replays the recorded part of the workflow, and then
        runs the registered steps, the last one first. The function may be a coroutine function if
        the workflow is one.

        Args:
            key: Names the step. The other arguments are those of :meth:`durable.Run.step`.

        Returns:
            A function that removes the registration, for work that no longer needs to be undone.

        Raises:
            Invalid: The call is inside of a step, where a replay would not reach it.
        """
        policy = Policy(once, retries, pause, timeout)
        step = StepCall(key, call, args, policy, kwargs, is_keyless=True, full_name=f":{key}")
        journal, outer = self._execution.journal, self._execution.scope().outer
        if outer:
            raise Invalid(
                f"on_cancel was called inside step {outer!r} of run {self.id!r}; "
                "call it in the workflow itself"
            )
        journal.about.setdefault("cleanup", True)
        token = object()
        self._cleanup[token] = step

        def remove() -> None:
            self._cleanup.pop(token, None)

        return remove

    def _is_in_old_part(self) -> bool:
        """Report whether the replay has yet to reach steps that have records of format 1.

        Until then, framework adapters must perform only the steps of that format, so that
        the replay matches the recorded steps.
        """
        return self._execution.scope().is_in_old_part()


def _adapter_step(
    key: str | AgentStep, call: Callable[..., Any], args: Sequence[Any], policy: Policy
) -> StepCall:
    if isinstance(key, str):
        return StepCall(key, call, args, policy, is_exclusive=True)
    return StepCall(key.key, call, args, policy, is_exclusive=True, agent=key)


def _waiting(
    kind: Kind, name: str, args: Sequence[Any] = (), *, is_keyless: bool = True, **fields: Any
) -> StepCall:
    """Return a step that only waits, such as a sleep or a receive, and calls no function."""
    return StepCall(name, lambda: None, args, Policy(), is_keyless=is_keyless, kind=kind, **fields)


def _child_step(verb: str, call: ChildCall, child: ChildWait) -> StepCall:
    workflow, args = call.workflow, flatten(call.args, call.kwargs)
    return _waiting(
        Kind.CHILD, f"({verb} {workflow.name})", args, child=child, full_name=workflow.full_name
    )


def _child_call(
    workflow: Callee[..., Any], args: Sequence[Any], kwargs: dict[str, Any]
) -> ChildCall:
    if not hasattr(workflow, "_tagged_name"):
        raise TypeError(
            "a child run needs a function that is decorated with @durable.workflow, "
            f"not {workflow!r}"
        )
    workflow._check_call("a child run", args, kwargs)
    return ChildCall(workflow, *workflow._normalize(args, kwargs))


class _Child:
    def __init__(self, run: Run, call: ChildCall, id: str) -> None:  # noqa: A002
        self._run, self._call = run, call
        self.id = id
        """The id of the child run."""

    def _step(self) -> StepCall:
        child = ChildWait(self._run._execution, self._call, self.id)
        return _waiting(Kind.CHILD, f"(result {self.id.rpartition('/')[2]})", child=child)


class ChildRun(_Child, Generic[T]):
    """A child that :meth:`durable.Run.spawn` has started. ``id`` is the id of its run."""

    def result(self) -> T:
        """Wait for the child, and return its result. See :meth:`durable.Run.call` for errors."""
        return cast("T", self._run._perform(self._step()))


class AsyncChildRun(_Child, Generic[T]):
    """A child that :meth:`durable.AsyncRun.spawn` has started. ``id`` is the id of its run."""

    async def result(self) -> T:
        """Wait for the child, and return its result. See :meth:`durable.Run.call` for errors."""
        return cast("T", await self._run._perform_async(self._step()))


def _seconds_of(when: When) -> float:
    """Return a duration in seconds, or a time in seconds since 1970."""
    if isinstance(when, datetime.datetime):
        return min(when.timestamp(), LAST_DAY)
    seconds = when.total_seconds() if isinstance(when, datetime.timedelta) else when
    if not (isinstance(seconds, (int, float)) and -math.inf < seconds < MAX_DURATION):
        raise Invalid(
            "the time to wait must be a number of seconds (at most 30 years), "
            f"a timedelta or a datetime, not {when!r}"
        )
    return float(seconds)


def _deadline_of(when: When) -> Deadline:
    """Return the deadline for a time or a duration."""
    return Deadline(_seconds_of(when), isinstance(when, datetime.datetime))


def _timeout_of(when: When | None) -> Deadline | None:
    return None if when is None or when == math.inf else _deadline_of(when)


def _complete(coroutine: Coroutine[Any, Any, T]) -> T:
    """Return the result of a coroutine that never suspends."""
    try:
        coroutine.send(None)
    except StopIteration as end:
        return cast("T", end.value)
    raise AssertionError("a synchronous step suspended unexpectedly")


class AsyncRun:
    """A :class:`durable.Run` for workflows that are coroutine functions.

    Steps can run concurrently.
    """

    def __init__(self, sync: Run) -> None:
        self.sync = sync
        """The same run with blocking methods, for code on other threads."""
        self.id = sync.id
        """The id with which the run was started."""

    @overload
    async def step(
        self,
        key: str,
        call: Callable[[*Ts], Awaitable[T]],
        *args: *Ts,
        once: bool = False,
        retries: int | None = None,
        pause: float = PAUSE,
        timeout: float | None = None,
    ) -> T: ...
    @overload
    async def step(
        self, key: str, call: Callable[P, Awaitable[T]], *args: P.args, **kwargs: P.kwargs
    ) -> T: ...
    @overload
    async def step(
        self,
        key: str,
        call: Callable[[*Ts], T],
        *args: *Ts,
        once: bool = False,
        retries: int | None = None,
        pause: float = PAUSE,
        timeout: float | None = None,
    ) -> T: ...
    @overload
    async def step(
        self, key: str, call: Callable[P, T], *args: P.args, **kwargs: P.kwargs
    ) -> T: ...
    async def step(  # type: ignore[misc]
        self,
        key: str,
        call: Callable[..., Any],
        *args: Any,
        once: bool = False,
        retries: int | None = None,
        pause: float = PAUSE,
        timeout: float | None = None,
        **kwargs: Any,
    ) -> Any:
        """Call a function and record its outcome.

        See :meth:`durable.Run.step` for parameters, result and errors.

        A function that is not a coroutine function runs on a thread. If asyncio cancels the caller,
        as ``wait_for`` does, the cancellation is recorded and a coroutine without ``once`` is
        cancelled too.
        """
        policy = Policy(once, retries, pause, timeout)
        return await self.sync._perform_async(StepCall(key, call, args, policy, kwargs))

    async def _step(
        self, key: str | AgentStep, call: Callable[..., Any], args: Sequence[Any], policy: Policy
    ) -> Any:
        return await self.sync._perform_async(_adapter_step(key, call, args, policy))

    async def stream(self, value: Any) -> None:
        """Append a value to the run's output stream.

        See :meth:`durable.Run.stream` for parameters and errors.
        """
        await _throttle(stream.add(self.sync._execution, value))

    async def sleep(self, until: When, *, key: str = "") -> None:
        """Wait for a time, while other steps continue.

        See :meth:`durable.Run.sleep` for parameters and errors.
        """
        await self.sync._perform_async(self.sync._sleep(until, key))

    async def ask(
        self,
        question: str,
        *,
        choices: Sequence[Any] = (),
        timeout: When | None = None,
        default: Any = None,
        data: Any = None,
    ) -> Any:
        """Ask a person, and return the answer.

        See :meth:`durable.Run.ask` for parameters and errors.
        """
        return await self._ask(self.sync._number(question), choices, timeout, default, data)

    async def _ask(
        self,
        question: str,
        choices: Sequence[Any],
        timeout: When | None = None,
        default: Any = None,
        data: Any = None,
        agent: AgentStep | None = None,
    ) -> Any:
        self.sync._scheduler().record_cancellations()
        try:
            return self.sync._ask(question, choices, timeout, default, data, agent)
        except Unwound:
            # The run was cancelled. Raise Unwound again from a placeholder step, because a step
            # first lets the workflow's other tasks reach their on_cancel calls.
            step = _waiting(Kind.STEP, name_of_question(question), is_keyless=False)
            return await self.sync._perform_async(step)

    async def receive(
        self, *, timeout: When | None = None, default: Any = None, key: str = ""
    ) -> Any:
        """Wait for the run's next message, while other steps continue.

        See :meth:`durable.Run.receive`. If asyncio cancels the caller, no message is lost.
        """
        return await self.sync._perform_async(self.sync._receive(timeout, default, key))

    async def call(self, workflow: Callee[P, T], /, *args: P.args, **kwargs: P.kwargs) -> T:
        """Start a child run, and return its result.

        See :meth:`durable.Run.call` for parameters and errors.

        If asyncio cancels the caller, as ``wait_for`` does, the child is cancelled.
        """
        step = self.sync._call(_child_call(workflow, args, kwargs))
        return cast("T", await self.sync._perform_async(step))

    async def spawn(
        self, workflow: Callee[P, T], /, *args: P.args, **kwargs: P.kwargs
    ) -> AsyncChildRun[T]:
        """Start a child run, but do not wait for it.

        See :meth:`durable.Run.spawn` for parameters and errors.
        """
        call = _child_call(workflow, args, kwargs)
        child_id = await self.sync._perform_async(self.sync._spawn(call))
        return AsyncChildRun(self.sync, call, child_id)

    def on_cancel(
        self,
        key: str,
        call: Callable[..., object],
        *args: Any,
        once: bool = False,
        retries: int | None = None,
        pause: float = PAUSE,
        timeout: float | None = None,
        **kwargs: Any,
    ) -> Callable[[], None]:
        """Register a step that runs only if the run is cancelled.

        Call this method without ``await``. See :meth:`durable.Run.on_cancel`.
        """
        return self.sync.on_cancel(
            key, call, *args, once=once, retries=retries, pause=pause, timeout=timeout, **kwargs
        )
