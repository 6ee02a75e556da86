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
from .._base.tracing import TraceContext
from .._base.version import Version
from .._client.aio import _call, _poll
from .._client.client import Hawser, client_of
from .._codec import state as _state
from .._codec.values import Values
from .._engine.state import Parent, RunState, is_cancelled
from .._leases.hold import TTL
from .._store.agent import Agent, Owned
from .._tasks.calls import in_thread
from .._tasks.waits import block
from .._transport.clock import POLL
from .._workers.queue import LISTEN, NO_LIMIT, Grant
from ._asyncio import branching
from ._asyncio.loops import (
    LoopRunner,
    is_main_thread,
    run_on_default_loop,
    run_on_new_loop,
    runner_of,
)
from ._asyncio.main_loop import MainLoopCall
from ._concurrency.futures import await_thread, fire
from ._driver import spans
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
    as_stored_run,
    display_name,
    format_of,
    is_old,
    labels_of,
    values_of,
    wake_of,
)
from ._journal.wait import wait_for
from ._runner.admission import admit
from ._runner.queued import ChildClaims, LocalWorker, await_message
from ._runner.resume import resume
from ._series.schedule import EPOCH
from ._series.series import Series
from .aio import AnyHawser, sync_client
from .control import propagate_cancellation, save_if_unowned
from .handle import AsyncRunHandle, RunHandle
from .inspection import RunCancelled, await_result
from .limit import DEFINED, Limit, LimitError, limit_labels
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
                f"a workflow must be a function, not {function!r}; to name a workflow, "
                "write @durable.workflow(name=...)"
            )
        if name is not None and not (isinstance(name, str) and name):
            raise Invalid(f"the workflow name must be a non-empty string, not {name!r}")
        is_valid_limit = isinstance(limit, Limit | None) or (isinstance(limit, int) and limit > 0)
        if not (isinstance(priority, int) and is_valid_limit):
            raise Invalid(
                "priority must be an integer and limit a positive integer or a Limit, "
                f"not {priority!r} and {limit!r}"
            )
        self._priority = priority
        self._loop_per_run = loop_per_run
        self._streams_questions = stream_questions
        self._max_per_worker = limit if isinstance(limit, int) else None
        self._limit = limit if isinstance(limit, Limit) else None
        self.__doc__ = function.__doc__
        self.name: str = name or function.__name__
        self.full_name = (
            f"{program_of(str(function.__module__))}:{self.name}" if name is None else name
        )
        """The name by which workers find the runs of this workflow.

        The name is ``module:function``, or the given name after a colon.
        """
        if is_old(self.full_name):
            self.full_name = f":{name}"
        self._tagged_name = TAG + self.full_name
        # Every name under which some release has queued the runs of this workflow.
        self._names = {
            *(tag + self.full_name for tag in TAGS),
            self.full_name,
            self.full_name.rpartition(":")[2],
            function.__name__,
        }
        self._function = function
        functions.declared.add(self.full_name)
        branching.install(function)
        self._code = _code_of(function)
        self._first_line = _first_line_of(function)
        self._series: dict[str, Series] = {}
        self._limit_definition = (
            self._limit._definition(self.full_name) if self._limit else NO_LIMIT
        )
        self._run_tags: tuple[str, ...] = ()
        self._declared = self  # in a copy made by with_tags, this is still the original

    def with_tags(self, *tags: str) -> WorkflowFunction[P, R]:
        """Return a copy of the workflow that tags the runs that it creates.

        A run that already exists keeps its tags.

        Args:
            *tags: The tags by which :func:`durable.list` finds the runs. A child run also gets the
                tags of its parent.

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
    def start(  # type: ignore[misc]
        self,
        id: str,  # noqa: A002
        *args: Any,
        hawser: Hawser | None = None,
        **kwargs: Any,
    ) -> RunHandle[R]:
        """Start a run, and return at once.

        A worker executes it: ``python -m hawserdb.durable work MODULE``.

        Args:
            id: Your id for the run, such as ``"order-17"``. Starting the same run again changes
                nothing. The id of a deleted run is free again.
            *args: The arguments of the workflow. They are recorded as the results of steps are.
            hawser: The client; by default one for ``$HAWSER_URL``.
            **kwargs: The keyword arguments of the workflow.

        Returns:
            A handle to the run.

        Raises:
            TypeError: The workflow cannot take the arguments.
            Invalid: The id belongs to a run with another workflow or other arguments, or an
                argument cannot be recorded.
        """
        agent = agent_of(id, hawser)
        args, kwargs = self._normalize(args, kwargs)
        found = spans.start_run(self.name, id, functools.partial(self._create, agent, args, kwargs))
        if found is not None:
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

    def _limit_of(self, state: RunState) -> RunState:
        """Return the fields that put a run under this workflow's limit, given the run's input."""
        if not self._limit:
            return {}
        key = self._limit._key_of(self._function, *_unpack_input(state)) if self._limit.key else ""
        return {"limit": self._limit._labels(self.full_name, key), DEFINED: self._limit_definition}

    def _admit(self, grant: Grant, journal: Journal) -> bool:
        """Apply this workflow's limit to a run from the queue, and report whether it may continue.

        Raise LimitError if the key function fails, because any other key could exceed the limit.
        """
        try:
            fields = self._limit_of(journal.about)
        except Exception as error:
            if is_cancelled(journal.about):  # the stored limit applies to the cleanup
                return True
            raise LimitError(
                f"run {journal.id!r} cannot continue, because the limit key of workflow "
                f"{self.name!r} has raised {error!r}; correct the key function, or cancel the run"
            ) from error
        return admit(grant, journal, fields)

    def _create(
        self,
        agent: Agent,
        args: Sequence[Any],
        kwargs: Mapping[str, Any],
        trace: TraceContext | None,
        parent: Parent | None = None,
        inherited: Sequence[str] = (),
    ) -> Any:
        """Save the first version of a run, and return None.

        If a state is already stored under the run's id, return that state instead.
        """
        state: RunState = {
            "format": LAYOUT,
            "workflow": self._tagged_name,
            "started_at": agent._db._clock(),
            "nests_threads": True,
        }
        if trace:
            state["trace"] = trace
        if parent:
            state["parent"] = parent
        state |= _pack_input(values_of(FORMAT), args, kwargs)
        if not _refusal(self._function, args, kwargs, follow_wrapped=True):
            # The arguments fit the innermost function, so no decorator adds any. Workers may
            # therefore check them against that function's signature.
            state["binds"] = True
        labels = labels_of(self._tagged_name, OPEN)
        try:
            self._check_call(f"run {agent.name.removeprefix(PREFIX)!r}", args, kwargs)
            limit = self._limit_of(state)
            labels |= limit_labels(limit)
        except Exception:
            # Starting a run that already exists must succeed, even if the current code would reject
            # its arguments.
            found = agent.load(default=None)
            if found is None:
                raise
            return found
        stored = {**state, "questions": {}, "steps": {}, **limit}
        return _save_new_run(agent, stored, labels, (*inherited, *self._run_tags) or None)

    def _check_is_same(
        self, agent: Agent, decoded: object, args: Sequence[Any], kwargs: Mapping[str, Any]
    ) -> None:
        """Raise Invalid unless a stored run is a run of this workflow with these arguments."""
        if not isinstance(decoded, dict) or "input" not in decoded:
            raise Invalid(f"agent {agent.name!r} is not a durable run; choose another id")
        found = as_stored_run(decoded)
        values = values_of(format_of(found))
        given = _pack_input(values, args, kwargs)
        recorded: list[RunState] = [found]
        # Also compare with the stored input after decoding and encoding it again, because a deploy
        # may have added a field to the class of an argument.
        with contextlib.suppress(Invalid):
            recorded.append(_pack_input(values, *_unpack_input(found)))
        is_same = any(
            all(one.get(name) == given.get(name) for name in ("input", "keywords"))
            for one in recorded
        )
        if found["workflow"] not in self._names or not is_same:
            run_id, workflow = agent.name.removeprefix(PREFIX), display_name(found["workflow"])
            keywords = f" and {found['keywords']!r}" if "keywords" in found else ""
            raise Invalid(
                f"a different run {run_id!r} already exists, "
                f"of workflow {workflow!r} with {found['input']!r}{keywords}"
            )

    @overload
    async def start_async(
        self, id: str, *args: P.args, **kwargs: P.kwargs
    ) -> AsyncRunHandle[R]: ...
    @overload
    async def start_async(
        self, id: str, *args: Any, hawser: AnyHawser, **kwargs: Any
    ) -> AsyncRunHandle[R]: ...
    async def start_async(  # type: ignore[misc]
        self,
        id: str,  # noqa: A002
        *args: Any,
        hawser: AnyHawser = None,
        **kwargs: Any,
    ) -> AsyncRunHandle[R]:
        """Start a run, and return a handle to it.

        See :meth:`durable.WorkflowFunction.start` for parameters and errors.
        """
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
        """Make the workers of this workflow start one run in each period.

        Call it where the workflow is defined.

        The run gets the time at which its period begins. The first run is that of the first period
        after a worker has started. That also holds for a changed schedule.

        Args:
            name: Names the series. Its runs have ids such as ``NAME/2026-12-26T03:00:00Z``.
            period: The length of a period, in whole seconds, or a cron expression with five fields,
                such as ``"0 3 * * MON-FRI"``. An expression needs the extra ``cron``.
            since: The time from which periods count; by default midnight UTC of 1 January 1970.
                Periods of whole days keep its local time, and a cron expression uses its time zone.
            catch_up: Give a run to every period in which no worker ran. By default only the newest
                gets one.
            skip_if_running: Skip a period if the previous run of the series is active at its time.
                With ``catch_up``, missed periods run one after the other.

        Raises:
            TypeError: The workflow does not take one ``datetime``.
            Invalid: The name is empty, the period is invalid, or ``since`` has no time zone. Or the
                workflow already has another schedule with this name.
        """
        if self._run_tags:
            raise Invalid(
                f"the runs of the series {name!r} cannot have tags; "
                "call every() without with_tags()"
            )
        self._check_call(f"the series {name!r}, which passes the time of each period", [EPOCH], {})
        series = Series(
            name, period, since, catch_up, workflow=self.full_name, skip_if_running=skip_if_running
        )
        if name in self._series and self._series[name].schedule.text != series.schedule.text:
            raise Invalid(
                f"workflow {self.name!r} already has another schedule for the series {name!r}; "
                "give each schedule its own name, or remove the earlier call of every()"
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
        """Execute a run in this process, and return its result.

        This starts the run, or continues it. If another process has the run, the call waits and
        takes over when that process dies. While the run waits for a person or a time, so does the
        call. A run that had failed is retried, except that a step with ``once`` is not repeated.
        The run's children are executed in this process too, unless a worker takes them. The
        children wait for their limits, but the run itself does not.

        Args:
            id: The id of the run, as for :meth:`durable.WorkflowFunction.start`.
            *args: The arguments of the workflow.
            hawser: The client; by default one for ``$HAWSER_URL``.
            ttl: Seconds after which this process loses the run if it dies.
            skip_time: For tests: sleeps and the pauses of retries end at once, in their order, and
                a question with a timeout gets its default. Children do not wait for their limits.
            **kwargs: The keyword arguments of the workflow.

        Returns:
            The recorded result.

        Raises:
            RunCancelled: The run was cancelled.
            Invalid: This process cannot apply the limit of a child. The run stays open.
            Exception: The error that ended the workflow, or an error of ``start``.
        """
        is_async = inspect.iscoroutinefunction(self._function)
        if is_async and _is_in_loop():
            raise TypeError(
                f"this call would block the event loop; use await {self.name}.run_async(...)"
            )
        hawser = client_of(hawser)
        self.start(id, *args, hawser=hawser, **kwargs)
        execute = functools.partial(self._execute, agent_of(id, hawser), ttl, skip_time)
        if is_async and not self._loop_per_run and is_main_thread():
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
        """Execute a run in this process.

        See :meth:`durable.WorkflowFunction.run` for parameters, result and errors.

        A coroutine workflow runs on the caller's event loop. If the caller is cancelled, the
        running steps finish, and the run is left to a worker or a later call.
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
    ) -> Any:
        """Continue a run in this process whenever it is due, and return its result.

        Raise Stopped when ``stop`` is done.
        """
        worker = LocalWorker(stop)
        try:
            return _LocalRun(self, agent, ttl, skip_time, runner, worker).finish()
        except Stopped:
            if worker.error:
                raise worker.error from worker.error.__cause__
            raise

    def result(self, id: str, *, timeout: float | None = None, hawser: Hawser | None = None) -> R:  # noqa: A002
        """Wait until a run is done, and return its result.

        See :func:`durable.result` for parameters and errors.

        Without a ``timeout`` a failed run raises no error: the call logs a warning, and waits until
        the run is retried.
        """
        return cast("R", block(await_result(id, timeout, hawser, waits_for_again=timeout is None)))

    async def result_async(
        self,
        id: str,  # noqa: A002
        *,
        timeout: float | None = None,
        hawser: AnyHawser = None,
    ) -> R:
        """Wait until a run is done, and return its result.

        See :meth:`durable.WorkflowFunction.result`.
        """
        result = await_result(id, timeout, sync_client(hawser), waits_for_again=timeout is None)
        return cast("R", await _poll(result))

    def _check_call(self, caller: str, args: Sequence[Any], kwargs: Mapping[str, Any]) -> None:
        """Raise TypeError if the workflow's function cannot take the arguments.

        Only the outermost signature counts, because a decorator may add arguments.
        """
        reason = _refusal(self._function, args, kwargs, follow_wrapped=False)
        if reason:
            raise TypeError(
                f"workflow {self.name!r} does not accept the arguments of {caller}: {reason}"
            )

    def _refusal_of(self, state: RunState) -> str:
        """Return why the function cannot take the arguments of a stored run, or an empty string."""
        args, kwargs = state["input"], state.get("keywords", {})
        return _refusal(self._function, args, kwargs, follow_wrapped="binds" in state)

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
        journal = Journal(own)
        with contextlib.closing(journal.claim):
            if grant and not self._admit(grant, journal):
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
        """Execute a run that this process owns, unless it has ended. See ``resume`` for errors."""
        propagate_cancellation(journal)
        has_ended = journal.about.keys() & {"result", "cancelled"}
        if journal.needs_cleanup or not has_ended:
            runner = run_on_new_loop if self._loop_per_run else runner or run_on_default_loop
            journal.code = self._code[:8]
            journal.first_line = self._first_line
            journal.streams_questions = self._streams_questions
            with spans.executing(self.name, journal, on_begin) as on_traced_begin:
                resume(self._function, journal, on_traced_begin, runner, retry=retry)


