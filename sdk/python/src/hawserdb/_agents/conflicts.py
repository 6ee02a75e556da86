# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Decides how a step is repeated after a conflict, and keeps that repeat from paying again."""

from __future__ import annotations

import collections
from dataclasses import replace
from typing import NamedTuple

from .._base.errors import Invalid
from .._codec import state as _state
from .._store.step import TxnIdentity
from .changed_fields import value_at
from .overlap import Clash

WITHHOLD = 5.0  # max seconds for which a repeat withholds its votes
MAX_SAVED = 1000  # the commits before an attempt's last save that are remembered

# The messages that a step had taken, and the digest of a transaction's participants and payloads.
_Order = tuple[tuple[int, ...], bytes]


class Change(NamedTuple):
    """The states before and after a save in the middle of a step."""

    before: bytes
    after: bytes
    content_type: str

    def affects(self, clash: Clash) -> bool:
        """Report whether the save stores a change at the place of a conflict."""
        old, new = (_state.decode(data, self.content_type) for data in (self.before, self.after))
        return bool(value_at(old, clash.keys) != value_at(new, clash.keys))


class _Attempt:
    """The transactions of one attempt of a step, outside of effects."""

    def __init__(self) -> None:
        self.requested: set[TxnIdentity] = set()  # since the last save
        self.committed: dict[TxnIdentity, _Order] = {}  # since the last save
        self.saved: collections.deque[_Order] = collections.deque(maxlen=MAX_SAVED)
        self.has_new_commit = False


class Conflicts:
    """The conflicts of one agent's current step.

    A repeat that the runner has caused must not commit anything twice. While it has not reached a
    commit of an attempt with a conflict, it cannot begin another transaction of the same agents.
    """

    def __init__(self) -> None:
        self._running = _Attempt()
        self._last_save = 0
        self._forget()

    def _forget(self) -> None:
        self._clash: Clash | None = None  # of the last conflict
        self._count = 0  # consecutive conflicts without a new commit of the step
        # The transactions of the attempts with a conflict.
        self._requested: set[TxnIdentity] = set()
        self._committed: set[TxnIdentity] = set()  # the commits that the cluster still returns
        self._forgotten: set[frozenset[str]] = set()  # the agents of other unreached commits
        self._saved: set[_Order] = set()  # the commits before a save of such an attempt

    def __bool__(self) -> bool:
        """Report whether a later claim needs this object."""
        return bool(self._committed or self._forgotten or self._saved)

    def claim(self, last_save: int) -> None:
        """Forget the conflicts if another owner has saved the agent."""
        if last_save != self._last_save:
            self._forget()
        self._last_save = last_save

    def begin_attempt(self) -> float:
        """Return the seconds for which a new attempt may withhold its votes."""
        self._running = _Attempt()
        return WITHHOLD if self._count else 0

    def unreached(self) -> set[TxnIdentity]:
        """Return the earlier commits that the running attempt has not requested."""
        return self._committed - self._running.requested

    def record_request(self, txn: TxnIdentity, messages: tuple[int, ...]) -> bool:
        """Record a transaction of the running attempt, and report whether it has committed.

        Raise Invalid if it could be a second commit of an earlier attempt's transaction.
        """
        if self._clash and txn not in self._requested:
            # Equal transactions of parallel calls can be requested in any order.
            others = {t for t in self.unreached() if replace(t, occurrence=txn.occurrence) != txn}
            agents = self._forgotten | {other.agents for other in others}
            if txn.agents in agents or (messages, txn.digest) in self._saved:
                raise Invalid(
                    f"{self._clash.text}, so the step was repeated; this transaction could pay a "
                    "second time, because it does not match the earlier attempt's commit; "
                    'see "Save the order first" in the manual'
                )
        self._running.requested.add(txn)
        return txn in self._committed

    def record_commit(
        self, txn: TxnIdentity, messages: tuple[int, ...], *, is_repeated: bool
    ) -> None:
        """Record that a transaction of the running attempt has returned a commit."""
        self._running.committed[txn] = messages, txn.digest
        self._running.has_new_commit |= not is_repeated

    def record(self, clash: Clash) -> bool:
        """Record a conflict of the running attempt, and report whether its repeat backs off."""
        running = self._running
        self._clash = clash
        self._requested |= running.requested
        self._committed |= running.committed.keys()
        self._saved.update(running.saved)
        self._count = 1 if running.has_new_commit else self._count + 1
        return self._count > 1

    def record_unchanged(self, last_save: int) -> None:
        """Record a save that keeps the step's commits."""
        self._last_save = last_save

    def record_save(self, last_save: int, change: Change | None) -> None:
        """Record a save that forgets the commits. ``change`` is None at the end of the step."""
        self._last_save = last_save
        running, unreached = self._running, self.unreached()
        running.saved.extend(running.committed.values())
        running.requested, running.committed = set(), {}
        if not (change and self._clash and self) or change.affects(self._clash):
            self._forget()
            return
        self._count = 0
        self._forgotten |= {txn.agents for txn in unreached if not txn.id}
        self._requested = {txn for txn in self._requested if txn.id}
        self._committed = {txn for txn in unreached if txn.id}
