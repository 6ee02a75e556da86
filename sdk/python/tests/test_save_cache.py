# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The cache of a handle must never change what is saved, or what a step of a run receives."""

from __future__ import annotations

import collections
import dataclasses
import datetime
import enum
import hashlib
import json
import random

import pytest
from relay import Relay
from seed import chosen_seed

from hawserdb import Done, Hawser, Invalid
from hawserdb._codec import delta as _delta
from hawserdb._codec import identity as _identity
from hawserdb._codec import layout as _layout
from hawserdb._codec import plain as _plain
from hawserdb._codec import save_cache as _save_cache
from hawserdb._codec import state as _state
from hawserdb._codec.crc32c import crc32c
from hawserdb._codec.save_cache import SaveCache


class Role(str, enum.Enum):
    USER = "user"


@dataclasses.dataclass
class Note:
    text: object
    parts: list


# Some of these values are equal to each other although their JSON differs.
PLAIN = [0, 0.0, -0.0, False, 1, 1.0, True, None, "", "user", 'é"\n→', 2**70]
CONVERTED = [Role.USER, datetime.date(2026, 1, 2)]
INVALID = [float("nan"), "\ud800", b"x", {1: 2}]


def random_value(rng, depth=0):
    kind = rng.randrange(40 if depth < 3 else 25)
    if kind < 25:
        return (
            rng.choice(CONVERTED)
            if kind == 0
            else rng.choice(PLAIN)
            if kind < 18
            else rng.randbytes(rng.randrange(60)).hex()
        )
    items = [random_value(rng, depth + 1) for _ in range(rng.randrange(6 if depth else 14))]
    if kind < 32:
        return items
    if kind < 38:
        return {f"k{n}": item for n, item in enumerate(items)}
    return rng.choice([tuple(items), Note(None, items), collections.OrderedDict(a=items)])


def containers_of(value):
    """Return the mutable containers in a value.

    A shared container is listed once for each place.
    """
    if isinstance(value, Note):
        return [vars(value), *containers_of(value.text), *containers_of(value.parts)]
    if not isinstance(value, (dict, list, tuple)):
        return []
    inner = [
        found
        for item in (value.values() if isinstance(value, dict) else value)
        for found in containers_of(item)
    ]
    return inner if isinstance(value, tuple) else [value, *inner]


def change(rng, state):
    """Make one random change in place."""
    containers = containers_of(state)
    target = rng.choice(containers if rng.random() < 0.5 else sorted(containers, key=len)[-3:])
    value, shared = random_value(rng, 1), rng.choice(containers)
    if (
        rng.random() < 0.15
        and len(inner := containers_of(shared)) < 10
        and all(target is not other for other in inner)
    ):
        value = shared
    keys = list(target) if isinstance(target, dict) else range(len(target))
    action, key = rng.randrange(6), rng.choice(keys) if keys else None
    if action < 2 and isinstance(target, dict) and "parts" in target:
        target["text"] = value  # a new attribute of a Note would be refused
    elif key is None or action < 2:
        target.append(value) if isinstance(target, list) else target.update(
            {f"n{rng.randrange(50)}": value}
        )
    elif action == 2:
        target[key] = value
    elif action == 3:
        target[key] = rng.choice([other for other in PLAIN if other == target[key]] or [value])
    elif isinstance(target, dict):
        target[key] = target.pop(key)  # changes only the order
        if action == 4 and "parts" not in target:
            del target[key]
    elif action == 4:
        del target[key : key + rng.randrange(1, 4)]
    else:
        target.insert(rng.randrange(len(target)), target.pop(key))


def random_state(rng):
    state = {
        "step": 0,
        "messages": [random_value(rng, 1) for _ in range(40)],
        "agent": {"files": {f"f{n}": random_value(rng, 1) for n in range(20)}, "text": "x" * 300},
    }
    return rng.choice([state, state, state["messages"], Note(state["agent"], state["messages"])])


@pytest.fixture
def small_limits(monkeypatch):
    """Make small states use blocks, records and resumed hashes."""
    for name, value in {
        "MIN_SIZE": 60,
        "BLOCK_SIZE": 250,
        "FIRST_ITEMS": 2,
        "MAX_FIELDS": 8,
    }.items():
        monkeypatch.setattr(_layout, name, value)
    monkeypatch.setattr(_delta, "MIN_SEARCHED", 40)
    monkeypatch.setattr(_save_cache, "MIN_RESUMED", 1)


