# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

from __future__ import annotations

import contextlib
import dataclasses
import datetime
import enum
import uuid
from typing import Any

import pydantic
import pytest

from hawserdb import Invalid
from hawserdb._codec.state import decode, encode


class Kind(enum.Enum):
    ROPE = "rope"


@dataclasses.dataclass
class Note:
    text: str
    at: datetime.datetime | None = None


@dataclasses.dataclass
class Research:
    todo: list[str]
    notes: dict[str, Note]
    size: tuple[int, float]
    kind: Kind
    day: datetime.date
    id: uuid.UUID
    either: int | str = 0


class Model(pydantic.BaseModel):
    day: datetime.date
    inner: dict[str, list[int]]


@pytest.mark.parametrize(
    "state",
    [
        {},
        [],
        "",
        None,
        0,
        2**53 + 1,
        -(2**200),
        -0.0,
        1e-320,
        {"emoji": "🪢", "zero": "\0", "quote": '"\\'},
        {"": {"deep": [[[{"x": None}]]]}},
        b"",
        b"\xff\xfe{",
    ],
)
def test_comes_back_as_it_was(state: Any) -> None:
    again = decode(*encode(state))
    assert again == state
    assert repr(again) == repr(state)


class Opaque:
    pass


@pytest.mark.parametrize(
    ("state", "says"),
    [
        ({"a": [1, {"b": float("nan")}]}, r"state\['a'\]\[1\]\['b'\]: JSON cannot represent nan"),
        ([float("-inf")], r"state\[0\]: JSON cannot represent -inf"),
        ({"a": "x\ud83d"}, r"state\['a'\]: .*lone surrogate at index 1"),
        ({"\ud83d": 1}, "lone surrogate"),
        ({"a": {1: 2}}, r"state\['a'\]: the key 1 is not a string"),
        ({"a": {1, 2}}, r"state\['a'\]: set is not JSON serializable; use a sorted list"),
        ({"a": b"x"}, r"state\['a'\]: bytes is not JSON serializable; .*base64"),
        (Note("x", at=Opaque()), r"state\.at: Opaque is not JSON serializable"),  # type: ignore[arg-type]
        ([10**5000], "digits"),
    ],
)
def test_refuses_what_would_change_and_names_it(state: Any, says: str) -> None:
    with pytest.raises(Invalid, match=says):
        encode(state)


def test_refuses_a_state_that_contains_itself() -> None:
    state: list[Any] = []
    state.append(state)
    with pytest.raises(Invalid, match=r"state\[0\]: .* circular reference"):
        encode(state)


def test_dataclasses_come_back_by_their_hints() -> None:
    now = datetime.datetime(2026, 12, 20, 11, 0, tzinfo=datetime.UTC)
    state = Research(
        ["a"],
        {"x": Note("n", now), "y": Note("m")},
        (1, 2.5),
        Kind.ROPE,
        now.date(),
        uuid.UUID(int=7),
        "text",
    )
    assert decode(*encode(state), Research) == state
    data, kind = encode({"todo": []})
    with pytest.raises(Invalid, match="not a valid Research"):
        decode(data, kind, Research)


def test_pydantic_models_come_back() -> None:
    state = Model(day=datetime.date(2026, 12, 20), inner={"a": [1]})
    assert decode(*encode(state), Model) == state
    assert decode(*encode({"m": state})) == {"m": {"day": "2026-12-20", "inner": {"a": [1]}}}
    data, kind = encode({"day": "no"})
    with pytest.raises(Invalid, match="not a valid Model"):
        decode(data, kind, Model)


def test_json_of_others_is_bytes_until_asked_for() -> None:
    assert decode(b'{"a":1}\n', "application/octet-stream") == b'{"a":1}\n'
    assert decode(b'{"a":1}\n', "application/octet-stream", dict) == {"a": 1}


def test_says_that_a_coroutine_was_not_awaited() -> None:
    async def search() -> None: ...

    forgotten = search()
    with (
        contextlib.closing(forgotten),
        pytest.raises(Invalid, match="coroutine is not JSON serializable; await it"),
    ):
        encode({"found": forgotten})
