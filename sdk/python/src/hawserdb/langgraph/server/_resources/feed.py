# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Follows the events of a run or a thread.

If a run's last events are lost or have expired, its record replaces them.
"""

from __future__ import annotations

import asyncio
import contextlib
import time
from collections.abc import AsyncGenerator, Callable
from typing import Any

from starlette.exceptions import HTTPException

from .._access.auth import AuthFilter
from .._common.tasks import background
from .._common.wire import encode, seconds_of
from .._schema.run import RunOutcome, StoredRun
from .._schema.thread import EndedEntry, RunEntry, StoredThread, entry_of
from .._storage.chunk_reader import ChunkReader
from .._storage.events import (
    END,
    END_NUMBER,
    EXPIRED,
    LOST,
    SPAN,
    EventChunk,
    EventDecoder,
    RunEvent,
    gap,
)
from .._storage.records import ServerRecords
from .awaited import note_request
from .backend import ApiCall
from .state import snapshot

PERIOD = 5.0  # seconds between two checks of the thread's record
LATE = 3.0  # seconds of silence after which the remaining events of an ended run count as lost
MAX_BATCH = 256 << 10  # characters
# The outcome of a run that was cancelled in the queue, or that has no record.
REMOVED: RunOutcome = {"status": "interrupted", "attempt": 0}


async def stream_position(records: ServerRecords, thread_id: str) -> str:
    """Return the current end of a thread's stream.

    Unlike a reader, this request needs no new connection.
    """
    work = records.agent("work", thread_id)
    answer = await records.hawser.call("GET", f"streams/{work.name}", query={"offset": "now"})
    return answer.headers["Stream-Next-Offset"]


def open_seq(thread: StoredThread) -> int:
    """Return a seq after the events of a thread's ended runs, and before those of other runs."""
    next_attempt = thread["attempt"] + 1
    starts = (entry.get("first_attempt", next_attempt) for entry in thread["open"])
    return SPAN * min(starts, default=next_attempt)


async def final_values(call: ApiCall, thread: StoredThread, outcome: RunOutcome) -> Any:
    """Return the state at the end of a run, or the newest state if that checkpoint is gone."""
    if checkpoint_id := outcome.get("checkpoint_id"):
        checkpoint = {"checkpoint_id": checkpoint_id}
        with contextlib.suppress(HTTPException):
            return (await snapshot(call.backend, thread, call.caller, checkpoint)).values
    return (await snapshot(call.backend, thread, call.caller)).values


def with_interrupts(values: Any, outcome: RunOutcome) -> Any:
    """Add the questions of a run to its final state."""
    if not outcome.get("interrupts"):
        return values
    return {**(values if isinstance(values, dict) else {}), "__interrupt__": outcome["interrupts"]}


