# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Surrogate pairs that are split across the strings of a stream."""

import asyncio
import itertools

import pytest
from streamed import read, trace

from hawserdb import AsyncHawser, Done, Invalid
from hawserdb._store.stream_writer import Halves

HIGH, LOW, WHOLE, LOST = "\ud83d", "\ude00", "\U0001f600", "\ufffd"


def test_every_split_of_a_text_gives_the_same_text():
    text = f"{LOW}a{HIGH}{LOW}{HIGH}{HIGH}{LOW}{HIGH}b{WHOLE}{LOW}{HIGH}"
    for i, j in itertools.combinations_with_replacement(range(len(text) + 1), 2):
        halves = Halves()
        joined = "".join(map(halves.feed, (text[:i], text[i:j], text[j:]))) + halves.end()
        assert joined == f"{LOST}a{WHOLE}{LOST}{WHOLE}{LOST}b{WHOLE}{LOST}{LOST}"


def test_a_turn_joins_a_pair_across_a_save_and_another_value(hawser, agent):
    attempts = []

    def step(turn):
        attempts.append(turn)
        if len(attempts) == 1:
            turn.stream("failed" + HIGH)
            raise ConnectionError
        turn.stream("a" + HIGH)
        turn.stream(1)
        turn.save()
        turn.stream(LOW + HIGH)
        with pytest.raises(Invalid, match="lone surrogate"):
            turn.stream({"text": LOW})
        return Done

    hawser.run(agent.name, step, start={})
    events = trace(read(agent))
    assert events[events.index("<reset>") + 1 :] == [
        "a",
        1,
        "<commit>",
        WHOLE,
        LOST,
        "<commit>",
        "<end>",
    ]


def test_an_effect_has_its_own_pairs(hawser, agent):
    async def step(turn):
        async def answer():
            for text in ("b" + HIGH, LOW + HIGH):
                await turn.stream(text)

        await turn.stream("a" + HIGH)
        await turn.effect("answer", answer)
        await turn.stream(LOW)
        return Done

    asyncio.run(AsyncHawser(hawser.url).run(agent.name, step, start={}))
    assert trace(read(agent)) == ["a", "b", WHOLE, LOST, "<commit>", WHOLE, "<commit>", "<end>"]