class _LocalRun:
    """A run that ``run()`` or ``run_async()`` executes in place of a worker.

    Its children are executed on further threads of this process.
    """

    def __init__(
        self,
        workflow: AnyWorkflow,
        agent: Agent,
        ttl: float,
        skip_time: bool,
        runner: LoopRunner | None,
        worker: LocalWorker,
        parent: _LocalRun | None = None,
    ) -> None:
        self._workflow = workflow
        self._agent = agent
        self._ttl = ttl
        self._skip_time = skip_time
        self._runner = runner
        self._worker = worker
        # Done when the call of run() or run_async() is interrupted, or the parent run has ended.
        self._stop: Future[None] = parent._ended if parent else worker.stop
        # Without a timeout, a claim keeps its place in the queue, but does not notice the stop.
        self._claim_timeout = PAUSE if parent or worker.is_interruptible else None
        # Only a child waits for its limits: for a Limit in the queue, for an integer at the worker.
        self._queue: ChildClaims | None = (
            parent._child_claims if parent and workflow._limit else None
        )
        self._max_per_worker = workflow._max_per_worker if parent and not skip_time else None
        self._clock = Clock(agent._db._clock, skips=skip_time)
        self._executions = 0
        self._was_claimed = False
        self._ended: Future[None] = Future()  # stops the children
        self._children: dict[str, Future[Any]] = {}
        self._child_claims: ChildClaims | None = (
            None if skip_time else ChildClaims(ttl, self._ended)
        )
        # A run under a concurrency limit is suspended while it waits for its child runs. Otherwise
        # it would keep its slot in the limit, which the children may need.
        has_slot = self._max_per_worker or (workflow._limit and workflow._limit.concurrency)
        self._gives_way = bool(has_slot) and not skip_time

    def finish(self) -> Any:
        """Continue the run whenever it is due, and return its result."""
        try:
            while not self._stop.done():
                executions_before = self._executions
                try:
                    self._await_due()
                    with contextlib.suppress(Stopped, OwnershipLost):
                        return self._claim_and_continue()
                except HawserError as error:
                    # Before the workflow is called, only the cluster or a limit can cause an error.
                    has_begun = self._executions != executions_before
                    if isinstance(error, LimitError) and not has_begun:
                        self._worker.fail(error)  # no notice would ever wake the parent
                    if error.retry == "never" or has_begun:
                        raise
                    run_id = self._agent.name.removeprefix(PREFIX)
                    log.warning("retrying run %r shortly: %s", run_id, error)
                    time.sleep(PAUSE)
            raise Stopped
        finally:
            # Active children finish their running steps, and are left to a worker or a later call.
            fire(self._ended)
            concurrent.futures.wait(self._children.values())

    def _await_due(self) -> None:
        if self._gives_way and self._executions:
            await_message(self._agent, self._clock, self._stop)
        if self._was_claimed:
            block(wait_for(self._agent, self._seconds_until_due, self._stop))

    def _seconds_until_due(self, version: Version, _owner: str) -> float:
        labels = version.labels
        # A run that waits for a message or a child run (the label LISTEN) counts as due. This
        # process takes it at once, and the workflow does the waiting here.
        is_due = labels.get(STATUS) in (DONE, CANCELLED) or LISTEN in labels
        left = 0 if is_due else wake_of(labels) - self._clock()
        # A test clock can jump. Poll the node then, because each response reports the node's time.
        return min(left, POLL) if self._clock.cluster.is_test else left

    def _claim_and_continue(self) -> Any:
        """Return the run's result. Raise Stopped if the run is busy or has to wait."""
        workflow, agent, queue = self._workflow, self._agent, self._queue
        with contextlib.ExitStack() as stack:
            try:
                if self._max_per_worker:
                    stack.enter_context(self._worker.slot(workflow.full_name, self._max_per_worker))
                grant = queue.claim(agent, workflow._limit_definition) if queue else None
                if grant:
                    own = grant.own
                    stack.callback(grant.release)
                else:
                    claim = agent.claim(ttl=self._ttl, timeout=self._claim_timeout)
                    own = stack.enter_context(claim)
            except Busy:
                raise Stopped from None
            self._was_claimed = True
            retry = not (self._executions or queue)
            return workflow._continue(own, self._on_begin, self._runner, retry=retry, grant=grant)

    def _on_begin(self, execution: Execution) -> None:
        self._executions += 1
        execution.clock = self._clock
        execution.draining = self._stop
        execution.host.run_child = self._run_child
        execution.journal.claim.gives_way = self._gives_way

    def _run_child(self, workflow: AnyWorkflow, child: str) -> None:
        """Execute a child run on a new thread, unless a thread is already executing it."""
        if child in self._children and not self._children[child].done():
            return
        agent = agent_of(child, client_of(self._agent._db))
        run = _LocalRun(
            workflow, agent, self._ttl, self._skip_time, self._runner, self._worker, parent=self
        )
        self._children[child] = contextvars.Context().run(in_thread, run.finish)


