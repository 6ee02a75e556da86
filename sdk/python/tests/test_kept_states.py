# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""A worker keeps states between claims, and a kept state behaves exactly like a loaded one."""

from __future__ import annotations

import asyncio
import collections
import contextlib
import contextvars
import dataclasses
import enum
import json
import random
import weakref
from typing import Annotated, Any

import pydantic
import pytest
from counting import Counting
from seed import chosen_seed
from test_serve import TTL, serving
from wait import until

from hawserdb import AsyncHawser, Invalid
from hawserdb._agents import kept_states, worker
from hawserdb._agents.kept_states import KeptStates
from hawserdb._codec import layout
from hawserdb._codec import state as codec
from hawserdb._codec.save_cache import SaveCache

pytestmark = pytest.mark.usefixtures("long_leases")

ITEMS = 100  # of 1 KB each
SMALL = 10_000  # bytes of all bodies in a turn that moves only its change
world = {"time": 0}  # what the code of some classes reads


class Color(enum.StrEnum):
    RED = "red"


class Text(str):
    __slots__ = ()


@dataclasses.dataclass
class Line:
    text: str
    tags: list[Any] = dataclasses.field(default_factory=list)
    pair: tuple[int, ...] = ()


@dataclasses.dataclass(slots=True, weakref_slot=True)
class SlottedLine:
    text: str
    tags: list[Any] = dataclasses.field(default_factory=list)


@dataclasses.dataclass
class StampedLine:
    text: str
    tags: list[Any] = dataclasses.field(default_factory=list)

    def __post_init__(self):
        self.loaded_at = world["time"]


class LineModel(pydantic.BaseModel):
    text: str
    tags: list[Any] = []


class PrivateModel(LineModel):
    _loaded_at: int = pydantic.PrivateAttr(default_factory=lambda: world["time"])


class ExcludingModel(LineModel):
    scratch: int = pydantic.Field(default_factory=lambda: world["time"], exclude=True)


@dataclasses.dataclass
class Chat:
    lines: list[Line]
    extra: Any = None


class ChatModel(pydantic.BaseModel):
    lines: list[LineModel]
    extra: Any = None


def chat_of(line, base):
    if base is ChatModel:
        return pydantic.create_model("Chat", lines=list[line], extra=(Any, None))
    return dataclasses.make_dataclass("Chat", [("lines", list[line]), ("extra", Any, None)])


# The classes of a state and of its lines, and whether a claim reuses the lines.
KINDS = {
    "dict": (dict, dict, True),
    "dataclass": (Chat, Line, True),
    "slots": (chat_of(SlottedLine, Chat), SlottedLine, True),
    "model": (ChatModel, LineModel, True),
    "model_in_dataclass": (chat_of(LineModel, Chat), LineModel, True),
    "dataclass_in_model": (chat_of(Line, ChatModel), Line, True),
    "post_init": (chat_of(StampedLine, Chat), StampedLine, False),
    "private": (chat_of(PrivateModel, ChatModel), PrivateModel, False),
    "excluded": (chat_of(ExcludingModel, ChatModel), ExcludingModel, False),
}
main_kinds = pytest.mark.parametrize("kind", ["dict", "dataclass", "model"])


def new_state(kind, items=ITEMS):
    cls, line, _ = KINDS[kind]
    texts = random.Random(1)
    lines = [line(text=texts.randbytes(500).hex(), tags=[{"n": n}]) for n in range(items)]
    return cls(lines=lines, extra=None)


def members(value):
    """Return the items or attributes of a value by their keys."""
    if isinstance(value, dict):
        return value
    if isinstance(value, list | tuple):
        return dict(enumerate(value))
    if dataclasses.is_dataclass(value) and not hasattr(value, "__dict__"):
        return {field.name: getattr(value, field.name) for field in dataclasses.fields(value)}
    is_record = dataclasses.is_dataclass(value) or isinstance(value, pydantic.BaseModel)
    return vars(value) if is_record else {}


