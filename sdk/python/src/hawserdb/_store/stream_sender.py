# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Schedules the appends of a client's stream writers, and combines them into shared requests.

The writers pause together. When the pause ends, a *round* sends the values of all of them. An
urgent append does not wait for a round. It waits only briefly for the request in flight, and shares
the next request with the other appends that have become due.

A shared request is an optimization that handles only success. After any failure, the writer sends
the same append alone, and so gets its own error and its own retries. The node recognizes a repeated
append by its writer and sequence number.
"""

from __future__ import annotations

import itertools
import json
import logging
import os
import threading
import weakref
from collections.abc import Iterable
from typing import NamedTuple, Protocol

from .._base.errors import HawserError
from .._base.monotonic import now
from .._tasks.scheduler import spawn_background
from .._tasks.waits import Notifier
from .._transport.connection import Connection

MAX_PARTS, MAX_PART = 64, 16 << 10  # appends in a request, and bytes of each; a node accepts 1 MiB
MAX_DELAY = 0.02  # seconds for which a request in flight delays the next one
ALONE_TIME = 30.0  # seconds without shared requests after a refusal, as by a proxy

log = logging.getLogger("hawserdb")


class Part(NamedTuple):
    """One append of a shared request."""

    agent: str
    fence: str | None
    body: bytes

    def encode(self) -> bytes:
        """Return the part's line of JSON, followed by its body."""
        line = json.dumps({"agent": self.agent, "size": len(self.body), "fence": self.fence})
        return b"%b\n%b" % (line.encode(), self.body)


class Writer(Protocol):
    """The writer of one stream.

    After each :meth:`StreamSender.add`, the sender calls ``stored`` or ``send_alone`` once.
    """

    db: Connection

    @property
    def is_urgent(self) -> bool:
        """Whether the next append must not wait for a round."""

    def part(self) -> Part | None:
        """Return the next append without blocking, or None if it must be sent alone."""

    def stored(self) -> None:
        """Finish the append that ``part`` has returned."""

    async def send_alone(self, call: AppendCall) -> None:
        """Send the next append in a request of its own, and finish it."""


class AppendCall:
    """The appends that a sender has started at one moment."""

    def __init__(self, sender: StreamSender) -> None:
        self._sender = sender
        self.began = now()

    def answered(self, pause_ms: float) -> None:
        """Report a successful response, and the pause that the node has requested in it."""
        self._sender._answered(self, pause_ms / 1000)


