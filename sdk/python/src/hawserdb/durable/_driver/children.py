# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Child runs: the steps that start them and wait for them.

A step saves the random id of its child before it starts the child, so every replay starts the same run.
These keys of the step's record belong to it:

    child       the id of the child
    started     the child has existed, so it was deleted if it is missing
    again       the step is retried: a failed child continues, and a cancelled or deleted child is replaced
    abandoned   asyncio has cancelled the caller, and the child is yet to be cancelled
"""

from __future__ import annotations

import contextlib
import re
import secrets
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from ..._base.errors import Invalid, NotFound
from ..._base.tracing import TraceContext
from ..._engine import kinds
from ..._engine.journal import drop_fields
from .. import control
from .._journal.journal import agent_of, child_prefix, children_of
from ..inspection import RunCancelled, RunFailed
from . import spans
from .callee import Callee
from .execution import Execution
from .mailbox import UNSEEN, Wait, failure_of, result_of

MAX_NAME = 40  # characters of the workflow's name in the id of a child


@dataclass(frozen=True)
class ChildCall:
    """A workflow with the arguments of a child."""

    workflow: Callee[..., Any]
    args: Sequence[Any]
    kwargs: Mapping[str, Any]


class ChildWait(Wait):
    """Starts a child and waits for its result. With ``started`` it waits for a child that an earlier step has started."""

    def __init__(self, execution: Execution, call: ChildCall, started: str = "") -> None:
        super().__init__(execution.mailbox, started)
        self._execution, self._call, self._db = execution, call, execution.journal.claim.hawser
        self._is_started, self.cancels_child = bool(started), not started
        self._state: (
            Mapping[str, Any] | None
        ) = {}  # the child's state at the last poll; None if the child was deleted

    def prepare(self, record: Mapping[str, Any]) -> dict[str, Any]:
        """Choose the id of the child, and return the fields of the record."""
        if "child" in record:
            self.source, self._is_started = record["child"], "started" in record
        if "again" in record and self.source:
            state = self._load()
            if state is None or "cancelled" in state:
                self.source, self._is_started = "", False
            elif failure_of(state):
                with contextlib.suppress(Invalid):  # a person has retried the child meanwhile
                    control.retry(self.source, hawser=self._db)
        if not self.source:
            name = re.sub(r"[^\w.-]+", "-", self._call.workflow.name)[:MAX_NAME].strip("-")
            self.source = f"{child_prefix(self._execution.id)}{name}-{secrets.token_hex(6)}"
        if not self._is_started:
            self.mailbox.add_child(self.source)
        return {"child": self.source, **({"started": True} if self._is_started else {})}

    def begin(self) -> None:
        """Start the child, unless it has been started."""
        execution, call = self._execution, self._call
        if not self._is_started:
            parent: dict[str, Any] = {"id": execution.id, "child": self.source}
            if (
                not execution.journal.needs_cleanup
            ):  # a child of a cleanup step outlives the cancellation
                parent["started_at"] = execution.journal.about.get("started_at", 0)
            agent, tags = agent_of(self.source, self._db), execution.journal.claim.tags

            def create(trace: TraceContext | None) -> Any:
                return call.workflow._create(agent, call.args, call.kwargs, trace, parent, tags)

            spans.start_child(call.workflow.name, self.source, create, execution)
        if execution.host.run_child and not self.mailbox.has_stopped(self.source):
            execution.host.run_child(call.workflow, self.source)
        elif execution.host.run_child:
            self.seen = UNSEEN  # the notice may never come, and no worker polls for it

    def poll(self) -> None:
        """Load the child's state."""
        count = self.mailbox.count(self.source)
        self._state = self._load()
        self.seen = count

    def _load(self) -> Mapping[str, Any] | None:
        state = agent_of(self.source, self._db).load(default=None)
        return (
            state
            if isinstance(state, dict) and state.get("parent", {}).get("child") == self.source
            else None
        )

    def take(self) -> Mapping[str, Any] | None:
        """Return the child's result, or raise the reason why it has none."""
        state, child = self._state, self.source
        if state is None:
            raise NotFound(f"child run {child!r} was deleted before its parent got its result")
        if "cancelled" in state:
            raise RunCancelled.of(child, state)
        if "result" in state:
            if not children_of(child, state):
                self.mailbox.remove_child(child)
            return result_of(state)
        if state and (failure := failure_of(state)):
            raise RunFailed(
                f"run {child!r} has failed: {kinds.reason_of(failure, state['questions'][failure])}"
            )
        return None


class ChildStart(ChildWait):
    """Starts a child, and has the child's id as its result."""

    def is_ready(self) -> bool:
        """Report that the step need not wait."""
        return True

    def poll(self) -> None:
        """Do nothing, because the id is known."""

    def take(self) -> Mapping[str, Any]:
        """Return the id."""
        return {"result": self.source}


def cancel_abandoned(execution: Execution, keys: Sequence[str] | None = None) -> None:
    """Cancel the children whose callers asyncio has cancelled, of some steps or of all."""
    journal = execution.journal
    for key in journal.steps() if keys is None else keys:
        if "abandoned" in (record := journal.step(key) or {}):
            if record.get("child") in children_of(execution.id, journal.about):
                reason = f"run {execution.id!r} no longer waits for it"
                control.cancel_trees(journal.claim.hawser, [record["child"]], reason)
                execution.mailbox.remove_child(record["child"])
            drop_fields(journal, key, "abandoned")
