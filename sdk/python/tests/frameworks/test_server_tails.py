# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""A reader in the worker's process gets exactly the chunks that the cluster has stored."""

from __future__ import annotations

import asyncio
import contextlib
import json
import time
import types
import uuid

import pytest
from streamed import fill_streams

from hawserdb import AsyncHawser, AsyncTurn, HawserError, Turn
from hawserdb._tasks.waits import block
from hawserdb.langgraph.server._common.tasks import background
from hawserdb.langgraph.server._storage import chunk_reader, tails
from hawserdb.langgraph.server._storage.chunk_reader import ChunkReader
from hawserdb.langgraph.server._storage.events import EventWriter, Part
from hawserdb.langgraph.server._storage.records import ServerRecords

LIMIT = 120  # seconds


class LocalChunk(dict):
    """A chunk that the reader has decoded from a tail."""


class Chat(contextlib.AsyncExitStack):
    """The attempts and the reader of a run. Each chunk has one word."""

    def __init__(self, db):
        super().__init__()
        self._db, self._thread = db, str(uuid.uuid4())
        self._records = ServerRecords(db, time.time)
        self._queue, self._attempt = asyncio.Queue(1), 0
        self.work = self._records.agent("work", self._thread)

    async def start(self):
        """Begin an attempt, and a reader that follows its tail."""
        await self.work.save({})
        await self.claim()
        reader = ChunkReader(self._records, self._thread, "run", self._queue.put)
        self.reading = await self.enter_async_context(background(reader.read("")))
        await self.write("first")
        assert await self.read(1) == ["first from the cluster"]

    async def claim(self, *, is_local=True):
        self.own = self.enter_context(self.work.sync.claim(ttl=3600, timeout=LIMIT))
        self._turn = AsyncTurn(Turn(self.own, {}, None, None))
        self._turn.sync._stream.drops_if_full = True
        self._attempt += 1
        records = self._records if is_local else ServerRecords(self._db, time.time)
        run = {"thread_id": self._thread, "run_id": "run", "protocol": "run", "request": {}}
        self._writer = EventWriter(records, self._turn, run, self._attempt)

    def lose_claim(self):
        """End the lease without the writer's knowledge."""
        self._db.sync._transport.call("DELETE", f"leases/{self.own.hold.lease}")

    async def write(self, *words):
        for word in words:
            await self._writer.add(Part(word, word))
            await self._writer._send()
        with contextlib.suppress(HawserError):
            await asyncio.to_thread(block, self._turn.sync._stream.flush())

    async def read(self, count):
        """Return the next words, each with its source."""
        return [self._describe(await self._queue.get()) for _ in range(count)]

    def _describe(self, chunk):
        [[*_, (_, text, _)]] = chunk["events"]
        is_local = isinstance(chunk, LocalChunk)
        return f"{json.loads(text)} from the {'tail' if is_local else 'cluster'}"

    def end_silence(self):
        """Do what the timer does after MAX_SILENCE."""
        self._records.tails["run"]._wake_readers()


@pytest.fixture
def play(hawser, monkeypatch):
    monkeypatch.setattr(tails, "MAX_SILENCE", 2 * LIMIT)
    decoder = types.SimpleNamespace(loads=lambda text: LocalChunk(json.loads(text)))
    monkeypatch.setattr(chunk_reader, "orjson", decoder)

    async def run(scenario):
        async with AsyncHawser(hawser.url, timeout=LIMIT) as db, Chat(db) as chat:
            await chat.start()
            await chat.write("a", "b")
            assert await chat.read(2) == ["a from the tail", "b from the tail"]
            await asyncio.sleep(0)  # the reader waits for the next chunk
            await scenario(chat)

    return lambda scenario: asyncio.run(asyncio.wait_for(run(scenario), LIMIT))


@pytest.mark.parametrize(("is_local", "source"), [(False, "cluster"), (True, "tail")])
def test_the_reader_returns_to_the_cluster_after_a_lost_claim(play, is_local, source):
    async def scenario(chat):
        chat.lose_claim()
        await chat.write("fenced")
        chat.end_silence()
        await chat.claim(is_local=is_local)
        await chat.write("c", "d")
        assert await chat.read(2) == ["c from the cluster", f"d from the {source}"]

    play(scenario)


def test_the_reader_gets_no_chunk_that_a_full_stream_has_dropped(play, monkeypatch):
    is_full = fill_streams(monkeypatch)

    async def scenario(chat):
        is_full.set()
        await chat.write("dropped")
        is_full.clear()
        await chat.write("dropped too")
        chat.end_silence()
        chat.lose_claim()
        await chat.claim()
        await chat.write("c")
        assert await chat.read(1) == ["c from the cluster"]

    play(scenario)


def test_a_slow_reader_catches_up_from_the_cluster(play):
    words = [f"word{number}" for number in range(3 * tails.MAX_CHUNKS)]

    async def scenario(chat):
        await chat.write(*words)
        seen = await chat.read(len(words))
        assert [each.split()[0] for each in seen] == words
        assert sum(each.endswith("tail") for each in seen) == tails.MAX_CHUNKS - 1

    play(scenario)


def test_the_reader_learns_that_its_stream_was_deleted(play):
    async def scenario(chat):
        chat.own.delete()
        chat.end_silence()
        assert await chat.reading is False

    play(scenario)


def test_a_tail_returns_no_chunk_after_an_unconfirmed_one(monkeypatch):
    monkeypatch.setattr(tails, "MAX_SILENCE", 0)

    async def get():
        tail = tails.Tail()
        confirm_a, _, confirm_c = map(tail.add, "abc")
        confirm_a()
        confirm_c()
        await asyncio.sleep(0)
        return [await tail.get(number) for number in (1, 2, 3)]

    assert asyncio.run(get()) == ["a", None, None]
