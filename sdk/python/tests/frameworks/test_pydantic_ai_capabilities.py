# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""A replay keeps the unloads of capabilities, and a state that it would lose is refused."""

from __future__ import annotations

import asyncio
import dataclasses
from typing import Any, ClassVar

import pytest
from continuing import finish
from pydantic_ai import (
    Agent,
    ModelHTTPError,
    ModelResponse,
    RunContext,
    TextPart,
    Tool,
    ToolCallPart,
    UserError,
)
from pydantic_ai.capabilities import (
    AbstractCapability,
    Capability,
    CapabilityState,
    Hooks,
    RetryOnModelErrors,
)
from pydantic_ai.models.function import FunctionModel

from hawserdb import Hawser, durable
from hawserdb.pydantic_ai import HawserDurability


def calling(*turns: str) -> FunctionModel:
    """Return a model that calls the tools of each turn, and then answers."""

    def answer(messages: list[Any], info: Any) -> ModelResponse:
        turn = sum(message.kind == "response" for message in messages)
        if turn == len(turns):
            return ModelResponse([TextPart("done")])
        names = turns[turn].split()
        return ModelResponse([ToolCallPart(name, {}, f"{name}{turn}") for name in names])

    return FunctionModel(answer)


def replayed(hawser: Hawser, agent: Agent[None, str]) -> str:
    """Return the output of an agent in the replay of its run."""

    @durable.workflow
    async def work(run: durable.AsyncRun) -> str:
        result = await agent.run("Go!", capabilities=[HawserDurability(run)])
        await run.ask("Good?")
        return result.output

    return finish(hawser, work, ("Good?", "yes"))


async def load(ctx: RunContext[None]) -> bool:
    return ctx.load_capability("knots")


async def unload(ctx: RunContext[None]) -> bool:
    return ctx.unload_capability("knots")


async def revoke(ctx: RunContext[None]) -> bool:
    return ctx.unload_capability("knots", reloadable=False)


async def tie() -> str:
    return "tied"


@pytest.mark.parametrize(
    "turns",
    [["load", "unload"], ["load unload"], ["load", "unload load"], ["load", "unload revoke"]],
    ids=", ".join,
)
def test_a_replay_has_the_same_capabilities(hawser: Hawser, turns: list[str]) -> None:
    agent = Agent(
        calling(*turns, "load"),
        tools=[Tool(tool, sequential=True) for tool in (load, unload, revoke)],
        capabilities=[
            Capability(id="knots", description="Knots.", tools=[tie], defer_loading=True)
        ],
    )

    @agent.output_validator
    def history(ctx: RunContext[None], output: str) -> str:
        return " ".join(part.part_kind for message in ctx.messages for part in message.parts)

    assert replayed(hawser, agent) == asyncio.run(agent.run("Go!")).output


@dataclasses.dataclass
class Budget(AbstractCapability[None]):
    spent: ClassVar[CapabilityState[list[int]]] = CapabilityState(list)


def spending_in(place: str) -> Agent[None, str]:
    """Return an agent that changes a state in its tool or in a hook, and returns that state."""
    budget = Budget()

    async def spend(ctx: RunContext[None]) -> None:
        if place == "tool":
            budget.spent(ctx).append(1)

    async def hook(ctx: RunContext[None], request: Any = None) -> Any:
        budget.spent(ctx).append(1)
        return request

    hooks = Hooks() if place == "tool" else Hooks(**{place: hook})
    agent = Agent(calling("spend"), tools=[spend], capabilities=[budget, hooks])

    @agent.output_validator
    def spent(ctx: RunContext[None], output: str) -> str:
        return str(budget.spent(ctx))

    return agent


@pytest.mark.parametrize("place", ["tool", "before_model_request"])
def test_a_state_inside_a_step_is_refused(hawser: Hawser, place: str) -> None:
    with pytest.raises(UserError, match=r"Budget uses a CapabilityState .* deps"):
        replayed(hawser, spending_in(place))
    assert "1" in asyncio.run(spending_in(place).run("Go!")).output


def test_a_state_outside_steps_is_rebuilt(hawser: Hawser) -> None:
    assert replayed(hawser, spending_in("before_run")) == "[1]"


def test_the_retries_of_pydantic_ai_keep_their_state(hawser: Hawser) -> None:
    errors = [ModelHTTPError(503, "small")]

    def answer(messages: list[Any], info: Any) -> ModelResponse:
        if errors:
            raise errors.pop()
        return ModelResponse([TextPart("done")])

    agent = Agent(FunctionModel(answer), capabilities=[RetryOnModelErrors()])
    assert replayed(hawser, agent) == "done"
