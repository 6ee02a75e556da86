# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Finds the last valid state of a thread after its state class has rejected a value.

LangGraph saves a value before it validates the state, and then fails in every later run. A rejected
input is rolled back. After a rejected result, a copy of the last valid checkpoint becomes the
newest one. A rollback would reopen answered questions.
"""

from __future__ import annotations

import functools
from collections.abc import Callable
from dataclasses import dataclass, field
from typing import Any

from langgraph.constants import START
from langgraph.types import StateSnapshot
from pydantic import BaseModel

from ....errors import HawserError
from .._resources.state import StateReader, checkpoint_id_of
from .._schema.run import StoredRun
from ..compat import subgraph_of, validate_input

MAX_STEPS = 100  # checkpoints of a run that are searched for a valid one
Validator = Callable[[Any], object]


@dataclass
class Repair:
    """The changes that make a thread usable again."""

    is_input_rejected: bool = False
    valid: list[StateSnapshot] = field(default_factory=list)
    """The states to continue from, of the root graph and of subgraphs with their own memory."""


def _metadata(state: StateSnapshot | None, key: str) -> object:
    return (state.metadata or {}).get(key) if state else None


class Inspection:
    """Examines a thread after a run has failed.

    Only a validation error of the same class as the run's error counts.
    """

    def __init__(self, reader: StateReader, run: StoredRun, error_class: str) -> None:
        self._reader = reader
        self._run = run
        self._error_class = error_class
        self._validators: list[Validator] = []  # of the root graph

    async def find_repair(self) -> Repair:
        """Return the repair for the values that the run has saved."""
        request = self._run["request"]
        has_update = bool(request["command"].get("update"))
        has_input = request.get("input") is not None or has_update
        repair = Repair()
        try:
            newest = await self._reader.state()
        except HawserError:
            raise
        except Exception:  # a reducer rejects the update of a command
            return Repair(is_input_rejected=has_update)
        self._validators = await self._inspect_tasks(self._reader.graph, newest, repair)
        if not self._rejects(self._validators, newest):
            return repair
        # A state that is read by its checkpoint's id lacks the results of the unfinished step.
        saved = await self._reader.state(newest.config)
        if not self._rejects(self._validators, saved) and _metadata(saved, "source") != "input":
            repair.valid.append(saved)
        elif await self._is_before_first_step(saved):
            return Repair(is_input_rejected=has_input)
        else:
            repair.valid += await self._last_valid(self._validators, saved)
        return repair

    async def find_earlier_repair(self) -> Repair:
        """Return the repair for the last step before the run, after a rollback.

        LangGraph does not validate a last result.
        """
        newest = await self._reader.state()
        named = self._run["request"]["checkpoint"].get("checkpoint_id")
        if named not in (None, checkpoint_id_of(newest)):
            return Repair()
        parent = await self._parent(newest)
        if not parent or not self._rejects(self._validators, newest):
            return Repair()
        return Repair(valid=[parent] if self._is_valid_parent(self._validators, parent) else [])

    async def _inspect_tasks(
        self, graph: Any, state: StateSnapshot, repair: Repair
    ) -> list[Validator]:
        """Return the validators of a state's tasks. Add their subgraphs' memories to ``repair``."""
        validators: list[Validator] = []
        for task in state.tasks:
            validators.append(functools.partial(validate_input, graph, task.name))
            schema = getattr(getattr(graph, "builder", None), "state_schema", None)
            # START fails if a conditional entry point reads an invalid state.
            has_entry_failed = task.name == START and task.error
            if has_entry_failed and isinstance(schema, type) and issubclass(schema, BaseModel):
                validators.append(schema.model_validate)
            subgraph, is_node = subgraph_of(graph, task.name)
            if not subgraph or not task.state:
                continue
            inner = await self._reader.state(task.state)
            inner_validators = await self._inspect_tasks(subgraph, inner, repair)
            if self._rejects(inner_validators, inner):
                # The value comes from this graph's state.
                if is_node and await self._is_before_first_step(inner):
                    validators += inner_validators
                if subgraph.checkpointer is True:
                    repair.valid += await self._last_valid(inner_validators, inner, earlier_steps=2)
        return validators

    def _rejects(self, validators: list[Validator], state: StateSnapshot) -> bool:
        for validate in validators:
            try:
                validate(state.values)
            except Exception as error:
                if type(error).__name__ == self._error_class:
                    return True
        return False

    def _is_valid_parent(self, validators: list[Validator], parent: StateSnapshot) -> bool:
        """Report whether a thread can continue from a state.

        Before its first input, a state lacks the required fields.
        """
        return not parent.parent_config or not self._rejects(validators, parent)

    def _is_own(self, state: StateSnapshot) -> bool:
        return bool(_metadata(state, "run_id") == self._run["run_id"])

    async def _parent(self, state: StateSnapshot) -> StateSnapshot | None:
        parent = await self._reader.state(state.parent_config) if state.parent_config else None
        return parent if parent and parent.created_at else None

    async def _is_before_first_step(self, state: StateSnapshot) -> bool:
        """Report whether a state contains no result of a node of the run."""
        if not self._is_own(state) or _metadata(state, "source") != "loop":
            return True
        parent = await self._parent(state)
        return not parent or _metadata(parent, "source") == "input"

    async def _last_valid(
        self, validators: list[Validator], state: StateSnapshot, earlier_steps: int = 1
    ) -> list[StateSnapshot]:
        """Return the newest valid ancestor of a state, or else its parent.

        It may precede the run by ``earlier_steps``.
        """
        ancestors: list[StateSnapshot] = []
        while len(ancestors) < MAX_STEPS and earlier_steps:
            parent = await self._parent(state)
            if not parent:
                break
            if not self._rejects(validators, parent):
                return [parent]
            ancestors.append(parent)
            state = parent
            if not self._is_own(parent):
                earlier_steps -= 1
        return ancestors[:1]


async def continue_from(reader: StateReader, states: list[StateSnapshot]) -> None:
    """Make a copy of each state the newest state of its graph."""
    for state in states:
        await reader.graph.aupdate_state(reader.config_at(state.config), None, "__copy__")
