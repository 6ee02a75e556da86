# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Workflows: functions that are executed as durable runs."""

from __future__ import annotations

import asyncio
import concurrent.futures
import contextlib
import contextvars
import copy
import datetime
import functools
import hashlib
import inspect
import pathlib
import time
from collections.abc import Callable, Coroutine, Mapping, Sequence
from concurrent.futures import Future
from typing import Any, Concatenate, ParamSpec, Protocol, TypeVar, cast, overload

from .._base.errors import Busy, Conflict, Fenced, HawserError, Invalid, OwnershipLost
from .._base.names import program_of
from .._base.signatures import signature_of
from .._base.tags import Tagging, checked_tags
from .._base.version import Version
from .._client.aio import _call, _poll
from .._client.client import Hawser, client_of
from .._codec import state as _state
from .._codec.values import Values
from .._leases.hold import TTL
from .._store.agent import Agent, Owned
from .._tasks.calls import in_thread
from .._tasks.waits import block
from .._transport.clock import POLL
from .._workers.queue import LISTEN, NO_LIMIT, Grant
from ._asyncio import branching
from ._asyncio.loops import LoopRunner, run_on_default_loop, run_on_new_loop, runner_of
from ._asyncio.main_loop import MainLoopCall, is_main_thread
from ._concurrency.futures import await_thread, fire
from ._driver.callee import Callee
from ._driver.clock import Clock
from ._driver.execution import Execution
from ._driver.policy import PAUSE
from ._journal import functions
from ._journal.claim import log
from ._journal.journal import (
    CANCELLED,
    DONE,
    FORMAT,
    LAYOUT,
    OPEN,
    PREFIX,
    STATUS,
    TAG,
    TAGS,
    Journal,
    agent_of,
    display_name,
    format_of,
    is_old,
    labels_of,
    values_of,
    wake_of,
)
from ._journal.wait import wait_for
from ._runner.admission import admit
from ._runner.queued import ChildClaims, await_message
from ._runner.resume import resume
from ._series.schedule import EPOCH
from ._series.series import Series
from .aio import AnyHawser, sync_client
from .control import propagate_cancellation, save_if_unowned
from .handle import AsyncRunHandle, RunHandle
from .inspection import RunCancelled, await_result
from .limit import DEFINED, Limit, limit_labels
from .run import AsyncRun, Run
from .stopped import Stopped

P = ParamSpec("P")
R = TypeVar("R")