def put(value, key, item):
    if isinstance(value, dict):
        value[key] = item
    else:
        setattr(value, key, item)


def describe(value, seen=None):
    """Return all that a step can observe of a value: types, order, hidden parts and aliases."""
    seen = {} if seen is None else seen
    parts = members(value)
    if not parts and not isinstance(value, dict | list):
        return type(value), repr(value)
    hidden = None
    if isinstance(value, pydantic.BaseModel):
        hidden = sorted(value.model_fields_set), repr(value.__pydantic_private__)
    alias = seen.setdefault(id(value), len(seen))
    inner = [(type(key), key, describe(part, seen)) for key, part in parts.items()]
    return type(value), alias, hidden, inner


class Vandal:
    """Changes states at random, keeps references into them, and writes through those later."""

    def __init__(self, kind, seed):
        self._line = KINDS[kind][1]
        self.random = random.Random(seed)
        self._held = collections.deque(maxlen=3)

    def _value(self):
        shared = [self.random.random()]
        ordered = collections.OrderedDict(b=1, a=2)
        values = [(1, [2]), Color.RED, Text("é"), [shared, shared], ordered, {Color.RED: 1.0}, -0.0]
        return self.random.choice(values)

    def change(self, state):
        lines = members(state)["lines"]
        at = self.random.randrange(len(lines))
        tags = members(lines[at])["tags"]
        match self.random.randrange(9):
            case 0:
                tags.append(self._value())
            case 1:
                lines.insert(at, self.random.choice(lines))
            case 2:
                del lines[at]
            case 3:
                put(state, "extra", self.random.choice([tags, self._value()]))
            case 4:
                members(self.random.choice(lines))["tags"].append(list(tags))
                put(lines[at], "tags", members(lines[at - 1])["tags"])
            case 5 if isinstance(lines[at], pydantic.BaseModel):
                lines[at].model_fields_set.discard("tags")
            case _:
                lines.append(self._line(text="new", tags=[self._value()]))

    def hold(self, state):
        lines = members(state)["lines"]
        line = self.random.choice(lines)
        tags = members(line)["tags"]
        parts = [lines, line, tags, tags[0], members(line)]
        if isinstance(line, pydantic.BaseModel):
            parts.append(line.model_fields_set)
        if not isinstance(line, dict):
            parts.append(weakref.ref(line))
        self._held.append(self.random.choice(parts) if self.random.random() < 0.6 else None)

    def write_late(self):
        for held in self._held:
            part = held() if isinstance(held, weakref.ref) else held
            if isinstance(part, list):
                for item in part:
                    if "text" in members(item):
                        put(item, "text", "late")
                part.append("late")
            elif isinstance(part, set):
                part.clear()
            elif members(part):
                put(part, "text", "late")


def next_claim(cache, data, kind):
    cache = cache.detach()
    cache.forget_shared()
    return cache, cache.decode(data, kind)


def save(cache, state, kind):
    data, _ = cache.encode(state, kind)
    cache.keep(1, data, may_search=True)
    return data


@pytest.fixture
def small_blocks(monkeypatch):
    """Give a state many blocks, so that most of them stay unchanged in a turn."""
    monkeypatch.setattr(layout, "BLOCK_SIZE", 3000)
    monkeypatch.setattr(layout, "FIRST_ITEMS", 2)


@pytest.mark.usefixtures("small_blocks")
@pytest.mark.parametrize("name", KINDS)
def test_a_kept_state_equals_a_loaded_one(name):
    vandal, cache, state = Vandal(name, chosen_seed()), SaveCache(), new_state(name, 30)
    kind = codec.kind_of(state)
    data = save(cache, state, kind)
    for turn in range(120):
        del state
        world["time"] += 1
        if turn % 2:
            vandal.write_late()
        cache, state = next_claim(cache, data, kind)
        vandal.write_late()
        assert describe(state) == describe(codec.decode(data, codec.JSON, kind)), turn
        vandal.change(state)
        vandal.hold(state)
        assert cache.preview(state, kind) == codec.encode(state)[0]
        if vandal.random.random() < 0.8:  # otherwise the step fails
            with contextlib.suppress(Invalid):
                data = save(cache, state, kind)
                assert data == codec.encode(state)[0]


