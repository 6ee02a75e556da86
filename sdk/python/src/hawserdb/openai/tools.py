# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Copies local tools so that their results are recorded as steps."""

from __future__ import annotations

import copy
import dataclasses
import functools
from collections.abc import Awaitable, Callable
from typing import Any

from agents import (
    ApplyPatchTool,
    AsyncComputer,
    Computer,
    ComputerProvider,
    ComputerTool,
    CustomTool,
    FunctionTool,
    HostedMCPTool,
    LocalShellTool,
    ShellTool,
    Tool,
)
from agents.tool_context import ToolContext

from .._base.errors import Invalid
from .._codec import state as _state
from . import compat
from .approvals import follow_journal
from .steps import Steps, awaited

# The only key of a result that holds the SDK's error text, to which no output schema applies.
FAILED = "hawser.failed"


def function_tool(steps: Steps, tool: FunctionTool, *, is_mcp: bool = False) -> FunctionTool:
    """Return the copy of a function tool.

    The timeout is part of the step, so that a replay times out in the same way.
    """

    async def invoke(context: ToolContext[Any], arguments: str) -> Any:
        async def call(*_: Any) -> Any:
            output, is_error = await compat.invoke_tool(tool, context, arguments)
            if is_error and tool.output_json_schema is not None:
                return {FAILED: output}
            return output if tool.output_json_schema is not None else _kept(output)

        key = steps.of_tool(tool.name, context.tool_call_id)
        retries = None if tool.timeout_seconds is None else 0
        output = await (steps.added if is_mcp else steps.tracked)(
            f"tool {tool.name!r}", key, call, arguments, retries=retries
        )
        if isinstance(output, dict) and FAILED in output:
            compat.mark_failed(context)
            return output[FAILED]
        return output

    clone = compat.with_invoker(tool, invoke)
    clone.timeout_seconds = None
    return clone


def _kept(result: Any) -> Any:
    """Return a result, or the text that the model would see if the result has no JSON form."""
    try:
        _state.encode(result)
    except Invalid:
        return str(result)
    return result


def native_tool(steps: Steps, tool: Tool) -> Tool:
    """Return the copy of a tool other than a function tool.

    Return the tool itself if OpenAI hosts it and it needs no approvals. Errors of these tools are
    not retried: the SDK reports them to the model, or ends the run.
    """

    def step(call: Callable[..., Any], *args: Any, call_id: str, asked: Any) -> Awaitable[Any]:
        return steps.added(
            f"tool {tool.name!r}",
            steps.of_tool(tool.name, call_id),
            lambda: call(*args),
            asked,
            retries=0,
        )

    if isinstance(tool, ComputerTool):
        return dataclasses.replace(tool, computer=_provider(steps, tool.computer))
    clone: Any = copy.copy(tool)
    if isinstance(tool, (ShellTool, LocalShellTool)) and (execute := tool.executor):
        clone.executor = lambda request: step(
            execute, request, call_id=request.data.call_id, asked=request.data.action
        )
        if isinstance(tool, ShellTool):
            follow_journal(steps.run, clone, steps.first_steps)
    elif isinstance(tool, CustomTool):
        invoke = tool.on_invoke_tool
        clone.on_invoke_tool = lambda context, text: step(
            invoke, context, text, call_id=context.tool_call_id, asked=text
        )
    elif isinstance(tool, ApplyPatchTool):
        clone.editor = _Editor(steps, tool.editor)
        follow_journal(
            steps.run,
            clone,
            steps.first_steps,
            lambda operation: [steps.peek(f"{operation.type} {operation.path}")],
        )
    elif not isinstance(tool, HostedMCPTool):
        return tool
    return clone  # type: ignore[no-any-return]


class _Editor:
    """An editor whose operations are steps."""

    def __init__(self, steps: Steps, editor: Any) -> None:
        self._steps, self._editor = steps, editor

    def __getattr__(self, name: str) -> Any:
        attribute = getattr(self._editor, name)

        def edit(operation: Any) -> Awaitable[Any]:
            key = self._steps.next(f"{name} {operation.path}")
            return self._steps.added(
                "tool 'apply_patch'",
                key,
                lambda: attribute(operation),
                operation.diff,
                operation.move_to,
                retries=0,
            )

        return edit if name in ("create_file", "update_file", "delete_file") else attribute


class _Computer:
    """A computer whose actions and screenshots are steps."""

    def __init__(self, steps: Steps, computer: Any) -> None:
        self._steps, self.original = steps, computer

    def __getattr__(self, name: str) -> Any:
        attribute = getattr(self.original, name)
        if name not in AsyncComputer.__abstractmethods__:
            return attribute

        @functools.wraps(attribute)  # the SDK passes only the keywords that the method takes
        def act(*args: Any, **kwargs: Any) -> Awaitable[Any]:
            async def call() -> Any:
                result = await awaited(attribute(*args, **kwargs))
                return result if name == "screenshot" else None

            return self._steps.added(
                "the computer tool",
                self._steps.next(f"computer {name}"),
                call,
                args,
                kwargs,
                retries=0,
            )

        return act


AsyncComputer.register(_Computer)


def _provider(steps: Steps, given: Any) -> Any:
    """Return a recorded computer for a computer.

    For a provider or a function, return a provider of recorded computers.
    """
    if isinstance(given, (Computer, AsyncComputer)):
        return _Computer(steps, given)

    async def create(*, run_context: Any) -> Any:
        return _Computer(
            steps, await awaited(getattr(given, "create", given)(run_context=run_context))
        )

    async def dispose(*, run_context: Any, computer: Any) -> None:
        end = getattr(given, "dispose", None)
        if end:
            await awaited(end(run_context=run_context, computer=computer.original))

    return ComputerProvider(create, dispose)
