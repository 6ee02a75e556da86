# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Starts child runs, and waits for their results.

The parent generates a random id for the child and saves it in its journal before it starts the
child, so every replay starts the same run. The journal record of that call uses the fields "child",
"started", "again" and "abandoned" of StepRecord.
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
from ..._engine import events, kinds
from ..._engine.records import (
    StepRecord,
    has_child,
    is_abandoned,
    is_child_retried,
    is_child_started,
)
from ..._engine.state import Parent, StoredRun, is_cancelled, is_done
from .. import control
from .._journal.journal import agent_of, child_prefix, children_of, find_run, result_of
from ..inspection import RunCancelled, RunFailed
from . import spans
from .callee import Callee
from .execution import Execution
from .mailbox import UNSEEN, SourceWait, failure_of

MAX_NAME = 40  # the max number of characters of the workflow's name in the id of a child run


@dataclass(frozen=True)
class ChildCall:
    """The workflow that a child run executes, and the arguments for it."""

    workflow: Callee[..., Any]
    args: Sequence[Any]
    kwargs: Mapping[str, Any]


class ChildWait(SourceWait):
    """Starts a child run, and waits for its result.

    If ``started`` is given, it is the id of a child that the parent has started earlier, and this
    object only waits for that child.
    """

    def __init__(self, execution: Execution, call: ChildCall, started: str = "") -> None:
        super().__init__(execution.mailbox, started)
        self._execution = execution
        self._call = call
        self._db = execution.journal.claim.hawser
        self._is_started = bool(started)
        self.cancels_child = not started
        # The child's state at the last poll, or None if the child was deleted.
        self._state: StoredRun | None = {}

    def prepare(self, record: StepRecord) -> events.ChildNamed:
        """Choose the child's id. For a retry, continue the failed child, or choose a new id."""
        if has_child(record):
            self.source = record["child"]
            self._is_started = is_child_started(record)
        if is_child_retried(record) and self.source:
            state = self._load()
            if state is None or is_cancelled(state):
                self.source, self._is_started = "", False
            elif failure_of(state):
                with contextlib.suppress(Invalid):  # a person has retried the child meanwhile
                    control.retry(self.source, hawser=self._db)
        if not self.source:
            name = re.sub(r"[^\w.-]+", "-", self._call.workflow.name)[:MAX_NAME].strip("-")
            self.source = f"{child_prefix(self._execution.id)}{name}-{secrets.token_hex(6)}"
        if not self._is_started:
            self.mailbox.add_child(self.source)
        return events.ChildNamed(self.source, self._is_started)

    def begin(self) -> None:
        """Start the child, unless it has been started."""
        execution, call = self._execution, self._call
        if not self._is_started:
            parent: Parent = {"id": execution.id, "child": self.source}
            # A child without "started_at" is not cancelled along with its parent. The cleanup steps
            # of a cancelled parent need such children, so the field is omitted there.
            if not execution.journal.needs_cleanup:
                parent["started_at"] = execution.journal.about.get("started_at", 0)
            agent, tags = agent_of(self.source, self._db), execution.journal.claim.tags

            def create(trace: TraceContext | None) -> Any:
                return call.workflow._create(agent, call.args, call.kwargs, trace, parent, tags)

            spans.start_child(call.workflow.name, self.source, create, execution)
        if execution.host.run_child and not self.mailbox.has_stopped(self.source):
            execution.host.run_child(call.workflow, self.source)
        elif execution.host.run_child:
            # The child has already stopped and may send no message, so load its state at once.
            self.seen = UNSEEN

    def poll(self) -> None:
        """Load the child's state."""
        count = self.mailbox.count(self.source)
        self._state = self._load()
        self.seen = count

    def _load(self) -> StoredRun | None:
        """Return the child's state, or None if no child run with its id exists."""
        state = find_run(agent_of(self.source, self._db))
        is_child = state is not None and state.get("parent", {}).get("child") == self.source
        return state if is_child else None

    def take(self) -> StepRecord | None:
        """Return the child's result, or None while it runs. Raise an error if it will have none."""
        state, child = self._state, self.source
        if state is None:
            raise NotFound(f"child run {child!r} was deleted before its parent got its result")
        if is_cancelled(state):
            raise RunCancelled.of(child, state)
        if is_done(state):
            if not children_of(child, state):
                self.mailbox.remove_child(child)
            return result_of(state)
        failure = failure_of(state) if state else ""
        if failure:
            reason = kinds.reason_of(failure, state["questions"][failure])
            raise RunFailed(f"run {child!r} has failed: {reason}")
        return None


class ChildStart(ChildWait):
    """Starts a child run without waiting for it. The operation's result is the child's id."""

    def is_ready(self) -> bool:
        """Return True, because the parent does not wait for this child to end."""
        return True

    def poll(self) -> None:
        """Do nothing, because the result does not depend on the child's state."""

    def take(self) -> StepRecord:
        """Return the child's id as the operation's result."""
        return {"result": self.source}


def cancel_abandoned(execution: Execution, keys: Sequence[str] | None = None) -> None:
    """Cancel each child run for which the awaiting asyncio task of the parent was cancelled.

    Only the journal records with these ``keys`` are checked, or all records if ``keys`` is None.
    """
    journal, replay = execution.journal, execution.replay
    for key in journal.steps() if keys is None else keys:
        record = journal.step(key) or {}
        if not is_abandoned(record):
            continue
        if record.get("child") in journal.own_children:
            reason = f"run {execution.id!r} no longer waits for it"
            control.cancel_trees(journal.claim.hawser, [record["child"]], reason)
            execution.mailbox.remove_child(record["child"])
        replay.feed(replay.root, events.ChildCancelled(key))