def rewritten(data, choices):
    """Return a state as another worker, another build or a person might save it."""
    state = json.loads(data)
    lines = state["lines"]
    at = choices.randrange(len(lines))
    copy = json.loads(json.dumps(lines[at]))
    edits = [
        lambda: lines.append(copy),
        lambda: lines.insert(0, copy),
        lambda: lines.pop(0),
        lambda: lines.pop(),
        lambda: lines[at]["tags"].append([copy, copy]),
        lambda: lines[at].update(text='é"],'),
        lambda: state.update(extra=choices.choice([1, 12, "]", lines[:5]])),
        lambda: lines.append({**copy, "unknown": 1}),
        lambda: lines.append(dict(reversed(copy.items()))),
        lambda: state.update(unknown=1),
    ]
    choices.choice(edits)()
    separators = (",", ":") if choices.random() < 0.95 else (", ", ": ")
    return json.dumps(state, separators=separators, ensure_ascii=choices.random() < 0.1).encode()


@pytest.mark.usefixtures("small_blocks")
@pytest.mark.parametrize("name", ["dict", "dataclass", "model", "private"])
def test_a_followed_state_equals_a_loaded_one(name):
    choices, cache, state = random.Random(chosen_seed()), SaveCache(), new_state(name, 60)
    kind, followed = codec.kind_of(state), 0
    for turn in range(100):
        data = rewritten(save(cache, state, kind), choices)
        del state
        cache = cache.detach()
        cache.follow(data)
        cache.forget_shared()
        state, loaded = cache.decode(data, kind), codec.decode(data, codec.JSON, kind)
        assert describe(state) == describe(loaded), turn
        assert cache.preview(state, kind) == codec.encode(loaded)[0], turn
        if cache.has_encoded(data, kind):
            followed += 1
            assert json.loads(codec.encode(loaded)[0]) == json.loads(data), "a field is unknown"
    assert followed > 30


@pytest.fixture
def decoded(monkeypatch):
    """The sizes of the blocks that have been decoded."""
    sizes, decode = [], layout._decode_block
    monkeypatch.setattr(
        layout, "_decode_block", lambda text, *args: sizes.append(len(text)) or decode(text, *args)
    )
    return sizes


@pytest.mark.parametrize("name", KINDS)
def test_a_claim_reuses_only_items_that_no_code_has_shaped(name, decoded):
    cache, state = SaveCache(), new_state(name)
    kind = codec.kind_of(state)
    for _ in range(3):
        data = save(cache, state, kind)
        del state
        decoded.clear()
        cache, state = next_claim(cache, data, kind)
    assert len(members(state)["lines"]) == ITEMS
    assert (not decoded) == KINDS[name][2]


def test_a_validator_of_an_item_runs_for_each_claim():
    limit = [1000]
    short = Annotated[str, pydantic.AfterValidator(lambda text: text[: limit[0]])]
    kind = pydantic.create_model("Log", lines=list[short])
    cache, state = SaveCache(), kind(lines=["x" * 1000] * ITEMS)
    for _ in range(3):
        data = save(cache, state, kind)
        cache, state = next_claim(cache, data, kind)
    limit[0] = 1
    assert next_claim(cache, data, kind)[1].lines == ["x"] * ITEMS


def kept_cache(number):
    cache, state = SaveCache(), new_state("dict")
    data = save(cache, state, None)
    cache.decode(data)
    cache.keep(number, data, may_search=True)
    return cache


