# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Functions that are run durably."""

from __future__ import annotations

import asyncio
import contextlib
import datetime
import hashlib
import inspect
import pathlib
import time
from collections.abc import Callable, Coroutine, Mapping, Sequence
from typing import Any, Concatenate, Generic, ParamSpec, Protocol, TypeVar, cast, overload

from .._names import program_of
from .._values import Values
from ..agent import Owned
from ..client import Hawser, client_of
from ..errors import Busy, Conflict, Fenced, HawserError, Invalid, OwnershipLost
from ..hold import TTL
from ..version import Version
from .claim import log
from .execution import Clock, Execution, Stopped
from .journal import CANCELLED, DONE, FORMAT, OPEN, PREFIX, STATUS, TAG, Journal, agent_of, is_old, labels_of, wake_of
from .resume import resume
from .run import AsyncRun, Run
from .series import EPOCH, Series
from .steer import RunCancelled, await_result, wait_for
from .step import PAUSE

P = ParamSpec("P")
R = TypeVar("R")


class WorkflowFunction(Generic[P, R]):
    """A function that :func:`durable.workflow` has marked.

    A type checker knows its result and its arguments. It cannot check the arguments of a call that
    also has ``hawser``, ``ttl`` or ``skip_time``.
    """

    def __init__(self, function: Callable[..., Any], name: str | None = None, priority: int = 0, limit: int | None = None) -> None:
        if not callable(function):
            raise TypeError(f"a workflow is a function, not {function!r}; to name it, write @durable.workflow(name=...)")
        if name is not None and not (isinstance(name, str) and name):
            raise Invalid(f"the name of a workflow is a text that is not empty, not {name!r}")
        if not isinstance(priority, int) or not (limit is None or (isinstance(limit, int) and limit > 0)):
            raise Invalid(f"priority is a whole number, and limit a number of runs from 1 on, not {priority!r} and {limit!r}")
        self._priority, self._limit = priority, limit
        self.__doc__ = function.__doc__
        self.name: str = name or function.__name__
        self.full_name = f"{program_of(str(function.__module__))}:{self.name}" if name is None else name
        """The name by which workers know its runs: ``module:function``, or the given name after a colon."""
        if is_old(self.full_name):
            self.full_name = f":{name}"
        self._tagged_name = TAG + self.full_name
        self._names = {
            self._tagged_name,
            self.full_name,
            self.full_name.rpartition(":")[2],
            function.__name__,
        }  # older runs have a bare name
        self._function = function
        self._code = _code_of(function)
        self._series: dict[str, Series] = {}

    @overload
    def start(self, id: str, *args: P.args, **kwargs: P.kwargs) -> None: ...
    @overload
    def start(self, id: str, *args: Any, hawser: Hawser | None, **kwargs: Any) -> None: ...
    def start(self, id: str, *args: Any, hawser: Hawser | None = None, **kwargs: Any) -> None:  # type: ignore[misc]  # noqa: A002
        """Start a run, and return at once. A worker does it: ``python -m hawserdb.durable work MODULE``.

        ``id`` is yours, such as ``"order-17"``. The same run can be started again, which changes
        nothing. The id of a deleted run is free again. The arguments are kept as the results of steps are.
        """
        agent = agent_of(id, hawser)
        if kwargs:  # an argument is the same by name and by position
            bound = inspect.signature(self._function).bind(None, *args, **kwargs)
            args, kwargs = bound.args[1:], bound.kwargs
        keywords = Values().pack("keywords", dict(sorted(kwargs.items())), "the input") if kwargs else {}
        head = {"format": FORMAT, "workflow": self._tagged_name}
        begin = {**head, **Values().pack("input", args, "the input"), **keywords, "questions": {}, "steps": {}}
        labels = labels_of(self._tagged_name, OPEN)
        if (found := agent.load(default=None)) is None:  # the console would show a refused save as an incident
            self._check_call(f"run {id!r}", args, kwargs)
            with contextlib.suppress(Conflict, Fenced):
                if agent.save(begin, labels=labels).number > 1:  # workers hear of first versions, and of claims that end
                    with contextlib.suppress(Busy), agent.claim(timeout=0):
                        pass
                return
        while found is None and (found := agent.load(default=None)) is None:  # a deleted run, which takes saves of owners only
            with contextlib.suppress(Busy, OwnershipLost), agent.claim(timeout=1) as own:
                if own.load(default=None) is None:
                    own.save(begin, labels=labels)
        if "input" not in found:
            raise Invalid(f"agent {agent.name!r} is no durable run; choose another id")
        given = Values(as_json=is_old(found["workflow"])).pack("input", args, "the input")
        is_same = found["input"] == given["input"] and found.get("keywords") == keywords.get("keywords")
        if found["workflow"] not in self._names or not is_same:
            more = f" and {found['keywords']!r}" if "keywords" in found else ""
            raise Invalid(f"there is another run {id!r}, of {found['workflow']!r} with {found['input']!r}{more}")

    def every(
        self: WorkflowFunction[[datetime.datetime], Any],
        name: str,
        period: datetime.timedelta,
        *,
        since: datetime.datetime | None = None,
        catch_up: bool = False,
    ) -> None:
        """Have the workers of this workflow start one run in each period. Call it where the workflow is defined.

        The run gets the time at which its period begins, and has an id such as ``NAME/2026-12-26T03:00:00Z``.
        Periods count from ``since``, by default from midnight UTC of 1 January 1970. Periods of whole days
        keep the local time of ``since``. The first run is that of the first period after a worker has started.

        If no worker ran for several periods, only the newest period gets a run. With ``catch_up`` all of them do.
        """
        self._check_call(f"the series {name!r}, which passes the time of each period", [EPOCH], {})
        self._series[name] = Series(name, period, since, catch_up)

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
        """Do a run in this process, and return its result. It starts the run, or continues it.

        If another process does the run, this one waits and takes over when that dies. While the
        run waits for a person or a time, so does this call. A run that had failed is tried again, as after
        the answer ``again``, except that a step with ``once`` is not repeated.

        ``skip_time`` is for tests: sleeps and the pauses of retries end at once, in their order, and
        a question with a timeout gets its default.
        """
        if inspect.iscoroutinefunction(self._function) and _is_in_loop():
            raise TypeError(f"this would stop the event loop; write await asyncio.to_thread({self.name}.run, ...)")
        hawser = client_of(hawser)
        self.start(id, *args, hawser=hawser, **kwargs)
        agent = agent_of(id, hawser)
        begun: list[Execution] = []
        clock = Clock(skips=skip_time)

        def note(execution: Execution) -> None:
            execution.clock = clock
            begun[:] = [execution]

        def patience(version: Version, _: str) -> float:
            return 0 if version.labels.get(STATUS) in (DONE, CANCELLED) else wake_of(version.labels) - clock()

        while True:
            before = begun[:]
            try:
                if begun:
                    wait_for(agent, patience)
                with contextlib.suppress(Stopped, OwnershipLost), agent.claim(ttl=ttl) as own:
                    return self._continue(own, note, retry=not begun)
            except HawserError as error:
                if error.retry == "never" or begun != before:  # else it is an outage, not the workflow's error
                    raise
                log.warning("run %r is tried again in a moment: %s", id, error)
                time.sleep(PAUSE)

    def result(self, id: str, *, timeout: float | None = None, hawser: Hawser | None = None) -> R:  # noqa: A002
        """Wait until a run is done, and return its result, as :func:`durable.result` does.

        Without a ``timeout`` a failed run raises no error: the call logs a warning, and waits until somebody answers ``again``.
        """
        return cast("R", await_result(id, timeout, hawser, waits_for_again=timeout is None))

    def _check_call(self, caller: str, args: Sequence[Any], kwargs: Mapping[str, Any]) -> None:
        """Raise TypeError if the function cannot take the arguments. A decorator that wraps it may add arguments."""
        try:
            inspect.signature(self._function, follow_wrapped=False).bind(None, *args, **kwargs)
        except TypeError as error:
            raise TypeError(f"workflow {self.name!r} cannot take the arguments of {caller}: {error}") from None

    def _continue(self, own: Owned, on_begin: Callable[[Execution], object] = lambda _: None, *, retry: bool = False) -> Any:
        """Do the rest of a run that this process owns, and return the result."""
        journal = Journal(own)
        with contextlib.closing(journal.claim):
            if "cancelled" in journal.about:
                raise RunCancelled.of(own.name.removeprefix(PREFIX), journal.about)
            if "result" not in journal.about:
                resume(self._function, journal, on_begin, retry=retry)
        return Values().unpack("result", journal.about, strict=False)


