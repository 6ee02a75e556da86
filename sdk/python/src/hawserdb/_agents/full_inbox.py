# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Lets a served save wait for space in an inbox, without blocking the inbox's own agent.

A worker's saves for one inbox take turns. If each had its own backoff, hundreds of refused requests
per second would take the CPU time that the recipient needs. A step whose save keeps other work
waiting is given up. The node then holds its agent back until the inbox has room.
"""

from __future__ import annotations

import collections
import contextlib
import logging
import math
import threading
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass, field
from typing import NamedTuple

from .._base.errors import HawserError, Unavailable
from .._base.jitter import with_jitter
from .._base.monotonic import now
from .._base.spelling import normalize
from .._store.agent import Owned
from .._tasks.waits import Notifier, Wait
from .votes import Voter

log = logging.getLogger("hawserdb")

MIN_PAUSE, MAX_PAUSE = 0.25, 3.0  # seconds between two attempts at an inbox that stays full
# The min seconds for which a save keeps a slot that its recipient may need. Giving up at once
# would repeat the steps as fast as the worker can run them.
SLOT_TIME = 1.0
# The max seconds for which a save keeps its slot, if the worker serves the recipient, and if not.
MAX_BLOCKED_SERVED, MAX_BLOCKED = 10.0, 120.0
VOTE_TIME = 2.0  # max seconds for which a save keeps a transaction waiting
STOP_MARGIN = 1.0  # seconds of the grace period that are left to release the agents
GROWTH = 8  # consecutive successes after which one more save may be in flight
LOG_INTERVAL = 60.0  # min seconds between two warnings of a worker


class StepGivenUp(HawserError):
    """A step's result was not saved because of a full inbox. It is not a failure of the step."""

    code = "overloaded"
    retry = "backoff"
    reason_code = "inbox_full"


class Slot(NamedTuple):
    """The parts of a worker that the runner of one claim uses."""

    free: Callable[[], contextlib.AbstractContextManager[object]]
    """Frees the slot while a question waits. Raises Unavailable if too many questions wait."""
    free_for_save: Callable[[bool], contextlib.AbstractContextManager[object]]
    """Frees the slot while a save waits. Raises Unavailable if too many steps have no slot.

    The argument is whether the save may get an extra place.
    """
    is_stopped: Callable[[], bool]
    inboxes: FullInboxes


@dataclass
class _Queue:
    """The saves that wait for one inbox. The first may try again at ``next_at``."""

    next_at: float
    pause: float = MIN_PAUSE
    turns: int = 0  # the saves that may try without a pause
    successes: int = 0  # since the last refusal
    succeeded_at: float = -math.inf
    saves: collections.deque[InboxWait] = field(default_factory=collections.deque)


