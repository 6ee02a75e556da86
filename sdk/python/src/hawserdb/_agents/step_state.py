# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Shares a step's state with the transactions that commit during its waits.

The first committer wins. A step that would undo a commit, or whose write would be lost, saves
nothing, and is repeated.
"""

from __future__ import annotations

import contextlib
import threading
from collections.abc import Callable, Iterator
from typing import Generic, TypeVar

from .._base.errors import Invalid
from .._codec import state as _state
from .._store.step import current_scope
from .changed_fields import changed_again
from .overlap import Clash, Overlap, overwritten
from .parts import parts_of, patch
from .votes import Voter

S = TypeVar("S")


class StepConflict(BaseException):
    """Ends an attempt of a step that conflicts with a commit.

    It is no Exception, so that a step's own error handling neither retries nor compensates.
    """

    def __init__(self, clash: Clash) -> None:
        super().__init__(clash.text)
        self.clash = clash


class StepState(Generic[S]):
    """The state of one attempt of a step. Without a voter, only the step changes it."""

    def __init__(self, value: S, voter: Voter | None) -> None:
        self._value = value
        self._reload: Callable[[], S] | None = None  # replaces the value after release
        self.voter = voter
        """The agent's voter, until the attempt ends."""
        self.conflict: Clash | None = None
        """The attempt's first conflict. The step cannot clear it."""
        self._lock = threading.RLock()  # guards the fields below, and the patches of the value
        self._overlap = Overlap(voter.plain) if voter else None
        self._is_opening = True  # the step has only waited for its first message
        self._before: bytes | None = None  # the value when the voter got a copy of it
        self._is_unread = False  # the step has not read the value since a commit
        # The value before and after the opening wait, until the step reads it again.
        self._opening: tuple[bytes, bytes] | None = None
        self._waits = 0  # the waits that allow transactions
        self._calls = 0  # the calls that wait for a message, an answer or a transaction
        self._saves = 0

    @property
    def value(self) -> S:
        """The state, with the step's changes."""
        with self._lock:
            if self._reload:
                self._value, self._reload = self._reload(), None
            return self._value

    @value.setter
    def value(self, value: S) -> None:
        with self._lock:
            self._value, self._reload = value, None

    def release(self, reload: Callable[[], S]) -> None:
        """Drop the value after the step's last save, so that the next step can reuse its parts.

        The context of any task that the step has started refers to this object. If such a task
        reads the state, it gets the result of ``reload``.
        """
        with self._lock:
            self._reload = reload
            del self._value

    @property
    def is_waiting(self) -> bool:
        """Whether the step is inside a wait that allows transactions."""
        return self._waits > 0

    def read(self) -> S:
        """Return the value to the step, which may keep it across a wait."""
        if self.voter:
            with self._lock:
                self.voter.is_exposed = True
                self._check_opening()
                self._is_unread = False
        return self.value

    def assign(self, value: S) -> None:
        """Replace the value.

        Unless the step has read the commits, the value is older than they are, even if it is equal.
        An example is ``turn.state += turn.wait(f)``.
        """
        with self._lock:
            if self.voter:
                self.voter.is_exposed = True
                is_changed_in_place = value is self.value and bool(parts_of(value))
                if self._is_unread and not is_changed_in_place:
                    self.conflict = self.conflict or overwritten(())
            self.value = value

    def _check_opening(self) -> None:
        """Find a change to a committed value that the step cannot have read.

        An example is ``turn.state["n"] += turn.receive().json()``.
        """
        opening, self._opening = self._opening, None
        if opening and self.voter:
            now = _state.encode(self.value)[0]
            keys = changed_again(*map(self.voter.plain, (*opening, now)))
            if keys is not None:
                self.conflict = self.conflict or overwritten(keys)

    def _find_conflict(self) -> None:
        self._check_opening()
        if self.voter and self._overlap and not self.conflict:
            data = self.voter.encode(self.value)
            self.conflict = self._overlap.conflict(self.value, data)

    def check(self) -> None:
        """Raise StepConflict if the value must not be saved."""
        with self._lock:
            self._find_conflict()
        if self.conflict:
            raise StepConflict(self.conflict)

    def act(self, *, is_receive: bool = False) -> None:
        """Stop an attempt with a conflict before it does anything more outside of its state.

        The function of an effect continues, because its outcome would become unknown.
        """
        self._is_opening &= is_receive
        # The value may be half changed, or not encodable yet. A save checks it again.
        with self._lock, contextlib.suppress(Invalid, RuntimeError):
            self._find_conflict()
        scope = current_scope()
        if self.conflict and not (scope and scope.effect):
            raise StepConflict(self.conflict)

    def end_opening(self) -> None:
        """Record that the step has taken a message."""
        self._is_opening = False

    def begin_wait(self, *, is_receive: bool = False) -> None:
        """Allow transactions. Call :meth:`end_wait` and :meth:`resume` afterwards."""
        self.act(is_receive=is_receive)
        with self._lock:
            self._open()
            self._waits += 1

    def end_wait(self) -> None:
        """Record the end of a wait."""
        with self._lock:
            self._waits -= 1

    @contextlib.contextmanager
    def calling(self) -> Iterator[None]:
        """Keep the agent voting during a call inside a wait, even if another wait ends."""
        with self._lock:
            if self._waits:
                self._open()
            self._calls += 1
        try:
            yield
        finally:
            with self._lock:
                self._calls -= 1

    @contextlib.contextmanager
    def saving(self) -> Iterator[None]:
        """Keep other threads and tasks from allowing transactions during a save."""
        with self._lock:
            self._saves += 1
        try:
            yield
        finally:
            with self._lock:
                self._saves -= 1
                self._is_opening = False
                if self._waits and self._calls:
                    self._open()

    def _open(self) -> None:
        if not self.voter or self._saves:
            return
        if self._before is None:
            self._before = self.voter.encode(self.value)
            self.voter.lend(self._before)
        self.voter.open()

    async def resume(self) -> None:
        """Wait for the queued transactions, and apply their changes to the value."""
        while not self.try_to_resume():
            await self.close()

    async def close(self) -> None:
        """Wait for the queued transactions, and block further ones."""
        if voter := self.voter:
            await voter.close()

    def try_to_resume(self) -> bool:
        """Apply the commits to the value. Return False if :meth:`close` is needed first."""
        with self._lock:
            voter = self.voter
            if not voter:
                return True
            if not voter.is_closed():
                return False
            if self._before is not None and voter.unsaved != self._before:
                self._apply(voter, self._before)
            self._before = None
            voter.end_first_wait()
            if self._waits and self._calls:
                self._open()
            return True

    def _apply(self, voter: Voter, before: bytes) -> None:
        if voter.encode(self.value) != before:
            both = "the step and a transaction both changed the state during the step's wait"
            self.conflict = self.conflict or Clash((), both)
        self._find_conflict()  # the commits may hide an earlier write
        voter.check_restorable(self.value)
        held = parts_of(self.value) if voter.is_exposed else {}
        self.value = patch(self.value, voter.decode(voter.unsaved), voter.origins or {})
        voter.find_unknown_fields(self.value)
        if not voter.is_exposed or self._overlap is None:
            return
        reached = parts_of(self.value)
        self._overlap.watch_replaced(held, reached)
        self._is_unread = True
        if self._is_opening:
            self._opening = before, voter.unsaved
        else:
            self._overlap.watch_fields(before, voter.unsaved, held, reached)

    def end(self) -> None:
        """Keep the work that the attempt has left running away from the voter."""
        with self._lock:
            self.voter = None
