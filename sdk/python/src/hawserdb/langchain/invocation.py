# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The state of one invocation of an agent. Parallel invocations may share their middleware."""

from __future__ import annotations

import dataclasses
from collections.abc import Callable
from typing import Annotated, Any, NotRequired

from langchain.agents.middleware.types import PrivateStateAttr
from langchain_core.runnables.config import var_child_runnable_config
from langgraph.channels import UntrackedValue
from typing_extensions import TypedDict

from .._engine.operation import AgentCall, AgentStep
from . import compat

# The state field of the channel with the invocation; it appears in no input, output or checkpoint.
FIELD = "hawser_middleware"


@dataclasses.dataclass(eq=False)
class Invocation:
    """One call of ``invoke`` or ``stream``."""

    middleware: Any
    call: AgentCall
    responses: int = 0  # the number of model requests that have begun
    is_replaying: bool = True  # the last response of the model came from a record
    # Whether each call that needs an approval may run, by its step and its arguments.
    decisions: dict[tuple[AgentStep, str], bool] = dataclasses.field(default_factory=dict)
    # The values of the agent's state; LangGraph passes each node a new dict of them.
    state: dict[str, Any] = dataclasses.field(default_factory=dict)


def schema_with(begin: Callable[[], Invocation]) -> Any:
    """Return a state schema through which each node of an agent can find its invocation."""

    class Channel(UntrackedValue[Any]):
        """Stays empty. LangGraph restores it once per invocation, in the caller's branch."""

        invocation: Invocation

        def from_checkpoint(self, checkpoint: Any) -> Channel:
            channel: Channel = super().from_checkpoint(checkpoint)
            channel.invocation = begin()
            return channel

    make: Any = TypedDict
    return make("HawserState", {FIELD: NotRequired[Annotated[str, PrivateStateAttr, Channel]]})


def current_invocation() -> Invocation | None:
    """Return the invocation of the calling node, or None outside of agents with the middleware."""
    try:
        channel = compat.channel_of(var_child_runnable_config.get() or {}, FIELD)
    except KeyError:
        return None
    invocation: Invocation = channel.invocation
    return invocation