class Feed:
    """Yields batches of events.

    It ends if the thread is deleted, or stops matching the caller's filter.
    """

    def __init__(
        self, call: ApiCall, thread: StoredThread, allowed: AuthFilter, wants: Callable[[str], bool]
    ) -> None:
        self._call = call
        self._thread = thread
        self._thread_id = thread["thread_id"]
        self._allowed = allowed
        self._wants = wants
        self._decoder = EventDecoder(call.records, thread["thread_id"], wants)
        self._only = ""  # the only run to follow
        self._current = ""  # the run whose end is outstanding
        self._seq = 0  # of the last event that was yielded or skipped
        self._attempt = 0  # the next attempt whose events must arrive, or 0 if it is unknown
        # From this seq on, the reader misses no stored event. A missing event was never stored.
        self._complete_from = open_seq(thread)
        call.backend.await_thread(thread["thread_id"])
        note_request(call.request.scope, thread["thread_id"])

    def of_run(self, run: StoredRun) -> AsyncGenerator[list[RunEvent]]:
        """Follow a run from its start to its end."""
        self._only = self._current = run["run_id"]
        return self._follow(run["position"])

    def of_thread(self, since: int) -> AsyncGenerator[list[RunEvent]]:
        """Follow all runs, from the start of the run that contains a seq."""
        next_attempt = self._thread["attempt"] + 1
        entries: list[EndedEntry | RunEntry] = [*self._thread["ended"], *self._thread["open"]]
        positions: dict[int, str] = {}  # by the seq at which a run starts
        for entry in entries:
            positions.setdefault(SPAN * entry.get("first_attempt", next_attempt), entry["position"])
        self._seq = max((seq for seq in positions if seq <= since), default=0)
        is_within_attempt = since % SPAN > 0
        self._attempt = max(since // SPAN + is_within_attempt, 1)
        return self._follow(positions.get(self._seq, ""))

    async def _follow(self, position: str) -> AsyncGenerator[list[RunEvent]]:
        async with contextlib.aclosing(self._chunks(position)) as chunks:
            async for chunk in chunks:
                for run_id in self._lost_runs(chunk):
                    yield await self._ending(run_id)
                if chunk and self._is_followed(chunk):
                    async for batch in self._batches(chunk):
                        yield batch
                if self._only and not self._current:
                    return

    def _is_followed(self, chunk: EventChunk) -> bool:
        is_from_old_attempt = chunk["attempt"] < self._seq // SPAN
        return self._only in ("", chunk["run"]) and not is_from_old_attempt

    async def _batches(self, chunk: EventChunk) -> AsyncGenerator[list[RunEvent]]:
        batch = self._gap_before(chunk)
        size = 0
        async for event in self._decoder.decode(chunk):
            if event.seq <= self._seq:
                continue
            self._seq = event.seq
            self._complete_from = min(self._complete_from, event.seq)
            self._current = "" if event.mode == END else event.run_id
            batch.append(event)
            size += len(event.text)
            if size > MAX_BATCH:
                yield batch
                batch = []
                size = 0
        yield batch

    def _gap_before(self, chunk: EventChunk) -> list[RunEvent]:
        """Return a gap if the stream has lost earlier attempts, or the start of this attempt."""
        attempt = chunk["attempt"]
        first_number = chunk["events"][0][0]
        has_begun = self._seq // SPAN == attempt and self._seq % SPAN > 0
        lacks_start = first_number > 1 and not has_begun
        lacks_attempts = 0 < self._attempt < attempt
        reason = self._reason(self._attempt) if lacks_attempts and not lacks_start else EXPIRED
        self._attempt = max(self._attempt, attempt + 1)
        if lacks_start or lacks_attempts:
            return [gap(chunk["run"], attempt * SPAN + first_number - 1, reason)]
        return []

    def _reason(self, attempt: int) -> str:
        """Return the reason why the last events of an attempt are missing."""
        was_taken_over = any(
            entry["first_attempt"] <= attempt < entry["attempt"] for entry in self._thread["ended"]
        )
        is_retained = attempt >= self._complete_from // SPAN
        return LOST if was_taken_over or is_retained else EXPIRED

    def _ended_runs(self) -> list[str]:
        """Return the runs that have ended, but whose last event has not arrived."""
        if self._only:
            return [] if entry_of(self._thread, self._only) else [self._only]
        return [
            entry["run_id"]
            for entry in self._thread["ended"]
            if entry["attempt"] * SPAN + END_NUMBER > self._seq
        ]

    def _lost_runs(self, chunk: EventChunk | None) -> list[str]:
        """Return the runs whose last event cannot arrive after a chunk, or after a silence."""
        if not chunk:
            return self._ended_runs()
        return [self._current] if self._seq and self._current not in ("", chunk["run"]) else []

    async def _load_thread(self) -> StoredThread:
        """Return the thread. Raise 404 if it is deleted, or if its id now has another owner."""
        _, thread = await self._call.records.get_thread(self._thread_id, self._allowed)
        return thread

    async def _ending(self, run_id: str) -> list[RunEvent]:
        """Return the events that replace the lost end of a run: a gap, its values and its end."""
        _, run = await self._call.records.find_run(self._thread_id, run_id)
        outcome = run.get("outcome", REMOVED) if run else REMOVED
        listed = (entry["attempt"] for entry in self._thread["ended"] if entry["run_id"] == run_id)
        attempt = max(outcome["attempt"], self._seq // SPAN, *listed)
        self._seq = attempt * SPAN + END_NUMBER
        self._current = ""
        self._attempt = max(self._attempt, attempt + 1)

        millis = int(1000 * seconds_of((run or self._thread)["updated_at"]))
        protocol = run["protocol"] if run else "run"
        end = RunEvent(run_id, protocol, millis, self._seq, END, encode(outcome).decode())
        events = [gap(run_id, end.seq - 2, self._reason(attempt))] if outcome["attempt"] else []
        if self._wants("values"):
            values = await final_values(self._call, self._thread, outcome)
            await self._load_thread()  # the values may belong to a new owner of the id
            text = encode(with_interrupts(values, outcome)).decode()
            events.append(end._replace(seq=end.seq - 1, mode="values", text=text))
        return [*events, end]

    async def _chunks(self, position: str) -> AsyncGenerator[EventChunk | None]:
        """Yield the stream's chunks, and None when the missing events count as lost."""
        queue = asyncio.Queue[EventChunk | None](1)

        def wake(*_: object) -> None:
            if queue.empty():
                queue.put_nowait(None)

        check_at = time.monotonic() + PERIOD
        async with background(self._read(position, queue)) as reading:
            reading.add_done_callback(wake)
            while not (reading.done() and queue.empty()):
                timeout = LATE if self._ended_runs() else check_at - time.monotonic()
                timer = asyncio.get_running_loop().call_later(timeout, wake)
                try:
                    chunk = await queue.get()
                finally:
                    timer.cancel()
                if not chunk and reading.done():
                    continue
                yield chunk
                if time.monotonic() >= check_at:
                    # A run that was cancelled in the queue has no events.
                    if self._only and not self._seq:
                        yield None
                    try:
                        self._thread = await self._load_thread()
                    except HTTPException:
                        return
                    check_at = time.monotonic() + PERIOD
            reading.result()

    async def _read(self, position: str, queue: asyncio.Queue[EventChunk | None]) -> None:
        reader = ChunkReader(self._call.records, self._thread_id, self._only, queue.put)
        while not await reader.read(position):
            try:
                await self._load_thread()  # the stream may belong to a new owner of the id
            except HTTPException:
                return
            position = ""