class StreamSender:
    """Decides when the writers of one client append.

    While any writer waits, one task of the scheduler waits for the next call, and makes it. Each
    writer is in at most one call, which bounds the number of tasks.
    """

    def __init__(self) -> None:
        self._changed = Notifier()
        self._alone_until = 0.0
        self._has_shared = False  # whether a node has ever answered a shared request
        self._lock = threading.Lock()  # guards the fields below
        # The writers that wait for the next round, and for the next call. Both sets are ordered.
        self._pausing: dict[Writer, None] = {}
        self._due: dict[Writer, None] = {}
        self._has_task = False  # whether a task waits for the next call
        self._in_flight: AppendCall | None = None  # the newest call, until its response
        self._round: AppendCall | None = None  # the call that began the newest round
        self._pause = 0.0  # seconds from the start of one round to the next

    @property
    def pause(self) -> float:
        """The seconds that the cluster has last requested between two rounds."""
        return self._pause

    def add(self, writer: Writer) -> None:
        """Schedule the next append of a writer that has none waiting or in flight."""
        with self._lock:
            is_urgent = writer.is_urgent
            (self._due if is_urgent else self._pausing)[writer] = None
        if not self._start_task() and is_urgent:
            self._changed.notify()

    def hurry(self, writer: Writer) -> None:
        """End the pause of a writer that has become urgent."""
        with self._lock:
            if writer not in self._pausing:
                return
            self._due[writer] = self._pausing.pop(writer)
        self._changed.notify()

    def _start_task(self) -> bool:
        """Start the task for the next call if it is missing, and report whether it was."""
        with self._lock:
            if self._has_task or not (self._due or self._pausing):
                return False
            self._has_task = True
        try:
            spawn_background(self._call_when_due(), "hawserdb stream", is_scheduled=True)
        except BaseException:  # such as KeyboardInterrupt; the next writer must start the task
            self._has_task = False
            raise
        return True

    def _next_round(self) -> float:
        return self._round.began + self._pause if self._round else 0

    def _next_call(self) -> float:
        """Return the time of the next call, unless a writer or a response changes it."""
        with self._lock:
            due = 0 if self._due else self._next_round()
            if self._in_flight and len(self._due) < MAX_PARTS:
                return max(due, self._in_flight.began + MAX_DELAY)
            return due

    async def _call_when_due(self) -> None:
        while (due := self._next_call()) > now():
            await self._changed.wait_for(lambda: self._next_call() != due, due - now())
        call, writers = self._begin()
        self._start_task()
        try:
            if len(writers) == 1:
                await writers[0].send_alone(call)
            elif call.began < self._alone_until:
                _send_each(writers, call)
            else:
                await self._share(writers, call)
        finally:
            self._end(call)

    def _begin(self) -> tuple[AppendCall, list[Writer]]:
        """Begin a call, and remove its writers from those that wait."""
        with self._lock:
            call = self._in_flight = AppendCall(self)
            if not self._pausing or call.began >= self._next_round():
                self._due |= self._pausing
                self._round, self._pausing = call, {}
            writers = list(itertools.islice(self._due, MAX_PARTS))
            for writer in writers:
                del self._due[writer]
            self._has_task = False
        return call, writers

    def _answered(self, call: AppendCall, pause: float) -> None:
        with self._lock:
            if call is self._round:
                self._pause = pause
        self._end(call)

    def _end(self, call: AppendCall) -> None:
        with self._lock:
            if call is self._in_flight:
                self._in_flight = None
        self._changed.notify()

    async def _share(self, writers: list[Writer], call: AppendCall) -> None:
        """Send the appends of several writers, as many as possible in one request."""
        parts: dict[Writer, bytes] = {}
        for writer in writers:
            part = writer.part()
            if part and len(encoded := part.encode()) <= MAX_PART:
                parts[writer] = encoded
            else:
                _send_each([writer], call)
        stored = await self._request(parts, call) if len(parts) > 1 else set()
        _send_each([writer for writer in parts if writer not in stored], call)
        for writer in parts:
            if writer in stored:
                writer.stored()

    async def _request(self, parts: dict[Writer, bytes], call: AppendCall) -> set[Writer]:
        """Send a shared request, and return the writers whose appends the node has stored."""
        db, body = next(iter(parts)).db, b"".join(parts.values())
        try:
            answer = (await db._request("POST", "stream-appends", body=body)).json()
            results = dict(zip(parts, answer["results"], strict=True))
        except Exception as error:
            log.debug("cannot append to several output streams in one request: %s", error)
            if not self._is_outage(error):
                self._alone_until = now() + ALONE_TIME
            return set()
        self._has_shared = True
        stored = {writer for writer, result in results.items() if "last" in result}
        if stored:
            call.answered(answer.get("pause_ms", 0))
        return stored

    def _is_outage(self, error: Exception) -> bool:
        """Report whether a shared request has failed for a reason that affects all requests.

        The writers then keep sharing, so that a recovering cluster gets no extra load. Before the
        first response, a temporary error can also come from a proxy that blocks the route.
        """
        return self._has_shared and isinstance(error, HawserError) and error.retry != "never"


def _send_each(writers: Iterable[Writer], call: AppendCall) -> None:
    """Let each writer send its append from a task of its own."""
    for writer in writers:
        spawn_background(writer.send_alone(call), "hawserdb stream", is_scheduled=True)


_senders: weakref.WeakKeyDictionary[Connection, StreamSender] = weakref.WeakKeyDictionary()
if hasattr(os, "register_at_fork"):  # a forked child has none of the tasks of its parent
    os.register_at_fork(after_in_child=_senders.clear)


def sender_of(db: Connection) -> StreamSender:
    """Return the sender of a client in this process."""
    return _senders.get(db) or _senders.setdefault(db, StreamSender())
