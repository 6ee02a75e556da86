# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The next step gets the objects that a step has left, or nothing is saved."""

from __future__ import annotations

import collections
import datetime
import enum
import json
import random
from collections.abc import Sequence
from dataclasses import dataclass, field
from typing import Any, Literal, NewType, Protocol, TypedDict

import pydantic
import pytest
from generated_types import Types, describe, members_of
from pydantic.alias_generators import to_camel
from seed import chosen_seed
from test_save_cache import small_limits  # noqa: F401

from hawserdb import EffectResultGone, Hawser, Invalid
from hawserdb._codec import layout as _layout
from hawserdb._codec import result as _result
from hawserdb._codec import state as _state
from hawserdb._codec.convert import convert
from hawserdb._codec.plain import Unencodable
from hawserdb._codec.save_cache import SaveCache
from hawserdb._codec.shape import Shape


def change(rng, state, item):
    """Change the list ``log`` of a state, or an object in it."""
    log, action = state.log, rng.randrange(4)
    if action < 2 or not log:
        log.insert(rng.choice([len(log), 0]), item.make())
    elif action == 2:
        del log[rng.randrange(len(log))]
    else:
        overwrite(rng, rng.choice(log), item.make())


def overwrite(rng, old, new):
    """Move one inner value of ``new`` to the same place in ``old``."""
    olds, news = members_of(old) or {}, members_of(new) or {}
    if type(old) is not type(new) or not (keys := [key for key in olds if key in news]):
        return
    key = rng.choice(keys)
    if isinstance(old, tuple) or (members_of(olds[key]) and rng.random() < 0.5):
        overwrite(rng, olds[key], news[key])
    elif isinstance(old, (dict, list)):
        old[key] = news[key]
    else:
        object.__setattr__(old, key, news[key])


def comes_back(state):
    try:
        return describe(_state.decode(*_state.encode(state), type(state))) == describe(state)
    except Invalid:
        return False


@pytest.mark.usefixtures("small_limits")
@pytest.mark.filterwarnings("ignore:Pydantic serializer warnings")
@pytest.mark.parametrize("has_hazards", [False, True])
def test_a_generated_state_is_refused_exactly_if_it_would_not_come_back(has_hazards):
    seed = chosen_seed()
    rng, counts = random.Random(seed), collections.Counter()
    for _ in range(100):
        root, item = Types(rng, has_hazards=has_hazards).root()
        cache, state = SaveCache(), root.make()
        for _ in range(8):
            if not comes_back(state):
                with pytest.raises(Invalid, match=r"^state"):
                    cache.encode(state, root.hint)
                counts["refused"] += 1
                state = root.make()
                continue
            data, want = cache.encode(state, root.hint)[0], describe(state)
            assert data == _state.encode(state)[0], f"seed {seed}"
            if rng.random() < 0.2:
                change(rng, state, item)  # a change after the save must not reach the next step
            left, state = state, cache.decode(data, root.hint)
            assert describe(state) == want, f"seed {seed}"
            if any(members_of(a) and a is b for a in left.log for b in state.log):
                counts["reused"] += 1
            change(rng, state, item)
    assert counts["reused"] > 20, f"seed {seed}"
    assert counts["refused"] > 20 if has_hazards else not counts["refused"], f"seed {seed}"


@pytest.mark.filterwarnings("ignore:Pydantic serializer warnings")
@pytest.mark.parametrize("has_hazards", [False, True])
def test_a_generated_result_comes_back_or_is_refused(has_hazards):
    seed = chosen_seed()
    rng = random.Random(seed)
    for _ in range(100):
        root, _ = Types(rng, has_hazards=has_hazards).root()
        value = root.make()
        try:
            data = _result.encode_as(value, root.hint, 1 << 20)
        except Unencodable:
            assert has_hazards, f"seed {seed}"
        else:
            restored = convert(_result.decode(data), root.hint)
            assert describe(restored) == describe(value), f"seed {seed}"


class Color(enum.Enum):
    RED = "red"


@dataclass
class Deposit:
    cents: int


@dataclass
class Withdrawal:
    cents: int


@dataclass
class Bonus(Deposit):
    reason: str


class Entry(Protocol):
    cents: int


@dataclass
class Page[T]:
    items: list[T]


@dataclass
class Bonuses(Page[Bonus]):
    pass


DepositId = NewType("DepositId", Deposit)
type Tree = Deposit | list[Tree]


