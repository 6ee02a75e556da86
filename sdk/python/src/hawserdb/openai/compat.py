# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Every use of the private parts of the OpenAI Agents SDK, and of its client ``openai``.

The SDK's hooks can observe a call, but cannot replace it with a recorded result. The adapter
therefore substitutes models, tools and sessions, and uses the SDK's own functions so that each
substitute behaves like its original.
"""

from __future__ import annotations

import contextlib
import contextvars
import copy
import dataclasses
import functools
import threading
from collections.abc import Awaitable, Callable, Iterator
from typing import Any, TypeVar, cast

from .._adapters.release import Release

RELEASE = Release("the OpenAI Agents SDK", "openai-agents", "0.30.0", oldest="0.24")
CLIENT = Release("OpenAI's client", "openai", "3.80.0", warns=False)
_RUN_LOOP_FUNCTIONS = (
    *(
        "response_terminal_failure_error",
        "response_error_event_failure_error",
        "normalize_response_id",
    ),
    *(
        "_response_usage_to_usage",
        "_requests_for_response_without_usage",
        "_extract_raw_usage_snapshot",
    ),
)
PARTS = {  # for durable runs
    "agents.run.AgentRunner.run": "self starting_agent input",
    "agents.run.AgentRunner.run_streamed": "self starting_agent input",
    "agents.FunctionTool._agent_instance": "",
    "agents.FunctionTool.__post_init__.__agents_bind_function_tool__": "",
    "agents.run_internal.session_persistence._session_get_items._get_items_with_generation": "",
    "agents.run_internal.session_persistence._session_add_items._add_items_with_generation": "",
    **{f"agents.run_internal.run_loop.{name}": "" for name in _RUN_LOOP_FUNCTIONS},
}
_SESSION_HOOKS = {
    "agents.memory.SessionABC._take_history_window": "",
    "agents.memory.SessionABC._windowed_get_items": "",
    "agents.memory.OpenAIResponsesCompactionSession._run_compaction_locked"
    "._get_compaction_snapshot": "",
}

with RELEASE.checked({}):
    from agents import Agent, FunctionTool, ModelResponse, ModelSettings, TResponseInputItem, Usage
    from agents.memory import SessionABC
    from agents.memory.session import _await_mutation, _call_session_method, _get_session_wrapper
    from agents.run import get_default_agent_runner, set_default_agent_runner
    from agents.run_internal import run_loop
    from agents.tool import (
        _DEFAULT_FAILURE_HANDLED_ATTR,
        _FailureHandlingFunctionToolInvoker,
        _invoke_function_tool_with_metadata,
    )
    from agents.tool_context import ToolContext

with CLIENT.checked({"openai._models.add_request_id._request_id": ""}):
    from openai._models import construct_type

if RELEASE.is_at_least("0.28"):
    # Older releases lack some of these parts, and their sessions work without them.
    RELEASE.check(PARTS | _SESSION_HOOKS)

_sdk: Any = run_loop  # the functions with which the SDK's own streaming loop builds a response
# Finishes a session's change although its caller is cancelled, as the SDK's sessions do.
await_mutation = _await_mutation

T = TypeVar("T")
# Returns the agent and the options to run.
Prepare = Callable[[dict[str, Any]], tuple[Agent[Any], dict[str, Any]]]

_agent_tool: contextvars.ContextVar[tuple[Agent[Any], Prepare] | None] = contextvars.ContextVar(
    "hawserdb tool", default=None
)


@functools.cache
def check_release() -> None:
    """Raise ImportError if the SDK lacks a part that durable runs need.

    Sessions work without these parts.
    """
    RELEASE.check(PARTS)


def with_methods(clone: T, **methods: object) -> T:
    """Replace methods of the adapter's own copy of a model or an agent, and return that copy."""
    vars(clone).update(methods)
    return clone


# Responses


def restore(kind: Any, plain: Any) -> Any:
    """Rebuild an item or event as OpenAI's client does, accepting unknown fields and types."""
    return construct_type(type_=kind, value=plain)


def response_error(event: Any) -> Exception:
    """Return the SDK's error for the event of a failed or incomplete response."""
    return cast("Exception", _sdk.response_terminal_failure_error(event.type, event.response))


def event_error(event: Any) -> Exception:
    """Return the SDK's error for an error event."""
    return cast("Exception", _sdk.response_error_event_failure_error(event.type, event))


def model_response(
    response: Any, items: list[Any], settings: ModelSettings | None
) -> ModelResponse:
    """Convert the response that has completed a stream. ``items`` are the stream's output items."""
    usage = _sdk._response_usage_to_usage(response.usage) if response.usage else None
    return ModelResponse(
        output=response.output or items,
        usage=usage or Usage(requests=_sdk._requests_for_response_without_usage(response)),
        response_id=_sdk.normalize_response_id(response.id),
        request_id=getattr(response, "_request_id", None),
        raw_usage=_sdk._extract_raw_usage_snapshot(response)
        if settings and settings.preserve_raw_usage
        else None,
    )


# Sessions


@dataclasses.dataclass(frozen=True)
class Snapshot:
    """A session's newest items, in the form that the SDK's compaction expects of its sessions."""

    items: list[TResponseInputItem]
    complete: bool
    replace_suffix: Callable[[int, list[TResponseInputItem]], Awaitable[bool]]
    # Row numbers of the SDK's AdvancedSQLiteSession. Its other sessions leave them unset too.
    replacement_tail: None = None
    tail_id: None = None


