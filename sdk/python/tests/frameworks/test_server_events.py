# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The LangGraph server's writer of events."""

from __future__ import annotations

import asyncio
import json
import os
import random
import time
import types

import pytest

from hawserdb.errors import NotFound
from hawserdb.langgraph.server._storage.events import (
    MAX_INLINE,
    EventDecoder,
    EventWriter,
    Part,
    _common_ends,
)
from hawserdb.langgraph.server._storage.periods import Periods

RUN = {"thread_id": "thread", "run_id": "run", "protocol": "run", "request": {}}
LARGE = "x" * MAX_INLINE


def test_the_common_ends_are_the_longest_that_do_not_overlap():
    seeded = random.Random(1)
    for _ in range(2000):
        old, new = ("".join(seeded.choices("aaé", k=seeded.randrange(12))) for _ in range(2))
        head = len(os.path.commonprefix([old, new]))  # noqa: RUF071
        tail = len(os.path.commonprefix([old[head:][::-1], new[head:][::-1]]))  # noqa: RUF071
        assert _common_ends(old, new) == (head, tail)


class Store:
    """The records, the turn and the large agent of a writer. Saves wait for ``may_save``."""

    def __init__(self, error=None):
        self.large_events, self.now, self.check = {}, time.time, lambda: None
        self.may_save, self.saved, self.chunks = asyncio.Event(), [], []
        self.has_large, self.opened = False, []
        self._error, self.tails = error, {}
        self.periods, self._stream_pause = Periods(), 0

    async def open_large(self, *_, may_create=True):
        self.opened.append(may_create)
        if not self.has_large and not may_create:
            raise NotFound("no agent")
        return self

    async def save(self, data):
        await self.may_save.wait()
        if self._error:
            raise self._error
        self.saved.append(data)
        return types.SimpleNamespace(number=len(self.saved))

    async def _stream_batch(self, data, on_stored, *, is_urgent):
        self.chunks.append(json.loads(data))


@pytest.mark.parametrize(
    ("error", "expected"), [(None, [1, [0, '"a"', 0], 2]), (NotFound("deleted"), [])]
)
def test_events_wait_for_the_first_large_event_but_the_graph_does_not(error, expected):
    async def write():
        store = Store(error)
        writer = EventWriter(store, store, RUN, 1)
        async with writer.sending():
            await writer.add(Part("values", LARGE))
            token = asyncio.create_task(writer.add(Part("custom", "a", is_token=True)))
            await asyncio.sleep(0)
            assert not store.chunks
            store.may_save.set()
            await token
            await writer.add(Part("updates", LARGE))
        return [content for chunk in store.chunks for *_, content in chunk["events"]]

    assert asyncio.run(asyncio.wait_for(write(), 60)) == expected


@pytest.mark.parametrize(
    ("mode", "has_large", "opened"),
    [("values", True, [False]), ("values", False, [False, True]), ("updates", True, [True])],
)
def test_only_an_existing_agent_of_large_states_is_opened_early(mode, has_large, opened):
    async def write():
        store = Store()
        store.has_large = has_large
        store.may_save.set()
        writer = EventWriter(store, store, {**RUN, "request": {"stream_mode": mode}}, 1)
        async with writer.sending():
            await writer.add(Part(mode, LARGE))
        return store.opened, len(store.saved)

    assert asyncio.run(write()) == (opened, 1)


def test_a_failed_attempt_stops_the_save_of_its_large_event():
    async def write():
        store = Store()
        writer = EventWriter(store, store, RUN, 1)
        async with writer.sending():
            await writer.add(Part("values", LARGE))
            await asyncio.sleep(0)
            raise KeyError("failed")

    async def tasks_left():
        with pytest.raises(KeyError):
            await write()
        return asyncio.all_tasks() - {asyncio.current_task()}

    assert not asyncio.run(tasks_left())


def test_a_reader_decodes_the_events_that_were_written():
    seeded = random.Random(1)
    words = ["".join(seeded.choices("ab", k=seeded.randrange(30))) for _ in range(500)]
    parts = [Part(seeded.choice(("custom", "updates")), [word, "b" * 9]) for word in words]

    async def write_and_read():
        store = Store()
        writer = EventWriter(store, store, RUN, 1)
        async with writer.sending():
            for part in parts:
                await writer.add(part)
        decoder = EventDecoder(store, "thread", lambda _: True)
        events = [event for chunk in store.chunks async for event in decoder.decode(chunk)]
        return [Part(event.mode, json.loads(event.text)) for event in events]

    assert asyncio.run(write_and_read()) == parts
