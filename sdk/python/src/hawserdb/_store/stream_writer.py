# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Appends chunks to an agent's output stream: in batches, in order, and exactly once."""

from __future__ import annotations

import collections
import hashlib
import itertools
import json
import logging
import math
import re
import secrets
import threading
from collections.abc import Callable
from typing import Any, NamedTuple

from .._base.errors import HawserError, Invalid, TooLarge, rejects_fence
from .._base.monotonic import now
from .._codec import state as _state
from .._tasks.scheduler import blocking
from .._tasks.waits import Notifier, Wait, block
from .._transport.connection import Connection
from .handle import Handle
from .stream_sender import AppendCall, Part, sender_of

MAX_VALUE = 64 << 10  # bytes of one value as JSON
MAX_STEP = 512  # bytes of a step's name
MAX_BATCH, MAX_ENTRIES = 256 << 10, 1000  # bytes and entries of one request
MAX_VALUES = 10_000  # values of one request
MAX_UNSENT = 1 << 20  # bytes above which a caller waits
OVERHEAD = 64  # bytes that a batch reserves for the attempt of each entry
RETRY_DELAY = 0.1  # seconds between two requests that have each used up the client's timeout
VALUES, RESET, COMMIT = "values", "reset", "commit"
_SURROGATE = re.compile("[\ud800-\udfff]")

OnStored = Callable[[], object] | None

log = logging.getLogger("hawserdb")


class Encoded(NamedTuple):
    """A streamed value that is already JSON."""

    data: bytes


def encode_chunk(value: Any) -> bytes:
    """Return the JSON of a streamed value, or raise Invalid or TooLarge."""
    if isinstance(value, Encoded):
        data, content_type = value.data, _state.JSON
    else:
        data, content_type = _state.encode(value, "the streamed value")
    if content_type != _state.JSON:
        raise Invalid("cannot stream bytes: decode them, or encode them as a base64 string")
    if len(data) > MAX_VALUE:
        raise TooLarge(
            f"the streamed value has {len(data)} bytes as JSON, but the limit is {MAX_VALUE}; "
            "stream it in parts"
        )
    return data


def well_formed(text: str) -> str:
    """Join each surrogate pair into one character, and replace lone surrogates by U+FFFD."""
    if text.isascii() or not _SURROGATE.search(text):
        return text
    return text.encode("utf-16-le", "surrogatepass").decode("utf-16-le", "replace")


class Halves:
    """Joins the surrogate pairs that are split across the strings of one step."""

    def __init__(self) -> None:
        self._held = ""  # the high surrogate at the end of the previous string

    def feed(self, value: Any) -> Any:
        """Return the value to stream.

        A high surrogate at the end of a string moves to the start of the next string.
        """
        if not isinstance(value, str):
            return value
        text, self._held = self._held + value if self._held else value, ""
        if not text.isascii() and "\ud800" <= text[-1] <= "\udbff":
            text, self._held = text[:-1], text[-1]
        return well_formed(text)

    def end(self) -> str:
        """Return the text left at the end of the step: U+FFFD for a lone surrogate, or nothing."""
        held, self._held = self._held, ""
        return well_formed(held)


def _step_name(key: str) -> str:
    """Return the name of a step in the stream. A long key ends with its hash."""
    name = key.encode(errors="backslashreplace")
    if len(name) <= MAX_STEP:
        return name.decode()
    return (
        f"{name[: MAX_STEP - 33].decode(errors='ignore')}-{hashlib.sha256(name).hexdigest()[:32]}"
    )


class Output:
    """The chunks of one attempt of a step. An empty ``step`` means the agent's current turn.

    With ``drops_if_full``, a full stream is no error: readers get a reset, and the attempt
    continues without its chunks.
    """

    def __init__(
        self, writer: StreamWriter, step: str = "", *, drops_if_full: bool = False
    ) -> None:
        self.writer, self.step, self.attempt = writer, _step_name(step), secrets.token_hex(8)
        self.error: Exception | None = None
        """The reason why some chunks were not stored."""
        self.is_closed = False
        """Whether the attempt is over.

        Later values are dropped, because they would reset the next attempt.
        """
        self.has_chunks = False
        self.drops_if_full = drops_if_full
        self.is_dropped = False
        """Whether the stream was full, so that readers have none of the attempt's chunks."""

    def add(self, data: bytes, on_stored: OnStored = None) -> None:
        """Queue an encoded value without waiting.

        The value is dropped if an earlier value has failed.
        """
        self.writer._queue(self, VALUES, data, on_stored)

    def check(self) -> None:
        """Raise the error of an earlier value, if there is one."""
        if self.error:
            raise self.error

    def reset(self) -> None:
        """End the attempt, and make readers discard the step's chunks."""
        self.writer._queue(self, RESET, b"")

    def commit(self) -> None:
        """End the attempt, and notify readers that the step is complete."""
        self.writer._queue(self, COMMIT, b"")