AnyWorkflow = WorkflowFunction[..., Any]


class Marker(Protocol):
    """The decorator that :func:`durable.workflow` returns if it gets only options."""

    @overload
    def __call__(self, function: Callable[Concatenate[AsyncRun, P], Coroutine[Any, Any, R]]) -> WorkflowFunction[P, R]: ...
    @overload
    def __call__(self, function: Callable[Concatenate[Run, P], R]) -> WorkflowFunction[P, R]: ...


@overload
def workflow(
    function: Callable[Concatenate[AsyncRun, P], Coroutine[Any, Any, R]],
    *,
    name: str | None = None,
    priority: int = 0,
    limit: int | None = None,
) -> WorkflowFunction[P, R]: ...
@overload
def workflow(
    function: Callable[Concatenate[Run, P], R], *, name: str | None = None, priority: int = 0, limit: int | None = None
) -> WorkflowFunction[P, R]: ...
@overload
def workflow(*, name: str | None = None, priority: int = 0, limit: int | None = None) -> Marker: ...
def workflow(
    function: Callable[..., Any] | None = None, *, name: str | None = None, priority: int = 0, limit: int | None = None
) -> WorkflowFunction[..., Any] | Marker:
    """Mark a function of a module as one that is run durably.

    Its first argument is a :class:`durable.Run`, or a :class:`durable.AsyncRun` if it is a
    coroutine function. When its process dies, another one calls it from its begin again, and
    steps that were recorded return their results without running.

    Workers know a workflow by its module and its name. With ``@durable.workflow(name="billing")``
    they know it by that name, wherever the function moves.

    A worker gives its next free thread to the workflow with the highest ``priority``, and does at
    most ``limit`` runs of this workflow at a time.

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
    """
    if function is None:
        return lambda function: WorkflowFunction(function, name, priority, limit)
    return WorkflowFunction(function, name, priority, limit)


def _code_of(function: Callable[..., Any]) -> str:
    """Return the digest of a function's file that commit bc06c10a kept with each run, empty if there is no file."""
    try:
        return hashlib.sha256(pathlib.Path(inspect.getsourcefile(function) or "").read_bytes()).hexdigest()[:16]
    except (OSError, TypeError):
        return ""


def _is_in_loop() -> bool:
    """Report whether this thread runs an event loop."""
    try:
        asyncio.get_running_loop()
    except RuntimeError:
        return False
    return True
