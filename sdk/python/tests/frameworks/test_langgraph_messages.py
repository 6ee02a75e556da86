# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The cache of messages changes neither the saved bytes nor the loaded objects."""

import datetime
import enum
import pickle
import random
import uuid
from unittest import mock

import pytest
from langchain_core.messages import (
    AIMessage,
    AIMessageChunk,
    BaseMessage,
    HumanMessage,
    SystemMessage,
    ToolMessage,
)
from langgraph.checkpoint.serde.encrypted import EncryptedSerializer
from langgraph.checkpoint.serde.jsonplus import JsonPlusSerializer
from langgraph.graph import START, MessagesState, StateGraph

from hawserdb.langgraph import HawserSaver
from hawserdb.langgraph._common import messages as _messages
from hawserdb.langgraph.values import dump, load


class Color(enum.IntEnum):
    RED = 1


class Note(HumanMessage):
    pass


class Opaque:
    """Only pickle can serialize this class."""

    def __repr__(self):
        return "Opaque()"


class Reversed(JsonPlusSerializer):
    def dumps_typed(self, obj):
        kind, data = super().dumps_typed(obj)
        return kind, data[::-1]

    def loads_typed(self, data):
        return super().loads_typed((data[0], data[1][::-1]))


class Pickled:
    def dumps_typed(self, obj):
        return "msgpack", pickle.dumps(obj)

    def loads_typed(self, data):
        return pickle.loads(data[1])


def encrypted(serde):
    return EncryptedSerializer.from_pycryptodome_aes(serde, key=b"0123456789abcdef")


SERIALIZERS = {
    "default": JsonPlusSerializer(),
    "strict": JsonPlusSerializer(allowed_msgpack_modules=None),
    "pickle fallback": JsonPlusSerializer(pickle_fallback=True),
    "ext hook": JsonPlusSerializer(__unpack_ext_hook__=lambda code, data: (code, data)),
    "subclass": Reversed(),
    "custom": Pickled(),
    "encrypted": encrypted(JsonPlusSerializer()),
    "encrypted subclass": encrypted(Reversed()),
}

# Many of these values are equal, or have the same plain msgpack, although LangGraph serializes them
# differently.
SCALARS = [
    0,
    False,
    0.0,
    -0.0,
    1,
    True,
    1.0,
    Color.RED,
    None,
    "",
    "1",
    "é",
    "\ud800",
    float("nan"),
    2**63,
]
SCALARS += [datetime.date(2026, 1, 2), "2026-01-02", uuid.UUID(int=1), str(uuid.UUID(int=1))]


@pytest.fixture(autouse=True)
def empty_cache(monkeypatch):
    monkeypatch.setattr(_messages, "_cache", _messages._Cache())


def some_value(rng):
    scalar = rng.choice(SCALARS)
    containers = [
        [scalar],
        (scalar,),
        {"a": scalar, "b": 1},
        {"b": 1, "a": scalar},
        {1: scalar},
        {True: scalar},
        {scalar},
    ]
    return rng.choice([scalar] * 8 + containers + [b"1", bytearray(b"1")])


def some_item(rng):
    content = "x" * (70_000 if rng.random() < 0.01 else rng.choice([0, 1, 300]))
    call = {"name": "search", "args": {"query": rng.randrange(3)}, "id": "call"}
    raw_call = {"id": "call", "type": "function", "function": {"name": "search", "arguments": "{}"}}
    common = [
        HumanMessage(content),
        SystemMessage([{"type": "text", "text": content}]),
        AIMessage(content, tool_calls=[call]),
        AIMessage(content, additional_kwargs={"tool_calls": [raw_call]}),
        ToolMessage(content, tool_call_id="call", artifact=some_value(rng)),
    ]
    return rng.choice(
        common * 6 + [Note(content), AIMessageChunk(content), None, b"1", {"role": "user"}]
    )


def change(rng, items):
    """Change the list, or one of its messages in place."""
    at = rng.randrange(len(items) + 1)
    message = rng.choice(
        [item for item in items if isinstance(item, BaseMessage)] or [HumanMessage("")]
    )
    match rng.randrange(12):
        case 0 | 1 | 2:
            items.insert(at, some_item(rng))
        case 3:
            del items[at : at + 2]
        case 4:
            items.reverse()
        case 5:
            message.content = rng.choice(["", "changed", ["changed"]])
        case 6 | 7:
            message.additional_kwargs["key"] = some_value(rng)
        case 8:
            message.response_metadata.setdefault("nested", []).append(some_value(rng))
        case 9:
            message.extra = some_value(rng)
        case 10:
            # Parsing restores the calls from additional_kwargs.
            getattr(message, "tool_calls", []).clear()
        case 11:
            message.id = rng.choice([None, "a", "b"])


def describe(items):
    return [
        (
            type(item),
            repr(vars(item)),
            repr(item.model_extra),
            item.model_fields_set,
            item.__pydantic_private__,
        )
        if isinstance(item, BaseMessage)
        else repr(item)
        for item in items
    ]