def _save_new_run(
    agent: Agent, state: Mapping[str, Any], labels: dict[str, str], tags: Sequence[str] | None
) -> Any:
    """Save the first version of a run, and return None.

    If a state is already stored under the run's id, return that state instead.
    """
    if save_if_unowned(agent, _state.encode(state)[0], labels, Tagging.of(tags)):
        return None
    found = agent.load(default=None)
    if found is not None:
        return found
    # Raise a lasting refusal, such as that of a quota, before a claim leaves a fence on the id.
    with contextlib.suppress(Conflict, Fenced):
        agent.save(state, labels=labels, tags=tags)
        return None
    # If a deleted run had this id, the cluster accepts a save under the id only from a process that
    # has claimed it. So claim the id first.
    while (found := agent.load(default=None)) is None:
        with contextlib.suppress(Busy, OwnershipLost), agent.claim(timeout=1) as own:
            if own.load(default=None) is None:
                own.save(state, labels=labels, tags=tags)
    return found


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


def _pack_input(values: Values, args: Sequence[Any], kwargs: Mapping[str, Any]) -> RunState:
    packed = values.pack("input", args, "the input")
    state: RunState = {"input": packed["input"]}
    if "input_types" in packed:
        state["input_types"] = packed["input_types"]
    if kwargs:
        packed = values.pack("keywords", kwargs, "the input")
        state["keywords"] = packed["keywords"]
        if "keywords_types" in packed:
            state["keywords_types"] = packed["keywords_types"]
    return state


