# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Typed values that lose nothing are stored, although their classes have code of their own."""

from __future__ import annotations

import dataclasses
import datetime
import decimal
import functools
import pathlib
import threading
import uuid
import zoneinfo
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Any, Literal, TypedDict

import pydantic
import pytest

from hawserdb import Done, Hawser, Invalid

if TYPE_CHECKING:
    from shop import Item, Role


class Cat(pydantic.BaseModel):
    kind: Literal["cat"] = "cat"
    age: int


class Dog(pydantic.BaseModel):
    kind: Literal["dog"] = "dog"
    age: int


class Kennel(pydantic.BaseModel):
    pets: list[Cat | Dog] = []

    @pydantic.field_validator("pets")
    @classmethod
    def oldest_three(cls, pets):
        return sorted(pets, key=lambda pet: -pet.age)[:3]


class Name(pydantic.BaseModel, str_strip_whitespace=True):
    text: str = ""


@dataclass
class Ranking:
    scores: list[int] = field(default_factory=list)

    def __post_init__(self):
        self.scores.sort()


@dataclass
class Bill:
    prices: list[int] = field(default_factory=list)
    total: int = field(init=False)

    def __post_init__(self):
        self.total, self.distinct = sum(self.prices), set(self.prices)


class Cart(pydantic.BaseModel):
    prices: list[int] = []

    @pydantic.computed_field
    def total(self) -> int:
        return sum(self.prices)


class OpenCart(Cart, extra="allow"):
    pass


class Library(pydantic.BaseModel):
    price: decimal.Decimal = decimal.Decimal(0)
    id: uuid.UUID | None = None
    at: datetime.datetime | None = None
    took: datetime.timedelta | None = None
    path: pathlib.Path | None = None
    url: pydantic.HttpUrl | None = None
    tags: set[str] = set()
    by_number: dict[int, bytes] = {}
    ratio: float = 0


class Session(pydantic.BaseModel):
    token: pydantic.SecretStr = pydantic.SecretStr("")
    draft: str = pydantic.Field("", exclude=True)
    _lock: Any = pydantic.PrivateAttr(default_factory=threading.Lock)

    @pydantic.field_serializer("token")
    def reveal(self, token):
        return token.get_secret_value()


@dataclass
class Guarded:
    words: list[str] = field(default_factory=list)

    def __post_init__(self):
        self.lock = threading.Lock()

    @functools.cached_property
    def text(self):
        return " ".join(self.words)


@dataclass
class Loose:
    log: list[dict[str, Any]] = field(default_factory=list)
    anything: Any = None
    pair: list[int] = field(default_factory=list)
    ranking: Ranking | None = None


@dataclass
class Toolbox:
    words: list[str] = field(default_factory=list)

    def __post_init__(self):
        self.tools = {"count": self.count, "add": self.words.append}

    def count(self):
        return len(self.words)


class Note(TypedDict):
    day: datetime.date
    roles: list[Role]


@dataclass
class Unimported:
    notes: list[Note] = field(default_factory=list)
    items: Sequence[Item] = field(default_factory=list)
    by_name: Mapping[str, Item | None] = field(default_factory=dict)


def cached(state):
    state.words.append("a")
    assert state.text == "a"


def assign(**values):
    def change(state):
        for name, value in values.items():
            setattr(state, name, value)

    return change