class FullInboxes:
    """Gives the waiting saves of one worker their turns."""

    def __init__(self, prefix: str) -> None:
        self.stop_at = math.inf
        """The time at which all saves are given up."""
        self._prefix = prefix + "/"
        self._lock = threading.Lock()  # guards the fields below
        self._queues: dict[str, _Queue] = {}  # none is empty
        self._in_slots: dict[InboxWait, None] = {}  # the saves that still have slots, oldest first
        self._logged_at = -math.inf

    def is_served(self, agent: str) -> bool:
        """Report whether an agent is under the worker's prefix."""
        return (normalize(agent) + "/").startswith(self._prefix)

    def warn(self, sender: str, full: str) -> None:
        """Log that a save waits, unless the worker has done so recently."""
        with self._lock:
            if now() - self._logged_at < LOG_INTERVAL:
                return
            self._logged_at = now()
        log.warning(
            "the inbox of %r is full, so agent %r and other senders wait; "
            "check that the recipient is running and keeps up",
            full,
            sender,
        )

    def first_full(self, recipients: Sequence[str]) -> str:
        """Return one of the recipients for whose inbox other saves wait, or ""."""
        return next((name for name in recipients if name in self._queues), "")

    def join(self, save: InboxWait, full: str, pause: float, *, is_refused: bool) -> None:
        """Put a save last in an inbox's queue. A new queue begins with ``pause``."""
        with self._lock:
            queue = self._queues.setdefault(full, _Queue(now() + with_jitter(pause), pause))
            queue.saves.append(save)
            if is_refused:
                queue.turns = queue.successes = 0

    def time_to_turn(self, save: InboxWait, full: str) -> float:
        """Return the seconds until a save's turn, or infinity while another save is first."""
        with self._lock:
            queue = self._queues[full]
            if queue.saves[0] is not save:
                return math.inf
            return 0 if queue.turns else queue.next_at - now()

    def succeeded_at(self, full: str) -> float:
        """Return the time at which an inbox last had room for a waiting save."""
        with self._lock:
            return self._queues[full].succeeded_at

    def leave(self, save: InboxWait, full: str) -> None:
        """Remove a save from its queue. If its turn has come, that turn is used up."""
        with self._lock:
            queue = self._queues[full]
            is_first = queue.saves[0] is save
            queue.saves.remove(save)
            if not queue.saves:
                del self._queues[full]
                return
            if not is_first:
                return
            if queue.turns:
                queue.turns -= 1
            elif queue.next_at <= now():
                queue.pause = min(2 * queue.pause, MAX_PAUSE)
                queue.next_at = now() + with_jitter(queue.pause)
            successor = queue.saves[0]
        successor.wake()

    def found_space(self, full: str) -> None:
        """Give the next save its turn at once, because the inbox has not refused a save."""
        with self._lock:
            queue = self._queues.get(full)
            if not queue:
                return
            queue.succeeded_at = now()
            queue.successes += 1
            queue.turns += 1 if queue.successes % GROWTH else 2
            queue.next_at, queue.pause = now() + with_jitter(MIN_PAUSE), MIN_PAUSE
            first = queue.saves[0]
        first.wake()

    def set_in_slot(self, save: InboxWait, *, has_slot: bool) -> None:
        """Record whether a save waits for permission to free its slot."""
        with self._lock:
            if has_slot:
                self._in_slots[save] = None
            else:
                self._in_slots.pop(save, None)

    def offer_place(self) -> None:
        """Let the oldest save that has a slot try to free it."""
        with self._lock:
            oldest = next(iter(self._in_slots), None)
        if oldest:
            oldest.wake()

    def stop(self, grace: float) -> None:
        """Give up all saves shortly before ``grace`` seconds have passed."""
        self.stop_at = now() + grace - min(STOP_MARGIN, grace / 2)
        with self._lock:
            saves = [save for queue in self._queues.values() for save in queue.saves]
        for save in saves:
            save.wake()