def _unpack_input(state: RunState) -> tuple[Sequence[Any], Mapping[str, Any]]:
    args = Values().unpack("input", state)
    kwargs = Values().unpack("keywords", state) if "keywords" in state else {}
    return args, kwargs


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

    Its first argument is a :class:`durable.Run`, or a :class:`durable.AsyncRun` if it is a
    coroutine function. When its process dies, another process calls it again from the beginning,
    and the recorded steps return their results without running.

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
        name: The name by which workers know the workflow, wherever the function moves. By default
            they know it by its module and its name.
        priority: A worker gives its next free thread to the workflow with the highest priority.
        limit: The max number of runs of this workflow that one worker executes at a time, or a
            :class:`durable.Limit`, which holds across all workers.
        loop_per_run: Give each run an event loop of its own, instead of the loop that the worker's
            runs share. Use it for a coroutine function that blocks, and that shares no async client
            with other runs.
        stream_questions: Announce each question of the workflow, and its answer, as an object in
            the run's output stream.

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
    """Return a digest of a function's source file, or an empty string if it has no file.

    Each run of format 1 stores this digest.
    """
    try:
        source = pathlib.Path(inspect.getsourcefile(function) or "").read_bytes()
        return hashlib.sha256(source).hexdigest()[:16]
    except OSError, TypeError:
        return ""


def _first_line_of(function: Callable[..., Any]) -> int:
    """Return the line that distinguishes two versions of a workflow in one file, or 0."""
    code = getattr(inspect.unwrap(function), "__code__", None)
    return code.co_firstlineno if code else 0


def _is_in_loop() -> bool:
    """Report whether this thread runs an event loop."""
    try:
        asyncio.get_running_loop()
    except RuntimeError:
        return False
    return True