class WorkflowFunction(Callee[P, R]):
    """A function that :func:`durable.workflow` has marked.

    A type checker knows its result and its arguments. It cannot check the arguments of a call that
    also has ``hawser``, ``ttl`` or ``skip_time``.
    """

    def __init__(
        self,
        function: Callable[..., Any],
        name: str | None = None,
        priority: int = 0,
        limit: int | Limit | None = None,
        loop_per_run: bool = False,
        stream_questions: bool = False,
    ) -> None:
        if not callable(function):
            raise TypeError(
                f"a workflow must be a function, not {function!r}; to name a workflow, write @durable.workflow(name=...)"
            )
        if name is not None and not (isinstance(name, str) and name):
            raise Invalid(f"the workflow name must be a non-empty string, not {name!r}")
        if not isinstance(priority, int) or not (
            isinstance(limit, Limit | None) or (isinstance(limit, int) and limit > 0)
        ):
            raise Invalid(
                f"priority must be an integer and limit a positive integer or a Limit, not {priority!r} and {limit!r}"
            )
        self._priority, self._loop_per_run = priority, loop_per_run
        self._streams_questions = stream_questions
        self._max_per_worker = limit if isinstance(limit, int) else None
        self._limit = limit if isinstance(limit, Limit) else None
        self.__doc__ = function.__doc__
        self.name: str = name or function.__name__
        self.full_name = (
            f"{program_of(str(function.__module__))}:{self.name}" if name is None else name
        )
        """The name by which workers know its runs: ``module:function``, or the given name after a colon."""
        if is_old(self.full_name):
            self.full_name = f":{name}"
        self._tagged_name = TAG + self.full_name
        self._names = {
            *(tag + self.full_name for tag in TAGS),
            self.full_name,
            self.full_name.rpartition(":")[2],
            function.__name__,
        }  # older runs have a bare name
        self._function = function
        functions.declared.add(self.full_name)
        branching.install(function)
        self._code = _code_of(function)
        self._series: dict[str, Series] = {}
        self._limit_definition = (
            self._limit._definition(self.full_name) if self._limit else NO_LIMIT
        )
        self._run_tags: tuple[str, ...] = ()
        self._declared = self  # copies from with_tags keep the workflow that the decorator returned

    def with_tags(self, *tags: str) -> WorkflowFunction[P, R]:
        """Return a copy of the workflow that tags the runs that it creates. A run that already exists keeps its tags.

        Args:
            *tags: The tags by which :func:`durable.list` finds the runs. A child run also gets the tags of its parent.

        Returns:
            A workflow to start, to run, or to call as a child.

        Raises:
            TypeError: A tag is not a string.
        """
        tagged = copy.copy(self)
        tagged._run_tags += checked_tags(tags)
        return tagged

    @overload
    def start(self, id: str, *args: P.args, **kwargs: P.kwargs) -> RunHandle[R]: ...
    @overload
    def start(self, id: str, *args: Any, hawser: Hawser | None, **kwargs: Any) -> RunHandle[R]: ...
    def start(
        self,
        id: str,
        *args: Any,
        hawser: Hawser | None = None,
        **kwargs: Any,  # noqa: A002
    ) -> RunHandle[R]:  # type: ignore[misc]  # noqa: A002, RUF100
        """Start a run, and return at once. A worker executes it: ``python -m hawserdb.durable work MODULE``.

        Args:
            id: Your id for the run, such as ``"order-17"``. Starting the same run again changes nothing.
                The id of a deleted run is free again.
            *args: The arguments of the workflow. They are recorded as the results of steps are.
            hawser: The client; by default one for ``$HAWSER_URL``.
            **kwargs: The keyword arguments of the workflow.

        Returns:
            A handle to the run.

        Raises:
            TypeError: The workflow cannot take the arguments.
            Invalid: The id belongs to a run with another workflow or other arguments, or an argument cannot be recorded.
        """
        agent = agent_of(id, hawser)
        args, kwargs = self._normalize(args, kwargs)
        if (found := self._create(agent, args, kwargs)) is not None:
            self._check_is_same(agent, found, args, kwargs)
        return RunHandle._of(id, hawser)

    def _normalize(
        self, args: Sequence[Any], kwargs: dict[str, Any]
    ) -> tuple[tuple[Any, ...], dict[str, Any]]:
        """Return arguments in a form in which positional and keyword arguments compare equal."""
        if not kwargs:
            return tuple(args), kwargs
        bound = signature_of(self._function).bind(None, *args, **kwargs)
        return bound.args[1:], dict(sorted(bound.kwargs.items()))

    def _limit_of(self, state: Mapping[str, Any], *, strict: bool = True) -> dict[str, Any]:
        """Return the fields of the limit for a run's input. Unless ``strict``, runs whose key cannot be computed share one key."""
        if not self._limit:
            return {}
        try:
            key = (
                self._limit._key_of(self._function, *_unpack_input(state))
                if self._limit.key
                else ""
            )
        except Exception as error:
            if strict:
                raise
            log.warning(
                "the limit key of workflow %r has failed, so the run counts as one without a key: %r",
                self.name,
                error,
            )
            key = ""
        return {"limit": self._limit._labels(self.full_name, key), DEFINED: self._limit_definition}

    def _create(
        self,
        agent: Agent,
        args: Sequence[Any],
        kwargs: Mapping[str, Any],
        parent: Mapping[str, Any] | None = None,
        inherited: Sequence[str] = (),
    ) -> Any:
        """Save the first version of a run. If the agent has a state, return that instead."""
        state: dict[str, Any] = {
            "format": LAYOUT,
            "workflow": self._tagged_name,
            "started_at": agent._db._clock(),
            **({"parent": parent} if parent else {}),
        }
        state |= _pack_input(values_of(FORMAT), args, kwargs)
        if not _refusal(self._function, args, kwargs, follow_wrapped=True):
            state["binds"] = (
                True  # no decorator changes the arguments, so workers can check them against the inner function
            )
        state |= {"questions": {}, "steps": {}}
        labels = labels_of(self._tagged_name, OPEN)
        try:
            self._check_call(f"run {agent.name.removeprefix(PREFIX)!r}", args, kwargs)
            state |= self._limit_of(state)
            labels |= limit_labels(state)
        except Exception:  # these checks do not apply to a run that exists
            if (found := agent.load(default=None)) is None:
                raise
            return found
        tags = (*inherited, *self._run_tags) or None
        if save_if_unowned(agent, _state.encode(state)[0], labels, Tagging.of(tags)):
            return None
        if (found := agent.load(default=None)) is None:  # the nodes may be older than 0.3.0
            with contextlib.suppress(Conflict, Fenced):
                agent.save(state, labels=labels, tags=tags)
                return None
        while (
            found is None and (found := agent.load(default=None)) is None
        ):  # a deleted run accepts saves only from an owner
            with contextlib.suppress(Busy, OwnershipLost), agent.claim(timeout=1) as own:
                if own.load(default=None) is None:
                    own.save(state, labels=labels, tags=tags)
        return found

    def _check_is_same(
        self, agent: Agent, found: Any, args: Sequence[Any], kwargs: Mapping[str, Any]
    ) -> None:
        """Raise Invalid unless a stored run is a run of this workflow with these arguments."""
        if not isinstance(found, dict) or "input" not in found:
            raise Invalid(f"agent {agent.name!r} is not a durable run; choose another id")
        values = values_of(format_of(found))
        given, recorded = _pack_input(values, args, kwargs), [found]
        with contextlib.suppress(Invalid):  # a class may have gained a field since
            recorded.append(_pack_input(values, *_unpack_input(found)))
        is_same = any(
            all(one.get(name) == given.get(name) for name in ("input", "keywords"))
            for one in recorded
        )
        if found["workflow"] not in self._names or not is_same:
            run_id, workflow = agent.name.removeprefix(PREFIX), display_name(found["workflow"])
            keywords = f" and {found['keywords']!r}" if "keywords" in found else ""
            raise Invalid(
                f"a different run {run_id!r} already exists, of workflow {workflow!r} with {found['input']!r}{keywords}"
            )

    @overload
    async def start_async(
        self, id: str, *args: P.args, **kwargs: P.kwargs
    ) -> AsyncRunHandle[R]: ...
    @overload
    async def start_async(
        self, id: str, *args: Any, hawser: AnyHawser, **kwargs: Any
    ) -> AsyncRunHandle[R]: ...
    async def start_async(
        self,
        id: str,
        *args: Any,
        hawser: AnyHawser = None,
        **kwargs: Any,  # noqa: A002
    ) -> AsyncRunHandle[R]:  # type: ignore[misc]  # noqa: A002, RUF100
        """Start a run, and return a handle to it. See :meth:`durable.WorkflowFunction.start` for parameters and errors."""
        await _call(functools.partial(self.start, id, *args, hawser=sync_client(hawser), **kwargs))
        return AsyncRunHandle._of(id, sync_client(hawser))

    def every(
        self: WorkflowFunction[[datetime.datetime], Any],
        name: str,
        period: datetime.timedelta | str,
        *,
        since: datetime.datetime | None = None,
        catch_up: bool = False,
        skip_if_running: bool = False,
    ) -> None:
        """Make the workers of this workflow start one run in each period. Call it where the workflow is defined.

        The run gets the time at which its period begins. The first run is that of the first period
        after a worker has started. That also holds for a changed schedule.

        Args:
            name: Names the series. Its runs have ids such as ``NAME/2026-12-26T03:00:00Z``.
            period: The length of a period, in whole seconds, or a cron expression with five fields, such as
                ``"0 3 * * MON-FRI"``. An expression needs the extra ``cron``.
            since: The time from which periods count; by default midnight UTC of 1 January 1970. Periods
                of whole days keep its local time, and a cron expression uses its time zone.
            catch_up: Give a run to every period in which no worker ran. By default only the newest gets one.
            skip_if_running: Skip a period if the previous run of the series is active at its time. With ``catch_up``,
                missed periods run one after the other.

        Raises:
            TypeError: The workflow does not take one ``datetime``.
            Invalid: The name is empty, the period is invalid, or ``since`` has no time zone.
        """
        if self._run_tags:
            raise Invalid(
                f"the runs of the series {name!r} cannot have tags; call every() without with_tags()"
            )
        self._check_call(f"the series {name!r}, which passes the time of each period", [EPOCH], {})
        series = Series(
            name, period, since, catch_up, workflow=self.full_name, skip_if_running=skip_if_running
        )
        if name in self._series and self._series[name].schedule.text != series.schedule.text:
            log.error(
                "workflow %r has two schedules for the series %r, and only the last one applies; give each its own name",
                *(self.name, name),
            )
        self._series[name] = series

    @overload
    def run(self, id: str, *args: P.args, **kwargs: P.kwargs) -> R: ...
    @overload
    def run(self, id: str, *args: Any, hawser: Hawser | None, **kwargs: Any) -> R: ...
    @overload
    def run(self, id: str, *args: Any, ttl: float, **kwargs: Any) -> R: ...
    @overload
    def run(self, id: str, *args: Any, skip_time: bool, **kwargs: Any) -> R: ...
    def run(  # type: ignore[misc]
        self,
        id: str,  # noqa: A002
        *args: Any,
        hawser: Hawser | None = None,
        ttl: float = TTL,
        skip_time: bool = False,
        **kwargs: Any,
    ) -> Any:
        """Execute a run in this process, and return its result. This starts the run, or continues it.

        If another process has the run, the call waits and takes over when that process dies. While the run
        waits for a person or a time, so does the call. A run that had failed is retried, except that a step
        with ``once`` is not repeated. The run's children are executed in this process too, unless a worker takes them.
        The children wait for their :class:`durable.Limit`, but the run itself does not.

        Args:
            id: The id of the run, as for :meth:`durable.WorkflowFunction.start`.
            *args: The arguments of the workflow.
            hawser: The client; by default one for ``$HAWSER_URL``.
            ttl: Seconds after which this process loses the run if it dies.
            skip_time: For tests: sleeps and the pauses of retries end at once, in their order, and a
                question with a timeout gets its default. Children do not wait for their limits.
            **kwargs: The keyword arguments of the workflow.

        Returns:
            The recorded result.

        Raises:
            RunCancelled: The run was cancelled.
            Exception: The error that ended the workflow, or an error of ``start``.
        """
        if inspect.iscoroutinefunction(self._function) and _is_in_loop():
            raise TypeError(
                f"this call would block the event loop; use await {self.name}.run_async(...)"
            )
        hawser = client_of(hawser)
        self.start(id, *args, hawser=hawser, **kwargs)
        execute = functools.partial(self._execute, agent_of(id, hawser), ttl, skip_time)
        if (
            inspect.iscoroutinefunction(self._function)
            and not self._loop_per_run
            and is_main_thread()
        ):
            return MainLoopCall(id).drive(execute)
        return execute()

    @overload
    async def run_async(self, id: str, *args: P.args, **kwargs: P.kwargs) -> R: ...
    @overload
    async def run_async(self, id: str, *args: Any, hawser: AnyHawser, **kwargs: Any) -> R: ...
    @overload
    async def run_async(self, id: str, *args: Any, ttl: float, **kwargs: Any) -> R: ...
    @overload
    async def run_async(self, id: str, *args: Any, skip_time: bool, **kwargs: Any) -> R: ...
    async def run_async(  # type: ignore[misc]
        self,
        id: str,  # noqa: A002
        *args: Any,
        hawser: AnyHawser = None,
        ttl: float = TTL,
        skip_time: bool = False,
        **kwargs: Any,
    ) -> Any:
        """Execute a run in this process. See :meth:`durable.WorkflowFunction.run` for parameters, result and errors.

        A coroutine workflow runs on the caller's event loop. If the caller is cancelled, the running steps
        finish, and the run is left to a worker or a later call.
        """
        client = client_of(sync_client(hawser))
        await self.start_async(id, *args, hawser=client, **kwargs)
        runner = runner_of(asyncio.get_running_loop())
        return await await_thread(
            lambda stop: self._execute(agent_of(id, client), ttl, skip_time, runner, stop)
        )

    def _execute(
        self,
        agent: Agent,
        ttl: float,
        skip_time: bool,
        runner: LoopRunner | None = None,
        stop: Future[None] | None = None,
        queue: ChildClaims | None = None,
    ) -> Any:
        """Continue a run whenever it is due, until it ends, and execute its children on other threads.

        Raise Stopped when ``stop`` is done. A child with a limit is claimed from ``queue``.
        """
        executions, clock = 0, Clock(agent._db._clock, skips=skip_time)
        ended: Future[None] = Future()
        children: dict[str, Future[Any]] = {}
        claims = None if skip_time else ChildClaims(ttl, ended)
        gives_way = bool(self._limit and self._limit.concurrency) and not skip_time

        def run_child(workflow: AnyWorkflow, child: str) -> None:
            if child not in children or children[child].done():
                execute = functools.partial(
                    workflow._execute, agent_of(child, client_of(agent._db)), ttl, skip_time
                )
                children[child] = contextvars.Context().run(
                    in_thread, execute, runner, ended, claims if workflow._limit else None
                )

        def on_begin(execution: Execution) -> None:
            nonlocal executions
            executions += 1
            execution.clock, execution.draining = clock, stop or execution.draining
            execution.host.run_child, execution.journal.claim.gives_way = run_child, gives_way

        def remaining(version: Version, _: str) -> float:
            is_due = (
                version.labels.get(STATUS) in (DONE, CANCELLED) or LISTEN in version.labels
            )  # it waits in this process
            left = 0 if is_due else wake_of(version.labels) - clock()
            return (
                min(left, POLL) if clock.cluster.is_test else left
            )  # each response reports the time of a test clock

        try:
            is_first = True
            while not (stop and stop.done()):
                before = executions
                try:
                    if gives_way and executions:
                        await_message(agent, clock, stop)
                    if not is_first:
                        block(wait_for(agent, remaining, stop))
                    with (
                        contextlib.suppress(Stopped, OwnershipLost),
                        contextlib.ExitStack() as stack,
                    ):
                        try:
                            grant = queue.claim(agent, self._limit_definition) if queue else None
                            own = (
                                grant.own
                                if grant
                                else stack.enter_context(
                                    agent.claim(ttl=ttl, timeout=PAUSE if stop else None)
                                )
                            )
                        except Busy:
                            continue
                        if grant:
                            stack.callback(grant.release)
                        is_first = False
                        return self._continue(
                            own, on_begin, runner, retry=not (executions or queue), grant=grant
                        )
                except HawserError as error:
                    if (
                        error.retry == "never" or executions != before
                    ):  # otherwise it is an outage, not the workflow's error
                        raise
                    log.warning(
                        "retrying run %r shortly: %s", agent.name.removeprefix(PREFIX), error
                    )
                    time.sleep(PAUSE)
            raise Stopped
        finally:
            fire(
                ended
            )  # children that are still active finish their steps, and are left to a worker or a later call
            concurrent.futures.wait(children.values())

    def result(self, id: str, *, timeout: float | None = None, hawser: Hawser | None = None) -> R:  # noqa: A002
        """Wait until a run is done, and return its result. See :func:`durable.result` for parameters and errors.

        Without a ``timeout`` a failed run raises no error: the call logs a warning, and waits until the run is retried.
        """
        return cast("R", block(await_result(id, timeout, hawser, waits_for_again=timeout is None)))

    async def result_async(
        self,
        id: str,
        *,
        timeout: float | None = None,
        hawser: AnyHawser = None,  # noqa: A002
    ) -> R:  # noqa: A002, RUF100
        """Wait until a run is done, and return its result. See :meth:`durable.WorkflowFunction.result`."""
        return cast(
            "R",
            await _poll(
                await_result(id, timeout, sync_client(hawser), waits_for_again=timeout is None)
            ),
        )

    def _check_call(self, caller: str, args: Sequence[Any], kwargs: Mapping[str, Any]) -> None:
        """Raise TypeError if the function cannot take the arguments. A decorator that wraps it may add arguments."""
        if reason := _refusal(self._function, args, kwargs, follow_wrapped=False):
            raise TypeError(
                f"workflow {self.name!r} does not accept the arguments of {caller}: {reason}"
            )

    def _refusal_of(self, state: Mapping[str, Any]) -> str:
        """Return why the function cannot take the arguments of a stored run, or an empty string."""
        return _refusal(
            self._function,
            state["input"],
            state.get("keywords", {}),
            follow_wrapped="binds" in state,
        )

    def _continue(
        self,
        own: Owned,
        on_begin: Callable[[Execution], object] = lambda _: None,
        runner: LoopRunner | None = None,
        *,
        retry: bool = False,
        grant: Grant | None = None,
    ) -> Any:
        """Execute the rest of a run that this process owns, and return the result."""
        with contextlib.closing((journal := Journal(own)).claim):
            if grant and not admit(grant, journal, self._limit_of(journal.about, strict=False)):
                raise Stopped
            self._resume(journal, on_begin, runner, retry=retry)
        if "cancelled" in journal.about:
            raise RunCancelled.of(journal.id, journal.about)
        return Values().unpack("result", journal.about, strict=False)

    def _resume(
        self,
        journal: Journal,
        on_begin: Callable[[Execution], object],
        runner: LoopRunner | None,
        *,
        retry: bool,
    ) -> None:
        """Execute a run until it is done or has cleaned up. Otherwise raise its error, or Stopped."""
        propagate_cancellation(journal)
        if journal.needs_cleanup or not journal.about.keys() & {"result", "cancelled"}:
            runner = run_on_new_loop if self._loop_per_run else runner or run_on_default_loop
            journal.code, journal.streams_questions = self._code[:8], self._streams_questions
            resume(self._function, journal, on_begin, runner, retry=retry)


