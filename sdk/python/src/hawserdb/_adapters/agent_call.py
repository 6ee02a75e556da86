# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Identifies a call of an agent, and its steps, for the replay engine."""

from __future__ import annotations

from .._codec.values import printable
from .._engine.labels import UNNUMBERED
from .._engine.operation import AgentCall, AgentStep
from ..durable import AsyncRun, Run
from ..durable._concurrency.tasks import branch_of_caller


def begin_call(run: Run | AsyncRun, name: str, *, in_subtask: bool = False) -> AgentCall:
    """Return a new call of the agent with a key, made by the current task or thread.

    With ``in_subtask``, the framework has started the current task for the real caller.
    """
    execution = (run.sync if isinstance(run, AsyncRun) else run)._execution
    branch = execution.branch_of(is_side=execution.is_side(branch_of_caller()))
    if in_subtask and branch.label != UNNUMBERED:
        branch = execution.labels_of_caller().branch(branch.lineage[1])
    attempt = execution.attempt_of_caller()
    return AgentCall(printable(name), branch, attempt.key if attempt else "")


def step_of(call: AgentCall, name: str, key: str) -> AgentStep:
    """Return the identity of a step. A model may have chosen parts of its name and its key."""
    return AgentStep(call, printable(name), printable(key))
