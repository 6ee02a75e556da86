# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Gives a step's transaction the same identity in every repeat of the step."""

from __future__ import annotations

import asyncio
import contextlib
import hashlib
import json
import threading
from collections.abc import Hashable, Mapping, Sequence
from types import TracebackType
from typing import Any, Self

from .._base.errors import Aborted, Conflict, HawserError, Invalid, OutcomeUnknown, rejects_fence
from .._store.step import Position, Scope, TxnIdentity
from .._tasks.waits import Flag
from .._transport.connection import Connection


class StepCall:
    """One call of transact, in a scope or outside of steps.

    The caller encloses the call in a ``with`` block. Any error of that block frees the call's
    identity at once, even if the request is still running, so that a retry finds its commit.
    """

    def __init__(self, scope: Scope | None) -> None:
        self._scope = scope
        self._position: Position | None = None
        self._txn: TxnIdentity | None = None  # stays None inside an effect
        self._ended = Flag()
        self._lock = threading.Lock()  # guards the fields below
        self._identity: tuple[Hashable, int] | None = None  # the key and the occurrence
        self._has_failed = False

    def __enter__(self) -> Self:
        if self._scope:
            self._scope.step.in_flight.add(self._ended)
        return self

    def __exit__(
        self,
        kind: type[BaseException] | None,
        error: BaseException | None,
        traceback: TracebackType | None,
    ) -> None:
        if kind:
            with self._lock:
                self._has_failed = True
                self._give_back()
        if self._scope:
            is_refused = isinstance(error, HawserError) and not isinstance(error, OutcomeUnknown)
            if self._txn and is_refused:
                self._scope.step.record_failure(self._txn)
            self._scope.step.in_flight.discard(self._ended)
        self._ended.set()

    @property
    def has_scope(self) -> bool:
        """Whether the call has begun in a step."""
        return self._scope is not None

    def calling(self) -> contextlib.AbstractContextManager[object]:
        """Enclose the call for its step. See :meth:`Step.calling`."""
        return self._scope.step.calling() if self._scope else contextlib.nullcontext()

    async def identify(
        self,
        db: Connection,
        cluster: Mapping[str, Any],
        parts: Sequence[dict[str, Any]],
        once_id: str | None,
    ) -> dict[str, Any] | None:
        """Return the field ``step`` of the request, or None if the request needs none."""
        with self._lock:
            self._give_back()
        scope = self._scope
        self._position = self._txn = None
        if not (scope and scope.is_open and _is_in(scope.step.agent._db, db, cluster)):
            return None
        content = json.dumps([db.namespace, sorted(parts, key=lambda part: part["agent"])])
        digest = hashlib.sha256(content.encode()).digest()
        agents = frozenset(part["agent"] for part in parts)
        if once_id:
            self._txn = None if scope.effect else TxnIdentity(agents, digest, once_id)
            return None
        if scope.step.has_failed and not scope.effect:
            raise Invalid(
                f"a step of agent {scope.step.agent.name!r} has failed, and its repeat would pay "
                "too, so work that it has left running cannot begin a transaction without an id"
            )
        position = await scope.step.position()
        if not scope.is_open:  # the step was saved meanwhile
            return None
        name = scope.effect or position.scope
        key = position.saves, name, digest
        with self._lock:
            if self._has_failed:
                raise asyncio.CancelledError
            occurrence = scope.occurrences.take(key)
            self._identity = key, occurrence
        self._position = position
        self._txn = None if scope.effect else TxnIdentity(agents, digest, "", name, occurrence)
        agent = scope.step.agent
        step = {
            "agent": agent.name,
            "fence": position.fence,
            "after": position.after,
            "scope": name,
            "occurrence": occurrence,
        }
        is_local = agent._db.namespace == db.namespace
        return step if is_local else {**step, "namespace": agent._db.namespace}

    def _give_back(self) -> None:
        if self._scope and self._identity:
            self._scope.occurrences.give_back(*self._identity)
        self._identity = None

    async def is_outdated(self, error: HawserError) -> bool:
        """Report whether a request has failed only because the step has left its position."""
        scope, sent = self._scope, self._position
        if not (scope and sent):
            return False
        if isinstance(error, Aborted):  # the step's save aborts an undecided transaction
            return error.retry != "never" and not scope.is_open
        if rejects_fence(error):
            if scope.is_open:
                scope.step.lose_claim(sent.fence, error)
        elif not isinstance(error, Conflict):
            return False
        return not scope.is_open or await scope.step.position() != sent

    def waiting(self) -> contextlib.AbstractContextManager[object]:
        """Enclose the request, and the wait for its decision."""
        return self._scope.step.waiting(self._txn) if self._scope else contextlib.nullcontext()

    def record_commit(self, txn_id: str, *, is_repeated: bool) -> None:
        """Report the commit to the step. A repeat skips the commits of an effect by design."""
        if self._scope and self._txn:
            self._scope.step.record_commit(self._txn, txn_id, is_repeated=is_repeated)


def _is_in(runner: Connection, db: Connection, cluster: Mapping[str, Any]) -> bool:
    """Report whether a runner's client uses the cluster that has described itself to ``db``."""
    if runner._transport is db._transport:
        return True
    return bool(
        runner._transport.call("GET", "cluster").json()["cluster_id"] == cluster["cluster_id"]
    )
