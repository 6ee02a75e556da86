# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Copies agents so that their models, tools and sessions record steps."""

from __future__ import annotations

import dataclasses
from typing import Any

from agents import (
    Agent,
    FunctionTool,
    Handoff,
    Model,
    ModelProvider,
    RunConfig,
    Tool,
    ToolApprovalItem,
)
from agents.tool_context import ToolContext

from .._engine.operation import AgentStep
from . import compat, tools
from .steps import RecordedSession, Steps, recorded_model


class Recorder:
    """Creates the recording copies for one call of an agent."""

    def __init__(self, steps: Steps, config: RunConfig) -> None:
        compat.check_release()
        self._steps = steps
        # Each entry holds the original agent too, so that its id is not reused.
        self._agents: dict[int, tuple[Agent[Any], Agent[Any]]] = {}
        # Recorders for calls of agents that are used as tools.
        self._inner: dict[str, Recorder] = {}
        self._config = dataclasses.replace(
            config, model=self._model(config.model), model_provider=_Provider(steps, config)
        )

    def options(self, given: dict[str, Any]) -> dict[str, Any]:
        """Return the keyword arguments for the SDK's runner."""
        session, self._steps.context = given.get("session"), given.get("context")
        return {
            **given,
            "run_config": self._config,
            "session": None if session is None else RecordedSession(self._steps, session),
        }

    def agent(self, agent: Agent[Any]) -> Agent[Any]:
        """Return the recording copy of an agent, with copies of its handoff targets."""

        async def get_mcp_tools(run_context: Any) -> list[Tool]:
            mcp_tools = await agent.get_mcp_tools(run_context)
            return [
                tools.function_tool(self._steps, item, is_mcp=True)
                if isinstance(item, FunctionTool)
                else item
                for item in mcp_tools
            ]

        if id(agent) not in self._agents:
            clone = agent.clone(tools=[self._tool(tool) for tool in agent.tools])
            self._agents[id(agent)] = self._agents[id(clone)] = agent, clone
            clone.model = self._model(agent.model)
            clone.handoffs = [
                self._handoff(to) if isinstance(to, Handoff) else self.agent(to)
                for to in agent.handoffs
            ]
            compat.with_methods(clone, get_mcp_tools=get_mcp_tools)
        return self._agents[id(agent)][1]

    def first_steps(self, item: ToolApprovalItem) -> list[AgentStep]:
        """Return the steps with which an interrupted call can begin."""
        return (self._steps_of(item.agent) or self._steps).first_steps(item.name, item.call_id)

    def _steps_of(self, agent: Agent[Any]) -> Steps | None:
        """Return the steps of a recording copy, which may be used as a tool."""
        if id(agent) in self._agents and self._agents[id(agent)][1] is agent:
            return self._steps
        return next(filter(None, (inner._steps_of(agent) for inner in self._inner.values())), None)

    def close(self) -> None:
        """Restore the approval rules of tools that are not copies, such as those of a sandbox."""
        self._steps.overrides.restore()
        for inner in self._inner.values():
            inner.close()

    def _handoff(self, handoff: Handoff[Any, Any]) -> Handoff[Any, Any]:
        async def invoke(context: Any, arguments: str) -> Agent[Any]:
            return self.agent(await handoff.on_invoke_handoff(context, arguments))

        return dataclasses.replace(handoff, on_invoke_handoff=invoke)

    def _model(self, model: str | Model | None) -> str | Model | None:
        """Return a recorded model.

        A name stays a name, from which the SDK takes default settings.
        """
        return recorded_model(self._steps, model) if isinstance(model, Model) else model

    def _tool(self, tool: Tool) -> Tool:
        if not isinstance(tool, FunctionTool):
            return tools.native_tool(self._steps, tool)
        agent = compat.agent_of(tool)
        return self._agent_tool(tool, agent) if agent else tools.function_tool(self._steps, tool)

    def _agent_tool(self, tool: FunctionTool, agent: Agent[Any]) -> FunctionTool:
        """Return the copy of an agent tool.

        Its call is not a step, because the SDK calls it again after each approval.
        """
        run, as_one_step = self._steps.run, tools.function_tool(self._steps, tool)
        self._steps.inner_agents[tool.name] = agent.name

        async def invoke(context: ToolContext[Any], arguments: str) -> Any:
            step = self._steps.of_tool(tool.name, context.tool_call_id)
            key = step.key
            if key not in self._inner and "result" in (run.sync._execution.journal.step(key) or {}):
                # The call is recorded as one step, as in format 1.
                result = await as_one_step.on_invoke_tool(context, arguments)
                # In an old record, None means that the agent had stopped for an approval.
                if result is not None or run.sync._is_in_old_part():
                    return result

            def prepare(given: dict[str, Any]) -> tuple[Agent[Any], dict[str, Any]]:
                if key not in self._inner:
                    config = given.get("run_config") or RunConfig()
                    if isinstance(config.model_provider, _Provider):
                        config = config.model_provider.config
                    self._inner[key] = Recorder(Steps(run, agent.name, step), config)
                return self._inner[key].agent(agent), self._inner[key].options(given)

            with compat.intercepting(agent, prepare):
                return await tool.on_invoke_tool(context, arguments)

        return compat.with_invoker(tool, invoke)


class _Provider(ModelProvider):
    """Wraps the models of a configuration, so that they record steps."""

    def __init__(self, steps: Steps, config: RunConfig) -> None:
        self._steps, self.config = steps, config

    def get_model(self, model_name: str | None) -> Model:
        return recorded_model(self._steps, self.config.model_provider.get_model(model_name))
