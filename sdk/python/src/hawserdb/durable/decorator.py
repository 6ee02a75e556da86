# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The decorator ``step``, which makes each call of a function in a workflow a recorded step."""

from __future__ import annotations

import collections
import contextlib
import contextvars
import dataclasses
import functools
import inspect
import threading
from collections.abc import Callable
from typing import Any, ParamSpec, TypeVar, cast, overload

from .._base.errors import Invalid
from .._base.names import program_of
from .._base.signatures import signature_of
from .._engine.journal import short_digest
from .._engine.operation import Origin, Spelling
from ._asyncio import branching
from ._asyncio.branching import active_run
from ._asyncio.plain_threads import context_of_step
from ._driver.execution import inside, setting
from ._driver.policy import PAUSE, Policy
from ._driver.steps import StepCall, flatten
from ._journal import functions
from ._journal.claim import log
from ._journal.traits import SIMPLE, closure_of, digests_of, items_of
from .run import Run

P = ParamSpec("P")
T = TypeVar("T")

executing: set[Run] = set()
"""The runs that this process is executing."""

# The module of each decorated step, by the step's short name and then by its full name.
_modules: dict[str, dict[str, str]] = collections.defaultdict(dict)


@overload
def step(function: Callable[P, T], /) -> Callable[P, T]: ...
@overload
def step(
    *,
    name: str | None = None,
    once: bool = False,
    retries: int | None = None,
    pause: float = PAUSE,
    timeout: float | None = None,
    key: Callable[..., object] | None = None,
) -> Callable[[Callable[P, T]], Callable[P, T]]: ...
def step(
    function: Callable[..., Any] | None = None,
    /,
    *,
    name: str | None = None,
    once: bool = False,
    retries: int | None = None,
    pause: float = PAUSE,
    timeout: float | None = None,
    key: Callable[..., object] | None = None,
) -> Callable[..., Any]:
    """Mark a function as a step.

    In a run, each call is recorded; outside a run, it is an ordinary function.

    A call needs no key: a replay finds its record by the function's module, its name and the
    arguments. If the arguments have changed, the run asks a person instead of calling the function
    again.

    >>> from hawserdb import durable
    >>> @durable.step(retries=3)
    ... def search(topic, *, limit=5):
    ...     print("searching", topic)
    ...     return [topic] * limit
    >>> @durable.workflow
    ... def research(run, topic):
    ...     return search(topic, limit=2)
    >>> research.run("research-7", "ropes")
    searching ropes
    ['ropes', 'ropes']

    Args:
        function: A function or a coroutine function. It gets all arguments of a call.
        name: The name in the run's records; by default the function's qualified name. Keep it when
            you rename the function.
        once: As for :meth:`durable.Run.step`, and so are ``retries``, ``pause`` and ``timeout``.
        key: Gets the arguments of a call, and returns a value that identifies the objects among
            them, as ``lambda self, order: self.account`` does. By default their simple attributes
            and the closure identify them.

    Returns:
        A function with the same signature.

    Raises:
        TypeError: ``function`` is not callable, or is a generator function, whose items cannot be
            recorded.
        Invalid: An option is out of range.
    """
    policy = Policy(once, retries, pause, timeout)
    if not (key is None or callable(key)):
        raise TypeError(
            f"key must be a function of the step's arguments, not {key!r}; to name a step, "
            "pass name="
        )
    if function is None:
        return lambda function: _wrap(function, name, policy, key)
    return _wrap(function, name, policy, key)


