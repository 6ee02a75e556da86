# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Copies agents so that their models, tools and sessions record steps."""

from __future__ import annotations

import contextlib
import contextvars
import dataclasses
import functools
import threading
from collections.abc import Callable, Iterator
from typing import Any

from agents import Agent, FunctionTool, Handoff, Model, ModelProvider, RunConfig, Tool
from agents.run import get_default_agent_runner, set_default_agent_runner
from agents.tool_context import ToolContext

from .._adapters.release import Release
from . import stream, tools
from .steps import RecordedSession, Steps, recorded_model

RELEASE = Release("the OpenAI Agents SDK", "openai-agents", "0.28.0")
PARTS = {
    "agents.run.AgentRunner.run": "self starting_agent input",
    "agents.run.AgentRunner.run_streamed": "self starting_agent input",
    "agents.FunctionTool._agent_instance": "",
    **stream.PARTS,
}

Prepare = Callable[[dict[str, Any]], tuple[Agent[Any], dict[str, Any]]]  # returns the agent and the options to run

_agent_tool: contextvars.ContextVar[tuple[Agent[Any], Prepare] | None] = contextvars.ContextVar("hawserdb tool", default=None)


@functools.cache
def _check_release() -> None:
    RELEASE.check(PARTS)


class Recorder:
    """Creates the recording copies for one call of an agent."""

    def __init__(self, steps: Steps, config: RunConfig) -> None:
        _check_release()
        self._steps = steps
        self._agents: dict[int, tuple[Agent[Any], Agent[Any]]] = {}  # holds the original too, so that its id is not reused
        self._inner: dict[str, Recorder] = {}  # recorders for calls of agents that are used as tools
        self._config = dataclasses.replace(config, model=self._model(config.model), model_provider=_Provider(steps, config))

    def options(self, given: dict[str, Any]) -> dict[str, Any]:
        """Return the keyword arguments for the SDK's runner."""
        session, self._steps.context = given.get("session"), given.get("context")
        return {**given, "run_config": self._config, "session": None if session is None else RecordedSession(self._steps, session)}

    def agent(self, agent: Agent[Any]) -> Agent[Any]:
        """Return the recording copy of an agent, with copies of its handoff targets."""

        async def get_mcp_tools(run_context: Any) -> list[Tool]:
            mcp_tools = await agent.get_mcp_tools(run_context)
            return [
                tools.function_tool(self._steps, item, is_mcp=True) if isinstance(item, FunctionTool) else item
                for item in mcp_tools
            ]

        if id(agent) not in self._agents:
            clone = agent.clone(tools=[self._tool(tool) for tool in agent.tools])
            self._agents[id(agent)] = self._agents[id(clone)] = agent, clone
            clone.model = self._model(agent.model)
            clone.handoffs = [self._handoff(to) if isinstance(to, Handoff) else self.agent(to) for to in agent.handoffs]
            vars(clone)["get_mcp_tools"] = get_mcp_tools
        return self._agents[id(agent)][1]

    def _handoff(self, handoff: Handoff[Any, Any]) -> Handoff[Any, Any]:
        async def invoke(context: Any, arguments: str) -> Agent[Any]:
            return self.agent(await handoff.on_invoke_handoff(context, arguments))

        return dataclasses.replace(handoff, on_invoke_handoff=invoke)

    def _model(self, model: str | Model | None) -> str | Model | None:
        """Return a recorded model. A name stays a name, from which the SDK takes default settings."""
        return recorded_model(self._steps, model) if isinstance(model, Model) else model

    def _tool(self, tool: Tool) -> Tool:
        if not isinstance(tool, FunctionTool):
            return tools.native_tool(self._steps, tool)
        return self._agent_tool(tool) if tool._agent_instance else tools.function_tool(self._steps, tool)

    def _agent_tool(self, tool: FunctionTool) -> FunctionTool:
        """Return the copy of an agent tool. Its call is not a step, because the SDK calls it again after each approval."""
        run, as_one_step = self._steps.run, tools.function_tool(self._steps, tool)

        async def invoke(context: ToolContext[Any], arguments: str) -> Any:
            key = f"{self._steps.outer}{tool.name} {context.tool_call_id}"
            if key not in self._inner and "result" in (run.sync._execution.journal.step(key) or {}):  # recorded by 0.1.0
                result = await as_one_step.on_invoke_tool(context, arguments)
                if result is not None or run.sync._is_in_old_part():  # otherwise the agent had stopped for an approval
                    return result

            def prepare(given: dict[str, Any]) -> tuple[Agent[Any], dict[str, Any]]:
                if key not in self._inner:
                    config = given.get("run_config") or RunConfig()
                    if isinstance(config.model_provider, _Provider):
                        config = config.model_provider.config
                    self._inner[key] = Recorder(Steps(run, tool._agent_instance.name, f"{key} / "), config)
                return self._inner[key].agent(tool._agent_instance), self._inner[key].options(given)

            token = _agent_tool.set((tool._agent_instance, prepare))
            try:
                with _wrapped_runner():
                    return await tool.on_invoke_tool(context, arguments)
            finally:
                _agent_tool.reset(token)

        return tools.with_invoker(tool, invoke)


class _Provider(ModelProvider):
    """Wraps the models of a configuration, so that they record steps."""

    def __init__(self, steps: Steps, config: RunConfig) -> None:
        self._steps, self.config = steps, config

    def get_model(self, model_name: str | None) -> Model:
        return recorded_model(self._steps, self.config.model_provider.get_model(model_name))


class _Runner:
    """Wraps the SDK's default runner, the only way to reach the agent inside ``as_tool()``. Other runs pass through."""

    def __init__(self, runner: Any) -> None:
        self._runner = runner
        self.users = 0
        """The number of agent tools that are running and need this wrapper."""

    def __getattr__(self, name: str) -> Any:
        attribute = getattr(self._runner, name)

        def run(starting_agent: Agent[Any], input: Any, **options: Any) -> Any:  # noqa: A002
            if (tool := _agent_tool.get()) and tool[0] is starting_agent:
                _agent_tool.set(None)  # do not intercept runs that the agent's own tools start
                starting_agent, options = tool[1](options)
            return attribute(starting_agent, input, **options)

        return run if name in ("run", "run_streamed") else attribute


_wrapping = threading.Lock()


@contextlib.contextmanager
def _wrapped_runner() -> Iterator[None]:
    """Make a _Runner the SDK's default runner, and restore the previous runner when the last agent tool has ended."""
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
            if not runner.users and get_default_agent_runner() is runner:  # the program may have set its own runner meanwhile
                set_default_agent_runner(previous)