@dataclass
class Ledger:
    entries: list[Deposit | Withdrawal] = field(default_factory=list)
    last: Deposit | None = None
    entry: Entry | None = None
    due: str | datetime.date = ""
    anything: Any = None


@dataclass
class Counted:
    count: int = field(default=0, init=False)
    by_name: collections.defaultdict[str, int] = field(
        default_factory=lambda: collections.defaultdict(lambda: 100)
    )


@dataclass
class Wrapped:
    page: Page[Deposit]
    bonuses: Bonuses
    id: DepositId
    tree: Tree
    when: datetime.datetime | datetime.date
    counts: collections.Counter[Color]
    color: Literal[Color.RED]


@dataclass
class Cents:
    amount: int

    def __post_init__(self):
        self.amount *= 100


@dataclass
class Shop:
    def __post_init__(self):
        self.refunds = []


@dataclass
class Account:
    opening: int
    balance: int = field(init=False)

    def __post_init__(self):
        self.balance = self.opening


class Row(TypedDict):
    name: str


class Sheet(pydantic.BaseModel):
    rows: list[Row] = []


class Key(pydantic.BaseModel):
    key: pydantic.SecretBytes


class Revalidated(pydantic.BaseModel, revalidate_instances="always"):
    next: Revalidated | None = None


class Extended(Revalidated):
    more: int = 1


class Login(pydantic.BaseModel):
    token: pydantic.SecretStr | None = None
    _seen: list[str] = pydantic.PrivateAttr(default_factory=list)


class Pet(pydantic.BaseModel):
    age: int = 0


class Parrot(Pet):
    words: int = 0


class Home(pydantic.BaseModel):
    pets: list[Pet] = []
    price: float = 0

    @pydantic.field_serializer("price")
    def rounded(self, price):
        return round(price)

    @pydantic.model_validator(mode="after")
    def sort(self):
        self.pets.sort(key=lambda pet: pet.age)
        return self


class Strict(pydantic.BaseModel, strict=True, alias_generator=to_camel):
    due_day: datetime.date


@pydantic.dataclasses.dataclass(config={"alias_generator": to_camel})
class Budget:
    total_spent: int = 0


@dataclass
class Plan:
    strict: Strict
    budget: Budget


def having(value, **attributes):
    for name, item in attributes.items():
        setattr(value, name, item)
    return value


DAY = datetime.date(2026, 1, 2)
LOGIN = Login(token="t-17")


@pytest.mark.parametrize(
    "state",
    [
        having(Counted(), count=3),
        Plan(Strict(dueDay=DAY), Budget(totalSpent=30)),
        Wrapped(
            Page([Deposit(1)]),
            Bonuses([Bonus(1, "a")]),
            DepositId(Deposit(2)),
            [[Deposit(3)]],
            DAY,
            collections.Counter([Color.RED]),
            Color.RED,
        ),
    ],
    ids=lambda state: type(state).__name__,
)
def test_a_state_comes_back(agent, state):
    agent.save(state)
    assert describe(agent.load(as_=type(state))) == describe(state)


def test_a_defaultdict_keeps_the_factory_of_its_field(agent):
    agent.save(Counted())
    assert agent.load(as_=Counted).by_name["new"] == 100