def _wrap(
    function: Callable[..., Any],
    given_name: str | None,
    policy: Policy,
    key: Callable[..., object] | None,
) -> Callable[..., Any]:
    if not callable(function):
        raise TypeError(
            f"a step must be a function, not {function!r}; to name a step, "
            "write @durable.step(name=...)"
        )
    local_name = getattr(function, "__qualname__", type(function).__name__)
    local_name = local_name.rpartition("<locals>.")[2]
    name = given_name or local_name
    module = "" if given_name else program_of(str(getattr(function, "__module__", "")))
    full_name = f":{given_name}" if given_name else functions.name_of(function)
    _modules[name][full_name] = module
    portable_name = full_name if given_name else functions.name_of(function, is_portable=True)
    functions.declared.update((full_name, portable_name))
    is_method = "." in local_name and not inspect.ismethod(function)  # its first argument is self
    signature = functools.cache(lambda: signature_of(function))
    if inspect.isgeneratorfunction(function) or inspect.isasyncgenfunction(function):
        raise TypeError(
            f"step {name!r} is a generator function, whose items cannot be recorded; return a list"
        )
    branching.install(function)

    def call_of(run: Run, args: tuple[Any, ...], kwargs: dict[str, Any]) -> StepCall:
        compared = None
        # Bind the arguments, so that their positional and keyword forms compare equal. A failure is
        # ignored: either the real call raises the same error later, or a decorator of the function
        # adds the missing arguments.
        with contextlib.suppress(TypeError, ValueError):
            bound = signature().bind(*args, **kwargs)
            compared = flatten(bound.args, bound.kwargs)
        namesakes = _modules[name].copy()  # the steps that have this step's short name
        state = owner = ""
        portable = None if portable_name == full_name else Spelling(portable_name)
        if key:
            arguments = flatten(args, kwargs) if compared is None else compared
            compared = [*arguments, key(*args, **kwargs)]
        elif run._execution.journal.format >= 4:
            digests, portable_digests = digests_of(
                function, [*args, *kwargs.values()], is_method=is_method
            )
            owner, state = digests
            if portable or portable_digests != digests:
                portable = Spelling(portable_name, *portable_digests)
        else:
            state = _state_of(function, [*args, *kwargs.values()])
            owner = _state_of(function, [*args[:is_method]]) if state else ""
        is_in_several_modules = len({*namesakes.values()}) > 1
        module_digest = short_digest(module) if is_in_several_modules else ""
        origin = Origin(module_digest, state, owner, namesakes)
        return StepCall(
            name,
            function,
            args,
            policy,
            kwargs,
            is_keyless=True,
            compared=compared,
            origin=origin,
            full_name=full_name,
            portable=portable,
        )

    @functools.wraps(function)
    async def call_async(*args: Any, **kwargs: Any) -> Any:
        with context_of_step(name) as found:
            if context := _unless_outside(found, name, policy):
                run = cast("Run", context[active_run])
                with setting(active_run, run), setting(inside, context.get(inside)):
                    return await run._perform_async(call_of(run, args, kwargs))
        return await function(*args, **kwargs)

    @functools.wraps(function)
    def call(*args: Any, **kwargs: Any) -> Any:
        with context_of_step(name) as found:
            if context := _unless_outside(found, name, policy):
                run = cast("Run", context[active_run])
                with setting(active_run, run), setting(inside, context.get(inside)):
                    return run._perform(call_of(run, args, kwargs))
        return function(*args, **kwargs)

    is_async = any(map(inspect.iscoroutinefunction, (inspect.unwrap(function), function)))
    wrapper = call_async if is_async else call
    setattr(wrapper, functions.FULL_NAME, full_name)
    return wrapper


def _state_of(function: Callable[..., Any], arguments: list[Any]) -> str:
    """Return a digest of the simple values in a function's closure and in objects such as ``self``.

    Runs that are stored in format 3 use this digest to distinguish calls whose arguments compare as
    equal. Later formats use ``traits.digests_of``.
    """
    values = closure_of(function)
    objects = [
        *values,
        getattr(function, "__self__", None),
        *(item for argument in arguments for item in items_of(argument)),
    ]
    for item in objects:
        is_code = callable(item) or inspect.ismodule(item)
        if not (isinstance(item, SIMPLE) or is_code or dataclasses.is_dataclass(item)):
            values += [getattr(item, slot, None) for slot in getattr(type(item), "__slots__", ())]
            values += getattr(item, "__dict__", {}).values()
    simple = [str(value)[:200] for value in values if isinstance(value, SIMPLE)]
    return short_digest(repr(simple)) if simple else ""


def _unless_outside(
    context: contextvars.Context | None, name: str, policy: Policy
) -> contextvars.Context | None:
    """Return the context of the run that calls a step, or None if the call is outside that run.

    Raise Invalid if a workflow has forked the process, and the step must not be repeated.
    """
    if context and cast("Run", context[active_run])._is_in_fork():
        if context.get(inside):
            return None
        if policy.once:
            raise Invalid(
                f"step {name!r} has once=True, but a forked process cannot record it, so each "
                "replay would repeat it; call it in the workflow's process, or create the "
                "process pool inside of a step with once=True"
            )
        _warn_of_fork(name)  # a computation without side effects is correct there
        return None
    if not context and executing and threading.current_thread() is not threading.main_thread():
        _warn_of_thread(name)
    attempt = context.get(inside) if context else None
    if (
        context
        and attempt
        and attempt.execution is cast("Run", context[active_run])._execution
        and attempt.has_returned
    ):
        # The step that started this task has already returned. Such a task, for example the
        # background task of an HTTP client, belongs to no run.
        return None
    return context


@functools.cache
def _warn_of_thread(name: str) -> None:
    log.warning(
        "step %r was called on a thread that belongs to no run, and is not recorded; "
        "if a workflow has passed this work to the thread, use a ThreadPoolExecutor instead",
        name,
    )


@functools.cache
def _warn_of_fork(name: str) -> None:
    log.warning(
        "step %r was called in a forked process, and is not recorded; "
        "use the process pool inside of a step",
        name,
    )