def test_the_oldest_states_lose_their_objects_and_then_their_bytes(monkeypatch):
    cache = kept_cache(1)
    monkeypatch.setattr(kept_states, "MAX_BYTES", 3 * len(cache.base[1]))
    monkeypatch.setattr(kept_states, "MAX_OBJECTS", 2 * cache.objects_size())
    states = KeptStates()
    for name in "abcd":
        states.keep_claim(name, kept_cache(1))
    assert states.take("a") is None
    assert [bool(states.take(name).cache.objects_size()) for name in "bcd"] == [False, True, True]
    assert (states._bytes, states._object_bytes) == (0, 0)


@pytest.fixture
def client(hawser):
    with Counting(hawser.url) as counting:
        yield counting


def tell(agent, text="hello"):
    """Send a message, wait until its claim has ended, and allow manual saves again."""
    agent.send(text)
    until(lambda: not agent._inbox(0, 0) and not agent.show().owner)
    agent.unclaim("the test writes too")


def appender(kind, seen=None):
    def step(turn):
        if seen is not None:
            seen.append([members(line)["text"] for line in members(turn.state)["lines"]])
        members(turn.state)["lines"].append(KINDS[kind][1](text=turn.receive().json(), tags=[]))

    return step


def note(state, request):
    put(state, "extra", request.json())


OPTIONS = {
    "plain": {},
    "check": {"check": bool},
    "votes": {"prepare": note},
    "stored_votes": {"prepare": note, "stored_votes": True},
}


@main_kinds
@pytest.mark.parametrize("options", OPTIONS)
def test_a_message_costs_its_change(agent, client, decoded, kind, options):
    agent.save(new_state(kind))
    start = new_state(kind, 0)
    with serving(client, agent.name, appender(kind), start=start, **OPTIONS[options]):
        for _ in range(2):
            tell(agent)
        client.moved = 0
        decoded.clear()
        for _ in range(3):
            tell(agent)
    assert client.loads == 1
    assert client.moved < 3 * SMALL
    assert sum(decoded) < SMALL
    assert len(agent.load()["lines"]) == ITEMS + 5


def test_an_async_step_whose_context_lives_on_costs_its_change(hawser, agent, decoded):
    agent.save(new_state("dict"))
    turns, contexts = [], []

    async def step(turn):
        turn.state["lines"].append({"text": (await turn.receive()).json()})
        turns.append(turn)
        contexts.append(contextvars.copy_context())

    def play():
        for _ in range(3):
            decoded.clear()
            tell(agent)
        assert sum(decoded) < SMALL
        assert len(turns[0].state["lines"]) == ITEMS + 1
        for turn in turns:
            turn.state["lines"][0]["text"] = "late"
        tell(agent)

    async def main():
        async with AsyncHawser(hawser.url) as db:
            stop = asyncio.Event()
            served = asyncio.create_task(db.serve(agent.name, step, start={}, ttl=TTL, stop=stop))
            try:
                await asyncio.to_thread(play)
            finally:
                stop.set()
                await served

    asyncio.run(main())
    assert agent.load()["lines"] == [*new_state("dict")["lines"], *[{"text": "hello"}] * 4]


@pytest.mark.usefixtures("small_blocks")
@main_kinds
def test_each_step_gets_what_a_load_returns(hawser, agent, monkeypatch, kind):
    monkeypatch.setattr(worker, "retry_delay", lambda _: 0)
    vandal, start, differences = Vandal(kind, chosen_seed()), new_state(kind, 0), []
    agent.save(new_state(kind, 40))

    def meddle(state, _=None):
        vandal.change(state)
        vandal.hold(state)

    def check(state):
        put(members(state)["lines"][0], "text", "checked")
        vandal.hold(state)

    def step(turn):
        turn.receive()
        vandal.write_late()
        loaded = hawser.agent(agent.name).load(as_=codec.kind_of(start))
        differences.append(describe(turn.state) != describe(loaded))
        meddle(turn.state)
        if vandal.random.random() < 0.2:
            raise ConnectionError

    with serving(hawser, agent.name, step, start=start, check=check, prepare=meddle):
        for turn in range(24):
            if turn % 6 == 5:
                hawser.transact({agent.name: 0}, timeout=TTL)
            if turn % 4 == 3:
                agent.send("the same claim may handle the next message")
            tell(agent)
    assert len(differences) >= 30
    assert not any(differences)