REPEATED_HOUR = datetime.datetime(2026, 10, 25, 2, 30, tzinfo=zoneinfo.ZoneInfo("Europe/Berlin"))
LIBRARY = {
    "price": decimal.Decimal("9.90"),
    "id": uuid.UUID(int=7),
    "took": datetime.timedelta(seconds=1.5),
    "path": pathlib.Path("a/b"),
    "url": pydantic.HttpUrl("https://example.com/a"),
    "tags": {"a", "b"},
    "by_number": {1: b"a"},
    "ratio": 1,
}
PETS = [Cat(age=1), Dog(age=4), Cat(age=2), Dog(age=3)]
DAY = datetime.date(2026, 1, 2)
CASES = {
    "a validator sorts and trims": (
        Kennel(),
        assign(pets=PETS),
        Kennel(pets=[Dog(age=4), Dog(age=3), Cat(age=2)]),
    ),
    "the configuration strips": (Name(), assign(text=" a "), Name(text="a")),
    "__post_init__ sorts": (Ranking(), assign(scores=[2, 1]), Ranking([1, 2])),
    "__post_init__ computes": (Bill(), assign(prices=[1, 2]), Bill([1, 2])),
    "a computed field": (Cart(), assign(prices=[1, 2]), Cart(prices=[1, 2])),
    "a computed extra": (OpenCart(), assign(prices=[1]), OpenCart(prices=[1], total=1)),
    "library types": (Library(), assign(**LIBRARY), Library(**LIBRARY)),
    "a repeated hour": (
        Library(),
        assign(at=REPEATED_HOUR),
        Library(at=datetime.datetime.fromisoformat(REPEATED_HOUR.isoformat())),
    ),
    "a lock and a cache": (Guarded(), cached, Guarded(["a"])),
    "bound methods": (Toolbox(), lambda state: state.tools["add"]("a"), Toolbox(["a"])),
    "JSON data of types for type checkers": (
        Unimported(),
        assign(notes=[{"day": DAY, "roles": ["user"]}], items=[{"a": 1}], by_name={"a": {}}),
        Unimported([{"day": DAY, "roles": ["user"]}], [{"a": 1}], {"a": {}}),
    ),
    "only the form changes": (
        Loose(),
        assign(log=[Cat(age=1)], anything=DAY, pair=(1, 2), ranking={"scores": [1]}),
        Loose([{"kind": "cat", "age": 1}], "2026-01-02", [1, 2], Ranking([1])),
    ),
    "objects in a dict": (
        {},
        lambda state: state.update(cart=Cart(prices=[1]), ranking=Ranking([1])),
        {"cart": {"prices": [1], "total": 1}, "ranking": {"scores": [1]}},
    ),
}


def next_state(hawser, agent, start, change):
    """Return the state that a step gets after the step ``change``."""
    states = []

    def step(turn):
        states.append(turn.state)
        return Done if len(states) == 2 else change(turn.state)

    hawser.run(agent.name, step, start=start)
    return states[1]


@pytest.mark.parametrize(("start", "change", "want"), CASES.values(), ids=CASES)
def test_the_next_step_gets_the_state(hawser, agent, start, change, want):
    assert next_state(hawser, agent, start, change) == want


def test_an_object_needs_its_class_at_run_time(agent):
    with pytest.raises(Invalid, match=r"state\.items\[0\]: the type Item .* of TYPE_CHECKING"):
        agent.save(Unimported(items=[Ranking()]))


def test_an_attribute_may_not_change_to_another_method(agent):
    state = Toolbox()
    state.tools["add"] = state.words.remove
    with pytest.raises(Invalid, match=r"state\.tools: the attribute is not a field"):
        agent.save(state)


def test_a_secret_with_a_serializer_is_stored_and_an_excluded_field_is_not(hawser, agent):
    change = assign(token=pydantic.SecretStr("t-17"), draft="x")
    state = next_state(hawser, agent, Session(), change)
    assert (state.token.get_secret_value(), state.draft) == ("t-17", "")
    other = hawser.agent(agent.name + "-other")
    other.save({"session": state})
    assert other.load() == {"session": {"token": "t-17"}}
    assert other.effect("login", lambda: state) == {"token": "t-17"}


def test_a_class_that_only_writes_is_saved(agent):
    @dataclass
    class Report:
        source: dataclasses.InitVar[str]
        size: int = 0

    agent.save(Report("a", 1))
    assert agent.load() == {"size": 1}


def test_a_response_of_an_api_client_is_the_result_of_an_effect(hawser, agent):
    """OpenAI's and Anthropic's clients skip the validation, and attach the id of the request."""

    class Response(pydantic.BaseModel, extra="allow"):
        pets: list[Cat | Dog]
        reason: Literal["stop"]

    response = Response.model_construct(pets=[Dog(age=1)], reason="stop", tier="new")
    response._request_id = "req-1"
    agent.save(0)
    data = {"pets": [{"kind": "dog", "age": 1}], "reason": "stop", "tier": "new"}
    assert agent.effect("plain", lambda: response) == data
    agent.effect("typed", lambda: response, as_=Response)
    with Hawser(hawser.url) as other:
        assert other.agent(agent.name).effect("typed", pytest.fail, as_=Response) == response
