# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Agents of the OpenAI Agents SDK within durable runs."""

from __future__ import annotations

import copy
import dataclasses
from typing import Any

from agents import Agent, FunctionTool, Handoff, Model, ModelResponse, RunConfig, Runner, RunResult, RunState, TResponseInputItem
from agents.tool_context import ToolContext
from pydantic import TypeAdapter

from .. import _state
from ..durable import AsyncRun
from ..errors import Invalid

ANSWER = TypeAdapter(ModelResponse)


async def run_agent(
    run: AsyncRun,
    agent: Agent[Any],
    input: str | list[TResponseInputItem],  # noqa: A002
    *,
    key: str = "",
    run_config: RunConfig | None = None,
    **more: Any,
) -> RunResult:
    """Run an agent within a durable workflow, as ``Runner.run`` does.

    Each answer of the model and each result of a function tool is a step of the run, and is not
    paid for again. Tools that need an approval ask a person. ``key`` tells two calls for the same
    agent apart; the default is the agent's name.
    """
    if "session" in more:
        raise TypeError("a session would get the items of a run again when it continues; add the result to it in a step")
    config = run_config or RunConfig()
    try:
        recorded = _Recorder(run, key or agent.name, config).agent(agent)
        config = dataclasses.replace(config, model=None)
        begin: str | list[TResponseInputItem] | RunState[Any] = input
        while True:
            result = await Runner.run(recorded, begin, run_config=config, **more)
            if not result.interruptions:
                return result
            begin = await _ask(run, result)
    finally:
        if not run_config:
            await config.model_provider.aclose()


async def _ask(run: AsyncRun, result: RunResult) -> RunState[Any]:
    """Have people allow the tools that need it, and return from where the agent goes on."""
    state = result.to_state()
    for item in result.interruptions:
        question = f"Agent {item.agent.name!r} wants to call {item.name} with {item.arguments} ({item.call_id}). Allow it?"
        if run.sync._allows(question):
            state.approve(item)
        else:
            state.reject(item)
    return state


class _Recorder:
    """Makes copies of agents whose models and tools are recorded."""

    def __init__(self, run: AsyncRun, key: str, config: RunConfig) -> None:
        self._run, self._key, self._config = run, key, config
        self._answers = 0
        self._agents: dict[int, Agent[Any]] = {}

    def agent(self, agent: Agent[Any]) -> Agent[Any]:
        """Return the copy of an agent, and of those to which it can hand over."""
        if id(agent) not in self._agents:
            tools = [self._tool(tool) if isinstance(tool, FunctionTool) else tool for tool in agent.tools]
            made = self._agents[id(agent)] = agent.clone(model=self._model(agent), tools=tools)
            self._agents[id(made)] = made
            made.handoffs = [self._handoff(to) if isinstance(to, Handoff) else self.agent(to) for to in agent.handoffs]
        return self._agents[id(agent)]

    def _handoff(self, handoff: Handoff[Any, Any]) -> Handoff[Any, Any]:
        async def invoke(context: Any, arguments: str) -> Agent[Any]:
            return self.agent(await handoff.on_invoke_handoff(context, arguments))

        return dataclasses.replace(handoff, on_invoke_handoff=invoke)

    def _model(self, agent: Agent[Any]) -> Model:
        wanted = self._config.model or agent.model
        model = wanted if isinstance(wanted, Model) else self._config.model_provider.get_model(wanted)

        async def get_response(
            system_instructions: str | None,
            input: str | list[TResponseInputItem],  # noqa: A002
            *args: Any,
            **more: Any,
        ) -> ModelResponse:
            async def ask(instructions: str | None, items: str | list[TResponseInputItem]) -> Any:
                return ANSWER.dump_python(await model.get_response(instructions, items, *args, **more), mode="json")

            found = await self._run.step(f"{self._key}: answer {self._answers + 1}", ask, system_instructions, input)
            self._answers += 1
            return ANSWER.validate_python(found)

        recorded = copy.copy(model)  # it keeps its class, by which the SDK chooses settings
        recorded.get_response = get_response  # type: ignore[method-assign]
        return recorded

    def _tool(self, tool: FunctionTool) -> FunctionTool:
        async def invoke(context: ToolContext[Any], arguments: str) -> Any:
            async def call(arguments: str) -> Any:
                result = await tool.on_invoke_tool(context, arguments)
                try:
                    _state.encode(result)
                except Invalid:
                    return str(result)  # as the model would see it
                return result

            return await self._run.step(f"{tool.name} {context.tool_call_id}", call, arguments)

        recorded = copy.copy(tool)
        recorded.on_invoke_tool = invoke
        return recorded