def _refusal(
    function: Callable[..., Any],
    args: Sequence[Any],
    kwargs: Mapping[str, Any],
    *,
    follow_wrapped: bool,
) -> str:
    """Return why a workflow's function cannot take some arguments, or an empty string."""
    try:
        signature_of(function, follow_wrapped=follow_wrapped).bind(None, *args, **kwargs)
    except TypeError as error:
        return str(error)
    return ""


def _pack_input(values: Values, args: Sequence[Any], kwargs: Mapping[str, Any]) -> dict[str, Any]:
    return values.pack("input", args, "the input") | (
        values.pack("keywords", kwargs, "the input") if kwargs else {}
    )


def _unpack_input(state: Mapping[str, Any]) -> tuple[Sequence[Any], Mapping[str, Any]]:
    return Values().unpack("input", state), Values().unpack(
        "keywords", state
    ) if "keywords" in state else {}


AnyWorkflow = WorkflowFunction[..., Any]


class Marker(Protocol):
    """The decorator that :func:`durable.workflow` returns if it gets only options."""

    @overload
    def __call__(
        self, function: Callable[Concatenate[AsyncRun, P], Coroutine[Any, Any, R]]
    ) -> WorkflowFunction[P, R]: ...
    @overload
    def __call__(self, function: Callable[Concatenate[Run, P], R]) -> WorkflowFunction[P, R]: ...


