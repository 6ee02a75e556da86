# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The scripted agent in the OpenAI Agents SDK."""

from __future__ import annotations

import json
from typing import Any

import agents
from agents.items import TResponseOutputItem, TResponseStreamEvent
from agents.mcp import MCPServer
from agents.testing import ScriptedModel, assistant_message, function_call
from mcp.types import CallToolResult, TextContent, Tool
from openai._models import construct_type

from hawserdb.openai import run_agent, run_agent_streamed
from model.agents import scripted

agents.set_tracing_disabled(True)


class Model(ScriptedModel):
    def __init__(self, kind: str) -> None:
        super().__init__([])
        self._kind = kind

    def _output(self, items: Any) -> list[Any]:
        results = {item["call_id"]: _text_of(item["output"]) for item in items if "output" in item}
        response = scripted.respond(items[0]["content"], results)
        return (
            [assistant_message(response)]
            if isinstance(response, str)
            else [*map(self._item, response)]
        )

    def _item(self, call: scripted.Call) -> Any:
        if call.tool != "transfer" or self._kind in ("function", "mcp"):
            return function_call(call.tool, call.arguments, call_id=call.id)
        amount = str(call.arguments["amount"])
        if self._kind == "shell":
            fields = {"type": "shell_call", "action": {"commands": [amount]}, "status": "completed"}
        else:
            fields = {"type": "custom_tool_call", "name": "transfer", "input": amount}
        return construct_type(
            type_=TResponseOutputItem, value={**fields, "id": call.id, "call_id": call.id}
        )

    async def get_response(self, system_instructions, input, *args, **kwargs):  # noqa: A002
        return agents.ModelResponse(self._output(input), agents.Usage(), None)

    async def stream_response(self, system_instructions, input, *args, **kwargs):  # noqa: A002
        response = {
            "id": "response",
            "output": [item.model_dump(exclude_unset=True) for item in self._output(input)],
        }
        yield construct_type(
            type_=TResponseStreamEvent, value={"type": "response.completed", "response": response}
        )


def _text_of(output: Any) -> str:
    return output if isinstance(output, str) else json.dumps(output)


class Bank(MCPServer):
    name = "bank"

    async def connect(self, *_: Any) -> None:
        pass

    cleanup = list_prompts = get_prompt = connect

    async def list_tools(self, *_: Any) -> list[Tool]:
        return [
            Tool(
                name="transfer",
                input_schema={"type": "object", "properties": {"amount": {"type": "integer"}}},
            )
        ]

    async def call_tool(self, tool_name: str, arguments: Any, *_: Any, **__: Any) -> CallToolResult:
        return CallToolResult(
            content=[TextContent(type="text", text=scripted.pay(arguments["amount"]))]
        )


def _rule(rules: dict[str, Any] | None, tool: str) -> Any:
    async def is_large(context: Any, arguments: Any, call_id: str) -> bool:
        amount = (
            arguments["amount"]
            if isinstance(arguments, dict)
            else getattr(arguments, "commands", [arguments])[0]
        )
        return scripted.exceeds_budget(amount)

    async def was_asked(context: Any, arguments: Any, call_id: str) -> bool:
        return scripted.was_asked(call_id)

    return (
        was_asked
        if rules is None
        else {"always": True, "function": is_large, None: False}[rules.get(tool)]
    )


def _agent(
    rules: dict[str, Any] | None, script: dict[str, Any], name: str = "clerk"
) -> agents.Agent[Any]:
    def pay(amount: int) -> str:
        return scripted.pay(amount)

    kind, rule = script["kinds"]["transfer"], _rule(rules, "transfer")
    on_approval = (lambda *_: {"approve": True}) if rules and rules.get("auto") else None
    agent = agents.Agent(name=name, model=Model(kind))
    agent.tools.append(
        agents.function_tool(pay, name_override="refund", needs_approval=_rule(rules, "refund"))
    )
    if kind == "function":
        agent.tools.append(agents.function_tool(pay, name_override="transfer", needs_approval=rule))
    elif kind == "shell":
        agent.tools.append(
            agents.ShellTool(
                lambda call: pay(call.data.action.commands[0]),
                needs_approval=rule,
                on_approval=on_approval,
            )
        )
    elif kind == "custom":
        agent.tools.append(
            agents.CustomTool(
                "transfer",
                "Pay.",
                lambda _, text: pay(text),
                needs_approval=rule,
                on_approval=on_approval,
            )
        )
    else:
        agent.mcp_servers.append(bank := Bank())
        # The public setting cannot see the arguments.
        bank._get_needs_approval_for_tool = lambda *_: rule
    if name == "clerk":
        inner = _agent(rules, script, "assistant")
        agent.tools.append(
            inner.as_tool(
                "delegate",
                "Delegate.",
                needs_approval=_rule(rules, "delegate"),
                failure_error_function=None,
            )
        )
    return agent


def _first_agent(rules: dict[str, Any] | None, script: dict[str, Any]) -> agents.Agent[Any]:
    if not script.get("handoff"):
        return _agent(rules, script)
    model = ScriptedModel([[function_call("transfer_to_clerk", {}, call_id="handoff")]])
    return agents.Agent(name="desk", model=model, handoffs=[_agent(rules, script)])


async def converse(run: Any, rules: dict[str, Any], script: dict[str, Any]) -> list[str]:
    scripted.begin()
    outputs = []
    for name, prompt in scripted.prompts(script).items():
        if script.get("stream"):
            result = run_agent_streamed(run, _first_agent(rules, script), prompt, key=name)
            async for _ in result.stream_events():
                pass
        else:
            result = await run_agent(run, _first_agent(rules, script), prompt, key=name)
        outputs.append(result.final_output)
    return outputs


async def converse_plainly(script: dict[str, Any], prompt: str) -> str:
    agent = _first_agent(None, script)
    result = await agents.Runner.run(agent, prompt)
    while result.interruptions:
        state = result.to_state()
        for item in result.interruptions:
            (state.approve if scripted.answer_to(item.call_id) == "yes" else state.reject)(item)
        result = await agents.Runner.run(agent, state)
    return result.final_output
