# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Makes the SDK interrupt a replay for the same tool calls as the recorded execution.

The results of the tools' rules do not change that.
"""

from __future__ import annotations

import inspect
from collections.abc import Callable, Iterable, Mapping, Sequence
from typing import Any

from agents import ApplyPatchTool, CustomTool, FunctionTool, HostedMCPTool, ShellTool, Tool

from .._adapters.approval import Approvals, Recorded, ToolCall
from .._engine.operation import AgentStep
from ..durable import AsyncRun
from . import compat

Rule = bool | Callable[..., Any]  # the setting ``needs_approval`` of a tool
FirstSteps = Callable[[str | None, str | None], Sequence[AgentStep]]  # takes a tool and a call id


class Overrides:
    """Replaces the rules of tools for one response of a model.

    A permanent wrapper would change the behaviour of a function tool: if its rule is a function,
    the SDK demands an approval for all arguments that the function cannot inspect.
    """

    def __init__(self, run: AsyncRun, first_steps: FirstSteps) -> None:
        self._run, self._first_steps = run, first_steps
        self._originals: list[tuple[Tool, dict[str, Any]]] = []

    def apply(self, tools: Sequence[Tool], output: Iterable[Mapping[str, Any]]) -> None:
        """Replace the rules of the tools whose calls have a recorded question or outcome."""
        self.restore()
        approvals, calls = Approvals(self._run), dict[str, dict[str, Recorded]]()
        for item in output:
            name, kind = item.get("name", ""), item.get("type")
            if kind in ("function_call", "custom_tool_call"):
                call = ToolCall(
                    name, item.get("call_id"), self._first_steps(name, item.get("call_id"))
                )
                calls.setdefault(name, {})[call.id or ""] = approvals.recorded(call)
            elif kind == "mcp_approval_request":
                call = ToolCall(name, item.get("id"), self._first_steps(name, item.get("id")))
                if approvals.recorded(call) is Recorded.QUESTION:
                    self._ask_instead_of_callback(tools, item.get("server_label"))
        for tool in tools:
            recorded = calls.get(tool.name, {})
            if set(recorded.values()) <= {Recorded.NOTHING}:
                continue
            if isinstance(tool, FunctionTool):
                self._replace(tool, needs_approval=_rule_for(recorded, tool.needs_approval))
            elif isinstance(tool, CustomTool):
                self._replace_custom(tool, recorded)

    def restore(self) -> None:
        """Give all tools their own rules again."""
        while self._originals:
            tool, attributes = self._originals.pop()
            compat.with_methods(tool, **attributes)

    def _replace(self, tool: Tool, **attributes: Any) -> None:
        self._originals.append((tool, {name: getattr(tool, name) for name in attributes}))
        compat.with_methods(tool, **attributes)

    def _replace_custom(self, tool: CustomTool, recorded: Mapping[str, Recorded]) -> None:
        rule = _rule_for(recorded, tool.runtime_needs_approval())
        callback = _unless_asked(
            tool.runtime_on_approval(), lambda call_id: recorded.get(call_id, Recorded.NOTHING)
        )
        self._replace(
            tool, runtime_needs_approval=lambda: rule, runtime_on_approval=lambda: callback
        )

    def _ask_instead_of_callback(self, tools: Sequence[Tool], server_label: str | None) -> None:
        for tool in tools:
            if (
                isinstance(tool, HostedMCPTool)
                and tool.tool_config.get("server_label") == server_label
            ):
                self._replace(tool, on_approval_request=None)


def follow_journal(
    run: AsyncRun,
    tool: ShellTool | ApplyPatchTool,
    first_steps: FirstSteps,
    steps_of: Callable[[Any], Sequence[AgentStep]] = lambda _: (),
) -> None:
    """Wrap the rule and the callback of the adapter's copy of a tool.

    ``steps_of`` returns the steps of an action, if these differ from the step of its call.
    """
    rule = tool.needs_approval

    def recorded(call_id: str, *others: AgentStep) -> Recorded:
        steps = [*first_steps(tool.name, call_id), *others]
        return Approvals(run).recorded(ToolCall(tool.name, call_id, steps))

    async def needs_approval(context: Any, action: Any, call_id: str) -> bool:
        found = recorded(call_id, *steps_of(action))
        return await _needs_approval(found, rule, context, action, call_id)

    tool.needs_approval = needs_approval
    tool.on_approval = _unless_asked(tool.on_approval, recorded)


def _rule_for(recorded: Mapping[str, Recorded], rule: Rule) -> Rule:
    """Return the rule for the calls of one tool in one response.

    ``recorded`` has an entry for each call id.
    """
    kinds = set(recorded.values())
    if len(kinds) == 1:
        return Recorded.QUESTION in kinds

    async def needs_approval(context: Any, arguments: Any, call_id: str) -> bool:
        return await _needs_approval(
            recorded.get(call_id, Recorded.NOTHING), rule, context, arguments, call_id
        )

    return needs_approval


async def _needs_approval(recorded: Recorded, rule: Rule, *arguments: Any) -> bool:
    if recorded is not Recorded.NOTHING:
        return recorded is Recorded.QUESTION
    result = rule if isinstance(rule, bool) else rule(*arguments)
    return bool(await result if inspect.isawaitable(result) else result)


def _unless_asked(
    callback: Callable[..., Any] | None, recorded: Callable[[str], Recorded]
) -> Callable[..., Any] | None:
    """Return an ``on_approval`` callback that leaves a recorded question to the person."""
    if callback is None:
        return None
    return lambda context, item: (
        {} if recorded(item.call_id) is Recorded.QUESTION else callback(context, item)
    )