def add_session_hooks(kind: Any, snapshot: Callable[..., Awaitable[Snapshot | None]]) -> None:
    """Give a session class the two hooks that compaction needs if the session has a limit."""
    kind._get_compaction_snapshot = snapshot
    # The SDK offers its window only to this method, and not to a subclass's override.
    kind._windowed_get_items = kind.get_items


def report_limit(session: SessionABC, limit: int | None) -> None:
    """Report the limit of a read, so that the SDK drops tool results whose calls were cut off.

    Older releases lack this hook.
    """
    window = session._take_history_window() if hasattr(session, "_take_history_window") else None
    if window:
        window.limit = limit


class SessionProxy:
    """The base of an object that the SDK must treat as the session that the object wraps."""

    # The SDK would bypass the steps through these methods.
    _get_items_with_generation = _add_items_with_generation = None

    _session: Any

    @property  # type: ignore[misc]
    def __class__(self) -> Any:
        # The SDK writes different items to conversations that OpenAI stores.
        return type(self._session)


async def call_session(session: Any, method: str, *args: Any, wrapper: Any) -> Any:
    """Call a session's method as the SDK does: with ``wrapper`` only if the session accepts it."""
    return await _call_session_method(
        getattr(session, method), *args, wrapper=_get_session_wrapper(session, wrapper)
    )


# Tools

Invoke = Callable[[ToolContext[Any], str], Awaitable[Any]]


class _Invoker(_FailureHandlingFunctionToolInvoker):
    """Calls a function in place of the SDK's invoker.

    An approval policy inspects the arguments through that invoker.
    """

    def __init__(self, original: _FailureHandlingFunctionToolInvoker, invoke: Invoke) -> None:
        vars(self).update(vars(original))
        self.replacement = invoke

    def __agents_bind_function_tool__(self, function_tool: FunctionTool) -> _Invoker:
        return self

    async def __call__(self, ctx: ToolContext[Any], input: str) -> Any:  # noqa: A002
        return await self.replacement(ctx, input)


def with_invoker(tool: FunctionTool, invoke: Invoke) -> FunctionTool:
    """Return a copy of a tool that calls a function."""
    clone, original = copy.copy(tool), tool.on_invoke_tool
    clone.on_invoke_tool = (
        _Invoker(original, invoke)
        if isinstance(original, _FailureHandlingFunctionToolInvoker)
        else invoke
    )
    return clone


async def invoke_tool(
    tool: FunctionTool, context: ToolContext[Any], arguments: str
) -> tuple[Any, bool]:
    """Call a tool with its timeout.

    Return the output, and whether that output is the SDK's text for an error.
    """
    result = await _invoke_function_tool_with_metadata(
        function_tool=tool, context=context, arguments=arguments
    )
    return result.output, result.is_sdk_generated_error


def mark_failed(context: ToolContext[Any]) -> None:
    """Mark a call's output as the SDK's text for an error, to which no output schema applies."""
    setattr(context, _DEFAULT_FAILURE_HANDLED_ATTR, True)


def agent_of(tool: FunctionTool) -> Agent[Any] | None:
    """Return the agent of a tool from ``as_tool()``, or None for any other tool."""
    return cast("Agent[Any] | None", tool._agent_instance)


@contextlib.contextmanager
def intercepting(agent: Agent[Any], prepare: Prepare) -> Iterator[None]:
    """Let ``prepare`` replace the agent and options of the run that an agent tool starts.

    This applies during the block.
    """
    token = _agent_tool.set((agent, prepare))
    try:
        with _wrapped_runner():
            yield
    finally:
        _agent_tool.reset(token)


class _Runner:
    """Wraps the SDK's default runner, the only way to reach the agent inside ``as_tool()``.

    Other runs pass through.
    """

    def __init__(self, runner: Any) -> None:
        self._runner = runner
        self.users = 0
        """The number of agent tools that are running and need this wrapper."""

    def __getattr__(self, name: str) -> Any:
        attribute = getattr(self._runner, name)

        def run(starting_agent: Agent[Any], input: Any, **options: Any) -> Any:  # noqa: A002
            tool = _agent_tool.get()
            if tool and tool[0] is starting_agent:
                _agent_tool.set(None)  # do not intercept runs that the agent's own tools start
                starting_agent, options = tool[1](options)
            return attribute(starting_agent, input, **options)

        return run if name in ("run", "run_streamed") else attribute


_wrapping = threading.Lock()


@contextlib.contextmanager
def _wrapped_runner() -> Iterator[None]:
    """Make a _Runner the SDK's default runner, until the last agent tool has ended."""
    with _wrapping:
        runner: Any = get_default_agent_runner()
        if not isinstance(runner, _Runner):
            runner = _Runner(runner)
            set_default_agent_runner(runner)
        runner.users += 1
    try:
        yield
    finally:
        with _wrapping:
            runner.users -= 1
            previous = runner._runner
            if not runner.users and get_default_agent_runner() is runner:
                # The program may have set its own runner meanwhile.
                set_default_agent_runner(previous)


# The SDK has no list of the item types that hold the result of a tool call. Their names end with
# this suffix.
OUTPUT_SUFFIX = "_call_output"
