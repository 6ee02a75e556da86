# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Follows the events of a run or a thread. If a run's last events are lost or have expired, its record replaces them."""

from __future__ import annotations

import asyncio
import contextlib
import time
from collections.abc import AsyncGenerator, Callable
from typing import Any

from starlette.exceptions import HTTPException

from ....errors import HawserError
from .._access.auth import Filter
from .._common.tasks import background
from .._common.wire import Json, encode, seconds_of
from .._storage.events import END, END_NUMBER, SPAN, Event, EventDecoder, gap
from .._storage.records import Records
from .backend import Call
from .state import snapshot

PERIOD = 5.0  # seconds between two checks of the thread's record
LATE = 3.0  # seconds of silence after which the remaining events of an ended run count as lost
MAX_BATCH = 256 << 10  # characters
REMOVED: Json = {"status": "interrupted", "attempt": 0}  # the outcome of a run that has no record


async def stream_position(records: Records, thread_id: str) -> str:
    """Return the current end of a thread's stream."""
    async with records.agent("work", thread_id).follow_stream(after="now") as reader:
        return reader.position


def open_seq(thread: Json) -> int:
    """Return a seq between the events of a thread's ended runs and those of its open and future runs."""
    return SPAN * int(
        min(entry.get("first_attempt", thread["attempt"] + 1) for entry in thread["open"] or [{}])
    )


async def final_values(call: Call, thread: Json, outcome: Json) -> Any:
    """Return the state at the end of a run, or the thread's newest state if that checkpoint is gone."""
    if checkpoint_id := outcome.get("checkpoint_id"):
        with contextlib.suppress(HTTPException):
            return (
                await snapshot(call.backend, thread, call.caller, {"checkpoint_id": checkpoint_id})
            ).values
    return (await snapshot(call.backend, thread, call.caller)).values


def with_interrupts(values: Any, outcome: Json) -> Any:
    """Add the questions of a run to its final state."""
    if not outcome.get("interrupts"):
        return values
    return {**(values if isinstance(values, dict) else {}), "__interrupt__": outcome["interrupts"]}


