# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

from __future__ import annotations

import base64
import hashlib
import json
import random

import aged
import pytest
from relay import Relay
from seed import chosen_seed

from hawserdb import Agent, Hawser, testing
from hawserdb._codec.delta import (
    CONTENT_TYPE,
    apply,
    apply_to_pieces,
    common_prefix,
    copies_at,
    encode,
)

MESSAGES = [{"n": n, "text": random.Random(n).randbytes(100).hex()} for n in range(200)]
BASE = json.dumps({"step": 1, "messages": MESSAGES, "mood": "calm"}).encode()


def changed(**changes: object) -> bytes:
    return json.dumps({**json.loads(BASE), **changes}).encode()


# Each case gives the state that a node must produce, and the max number of bytes sent.
CASES = {
    "the same": (BASE, BASE, 20),
    "appended": (BASE, changed(step=22, messages=[*MESSAGES, {"n": 200, "text": "new"}]), 80),
    "removed from the front": (BASE, changed(messages=MESSAGES[50:]), 40),
    "replaced": (BASE, changed(messages=[*MESSAGES[:70], "x" * 1000, *MESSAGES[71:]]), 1050),
    "many small changes": (BASE, changed(messages=[{**m, "n": -1} for m in MESSAGES]), 3000),
    "repetitive": (b"ab" * 10000, b"ab" * 5000 + b"c" + b"ab" * 4000, 40),
    "one byte more": (b"a" * 999, b"a" * 1000, 40),
    "emptied": (BASE, b"", 20),
}


def save_delta(agent: Agent, base: bytes, new: bytes, delta: bytes) -> None:
    """Apply a delta on a node and in this package, and compare both with the expected state."""
    assert apply(base, delta) == new
    agent.save(base, overwrite=True)
    digest = base64.b64encode(hashlib.sha256(new).digest()).decode()
    headers = {
        "Content-Type": CONTENT_TYPE,
        "Hawser-Content-Type": "text/plain",
        "Repr-Digest": f"sha-256=:{digest}:",
    }
    agent._db.call(
        "PUT", "state/" + agent.name, headers={**headers, "If-Match": f'"{agent.head}"'}, body=delta
    )
    assert agent.load(as_=bytes) == new


@pytest.mark.parametrize("name", CASES)
def test_a_node_makes_the_state_of_a_delta(agent: Agent, name: str) -> None:
    base, new, most = CASES[name]
    delta = encode(base, new)
    assert delta is not None
    assert len(delta) <= most
    save_delta(agent, base, new, delta)


@pytest.mark.parametrize("size", [1, 7, 1000, 1 << 20])
@pytest.mark.parametrize("name", CASES)
def test_a_delta_applies_to_a_state_in_pieces(name: str, size: int) -> None:
    base, new, _ = CASES[name]
    delta = encode(base, new)
    assert delta is not None
    pieces = [memoryview(base)[at : at + size] for at in range(0, len(base), size)]
    assert b"".join(apply_to_pieces(pieces, delta)) == new


def test_common_prefix_finds_the_first_difference() -> None:
    base = BASE[:2100]
    for at in range(len(base)):
        other = base[:at] + bytes([base[at] ^ (1 << at % 8)]) + base[at + 1 :]
        with_other = common_prefix(base, other)
        assert with_other == common_prefix(base, base[:at]) == common_prefix(base[:at], base) == at


def test_wrong_hints_do_not_change_the_result() -> None:
    rng, new = random.Random(chosen_seed()), b"new" + BASE[:9000] + b"other" + BASE[9000:]
    assert copies_at(BASE, new, [(0, 3), (100, 103), (9000, 9000), (9000, 9008)]) == [
        (0, 3, 9000),
        (9000, 9008, len(BASE) - 9000),
    ]
    for _ in range(100):
        offsets = [rng.randrange(len(BASE) + 500) for _ in range(rng.randrange(5))]
        hints = [(at, at + rng.choice([0, 3, 8])) for at in offsets]
        delta = encode(BASE, new, copies_at(BASE, new, hints))
        assert delta is not None
        assert apply(BASE, delta) == new


def test_a_node_makes_the_state_of_any_delta(hawser: testing.Server, agent: Agent) -> None:
    """Cut a state into pieces, and join some of them with new data in between."""
    seed = chosen_seed()
    rng = random.Random(seed)
    found = 0
    for _ in range(40):
        base = b"".join(
            rng.choice([b"ab", b"abc", rng.randbytes(40)]) * rng.randrange(30) for _ in range(20)
        )
        cuts = sorted(rng.randrange(len(base) + 1) for _ in range(2 * rng.randrange(1, 6)))
        kept = [base[i:j] for i, j in zip([0, *cuts[1::2]], [*cuts[::2], len(base)], strict=True)]
        new = rng.randbytes(rng.choice([0, 1, 50])).join(kept)
        delta = encode(base, new)
        if delta is not None:
            found += 1
            save_delta(agent, base, new, delta)
    assert found > 10, f"seed {seed}"


@pytest.mark.parametrize("new", [b"x", BASE[::-1], random.Random(1).randbytes(3 << 20)])
def test_says_when_a_delta_is_not_worth_it(new: bytes) -> None:
    assert encode(BASE, new) is None
    assert encode(b"", new) is None


def test_a_save_sends_another_machine_what_differs(hawser: testing.Server, agent: Agent) -> None:
    with Relay(hawser.url) as relay, Hawser(relay.url) as client:
        client._transport.is_local = False
        mine = client.agent(agent.name)
        state = {"step": 0, "log": [random.Random(1).randbytes(50000).hex()]}
        mine.save(state)
        mine = client.agent(agent.name)
        assert mine.load() == state
        relay.faults = [None, "lose"]
        for step in range(1, 4):
            state = {"step": step, "log": [*state["log"], f"step {step}"]}
            mine.save(state)
        first, _, *deltas = relay.requests
        assert int(first["Content-Length"]) > 100000
        assert [d["Content-Type"] for d in deltas] == [CONTENT_TYPE] * 4  # one request was retried
        assert all(int(d["Content-Length"]) < 100 for d in deltas)
    assert agent.load() == state
    assert [v.content_type for v in agent.versions()] == ["application/json"] * 4


def test_a_save_sends_the_whole_where_the_node_cannot_use_a_delta(
    hawser: testing.Server, agent: Agent
) -> None:
    with Relay(hawser.url) as relay, Hawser(relay.url) as client:
        client._transport.is_local = False
        mine = client.agent(agent.name)
        mine.save("a" * 100000)
        mine._cache.base = (mine.head, b"b" * 100000)
        assert mine.save("b" * 100000).number == aged.version(2)
        _, delta, whole = relay.requests
        assert delta["Idempotency-Key"] == whole["Idempotency-Key"]
    assert agent.load() == "b" * 100000