@pytest.mark.parametrize(
    ("max_bytes", "group"),
    [(_messages.MAX_BYTES, _messages.GROUP), (_messages.MAX_BYTES, 3), (8000, 2)],
)
@pytest.mark.parametrize("name", SERIALIZERS)
def test_the_cache_changes_no_result(name, max_bytes, group, monkeypatch):
    monkeypatch.setattr(_messages, "GROUP", group)
    monkeypatch.setattr(_messages, "MAX_BYTES", max_bytes)
    serde = SERIALIZERS[name]
    inner = serde.serde if isinstance(serde, EncryptedSerializer) else serde
    for seed in range(2):
        rng = random.Random(seed)
        items, saved = [some_item(rng) for _ in range(14 * seed)], None
        for _ in range(40):
            change(rng, items)
            dump(SERIALIZERS["default"], items)  # all serializers share the cache
            saved = dump(serde, items, saved)
            kind, data = inner.dumps_typed(items)
            assert (saved.kind.partition("+")[0], b"".join(saved.plain or saved.pieces)) == (
                kind,
                data,
            )
            loaded = load(serde, saved)
            assert describe(loaded) == describe(inner.loads_typed((kind, data)))
            if rng.random() < 0.3 and name != "ext hook":
                items = loaded
            else:
                change(rng, loaded)  # this must not affect later results


def test_an_unchanged_list_is_handled_in_groups(monkeypatch):
    serde, items = (
        SERIALIZERS["default"],
        [HumanMessage(str(number)) for number in range(3 * _messages.GROUP + 1)],
    )
    load(serde, dump(serde, items))
    for name in ("_fingerprint", "_build"):
        monkeypatch.setattr(_messages, name, mock.Mock(wraps=getattr(_messages, name)))
    assert load(serde, dump(serde, items)) == items
    assert (_messages._fingerprint.call_count, _messages._build.call_count) == (4, 1)
    assert len(_messages._build.call_args.args[0]) == 4


@pytest.mark.parametrize("count", [1, 20])
def test_a_list_that_needs_pickle_is_pickled_whole(count):
    serde = SERIALIZERS["pickle fallback"]
    items = [HumanMessage("a"), ToolMessage("b", tool_call_id="call", artifact=Opaque())] * count
    saved = dump(serde, items)
    assert (saved.kind, *saved.pieces) == serde.dumps_typed(items)
    assert describe(load(serde, saved)) == describe(items)


@pytest.mark.parametrize("count", [15, 16, 65536])
def test_each_form_of_the_list_header(count):
    serde, items = SERIALIZERS["default"], [HumanMessage("a")] + [None] * (count - 1)
    assert dump(serde, items).pieces == (serde.dumps_typed(items)[1],)


def test_the_cache_is_bounded(monkeypatch):
    monkeypatch.setattr(_messages, "MAX_BYTES", 100_000)
    for number in range(500):
        dump(SERIALIZERS["default"], [HumanMessage(f"{number:1000}")])
        assert 0 < sum(map(len, [*_messages._cache._new, *_messages._cache._old])) <= 100_000


@pytest.mark.parametrize("name", ["default", "encrypted"])
def test_a_turn_serializes_and_parses_only_recent_messages(hawser, name):
    builder = (
        StateGraph(MessagesState)
        .add_node("answer", lambda _: {"messages": [AIMessage("answer")]})
        .add_edge(START, "answer")
    )
    graph = builder.compile(
        checkpointer=HawserSaver(hawser, prefix=f"once-{name}", serde=SERIALIZERS[name])
    )
    config = {"configurable": {"thread_id": "t"}}
    graph.invoke({"messages": [SystemMessage(f"rule {number}") for number in range(20)]}, config)
    graph.invoke({"messages": ["question"]}, config)
    with (
        mock.patch.object(
            SystemMessage, "model_dump", autospec=True, side_effect=SystemMessage.model_dump
        ) as serialized,
        mock.patch.object(
            SystemMessage, "__init__", autospec=True, side_effect=SystemMessage.__init__
        ) as parsed,
    ):
        assert len(graph.invoke({"messages": ["question"]}, config)["messages"]) == 25
    assert (serialized.call_count, parsed.call_count) == (0, 0)


def test_a_change_in_place_is_saved_only_by_a_checkpoint(hawser):
    def edit(state):
        state["messages"][0].additional_kwargs.setdefault("turns", []).append(
            len(state["messages"])
        )
        return {"messages": [AIMessage("answer")]}

    builder = StateGraph(MessagesState).add_node(edit).add_edge(START, "edit")
    graph, config = (
        builder.compile(checkpointer=HawserSaver(hawser, prefix="in-place")),
        {"configurable": {"thread_id": "t"}},
    )
    for _ in range(4):
        graph.invoke({"messages": ["question"]}, config, durability="sync")["messages"][
            1
        ].content = "never saved"
        graph.get_state(config).values["messages"][1].response_metadata["never"] = "saved"
    first, second, *_ = graph.get_state(config).values["messages"]
    assert first.additional_kwargs == {"turns": [1, 3, 5, 7]}
    assert (second.content, second.response_metadata) == ("answer", {})
