# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The times at which the LangGraph server reads a graph's tokens, and sends them.

The tests run in virtual time.
"""

from __future__ import annotations

import asyncio
import contextlib
import json
import selectors
import time

import pytest
from langchain_core.language_models import BaseChatModel
from langchain_core.messages import AIMessageChunk
from langchain_core.outputs import ChatGenerationChunk
from langgraph.checkpoint.memory import InMemorySaver
from langgraph.config import get_stream_writer
from langgraph.graph import MessagesState, StateGraph

from hawserdb.langgraph.compat import starting_run
from hawserdb.langgraph.server._storage.events import EventWriter
from hawserdb.langgraph.server._storage.periods import Periods
from hawserdb.langgraph.server._worker.run_parts import run_parts
from hawserdb.langgraph.server.compat import gather_tokens

RUN = {"thread_id": "t", "run_id": "r", "protocol": "run", "request": {"stream_mode": "custom"}}


class Clock(selectors.DefaultSelector):
    """Advances its time instead of sleeping."""

    now = 0.0

    def select(self, timeout=None):
        assert timeout is not None, "all tasks wait for each other"
        self.now += timeout
        return super().select(0)

    def run(self, coroutine):
        loop = asyncio.SelectorEventLoop(self)
        loop.time = lambda: self.now
        with asyncio.Runner(loop_factory=lambda: loop) as runner:
            return runner.run(coroutine)


def millis():
    return round(1000 * asyncio.get_running_loop().time())


@pytest.mark.parametrize(
    ("writers", "lags", "pause", "length"),
    [
        (32, [0, 0, 0], 0, 100),
        (32, [20, 20, 20], 0, 200),
        (32, [5000, 5000, 5000], 0, 400),
        (1, [5000, 5000, 5000], 0, 100),
        (32, [0, 0, 5000], 0, 100),
        (32, [5000, 5000, 5000, 0, 0], 0, 100),
        (1, [0], 0.44, 440),
    ],
)
def test_writers_share_a_period_that_grows_only_under_lasting_load(writers, lags, pause, length):
    clock, periods = Clock(), Periods()

    async def wait(number):
        await asyncio.sleep(number / 1000)
        await periods.wait(pause)
        return millis()

    async def stall_at_end(lag):
        await asyncio.sleep(0.05)
        clock.now = periods._due + lag / 1000

    async def last_lengths():
        for lag in lags:
            await asyncio.gather(stall_at_end(lag), *map(wait, range(writers)))
        began = millis()
        await asyncio.sleep(0.01)  # sending the batches does not delay the next period
        return {end - began for end in await asyncio.gather(*map(wait, range(writers)))}

    assert clock.run(last_lengths()) == {length}


class Model(BaseChatModel):
    """Plays a script of tokens and actions, whose keys are times in milliseconds."""

    script: dict
    _llm_type = "scripted"

    def _generate(self, *_, **__):
        raise NotImplementedError

    async def _astream(self, *_, **__):
        for moment, action in self.script.items():
            await asyncio.sleep((moment - millis()) / 1000)
            if action == "fail":
                raise KeyError("failed")
            if action == "custom":
                get_stream_writer()(action)
            else:
                yield ChatGenerationChunk(message=AIMessageChunk(action))


class Attempt(InMemorySaver):
    """The saver of a graph, and the records and the turn of its writer."""

    def __init__(self):
        super().__init__()
        self.large_events, self.tails, self.now = {}, {}, time.time
        self.periods, self._stream_pause = Periods(), 0
        self.read = []  # the text and the time of each event
        self.sent = []  # the time, the number of events and the urgency of each batch

    async def aget_tuple(self, config):
        gather_tokens(starting_run().output, self._writer.wants_tokens)

    async def _stream_batch(self, data, on_stored, *, is_urgent):
        self.sent.append((millis(), len(json.loads(data)["events"]), is_urgent))

    async def play(self, script, model=Model):
        async def answer(_):
            await model(script=script).ainvoke("question")

        graph = StateGraph(MessagesState).add_node(answer).set_entry_point("answer").compile(self)
        arguments = {"input": {"messages": []}, "config": {"configurable": {"thread_id": "t"}}}
        self._writer = EventWriter(self, self, RUN, 1)
        async with self._writer.sending():
            with contextlib.suppress(KeyError):
                async for part in run_parts(graph, arguments, {"messages-tuple", "custom"}, False):
                    if text := part.data if part.mode == "custom" else part.data[0].content:
                        self.read.append((text, millis()))
                        await self._writer.add(part)
        return self


def play(script):
    return Clock().run(Attempt().play(script))


def test_the_tokens_of_a_period_are_read_together_and_sent_at_its_end():
    attempt = play({0: "a", 20: "b", 90: "c", 120: "d", 210: "e", 220: "f"})
    assert attempt.read == [("a", 0), ("b", 100), ("c", 100), ("d", 200), ("e", 220), ("f", 220)]
    assert attempt.sent == [(0, 1, True), (100, 2, True), (200, 1, True), (220, 2, False)]


def test_another_event_is_read_at_once_and_delays_no_token():
    attempt = play({0: "a", 20: "b", 30: "custom", 40: "c", 150: "d"})
    assert attempt.read == [("a", 0), ("b", 30), ("custom", 30), ("c", 40), ("d", 150)]
    assert attempt.sent[1] == (100, 3, True)


def test_a_failure_loses_no_token():
    assert play({0: "a", 20: "b", 30: "fail"}).read == [("a", 0), ("b", 30)]


def test_a_token_after_a_silence_waits_only_for_the_pause_of_the_cluster():
    assert play({0: "a", 550: "b", 900: "c"}).sent[1] == (550, 1, False)


def test_a_node_cannot_change_a_token_that_waits():
    def block(text):
        return [{"type": "text", "text": text}]

    class Editor(Model):
        async def ainvoke(self, question):
            async for chunk in self.astream(question):
                await asyncio.sleep(0.005)
                if isinstance(chunk.content, list) and chunk.content:
                    chunk.content[0]["text"] = "edited"
                else:
                    chunk.content = "edited"

    attempt = Clock().run(Attempt().play({0: "a", 20: "b", 40: block("c")}, Editor))
    assert [content for content, _ in attempt.read] == ["a", "b", block("c")]