class _Item(NamedTuple):
    output: Output
    kind: str
    data: bytes
    on_stored: OnStored = None


class _Append(NamedTuple):
    """One request of a writer. Its retries have the same fields."""

    batch: list[_Item]
    fields: bytes  # empty if all items are discarded

    def body(self, db: Connection) -> bytes:
        """Return the body of the request."""
        ttl = db._stream_ttl_ms
        return b'{%b,"ttl_ms":%d}' % (self.fields, ttl) if ttl else b"{%b}" % self.fields


_NO_APPEND = _Append([], b"")


class StreamWriter:
    """Sends the chunks of one agent, with one request in flight.

    The sender of the client ``db`` decides when, and may share the request with other writers.

    ``agent`` returns the handle whose fence the next request uses. If it can block, pass ``peek``
    too, which returns the same handle at once, or None. A request is retried until that handle
    loses its claim, or for ``linger`` seconds.
    """

    def __init__(
        self,
        db: Connection,
        agent: Callable[[], Handle],
        linger: float = math.inf,
        *,
        peek: Callable[[], Handle | None] | None = None,
    ) -> None:
        self.db, self._agent, self._peek, self._linger = db, agent, peek or agent, linger
        self._append = _NO_APPEND  # the append that was taken for a shared request
        self._id, self._sequence = secrets.token_hex(16), 0
        self._changed = Notifier()
        self._lock = threading.Lock()  # guards the fields below
        self._items: collections.deque[_Item] = collections.deque()
        self._unsent = 0  # bytes
        # The numbers of items that were queued, and that were sent or have failed.
        self._queued = self._done = 0
        self._urgent = 0  # the items up to this number are sent without a pause
        self._is_sending = False  # whether an append is scheduled or in flight

    def _queue(self, output: Output, kind: str, data: bytes, on_stored: OnStored = None) -> None:
        with self._lock:
            if kind != VALUES:
                output.is_closed = True
            elif output.is_closed or output.error or output.is_dropped:
                return
            self._items.append(_Item(output, kind, data, on_stored))
            self._unsent += len(data)
            self._queued += 1
            is_urgent = kind != VALUES or not output.has_chunks or self._unsent > MAX_BATCH
            if is_urgent:
                self._urgent = self._queued
            output.has_chunks |= kind == VALUES
            was_sending, self._is_sending = self._is_sending, True
        if not was_sending:
            sender_of(self.db).add(self)
        elif is_urgent:
            sender_of(self.db).hurry(self)

    @property
    def is_urgent(self) -> bool:
        """Whether the next append must be sent without a pause, as the first one is."""
        return self._urgent > self._done or not self._done

    @property
    def is_full(self) -> bool:
        """Whether the caller must wait before it adds more values."""
        return self._unsent > MAX_UNSENT

    async def await_capacity(self) -> None:
        """Wait until the caller may add more values."""
        await self._changed.wait_for(lambda: not self.is_full)

    def throttle(self) -> None:
        """Block the thread until the caller may add more values."""
        if self.is_full:
            with blocking():
                block(self.await_capacity())

    def hurry(self) -> None:
        """Send the queued items without a pause."""
        with self._lock:
            self._urgent = self._queued
        sender_of(self.db).hurry(self)

    async def flush(self) -> None:
        """Wait until all queued items are stored or have failed.

        :meth:`Output.check` raises the failures.
        """
        target = self._queued
        if self._done < target:
            self.hurry()
            await self._changed.wait_for(lambda: self._done >= target)

    def part(self) -> Part | None:
        """Return the next append without blocking, or None if it must be sent alone."""
        try:
            agent = self._peek()
            if not agent or agent._db is not self.db:
                return None
            fence = agent._fence().get("Hawser-Fence")
        except Exception:  # send_alone handles the error
            return None
        append = self._append = self._prepare(self._take())
        return Part(agent.name, fence, append.body(self.db)) if append.fields else None

    def stored(self) -> None:
        """Finish the append that :meth:`part` has returned."""
        self._finish(self._append.batch)

    async def send_alone(self, call: AppendCall) -> None:
        """Send the next append in a request of its own, and finish it."""
        append = self._prepare(self._take()) if self._append is _NO_APPEND else self._append
        try:
            await self._send_or_drop(append, call)
        except Exception as error:
            for item in append.batch:
                if item.kind == VALUES and not item.output.is_dropped:
                    item.output.error = item.output.error or error
            log.debug("cannot append to an output stream: %s", error)
        self._finish(append.batch)

    def _finish(self, batch: list[_Item]) -> None:
        """Count a batch as done, and schedule the next one."""
        self._append = _NO_APPEND
        _report_stored(batch)  # before the next batch can begin, which keeps the calls in order
        with self._lock:
            self._done += len(batch)
            self._unsent -= sum(len(item.data) for item in batch)
            has_more = self._is_sending = bool(self._items)
        self._changed.notify()
        if has_more:
            sender_of(self.db).add(self)

    async def _send_or_drop(self, append: _Append, call: AppendCall) -> None:
        """Send a batch.

        If the stream is full, reset the attempts that continue without their chunks.
        """
        try:
            await self._send(append, call)
        except HawserError as error:
            batch = [item for item in append.batch if not _is_discarded(item)]
            dropped = {
                item.output: None
                for item in batch
                if item.kind == VALUES and item.output.drops_if_full
            }
            if error.code != "storage_full" or not dropped:
                raise
            log.warning("a step continues without streaming: %s", error)
            for output in dropped:
                output.is_dropped = True
            resets = [_Item(output, RESET, b"") for output in dropped]
            await self._send(self._prepare(resets + batch), call)

    def _take(self) -> list[_Item]:
        """Remove and return the oldest items that fit into one request."""
        batch: list[_Item] = []
        size = entries = 0
        with self._lock:
            while self._items and len(batch) < MAX_VALUES:
                item = self._items[0]
                size += len(item.data)
                if not batch or item.kind != VALUES or batch[-1][:2] != item[:2]:
                    size, entries = size + len(item.output.step.encode()) + OVERHEAD, entries + 1
                if size > MAX_BATCH or entries > MAX_ENTRIES:
                    break
                batch.append(self._items.popleft())
        return batch

    def _prepare(self, batch: list[_Item]) -> _Append:
        """Return the request for a batch, with the next sequence number."""
        entries = _entries([item for item in batch if not _is_discarded(item)])
        if not entries:
            return _Append(batch, b"")
        self._sequence += 1
        fields = b'"writer":"%b","sequence":%d,"entries":[%b]' % (
            self._id.encode(),
            self._sequence,
            b",".join(entries),
        )
        return _Append(batch, fields)

    async def _send(self, append: _Append, call: AppendCall) -> None:
        if not append.fields:
            return
        end, has_warned = now() + self._linger, False
        while True:
            agent = self._agent()
            body = append.body(agent._db)
            headers = {"Content-Type": _state.JSON, **agent._fence()}
            try:
                answer = await agent._db._request(
                    "POST", "streams/" + agent.name, headers=headers, body=body
                )
            except HawserError as error:
                hold = getattr(agent, "hold", None)
                if hold and rejects_fence(error):
                    # The next attempt raises OwnershipLost, unless the agent is claimed again.
                    hold._lose(error.detail)
                elif error.retry == "never" or now() >= end:
                    raise
                elif not has_warned:
                    has_warned = True
                    log.warning(
                        "agent %r cannot append to its output stream, and will retry: %s",
                        agent.name,
                        error,
                    )
                await Wait(RETRY_DELAY)
            else:
                call.answered(answer.json().get("pause_ms", 0))
                return


def _is_discarded(item: _Item) -> bool:
    """Report whether an item is dropped, because an earlier value of its attempt was lost."""
    if item.output.is_dropped:
        return item.kind != RESET
    return item.kind == VALUES and bool(item.output.error)


def _report_stored(batch: list[_Item]) -> None:
    """Call the callbacks of the stored values in a finished batch."""
    for item in batch:
        if item.on_stored and not _is_discarded(item):
            try:
                item.on_stored()
            except BaseException:  # not even sys.exit() may stop the client's other streams
                log.exception("the on_stored callback of a streamed value failed")


def _entries(batch: list[_Item]) -> list[bytes]:
    """Return the entries of a request. Consecutive values of one attempt share an entry."""
    entries = []
    for (output, kind), items in itertools.groupby(batch, lambda item: item[:2]):
        step = b'"step":%b,' % json.dumps(output.step).encode() if output.step else b""
        if kind == VALUES:
            values = b",".join(item.data for item in items)
            entries.append(
                b'{%b"attempt":"%b","values":[%b]}' % (step, output.attempt.encode(), values)
            )
        else:
            entries.append(b'{%b"%b":true}' % (step, kind.encode()))
    return entries
