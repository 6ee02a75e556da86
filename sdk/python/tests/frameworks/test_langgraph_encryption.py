# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

from __future__ import annotations

import random
from dataclasses import replace
from typing import Any

import pytest
from graphs import State, crew, story
from langgraph.checkpoint.memory import InMemorySaver
from langgraph.checkpoint.serde.encrypted import EncryptedSerializer
from langgraph.graph import START, StateGraph

from hawserdb import Corrupt, testing
from hawserdb.langgraph import HawserSaver
from hawserdb.langgraph.values import dump, load

SERDE = EncryptedSerializer.from_pycryptodome_aes(key=b"0123456789abcdef")


def test_an_encrypted_thread_tells_the_same(hawser: testing.Server) -> None:
    saver = HawserSaver(hawser, prefix="secret", serde=SERDE)
    assert story(saver, "async") == story(InMemorySaver(), "async")
    # A new saver, with an empty cache.
    graph = crew(HawserSaver(hawser, prefix="secret", serde=SERDE))
    state = graph.get_state({"configurable": {"thread_id": "story"}})
    assert state.values["messages"][0] == "turn 0"
    for agent in hawser.agents("secret"):
        assert b"turn 0" not in hawser.agent(agent.name).load(as_=bytes)


def test_an_encrypted_thread_grows_by_what_is_new(hawser: testing.Server) -> None:
    """An encrypted thread takes less than five times the bytes of an unencrypted one.

    The test compares them after 25 turns of 1 KB each.
    """

    def stored(prefix: str, **more: Any) -> int:
        builder = StateGraph(State)
        builder.add_node("answer", lambda _: {"messages": [random.randbytes(250).hex()]})
        builder.add_edge(START, "answer")
        for _ in range(25):  # a new saver each time simulates another process
            graph = builder.compile(checkpointer=HawserSaver(hawser, prefix=prefix, **more))
            graph.invoke(
                {"messages": [random.randbytes(250).hex()]}, {"configurable": {"thread_id": "t"}}
            )
        return hawser.agent(f"{prefix}/t").show().stored_size

    assert stored("encrypted", serde=SERDE) < 5 * stored("plain")


def test_changed_values_keep_the_ciphertext_of_what_stayed() -> None:
    """Repeatedly change a value at random positions. It round-trips, and few pieces are new."""
    rng = random.Random(7)
    value = [rng.randbytes(20).hex() for _ in range(1000)]
    before = dump(SERDE, value)
    for _ in range(20):
        at = rng.randrange(len(value) + 1)
        value[at : at + rng.randrange(3)] = [
            rng.randbytes(20).hex() for _ in range(rng.randrange(3))
        ]
        after = dump(SERDE, value, replace(before, plain=None))
        assert load(SERDE, replace(after, plain=None)) == value
        assert len(set(after.pieces) - set(before.pieces)) <= 5
        before = after


def test_a_missing_piece_is_noticed() -> None:
    value = dump(SERDE, ["x" * 5000])
    with pytest.raises(Corrupt):
        load(SERDE, replace(value, pieces=value.pieces[:-1], plain=None))
    with pytest.raises(Corrupt):
        load(SERDE, replace(value, pieces=(value.pieces[0], *value.pieces[:0:-1]), plain=None))
