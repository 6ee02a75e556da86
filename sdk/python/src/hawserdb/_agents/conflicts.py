# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Decides how a step is repeated after a conflict, and keeps that repeat from paying again."""

from __future__ import annotations

import collections
from collections.abc import Iterable
from dataclasses import replace
from typing import NamedTuple

from .._base.errors import Invalid
from .._codec import state as _state
from .._store.step import TxnIdentity
from .changed_fields import value_at
from .overlap import Clash

WITHHOLD = 5.0  # max seconds for which a repeat withholds its votes
MAX_SAVED = 1000  # the commits before a step's last save that are remembered

# The messages that a step had taken, and the digest of a transaction's participants and payloads.
_Order = tuple[tuple[int, ...], bytes]


class Change(NamedTuple):
    """The states before and after a save of a step."""

    before: bytes
    after: bytes
    content_type: str

    def affects(self, clash: Clash) -> bool:
        """Report whether the save stores a change at the place of a conflict."""
        old, new = (_state.decode(data, self.content_type) for data in (self.before, self.after))
        return bool(value_at(old, clash.keys) != value_at(new, clash.keys))


class _Commit(NamedTuple):
    """A transaction of a step that has committed, or may have."""

    identity: TxnIdentity
    id: str
    """The id of the commit. It is empty while the outcome is unknown."""
    messages: tuple[int, ...]


class _Attempt:
    """The transactions of one attempt of a step, outside of effects."""

    def __init__(self) -> None:
        self.requested: set[TxnIdentity] = set()  # since the last save
        self.committed: dict[TxnIdentity, _Commit] = {}  # since the last save
        self.saved: collections.deque[_Commit] = collections.deque(maxlen=MAX_SAVED)
        self.has_new_commit = False
        self.has_woken = False  # whether a commit has ended a wait() since the last save


