# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Connects the transactions of a step of run or serve to its runner."""

from __future__ import annotations

import contextlib
import threading
from collections.abc import Callable, Iterator
from typing import Any

from .._base.errors import HawserError
from .._store.agent import Owned
from .._store.step import Position, Step, TxnIdentity
from .._tasks.waits import Notifier
from .conflicts import Conflicts
from .step_state import StepState


class TurnStep(Step):
    """One attempt of a step. ``save_first`` saves the agent's first version, if it has none."""

    def __init__(
        self,
        own: Owned,
        state: StepState[Any],
        conflicts: Conflicts,
        save_first: Callable[[], None],
    ) -> None:
        super().__init__()
        self._own = own
        self._state = state
        self._conflicts = conflicts
        self._save_first, self._first_lock = save_first, threading.Lock()
        self._has_saved = Notifier()
        self._lock = threading.Lock()  # guards the fields below
        self.consumed: list[int] = []
        """The numbers of the messages that the step has taken since its last save."""
        self._after = own.head
        self._saves = 0
        self._saves_in_flight = 0
        self._has_transacted = False  # whether a transaction has got a position

    @property
    def agent(self) -> Owned:
        """The agent that keeps the commits."""
        return self._own

    def ensure_version(self) -> None:
        """Save the agent's first version, if it has none."""
        with self._first_lock:
            self._save_first()

    async def position(self) -> Position:
        """Return the place of a transaction, after any save of another thread."""
        self.ensure_version()
        while True:
            await self._has_saved.wait_for(lambda: not self._saves_in_flight)
            with self._lock:
                if self._saves_in_flight:
                    continue
                self._has_transacted = True
                self._after = self._after or self._own.head
                scope = "messages/" + ",".join(map(str, self.consumed))
                fence = "" if self.has_finished else self._own._fence()["Hawser-Fence"]
                return Position(fence, self._after, scope, self._saves)

    @contextlib.contextmanager
    def saving(self, *, is_last: bool, is_changed: bool) -> Iterator[bool]:
        """Enclose the runner's save, and report whether it must keep the step's commits.

        A save without progress may only repeat a save of an earlier attempt, perhaps in another
        process. If it forgot the commits that followed, the step would pay again.
        """
        with self._lock:
            is_progress = is_last or is_changed or self.consumed
            keeps = not is_progress and (
                not self._has_transacted or bool(self._conflicts.unreached())
            )
            self._saves_in_flight += 1
        try:
            yield keeps
            if keeps:
                return
            with self._lock:
                self.consumed = []
                self._after = self._own.head
                self._saves += 1
                self.has_finished = is_last
        finally:
            with self._lock:
                self._saves_in_flight -= 1
            self._has_saved.notify()

    def lose_claim(self, fence: str, error: HawserError) -> None:
        """End the claim, because a node has rejected its fence."""
        self._own.hold._lose(error.detail)

    @contextlib.contextmanager
    def calling(self) -> Iterator[None]:
        """Stop an attempt with a conflict, or keep the agent voting inside a wait."""
        self._state.act()
        with self._state.calling():
            yield

    def waiting(self, txn: TxnIdentity | None = None) -> contextlib.AbstractContextManager[object]:
        """Stop withholding votes during a wait.

        A repeated transaction does not wait. If it let the withheld transactions commit, the step
        of a busy agent would conflict in every attempt.
        """
        voter = self._state.voter
        if not voter:
            return contextlib.nullcontext()
        with self._lock:
            has_committed = txn and self._conflicts.record_request(txn, tuple(self.consumed))
        return contextlib.nullcontext() if has_committed else voter.needed()

    def take_wakeup(self) -> bool:
        """Report whether an earlier attempt has already waited for a commit."""
        with self._lock:
            return self._conflicts.take_wakeup()

    def record_wakeup(self) -> None:
        """Record that a commit has ended the wait for one."""
        with self._lock:
            self._conflicts.record_wakeup()

    def record_commit(self, txn: TxnIdentity, txn_id: str, *, is_repeated: bool) -> None:
        """Record that a transaction outside of effects has returned a commit."""
        if self._state.voter:
            with self._lock:
                messages = tuple(self.consumed)
                self._conflicts.record_commit(txn, txn_id, messages, is_repeated=is_repeated)

    def record_failure(self, txn: TxnIdentity) -> None:
        """Record that a transaction outside of effects was aborted or refused."""
        if self._state.voter:
            with self._lock:
                self._conflicts.record_failure(txn)
