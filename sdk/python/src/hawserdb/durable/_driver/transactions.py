# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Connects the transactions inside a durable step to its run, so that each commits once."""

from __future__ import annotations

import hashlib

from ..._base.errors import HawserError
from ..._engine.records import has_result
from ..._store.agent import Owned
from ..._store.step import Position, Step
from ..stopped import Stopped
from .execution import Execution

MAX_KEY = 64  # the bytes of a key that a scope contains; a header lists many scopes


class DurableStep(Step):
    """One call of the function of the step whose record has a key."""

    def __init__(self, execution: Execution, key: str) -> None:
        super().__init__()
        self._execution = execution
        self._key = key

    @property
    def agent(self) -> Owned:
        """The agent that stores the run."""
        return self._execution.journal.claim.own

    async def position(self) -> Position:
        """Return the place of a transaction. Raise Stopped unless this process owns the run."""
        journal = self._execution.journal
        scope = _scope_of(self._key)
        with self._execution.saving():
            # Only its record binds a key to a step. Without it, a replay could use another key.
            journal.save_attempts()
            journal.claim.confirm()
        with journal.changing:
            if has_result(journal.step(self._key) or {}):
                raise Stopped  # a later attempt has ended the step, whose commits are forgotten
            journal.scopes[self._key] = scope
            own = self.agent
            return Position(own.hold.fence, own.head, scope)

    def identity(self) -> str:
        """Return a text that is equal only for the attempts of this step."""
        journal = self._execution.journal
        with self._execution.saving():
            journal.save_attempts()  # binds the key to this step
        started_at = journal.about.get("started_at", 0)  # distinguishes runs that reuse an id
        return ascii([self.agent._db.namespace, journal.id, started_at, self._key])

    def lose_claim(self, fence: str, error: HawserError) -> None:
        """End the claim with a fence, so that the next position claims the run again."""
        hold = self.agent.hold
        if hold.fence == fence:
            hold._lose(error.detail)


def _scope_of(key: str) -> str:
    name = key.encode(errors="replace")
    return "step/" + (key if len(name) <= MAX_KEY else hashlib.sha256(name).hexdigest() + "...")