def test_a_rollback_a_manual_save_and_a_new_agent_reach_the_worker(agent, client):
    seen, state = [], new_state("dict")
    texts = [line["text"] for line in state["lines"]]
    first = agent.save(state)
    with serving(client, agent.name, appender("dict", seen), start={"lines": []}):
        tell(agent, "a")
        tell(agent, "b")
        agent.load()
        agent.rollback(first.number)
        tell(agent, "c")
        agent.save({"lines": agent.load()["lines"][1:]})
        tell(agent, "d")
        agent.load()
        agent.delete(purge=True)
        agent.save({"lines": state["lines"][::-1]})
        tell(agent, "e")
    assert seen == [texts, [*texts, "a"], texts, [*texts[1:], "c"], texts[::-1]]


def test_equal_bytes_with_another_schema_are_migrated(agent, client):
    seen = []
    agent.save(new_state("dict"), schema="2")
    options = {"schema": "2", "migrations": {"1": lambda _: {"lines": [{"text": "migrated"}]}}}
    with serving(client, agent.name, appender("dict", seen), start={}, **options):
        tell(agent)
        before = agent.show().version
        assert agent.save(agent.load(), schema="1").sha256 == before.sha256
        tell(agent)
    assert seen[-1] == ["migrated"]


def test_the_fields_of_a_newer_build_survive(agent, client):
    agent.save(new_state("dataclass"))
    with serving(client, agent.name, appender("dataclass"), start=Chat([])):
        tell(agent)
        newer = agent.load()
        newer["lines"][0]["mood"] = "calm"
        agent.save(newer)
        for _ in range(3):
            tell(agent)
    assert agent.load()["lines"][0]["mood"] == "calm"


def test_the_check_rejects_a_kept_state(agent, client):
    seen = []
    agent.save(new_state("dict"))

    def check(state):
        return state["lines"][-1]["text"] != "bad"

    with serving(client, agent.name, appender("dict", seen), start={}, check=check):
        for text in ("good", "bad", "last"):
            tell(agent, text)
    assert seen[-1][ITEMS:] == ["good"]


@pytest.mark.parametrize("items", [30, ITEMS])
def test_a_worker_fetches_only_the_changes_of_other_writers(agent, client, decoded, items):
    agent.save(new_state("dict", items))
    with serving(client, agent.name, appender("dict"), start={}):
        tell(agent)
        client.moved = 0
        for _ in range(3):
            state = agent.load()
            state["lines"].append({"text": "elsewhere"})
            agent.save(state)
            decoded.clear()
            tell(agent)
    assert client.moved < 3 * SMALL
    assert 0 < sum(decoded) < SMALL
    texts = [line["text"] for line in agent.load()["lines"][items:]]
    assert texts == ["hello", *["elsewhere", "hello"] * 3]


@pytest.mark.parametrize("damage", [lambda body: body[:3], lambda body: body[:-1] + b"?"])
def test_a_damaged_delta_is_replaced_by_the_whole_state(agent, client, caplog, damage):
    agent.save(new_state("dict"))
    client.damage = damage
    with serving(client, agent.name, appender("dict"), start={}):
        tell(agent)
        agent.save({**agent.load(), "extra": "elsewhere"})
        tell(agent)
    assert client.loads == 3
    assert agent.load()["extra"] == "elsewhere"
    assert not caplog.messages


def test_steps_and_votes_share_their_states(hawser, agent, client):
    agent.save(new_state("dict"))
    with serving(client, agent.name, appender("dict"), start={}, prepare=note):
        tell(agent)
        client.moved = 0
        for n in range(3):
            hawser.transact({agent.name: n}, timeout=TTL)
            tell(agent)
    assert client.moved < 3 * SMALL
    assert agent.load()["extra"] == 2