class InboxWait(contextlib.ExitStack):
    """The pauses between the attempts of one save. Leaving its block takes the slot back.

    Without ``is_last``, the step continues after the save.
    """

    def __init__(
        self,
        own: Owned,
        slot: Slot,
        recipients: Sequence[str],
        voter: Voter | None,
        *,
        is_last: bool,
    ) -> None:
        super().__init__()
        self._own, self._slot, self._recipients = own, slot, recipients
        self._voter, self._is_last = voter, is_last
        self._inboxes = slot.inboxes
        self._full = ""  # the recipient of the last wait
        self._pause = MIN_PAUSE
        self._has_slot = True
        self._must_free_limit = False
        self._began_at = math.inf
        self._slot_time = with_jitter(SLOT_TIME, low=1, high=3)
        self._wait = Wait()

    @property
    def has_waited(self) -> bool:
        """Whether the save has waited for an inbox."""
        return bool(self._full)

    @property
    def _is_overdue(self) -> bool:
        return now() >= self._began_at + self._slot_time

    def wake(self) -> None:
        """Make the save check its conditions again. Any thread may call this method."""
        self._wait.end()

    def pass_turn(self) -> None:
        """Record that the inbox for which the save has waited did not refuse its last attempt."""
        if self._full:
            self._inboxes.found_space(self._full)

    async def let_others_go_first(self) -> None:
        """Wait before the first attempt, if other saves already wait for one of the inboxes.

        Otherwise new saves would take all the space.

        Raises:
            OwnershipLost: The claim has ended.
        """
        others = [name for name in self._recipients if name != self._own.name]
        if full := self._inboxes.first_full(others):
            await self._queue_for(full, None)

    async def pause(self, refusal: HawserError) -> None:
        """Wait before the next attempt.

        Raises:
            StepGivenUp: The grace period is about to end, or other work needs the slot, the
                agent's limit or the agent's vote.
            OwnershipLost: The claim has ended.
            HawserError: The refusal, if the inbox is the agent's own, which no wait can empty.
        """
        full = refusal._recipient
        if not full or full == self._own.name:
            raise refusal
        if full != self._full:
            self.pass_turn()
        self._must_free_limit = refusal._holds_limit and self._is_overdue
        await self._queue_for(full, refusal)

    async def _queue_for(self, full: str, refusal: HawserError | None) -> None:
        """Wait in a queue. Without a refusal, a save gets one attempt before it is given up."""
        if not self._full:
            self._begin(full)
        self._full = full
        self._inboxes.join(self, full, self._pause, is_refused=refusal is not None)
        self._pause = min(2 * self._pause, MAX_PAUSE)
        try:
            if not await self._await_turn() and refusal:
                end = StepGivenUp(f"the inbox of {full!r} is full; the step will be repeated")
                end._inbox = refusal._inbox
                raise end
        finally:
            self._inboxes.set_in_slot(self, has_slot=False)
            self._inboxes.leave(self, full)

    def _begin(self, full: str) -> None:
        hold = self._own.hold
        self._began_at = now()
        self._inboxes.warn(self._own.name, full)
        self.callback(setattr, hold, "waits_for", hold.waits_for)
        hold.waits_for = "space in an inbox"
        hold._on_end.append(self.wake)
        self.callback(hold._on_end.remove, self.wake)
        if self._voter:
            self.enter_context(self._voter.blocked())

    async def _await_turn(self) -> bool:
        """Wait for the save's turn, and report whether it came before the deadline."""
        is_served = self._inboxes.is_served(self._full)
        needs_extra_place = is_served and self._own._lost is not None
        while True:
            with self._next_wait() as wait:  # before the checks, so that no change is missed
                self._own.check()
                if self._is_last or is_served:  # otherwise the step would exceed the concurrency
                    self._free_slot(may_exceed=needs_extra_place and self._is_overdue)
                to_deadline = self._deadline(is_served=is_served) - now()
                if to_deadline <= 0:
                    return False
                to_turn = self._inboxes.time_to_turn(self, self._full)
                if to_turn <= 0:
                    return True
                to_extra_place = MAX_PAUSE if needs_extra_place and self._has_slot else math.inf
                wait.timeout = min(to_turn, to_deadline, to_extra_place)
                await wait

    @contextlib.contextmanager
    def _next_wait(self) -> Iterator[Wait]:
        """Return a wait that ends with :meth:`wake`, or with a change of the voter."""
        self._wait = wait = Wait()
        changed = self._voter.changed if self._voter else Notifier()
        changed.add(wait)
        try:
            yield wait
        finally:
            changed.discard(wait)

    def _deadline(self, *, is_served: bool) -> float:
        """Return the time at which the save is given up, unless something changes."""
        began, stop_at = self._began_at, self._inboxes.stop_at
        if self._own._lost is not None:
            return stop_at  # the next attempt must find out whether a lost one was executed
        deadlines = [stop_at]
        if self._voter:
            deadlines.append(max(self._voter.asked_at, began) + VOTE_TIME)
        if self._slot.is_stopped():  # the worker claims no agent that could use the slot
            return min(deadlines)
        if self._must_free_limit:
            deadlines.append(began + self._slot_time)
        if self._has_slot:
            deadlines.append(began + (MAX_BLOCKED_SERVED if is_served else MAX_BLOCKED))
        if self._has_slot and is_served:  # a recipient that makes progress frees slots by itself
            deadlines.append(max(self._inboxes.succeeded_at(self._full), began) + self._slot_time)
        return min(deadlines)

    def _free_slot(self, *, may_exceed: bool) -> None:
        if not self._has_slot:
            return
        self._inboxes.set_in_slot(self, has_slot=True)
        with contextlib.suppress(Unavailable):
            self.enter_context(self._slot.free_for_save(may_exceed))
            self._has_slot = False
            self._inboxes.set_in_slot(self, has_slot=False)
            self._inboxes.offer_place()  # several places may have been offered to this save