@overload
def workflow(
    function: Callable[Concatenate[AsyncRun, P], Coroutine[Any, Any, R]],
    *,
    name: str | None = None,
    priority: int = 0,
    limit: int | Limit | None = None,
    loop_per_run: bool = False,
    stream_questions: bool = False,
) -> WorkflowFunction[P, R]: ...
@overload
def workflow(
    function: Callable[Concatenate[Run, P], R],
    *,
    name: str | None = None,
    priority: int = 0,
    limit: int | Limit | None = None,
    loop_per_run: bool = False,
    stream_questions: bool = False,
) -> WorkflowFunction[P, R]: ...
@overload
def workflow(
    *,
    name: str | None = None,
    priority: int = 0,
    limit: int | Limit | None = None,
    loop_per_run: bool = False,
    stream_questions: bool = False,
) -> Marker: ...
def workflow(
    function: Callable[..., Any] | None = None,
    *,
    name: str | None = None,
    priority: int = 0,
    limit: int | Limit | None = None,
    loop_per_run: bool = False,
    stream_questions: bool = False,
) -> WorkflowFunction[..., Any] | Marker:
    """Mark a function of a module as a workflow, which is run durably.

    Its first argument is a :class:`durable.Run`, or a :class:`durable.AsyncRun` if it is a coroutine
    function. When its process dies, another process calls it again from the beginning, and the recorded
    steps return their results without running.

    >>> from hawserdb import durable
    >>> def pay(number):
    ...     print("paying for order", number)
    ...     return f"receipt {number}"
    >>> @durable.workflow
    ... def order(run, number):
    ...     return run.step("pay", pay, number)
    >>> order.run("order-17", 17)
    paying for order 17
    'receipt 17'

    Args:
        function: The function.
        name: The name by which workers know the workflow, wherever the function moves. By default they
            know it by its module and its name.
        priority: A worker gives its next free thread to the workflow with the highest priority.
        limit: The max number of runs of this workflow that one worker executes at a time, or a
            :class:`durable.Limit`, which holds across all workers.
        loop_per_run: Give each run an event loop of its own, instead of the loop that the worker's runs
            share. Use it for a coroutine function that blocks, and that shares no async client with other runs.
        stream_questions: Announce each question of the workflow, and its answer, as an object in the run's output stream.

    Returns:
        The workflow, which has ``start`` and ``run``.

    Raises:
        Invalid: An option is out of range.
    """
    if function is None:
        return lambda function: WorkflowFunction(
            function, name, priority, limit, loop_per_run, stream_questions
        )
    return WorkflowFunction(function, name, priority, limit, loop_per_run, stream_questions)


def _code_of(function: Callable[..., Any]) -> str:
    """Return the digest of a function's file that 0.1.0 kept with each run, empty if there is no file."""
    try:
        return hashlib.sha256(
            pathlib.Path(inspect.getsourcefile(function) or "").read_bytes()
        ).hexdigest()[:16]
    except (OSError, TypeError):
        return ""


def _is_in_loop() -> bool:
    """Report whether this thread runs an event loop."""
    try:
        asyncio.get_running_loop()
    except RuntimeError:
        return False
    return True
