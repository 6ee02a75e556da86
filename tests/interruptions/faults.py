# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The columns of the table, and the rule by which one of them interrupts one request."""

from __future__ import annotations

import enum
import threading
from collections.abc import Callable
from typing import Literal, NamedTuple

PAUSE = 3.0  # seconds
SETTLE = 0.3  # seconds for which a node gets a wait before the fault
HANG = 120.0  # seconds after which the test itself gives up a wait

# The requests that a node holds until something happens.
WAITS = {
    *("GET messages", "POST locks", "POST claims", "POST queues/claim", "POST transactions"),
    *("GET votes", "GET wait", "GET events", "GET streams"),
    *("Inbox", "Observe", "ClaimDue", "Transact", "Participate", "Watch", "FollowStream"),
}


class Fault(enum.Enum):
    NONE = enum.auto()
    LOST_REQUEST = enum.auto()
    LOST_RESPONSE = enum.auto()
    LATE_REQUEST = enum.auto()
    PAUSE = enum.auto()
    TOKEN = enum.auto()


class Column(NamedTuple):
    name: str
    fault: Fault
    addresses: int

    @property
    def breaks_connection(self) -> bool:
        return self.fault in (Fault.LOST_REQUEST, Fault.LOST_RESPONSE, Fault.LATE_REQUEST)


UNDISTURBED = Column("undisturbed", Fault.NONE, 1)
COLUMNS = [
    Column("lost_request", Fault.LOST_REQUEST, 1),
    Column("lost_response", Fault.LOST_RESPONSE, 1),
    Column("late_request", Fault.LATE_REQUEST, 3),
    Column("pause_one", Fault.PAUSE, 1),
    Column("pause_three", Fault.PAUSE, 3),
    Column("new_token", Fault.TOKEN, 1),
]

# "drop" and "hold" break the connection instead of passing the request on. A held request is
# delivered later. "watch" passes it on, and asks `drops_response` about each part of the response.
Action = Literal["pass", "drop", "hold", "watch"]


class Interruption:
    """Applies a fault to the first request with the name ``target``.

    The program's first request with the name ``cue`` lets the program's peer act. If that request
    is the target, the peer acts in the middle of the fault. ``is_wait`` is true if the node holds
    the target until the peer acts.
    """

    def __init__(
        self,
        fault: Fault,
        target: str,
        cue: str,
        replace_token: Callable[[], None],
        *,
        is_wait: bool,
    ) -> None:
        self._fault, self._target, self._cue = fault, target, cue
        self._is_wait = is_wait
        self._replace_token = replace_token
        self._unused = threading.Lock()  # the target's request acquires it
        self._timer = threading.Timer(SETTLE, self._interrupt_wait)
        self.seen: set[str] = set()
        self.has_seen_delta = False  # whether a part of save-all was a delta
        self.cued = threading.Event()
        self.peer_has_acted = threading.Event()
        self.applied = threading.Event()
        self.has_dropped_response = False

    def on_request(self, name: str, pause: Callable[[], None]) -> Action:
        """Return what happens to a request. ``pause`` pauses the request's node."""
        self.seen.add(name)
        if name == self._target and self._unused.acquire(blocking=False):
            return self._begin(pause)
        if name == self._cue:
            if self._unused.locked():
                self.applied.wait(HANG)
            self.cued.set()
        return "pass"

    def _begin(self, pause: Callable[[], None]) -> Action:
        if self._fault == Fault.LOST_RESPONSE:
            if self._is_wait:
                self._timer.start()
            return "watch"
        if self._fault == Fault.TOKEN and self._is_wait:
            self._timer.start()
            return "pass"
        if self._fault == Fault.TOKEN:
            self._replace_token()
        if self._fault == Fault.PAUSE:
            pause()
        self._let_peer_act()
        actions: dict[Fault, Action] = {Fault.LOST_REQUEST: "drop", Fault.LATE_REQUEST: "hold"}
        return actions.get(self._fault, "pass")

    def _interrupt_wait(self) -> None:
        if self._fault == Fault.TOKEN:
            self._replace_token()
        self._let_peer_act()

    def _let_peer_act(self) -> None:
        if self._target == self._cue and not self._is_wait:
            self.cued.set()
            self.peer_has_acted.wait(HANG)
        self.applied.set()
        if self._target == self._cue:
            self.cued.set()

    def drops_response(self) -> bool:
        """Report whether the next part of the target's response is lost.

        A wait loses the response to its peer's action, and not the parts before it.
        """
        if not self._is_wait:
            self._let_peer_act()
        self.has_dropped_response = self.applied.is_set()
        return self.has_dropped_response

    @property
    def has_happened(self) -> bool:
        if self._fault == Fault.LOST_RESPONSE:
            return self.has_dropped_response
        return self._fault == Fault.NONE or self.applied.is_set()

    def close(self) -> None:
        self._timer.cancel()
        if self._timer.is_alive():
            self._timer.join()
