# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Stores the events of runs in the output stream of ``server/work/THREAD``, and decodes them.

A chunk is a batch of events of one attempt. An event's JSON is stored as its difference from the
attempt's previous event of the same mode, because tokens repeat their metadata and ``values``
repeats the state. If the difference is large, the JSON becomes a version of
``server/large/THREAD/MODE``. A reader therefore decodes each attempt from its start.

Each event has a sequence number, its *seq*, which increases within a thread. Clients resume a
stream after a seq.
"""

from __future__ import annotations

import asyncio
import contextlib
import json
from collections.abc import AsyncIterator, Callable, Sequence
from typing import Any, NamedTuple, TypedDict

from ....aio import AsyncAgent, AsyncServeTurn
from ....errors import HawserError, NotFound, VersionGone
from .._common.log import log
from .._common.tasks import background, is_set_within
from .._common.wire import Json, encode
from .._schema.run import RunProtocol, StoredRun, stream_modes
from .records import LargeEvents, ServerRecords, retried
from .tails import Tail

START, END = "start", "end"  # the modes of an attempt's first event, and of a run's last event
VALUES = "values"  # the mode of the events that contain the whole state
# The mode of the final values that checkpoints omit. Only the result of a run shows them.
UNTRACKED = "untracked"
# The mode of an event that a reader receives in place of lost events. It is never stored.
GAP = "gap"
# The reasons for a gap: the stream no longer has the events, or their worker has not stored them.
EXPIRED, LOST = "expired", "lost"
SPAN = 1 << 24  # an event's seq is its attempt times SPAN, plus its number
END_NUMBER = SPAN - (1 << 16)  # the thread protocol uses the later numbers for interrupts
MAX_INLINE, MAX_CHUNK = 8 << 10, 56 << 10  # bytes
# The seconds that the first batch waits for a token, so that both need only one append.
FIRST_DELAY = 0.25
MAX_TOKEN = 24  # characters of a difference that is not worth minimizing

# An event's JSON in a chunk: either the number of a version of the mode's large agent, or the list
# [length of the common prefix, differing text, length of the common suffix].
Content = int | list[Any]
# An event in a chunk: [number within the attempt, mode, namespace, node, content].
ChunkItem = list[Any]


class EventChunk(TypedDict):
    """A batch of events, as the stream stores it."""

    run: str
    """The id of the run."""
    protocol: RunProtocol
    """The protocol that determines the form of the events."""
    attempt: int
    """The number of the attempt that has produced the events."""
    millis: int
    """The time of the batch in milliseconds since 1970."""
    events: list[ChunkItem]
    """The events in their order."""


class Part(NamedTuple):
    """An event that a graph has produced."""

    mode: str
    data: Any
    namespace: Sequence[str] = ()
    node: str = ""
    is_token: bool = False


class RunEvent(NamedTuple):
    """A stored event. ``protocol`` is "run" or "thread", and ``text`` is JSON."""

    run_id: str
    protocol: str
    millis: int
    seq: int
    mode: str
    text: str
    namespace: Sequence[str] = ()
    node: str = ""


def gap(run_id: str, seq: int, reason: str = EXPIRED) -> RunEvent:
    """Return the event that replaces lost events up to a seq."""
    return RunEvent(run_id, "run", 0, seq, GAP, json.dumps({"reason": reason}))


def is_takeover(event: RunEvent) -> bool:
    """Report whether an event starts a later attempt of a run.

    A killed worker loses its last batch, whose steps may be saved.
    """
    return event.mode == START and json.loads(event.text)["attempt"] > 1


def _common_ends(old: str, new: str) -> tuple[int, int]:
    """Return the lengths of the common prefix and suffix, which do not overlap.

    Both searches are binary, and compare only the part that is not yet known to be common.
    """
    size = min(len(old), len(new))
    head, most = 0, size
    while head < most:
        length = (head + most + 1) // 2
        if new.startswith(old[head:length], head):
            head = length
        else:
            most = length - 1
    tail, most = 0, size - head
    while tail < most:
        length = (tail + most + 1) // 2
        if new.startswith(old[-length : len(old) - tail], len(new) - length):
            tail = length
        else:
            most = length - 1
    return head, tail


def _has_ends(old: str, new: str, head: int, tail: int) -> bool:
    """Report whether two texts share a prefix and a suffix, with a short text between them."""
    fits = head + tail <= len(old) and 0 <= len(new) - head - tail <= MAX_TOKEN
    return fits and new.startswith(old[:head]) and new.endswith(old[len(old) - tail :])


class EventWriter:
    """Writes the events of one attempt.

    If the cluster refuses an event, the run continues without further events.
    """

    def __init__(
        self, records: ServerRecords, turn: AsyncServeTurn[Json], run: StoredRun, attempt: int
    ) -> None:
        self._records = records
        self._turn = turn
        self._thread_id = run["thread_id"]
        self._run_id = run["run_id"]
        self._protocol = run["protocol"]
        self._attempt = attempt
        self._previous: dict[str, str] = {}  # the JSON of the last event, by mode
        self._ends = 0, 0  # the last common prefix and suffix, which most tokens repeat
        self._large = records.large_events[run["run_id"], attempt] = LargeEvents()
        self._tail = records.tails[run["run_id"]] = Tail()
        self._large_agents: dict[str, AsyncAgent] = {}  # by mode
        self._has_values = run["protocol"] != "run" or VALUES in stream_modes(run["request"])
        self._opening: asyncio.Task[None] | None = None  # opens the large agent of VALUES
        self._first_large: asyncio.Task[None] | None = None  # the save of the first large event
        self._tasks = contextlib.AsyncExitStack()
        self._batch: list[ChunkItem] = []
        self._number = self._size = 0
        self._has_failed = False
        self._has_events, self._has_token = asyncio.Event(), asyncio.Event()
        self.wants_tokens = asyncio.Event()
        """Is clear while an empty batch waits for the end of its period.

        Tokens that are added right after that end are sent just as soon as earlier ones.
        """
        self.wants_tokens.set()

    @contextlib.asynccontextmanager
    async def sending(self) -> AsyncIterator[None]:
        """Send batches during a block, and the last batch at its end."""
        async with self._tasks:
            if self._has_values:
                self._opening = await self._tasks.enter_async_context(background(self._open()))
            async with background(self._send_batches()):
                yield
            await self._send()

    async def add(self, part: Part) -> None:
        """Add an event to the next batch."""
        self._number = END_NUMBER if part.mode == END else self._number + 1
        if self._has_failed:
            return
        data = encode(part.data)
        text = data.decode()
        previous = self._previous.get(part.mode, "")
        if not _has_ends(previous, text, *self._ends):
            self._ends = _common_ends(previous, text)
        head, tail = self._ends
        middle = text[head : len(text) - tail]
        item = [self._number, part.mode, list(part.namespace), part.node, [head, middle, tail]]
        if len(middle) > MAX_INLINE or len(encode(middle)) > MAX_INLINE:
            await self._add_large(item, part.mode, data)
            self._large[part.mode] = self._number, text
        size = len(encode(item)) + 1  # with its comma
        if self._size + size > MAX_CHUNK:
            await self._send()
        self._batch.append(item)
        self._previous[part.mode] = text
        self._size += size
        self._has_events.set()
        self.wants_tokens.set()
        if part.is_token and not self._has_token.is_set():
            self._has_token.set()
            await self._send(is_urgent=True)

    async def _add_large(self, item: ChunkItem, mode: str, data: bytes) -> None:
        """Replace an item's content by the version that stores its JSON.

        The first large event is usually the state before the model's call, so the graph continues
        during its save.
        """

        async def save() -> None:
            item[-1] = await self._save_large(mode, data)

        self._turn.check()
        item[-1] = 0
        if self._first_large:
            await self._await_first_large()
            await save()
        else:
            self._first_large = await self._tasks.enter_async_context(background(save()))

    async def _await_first_large(self) -> None:
        if self._first_large:
            await asyncio.shield(self._first_large)

    async def _open(self) -> None:
        """Open the agent of large states while the graph starts, if an earlier run has created it.

        The first token cannot be sent before the state that precedes it is saved.
        """
        with contextlib.suppress(HawserError):  # _save_large tries again
            self._large_agents[VALUES] = await self._records.open_large(
                self._thread_id, self._run_id, VALUES, may_create=False
            )

    async def _save_large(self, mode: str, data: bytes) -> int:
        if self._opening and mode == VALUES:
            await asyncio.shield(self._opening)

        async def change() -> int:
            self._turn.check()
            agent = self._large_agents.pop(mode, None)
            if not agent:
                agent = await self._records.open_large(self._thread_id, self._run_id, mode)
            version = await agent.save(data)
            self._large_agents[mode] = agent
            return version.number

        try:
            return await retried(change)
        except HawserError as error:
            self._fail(error)
            return 0

    async def _send_batches(self) -> None:
        if await is_set_within(self._has_token, FIRST_DELAY):
            await self._await_period()
        while await self._has_events.wait():
            # A period includes the cluster's pause, so its batches need not wait again.
            await self._send(is_urgent=self._records.periods.has_just_ended)
            await self._await_period()

    async def _await_period(self) -> None:
        if self._has_token.is_set() and not self._batch:
            self.wants_tokens.clear()
        try:
            await self._records.periods.wait(self._turn._stream_pause)
        finally:
            self.wants_tokens.set()

    async def _send(self, *, is_urgent: bool = False) -> None:
        await self._await_first_large()
        batch = self._batch
        self._batch = []
        self._size = 0
        self._has_events.clear()
        if not batch or self._has_failed:
            return
        chunk: EventChunk = {
            "run": self._run_id,
            "protocol": self._protocol,
            "attempt": self._attempt,
            "millis": int(1000 * self._records.now()),
            "events": batch,
        }
        data = encode(chunk)
        on_stored = self._tail.add(data.decode())  # orjson's bytes occupy several KiB more
        try:
            await self._turn._stream_batch(data, on_stored, is_urgent=is_urgent)
        except HawserError as error:
            self._fail(error)

    def _fail(self, error: HawserError) -> None:
        self._has_failed = True
        log.warning("run %s streams no further events: %s", self._run_id, error)


class EventDecoder:
    """Decodes consecutive chunks.

    It omits the unwanted modes, and yields a gap for an event whose base has expired.
    """

    def __init__(
        self, records: ServerRecords, thread_id: str, wants: Callable[[str], bool]
    ) -> None:
        self._records, self._thread_id, self._wants = records, thread_id, wants
        self._previous: dict[str, str] = {}

    async def decode(self, chunk: EventChunk) -> AsyncIterator[RunEvent]:
        """Yield the events of a chunk."""
        large = self._records.large_events.get((chunk["run"], chunk["attempt"]), LargeEvents())
        for number, mode, namespace, node, content in chunk["events"]:
            if mode not in (START, END) and not self._wants(mode):
                continue
            cached, text = large.get(mode, (0, ""))
            seq = chunk["attempt"] * SPAN + number
            if cached != number:
                text = await self._text(mode, content)
            if text:
                self._previous[mode] = text
                yield RunEvent(
                    chunk["run"],
                    chunk["protocol"],
                    chunk["millis"],
                    seq,
                    mode,
                    text,
                    namespace,
                    node,
                )
            else:
                yield gap(chunk["run"], seq)

    async def _text(self, mode: str, content: Content) -> str:
        old = self._previous.pop(mode, "")
        if isinstance(content, list):
            head, middle, tail = content
            if head + tail > len(old):  # the previous event has expired
                return ""
            return f"{old[:head]}{middle}{old[len(old) - tail :]}"
        agent: Any = self._records.agent("large", self._thread_id, mode)
        try:
            return str(await agent.load(version=content, as_=bytes), "utf-8")
        except NotFound, VersionGone:
            return ""