class Feed:
    """Yields batches of events. It ends if the thread is deleted, or stops matching the caller's filter."""

    def __init__(
        self, call: Call, thread: Json, allowed: Filter, wants: Callable[[str], bool]
    ) -> None:
        self._call, self._thread, self._allowed, self._wants = call, thread, allowed, wants
        self._decoder = EventDecoder(call.records, thread["thread_id"], wants)
        self._only = ""  # the only run to follow
        self._current = ""  # the run whose end is outstanding
        self._seq = 0
        self._attempt = 0  # the next attempt whose events must arrive, or 0 if it is unknown
        call.backend.await_thread(thread["thread_id"])

    def of_run(self, run: Json) -> AsyncGenerator[list[Event]]:
        """Follow a run from its start to its end."""
        self._only = self._current = run["run_id"]
        return self._follow(run["position"])

    def of_thread(self, since: int) -> AsyncGenerator[list[Event]]:
        """Follow all runs, from the start of the run that contains a seq."""
        thread = self._thread
        starts = [
            (SPAN * each.get("first_attempt", thread["attempt"] + 1), each)
            for each in (*thread["ended"], *thread["open"])
        ]
        self._seq = max((seq for seq, _ in starts if seq <= since), default=0)
        self._attempt = max(since // SPAN + bool(since % SPAN), 1)
        return self._follow(
            next((entry["position"] for seq, entry in starts if seq == self._seq), "")
        )

    async def _follow(self, position: str) -> AsyncGenerator[list[Event]]:
        async with contextlib.aclosing(self._chunks(position)) as chunks:
            async for chunk in chunks:
                for run_id in self._lost_runs(chunk):
                    yield await self._ending(run_id)
                if (
                    chunk
                    and self._only in ("", chunk["run"])
                    and chunk["attempt"] >= self._seq // SPAN
                ):
                    async for batch in self._batches(chunk):
                        yield batch
                if self._only and not self._current:
                    return

    async def _batches(self, chunk: Json) -> AsyncGenerator[list[Event]]:
        batch, size = self._gap_before(chunk), 0
        async for event in self._decoder.decode(chunk):
            if event.seq > self._seq:
                self._seq, self._current = event.seq, "" if event.mode == END else event.run_id
                batch.append(event)
                if (size := size + len(event.text)) > MAX_BATCH:
                    yield batch
                    batch, size = [], 0
        yield batch

    def _gap_before(self, chunk: Json) -> list[Event]:
        """Return a gap if the stream has lost earlier attempts, or the start of a chunk's attempt."""
        attempt, number = chunk["attempt"], chunk["events"][0][0]
        has_begun = self._seq // SPAN == attempt and self._seq % SPAN > 0
        is_missing = (number > 1 and not has_begun) or 0 < self._attempt < attempt
        self._attempt = max(self._attempt, attempt + 1)
        return [gap(chunk["run"], attempt * SPAN + number - 1)] if is_missing else []

    def _ended_runs(self) -> list[str]:
        """Return the runs that have ended according to the thread's record, and whose last event has not arrived."""
        if self._only:
            return (
                []
                if any(entry["run_id"] == self._only for entry in self._thread["open"])
                else [self._only]
            )
        return [
            entry["run_id"]
            for entry in self._thread["ended"]
            if entry["attempt"] * SPAN + END_NUMBER > self._seq
        ]

    def _lost_runs(self, chunk: Json | None) -> list[str]:
        """Return the runs whose last event cannot arrive after a chunk, or after a silence."""
        if not chunk:
            return self._ended_runs()
        return [self._current] if self._seq and self._current not in ("", chunk["run"]) else []

    async def _ending(self, run_id: str) -> list[Event]:
        _, run = await self._call.records.find("runs", self._thread["thread_id"], run_id)
        outcome = run.get("outcome", REMOVED)
        listed = (entry["attempt"] for entry in self._thread["ended"] if entry["run_id"] == run_id)
        self._seq, self._current = (
            max(outcome["attempt"], self._seq // SPAN, *listed) * SPAN + END_NUMBER,
            "",
        )
        millis = int(1000 * seconds_of((run or self._thread)["updated_at"]))
        end = Event(
            run_id, run.get("protocol", "run"), millis, self._seq, END, encode(outcome).decode()
        )
        self._attempt = max(self._attempt, self._seq // SPAN + 1)
        lost = [gap(run_id, end.seq - 2)] if outcome["attempt"] else []
        if not self._wants("values"):
            return [*lost, end]
        values = with_interrupts(await final_values(self._call, self._thread, outcome), outcome)
        await self._call.records.get(
            "threads", self._thread["thread_id"], self._allowed
        )  # the id may have a new owner
        return [
            *lost,
            end._replace(seq=end.seq - 1, mode="values", text=encode(values).decode()),
            end,
        ]

    async def _chunks(self, position: str) -> AsyncGenerator[Json | None]:
        """Yield the stream's chunks, and None whenever no events of ended runs are to be expected."""
        queue, records = asyncio.Queue[Json](1), self._call.records
        check_at = time.monotonic() + PERIOD
        async with background(self._read(position, queue)) as reading:
            while True:
                timeout = LATE if self._ended_runs() else check_at - time.monotonic()
                async with background(queue.get()) as getting:
                    await asyncio.wait(
                        [getting, reading], timeout=timeout, return_when=asyncio.FIRST_COMPLETED
                    )
                if getting.cancelled() and reading.done():
                    reading.result()
                    return
                yield None if getting.cancelled() else getting.result()
                if time.monotonic() >= check_at:
                    if (
                        self._only and not self._seq
                    ):  # a run that was cancelled in the queue has no events
                        yield None
                    try:
                        _, self._thread = await records.get(
                            "threads", self._thread["thread_id"], self._allowed
                        )
                    except HTTPException:
                        return
                    check_at = time.monotonic() + PERIOD

    async def _read(self, position: str, queue: asyncio.Queue[Json]) -> None:
        try:
            async with self._call.records.agent("work", self._thread["thread_id"]).follow_stream(
                after=position
            ) as reader:
                async for event in reader:
                    if event.type == "chunk":
                        await queue.put(event.value)
        except HawserError as error:
            if error.code != "compacted" or not position:
                raise
            await self._call.records.get(
                "threads", self._thread["thread_id"], self._allowed
            )  # the id may have a new owner
            await self._read("", queue)