class Conflicts:
    """The conflicts of one agent's current step.

    A repeat that the runner has caused must not commit anything twice. While it has not reached an
    earlier attempt's commit, it cannot begin another transaction of the same agents. Until the step
    succeeds, it cannot send an earlier attempt's transaction again once a save has forgotten it.
    """

    def __init__(self) -> None:
        self._last_save = 0
        self._clear()

    def _clear(self) -> None:
        self._running = _Attempt()
        self._last: Clash | None = None  # of the step's last conflict
        # The scopes and digests of earlier attempts' forgotten commits. The oldest is first.
        self._spent: dict[tuple[str, bytes], None] = {}
        self._has_wakeup = False  # whether an earlier attempt's wakeup is still unhandled
        self._settle()

    def _settle(self) -> None:
        """Stop expecting the running attempt to reach the transactions of earlier ones."""
        self._unsettled: Clash | None = None  # the last conflict, until a save stores its change
        self._count = 0  # consecutive conflicts without a new commit of the step
        self._requested: set[TxnIdentity] = set()
        self._committed: dict[TxnIdentity, _Commit] = {}  # those that the cluster still returns
        self._forgotten: list[_Commit] = []  # other unreached commits
        self._saved: set[_Order] = set()  # the commits before a save of an earlier attempt

    def __bool__(self) -> bool:
        """Report whether the step has had a conflict, so that a later claim needs this object."""
        return self._last is not None

    def claim(self, last_save: int) -> None:
        """Forget the conflicts if another owner has saved the agent."""
        if last_save != self._last_save:
            self._clear()
        self._last_save = last_save

    def begin_attempt(self) -> float:
        """Return the seconds for which a new attempt may withhold its votes."""
        earlier, self._running = self._running, _Attempt()
        if self._last:
            self._requested |= earlier.requested
            self._requested.update(old.identity for old in earlier.saved if old.identity.id)
            self._committed |= earlier.committed
            self._saved.update((old.messages, old.identity.digest) for old in earlier.saved)
            self._spend(old.identity for old in earlier.saved)
            self._has_wakeup |= earlier.has_woken
        return WITHHOLD if self._count else 0

    def record_wakeup(self) -> None:
        """Record that a commit has ended the running attempt's wait for one."""
        self._running.has_woken = True

    def take_wakeup(self) -> bool:
        """Report whether the commit that woke an earlier attempt also ends a repeat's wait for one.

        Otherwise the repeat would wait for the next commit, and conflict with that one too.
        """
        has_wakeup, self._has_wakeup = self._has_wakeup, False
        self._running.has_woken |= has_wakeup
        return has_wakeup

    def _spend(self, txns: Iterable[TxnIdentity]) -> None:
        """Record commits of earlier attempts that precede a save. One with an id outlasts it."""
        self._spent.update({(txn.scope, txn.digest): None for txn in txns if not txn.id})
        while len(self._spent) > MAX_SAVED:
            del self._spent[next(iter(self._spent))]

    def unreached(self) -> set[TxnIdentity]:
        """Return the earlier commits that the running attempt has not requested."""
        return self._committed.keys() - self._running.requested

    def record_request(self, txn: TxnIdentity, messages: tuple[int, ...]) -> bool:
        """Record a transaction of the running attempt, and report whether it has committed.

        Raise Invalid if it could be a second commit of an earlier attempt's transaction.
        """
        if self._last and txn not in self._committed and (txn.scope, txn.digest) in self._spent:
            raise _refusal(
                self._last,
                "it equals an earlier attempt's commit, and the step has saved since; "
                "let prepare make the change, or put the order's number into the payload",
            )
        if self._unsettled and txn not in self._requested:
            # Equal transactions of parallel calls can be requested in any order.
            others = {t for t in self.unreached() if replace(t, occurrence=txn.occurrence) != txn}
            others.update(old.identity for old in self._forgotten)
            if any(t.agents == txn.agents for t in others) or (messages, txn.digest) in self._saved:
                raise _refusal(self._unsettled, "it does not match the earlier attempt's commit")
        commit = self._committed.get(txn) or _Commit(txn, "", messages)
        self._running.requested.add(txn)
        self._running.committed.setdefault(txn, commit)  # the attempt may end before the call
        return bool(commit.id)

    def record_failure(self, txn: TxnIdentity) -> None:
        """Record that a transaction of the running attempt was aborted or refused."""
        for commits in (self._running.committed, self._committed):
            if txn in commits and not commits[txn].id:
                del commits[txn]

    def record_commit(
        self, txn: TxnIdentity, txn_id: str, messages: tuple[int, ...], *, is_repeated: bool
    ) -> None:
        """Record that a transaction of the running attempt has returned a commit."""
        self._running.committed[txn] = _Commit(txn, txn_id, messages)
        self._running.has_new_commit |= not is_repeated

    def record(self, clash: Clash) -> bool:
        """Record a conflict of the running attempt, and report whether its repeat backs off."""
        self._last = self._unsettled = clash
        self._count = 1 if self._running.has_new_commit else self._count + 1
        return self._count > 1

    def record_unchanged(self, last_save: int) -> None:
        """Record a save that keeps the step's commits."""
        self._last_save = last_save

    def record_save(self, last_save: int, change: Change) -> None:
        """Record a save in the middle of the step that forgets the commits."""
        self._last_save = last_save
        unreached = [self._committed[txn] for txn in self.unreached()]
        self._spend(self._committed)
        running = self._running
        running.saved.extend(running.committed.values())
        running.requested, running.committed = set(), {}
        running.has_woken = False
        is_expecting = unreached or self._forgotten or self._saved
        if not (self._unsettled and is_expecting) or change.affects(self._unsettled):
            self._settle()
            return
        self._count = 0
        self._forgotten += [old for old in unreached if not old.identity.id]
        self._requested = {txn for txn in self._requested if txn.id}
        self._committed = {old.identity: old for old in unreached if old.identity.id}

    def record_end(self, last_save: int, change: Change) -> list[str]:
        """Record the step's last save, and return the ids of the commits to warn of.

        These are the skipped commits without an id of the program's choice, if the step has also
        skipped the conflicting change. It has then probably paid for work that it has not done.
        """
        skipped = [*self._forgotten, *(self._committed[t] for t in self.unreached() if not t.id)]
        clash, self._last_save = self._unsettled, last_save
        self._clear()
        if not (clash and skipped) or change.affects(clash):
            return []
        return sorted(old.id for old in skipped if old.id)


def _refusal(clash: Clash, reason: str) -> Invalid:
    return Invalid(
        f"{clash.text}, so the step was repeated; this transaction could pay a second time, "
        f'because {reason}; see "Save the order first" in the manual'
    )
