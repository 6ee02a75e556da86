# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Lets a served save wait for space in an inbox, without blocking the inbox's own agent."""

from __future__ import annotations

import contextlib
import logging
from collections.abc import Callable, Sequence
from typing import NamedTuple

from .._base.errors import HawserError, Unavailable
from .._base.jitter import with_jitter
from .._base.monotonic import now
from .._store.agent import Owned
from .._tasks.waits import Wait

log = logging.getLogger("hawserdb")

MIN_PAUSE, MAX_PAUSE = 0.25, 3.0  # seconds between two attempts of the save
POLL = 0.25  # seconds between two checks for a free place, a stop, and the end of the claim
# The min seconds for which a save keeps a slot that its recipient may need. Giving up at once
# would repeat the steps as fast as the worker can run them.
SLOT_TIME = 1.0
LOG_INTERVAL = 60.0  # min seconds between two warnings of a worker


class Slot(NamedTuple):
    """The functions through which the runner of one claim uses its worker."""

    free: Callable[[], contextlib.AbstractContextManager[object]]
    """Frees the slot during a block. Raises Unavailable if too many steps have no slot."""
    is_served: Callable[[str], bool]
    """Reports whether an agent is under the worker's prefix."""
    is_stopped: Callable[[], bool]
    warning: FullInboxWarning


class FullInboxWarning:
    """Warns about full inboxes once for all agents of a worker."""

    def __init__(self) -> None:
        self._next_at = now()

    def log(self, sender: str, recipients: Sequence[str]) -> None:
        """Log that a save waits, unless the worker has done so recently."""
        if now() >= self._next_at:
            self._next_at = now() + LOG_INTERVAL
            log.warning(
                "the inbox of %s is full, so agent %r and other senders wait; "
                "check that the recipient is running and keeps up",
                " or ".join(map(repr, recipients)),
                sender,
            )


class StepGivenUp(HawserError):
    """A step's result was not saved because of a full inbox. It is not a failure of the step."""

    code = "overloaded"
    retry = "backoff"
    reason_code = "inbox_full"


class InboxWait(contextlib.ExitStack):
    """The pauses between the attempts of one save. Leaving its block takes the slot back."""

    def __init__(self, own: Owned, slot: Slot, recipients: Sequence[str]) -> None:
        super().__init__()
        self._own, self._slot, self._recipients = own, slot, recipients
        self._pause = MIN_PAUSE
        self._has_slot = True
        self._give_up_at: float | None = None

    async def pause(self, refusal: HawserError) -> None:
        """Wait before the next attempt.

        Raises:
            StepGivenUp: The worker has stopped, or the recipient may need this save's slot.
            OwnershipLost: The claim has ended.
            HawserError: The refusal, if the inbox is the agent's own, which no wait can empty.
        """
        own = self._own
        full = [refusal._recipient] if refusal._recipient else sorted(set(self._recipients))
        if full == [own.name]:
            raise refusal
        if self._give_up_at is None:
            self._give_up_at = now() + with_jitter(SLOT_TIME, low=1, high=3)
            self._slot.warning.log(own.name, full)
            self.callback(setattr, own.hold, "waits_for", own.hold.waits_for)
            own.hold.waits_for = "space in an inbox"
        # The next attempt must find out whether a lost attempt was executed.
        may_give_up = own._lost is None and any(map(self._slot.is_served, full))
        end = now() + with_jitter(self._pause)
        self._pause = min(2 * self._pause, MAX_PAUSE)
        while True:
            own.check()
            self._free_slot()
            blocks_recipient = may_give_up and self._has_slot and now() >= self._give_up_at
            if blocks_recipient or self._slot.is_stopped():
                raise StepGivenUp(refusal.detail) from refusal
            if now() >= end:
                return
            await Wait(min(end - now(), POLL))

    def _free_slot(self) -> None:
        if self._has_slot:
            with contextlib.suppress(Unavailable):
                self.enter_context(self._slot.free())
                self._has_slot = False