@pytest.mark.filterwarnings("ignore:Pydantic serializer warnings")
@pytest.mark.parametrize(
    ("state", "text"),
    [
        (
            Ledger([Deposit(1), Withdrawal(1)]),
            r"state\.entries\[1\]: Withdrawal would be loaded as Deposit; .* a Literal field",
        ),
        (Ledger([Deposit(1)] * 999 + [Withdrawal(1)]), r"state\.entries\[999\]: Withdrawal"),
        (Ledger(last=Bonus(1, "a")), r"state\.last: Bonus would be loaded as Deposit"),
        (Ledger(last={"cents": 1, "by": 2}), r"state\.last\['by'\]: .* lacks this field"),
        (Ledger(entry=Deposit(1)), r"state\.entry: Deposit would be loaded as dict"),
        (Ledger(due=DAY), r"state\.due: date would be loaded as str"),
        (Ledger(anything=[LOGIN]), r"state\.anything\[0\]\.token: the secret"),
        (LOGIN, r"state\.token: the secret .* get_secret_value"),
        ({"logins": [{}] * 9999 + [LOGIN]}, r"state\['logins'\]\[9999\]\.token: the secret"),
        ({"a": Home(pets=[Parrot(words=3)])}, r"state\['a'\]\.pets\[0\]\.words: .* not be stored"),
        (Home(pets=[Parrot()]), r"state\.pets\[0\]: Parrot would be loaded as Pet"),
        (having(Home(), pets=[{"age": 1, "by": 2}]), r"state\.pets\[0\]\['by'\]: "),
        (Home(price=1.5), r"state\.price: the value would be loaded as another value"),
        (Cents(1), r"state\.amount: the value would be loaded as another value"),
        (having(Shop(), refunds=["a"]), r"state\.refunds: the attribute is not a field"),
        (having(Account(1), balance=2), r"state\.balance: the constructor sets this field"),
        (having(Sheet(), rows=[{"name": "a", "by": 2}]), r"state\.rows\[0\]\['by'\]: "),
        ({"a": Key(key=b"t-17")}, r"state\['a'\]\.key: the secret"),
        (having(Revalidated(), next=Extended()), r"state\.next: Extended would be loaded as"),
        (having(Deposit(1), typo=1), r"state\.typo: the attribute is not a field"),
        (having(Login(), _seen=["a"]), r"state\._seen: the attribute is not a field"),
    ],
    ids=lambda value: type(value).__name__,
)
def test_a_state_that_would_lose_data_is_refused(agent, state, text):
    with pytest.raises(Invalid, match=text) as error:
        agent.save(state)
    assert "t-17" not in str(error.value)
    assert agent.load(default=None) is None


def test_a_state_that_does_not_match_its_hints_still_loads():
    @dataclass
    class Old:
        items: Sequence[Deposit]
        counts: dict[Color, int]
        id: DepositId
        color: Literal["red"]
        day: datetime.date = field(init=False, default=DAY)

    stored = {"items": "a", "counts": {"pink": 1}, "id": [], "color": "pink"}
    state = _state.convert({**stored, "day": "never"}, Old)
    assert state == Old(**stored)


def test_a_computed_field_that_was_stored_out_of_date_is_computed_again():
    assert _state.convert({"opening": 5, "balance": 0}, Account).balance == 5


def test_a_loaded_instance_may_not_change_a_computed_field():
    account = _state.convert({"opening": 5}, Account)
    account.balance += 1
    with pytest.raises(Invalid, match=r"state\.balance: the constructor"):
        _state.encode_state(account)


@pytest.mark.parametrize(
    ("result", "as_"),
    [
        (LOGIN, None),
        (LOGIN, Login),
        ([LOGIN, b"bytes"], None),
        (Key(key=b"t-17"), None),
        ({"token": LOGIN.token}, None),
        (Ledger(anything=LOGIN.token), Ledger),
    ],
)
def test_a_result_with_a_secret_fails_at_once_without_another_call(hawser, agent, result, as_):
    agent.save(0)
    with pytest.raises(Invalid, match=r"will not run again, .*: result.*: the secret") as error:
        agent.effect("login", lambda: result, as_=as_, on_unknown="retry")
    assert isinstance(error.value, EffectResultGone)
    assert "t-17" not in str(error.value)
    with Hawser(hawser.url) as other:
        for handle in (agent, other.agent(agent.name)):
            with pytest.raises(EffectResultGone):
                handle.effect("login", pytest.fail, as_=as_, on_unknown="retry")


@dataclass
class Chat:
    messages: list[Bonus]


class Note(pydantic.BaseModel):
    cents: int
    reason: str


class Thread(pydantic.BaseModel):
    messages: list[Note]


@pytest.mark.parametrize(("root", "item"), [(Chat, Bonus), (Thread, Note)])
def test_only_changed_items_are_encoded_checked_and_decoded(root, item, monkeypatch):
    cache, sizes = SaveCache(), []
    state = root(messages=[item(cents=n, reason="x" * 500) for n in range(1000)])
    state = cache.decode(cache.encode(state, root)[0], root)
    for owner, name in ((Shape, "encode"), (Shape, "decode"), (_state, "decode")):

        def measured(*args, original=getattr(owner, name)):  # noqa: B008
            result = original(*args)
            sizes.extend(len(data) for data in (*args, result) if isinstance(data, bytes))
            return result

        monkeypatch.setattr(owner, name, measured)
    state.messages.append(item(cents=0, reason="new"))
    state.messages[500].cents = -1
    data, _ = cache.encode(state, root)
    assert cache.decode(data, root) == state
    assert json.loads(data)["messages"][500]["cents"] == -1
    assert 0 < sum(sizes) < 5 * _layout.BLOCK_SIZE