@pytest.mark.usefixtures("small_limits")
@pytest.mark.parametrize("is_run", [False, True])
def test_random_changes_give_the_same_results_as_without_a_cache(is_run):
    seed = chosen_seed()
    rng, deltas = random.Random(seed), 0
    for _ in range(10):
        cache, state, saved = SaveCache(), random_state(rng), b""
        for number in range(50):
            for _ in range(rng.randrange(3)):
                change(rng, state)
            if rng.random() < 0.1 and (
                lists := [c for c in containers_of(state) if isinstance(c, list)]
            ):
                (target := rng.choice(lists)).append(rng.choice([*INVALID, target]))
                with pytest.raises(Invalid) as cached:
                    cache.encode(state)
                with pytest.raises(Invalid) as plain:
                    _state.encode(state)
                assert str(cached.value) == str(plain.value), f"seed {seed}"
                target.pop()
            data, content_type = cache.encode(state)
            assert (data, content_type) == _state.encode(state), f"seed {seed}"
            assert cache.sha256(data) == hashlib.sha256(data).digest(), f"seed {seed}"
            if delta := cache.delta(cache.base[0], data, may_search=False):
                assert _delta.apply(saved, delta) == data, f"seed {seed}"
                deltas += 1
            if rng.random() < 0.1:  # the save fails
                continue
            cache.keep(number + 1, saved := data, may_search=False)
            if is_run:
                if rng.random() < 0.1:
                    change(rng, state)  # a change after the save must not reach the next step
                state = cache.decode(data)
                assert repr(state) == repr(json.loads(data)), f"seed {seed}"
                assert len({id(c) for c in containers_of(state)}) == len(containers_of(state)), (
                    f"seed {seed}"
                )
    assert deltas > 50, f"seed {seed}"


def messages(count):
    return [
        {"n": n, "text": random.Random(n).randbytes(500).hex(), "tags": [1]} for n in range(count)
    ]


def test_a_save_encodes_and_sends_only_the_changes(hawser, agent, monkeypatch):
    state = {"step": 0, "agent": {"messages": messages(1000)}}
    history, encoded, dumps = state["agent"]["messages"], [], _plain._dumps
    monkeypatch.setattr(
        _plain, "_dumps", lambda value: encoded.append(text := dumps(value)) or text
    )
    with Relay(hawser.url) as relay, Hawser(relay.url) as client:
        mine = client.agent(agent.name)
        mine.save(state)
        for edit, max_encoded in [
            (lambda: history.append({"text": "new"}), 100),
            (lambda: history[500]["tags"].__setitem__(0, True), 2 * _layout.BLOCK_SIZE),
            (lambda: history.__delitem__(slice(100, 400)), 3 * _layout.BLOCK_SIZE),
        ]:
            edit()
            state["step"] += 1
            encoded.clear()
            mine.save(state)
            assert sum(map(len, encoded)) < max_encoded
            assert relay.requests[-1]["Content-Type"] == _delta.CONTENT_TYPE
            assert int(relay.requests[-1]["Content-Length"]) < max_encoded
            assert agent.load(as_=bytes) == json.dumps(state, separators=(",", ":")).encode()


def test_a_run_parses_only_the_changes(hawser, agent, monkeypatch):
    parsed, loads = [], json.loads
    monkeypatch.setattr(json, "loads", lambda text: parsed.append(len(text)) or loads(text))

    def step(turn):
        state = turn.state
        if state["step"] == 2:
            parsed.clear()
        if state["step"] == 6:
            assert max(parsed) < 5000
            assert state["messages"][-1] == [5]
            raise Done
        state["messages"].append((state["step"],))
        state["step"] += 1

    final = hawser.run(agent.name, step, start={"step": 0, "messages": messages(100)})
    assert len(final["messages"]) == 106


def test_a_change_by_another_thread_during_encoding_does_not_outlast_that_save(monkeypatch):
    cache, state, to_json = (
        SaveCache(),
        [{"busy": False, "text": "x" * 5000}],
        _plain.native_to_json,
    )

    def interrupted(value):
        state[0]["busy"] = True
        return to_json(value)

    with monkeypatch.context() as patch:
        patch.setattr(_plain, "native_to_json", interrupted)
        cache.encode(state)
    state[0]["busy"] = False
    assert cache.encode(state) == _state.encode(state)


def test_an_item_that_another_thread_adds_during_a_snapshot_is_tracked(monkeypatch):
    calls = ["x" * 5000]
    cache, state, flatten = SaveCache(), [calls], _identity._flatten

    def interrupted(containers):
        members = list(flatten(containers))
        if members == calls and len(calls) == 1:
            calls.append({"done": False})
        return members

    with monkeypatch.context() as patch:
        patch.setattr(_identity, "_flatten", interrupted)
        cache.encode(state)
    calls[1]["done"] = True
    assert cache.encode(state) == _state.encode(state)


def test_all_caches_together_stay_within_their_limit(monkeypatch):
    monkeypatch.setattr(_save_cache, "MAX_BYTES", 350_000)
    caches = [SaveCache() for _ in range(10)]
    for cache in caches:
        cache.keep(1, cache.encode(messages(100))[0], may_search=False)
    assert [bool(cache.base[1] or cache._encoded) for cache in caches] == [False] * 7 + [True] * 3


def test_crc32c_matches_the_bitwise_definition():
    assert crc32c(b"123456789") == 0xE3069283
    data, crc = bytes(5) + random.Random(1).randbytes(1100), 0xFFFFFFFF
    for size, byte in enumerate(data):
        assert crc32c(data[:size]) == crc ^ 0xFFFFFFFF
        crc ^= byte
        for _ in range(8):
            crc = crc >> 1 ^ (0x82F63B78 if crc & 1 else 0)
