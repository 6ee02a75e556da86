# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Lists of checkpoints, and threads that TypeScript began."""

from __future__ import annotations

import copy
import itertools
import pathlib
import pickle
from typing import Any

import pytest
from langchain_core.messages import AIMessage, HumanMessage
from langgraph.checkpoint.base import CheckpointTuple
from langgraph.checkpoint.serde.encrypted import EncryptedSerializer
from langgraph.graph import START, MessagesState, StateGraph

from hawserdb import testing
from hawserdb._codec import delta as _delta
from hawserdb.langgraph import HawserSaver, values
from hawserdb.langgraph.listed import Listed


def talk(saver: HawserSaver) -> Any:
    """Return a graph that answers each message."""

    def answer(state: MessagesState) -> Any:
        number = len(state["messages"])
        return {"messages": [AIMessage(f"answer {number}", id=f"a{number}")]}

    builder = StateGraph(MessagesState)
    builder.add_node("answer", answer)
    builder.add_edge(START, "answer")
    return builder.compile(checkpointer=saver)


def test_unpacks_what_somebody_looks_at(
    hawser: testing.Server, monkeypatch: pytest.MonkeyPatch
) -> None:
    where: Any = {"configurable": {"thread_id": "long"}}
    graph, said = talk(HawserSaver(hawser, prefix="list")), "question " * 100
    for turn in range(5):
        result = graph.invoke({"messages": [HumanMessage(said, id=f"q{turn}")]}, where)
    sizes: list[int] = []
    loads_typed = values.loads_typed

    def counted(serde: Any, kind: str, data: bytes) -> Any:
        sizes.append(len(data))
        return loads_typed(serde, kind, data)

    monkeypatch.setattr(values, "loads_typed", counted)
    found = list(HawserSaver(hawser, prefix="list").list(where))
    assert [one.metadata["step"] for one in found] == list(range(13, -2, -1))
    assert max(sizes) < 2 * len(said)  # each version holds only the writes of one step
    assert found[0].checkpoint["channel_values"]["messages"] == result["messages"]
    assert max(sizes) > 5 * len(said)


@pytest.mark.parametrize("secret", [False, True])
def test_lists_what_single_reads_return(hawser: testing.Server, secret: bool) -> None:
    """Read a thread with forks, of which some runs are deleted, in lists and one by one."""
    more: Any = (
        {"serde": EncryptedSerializer.from_pycryptodome_aes(key=b"0123456789abcdef")}
        if secret
        else {}
    )

    def saver() -> HawserSaver:
        return HawserSaver(hawser, prefix=f"single-{secret}", **more)

    where: Any = {"configurable": {"thread_id": "forked"}}
    graph = talk(saver())
    for turn in range(12):
        past = [found for found in graph.get_state_history(where) if not found.next]
        begin = past[turn // 2].config if turn % 4 == 3 else where
        said = HumanMessage(f"question {turn} " * 200, id=f"q{turn}")
        graph.invoke({"messages": [said]}, {**begin, "metadata": {"run_id": f"run {turn}"}})
    saver().delete_for_runs(["run 2", "run 6"])
    found = list(saver().list(where))
    assert len(found) == 30
    assert found == [saver().get_tuple(one.config) for one in found]
    assert list(saver().list(where, limit=10)) == found[:10]
    parents = {
        one.parent_config["configurable"]["checkpoint_id"] for one in found if one.parent_config
    }
    assert len(parents) < len(found) - 1


def test_lists_large_checkpoints_although_a_delta_is_damaged(
    hawser: testing.Server, monkeypatch: pytest.MonkeyPatch
) -> None:
    where: Any = {"configurable": {"thread_id": "large"}}
    saver = HawserSaver(hawser, prefix="list")
    for said in ("question " * 30_000, "and?"):
        talk(saver).invoke({"messages": [HumanMessage(said)]}, where)
    sound, apply, applied = list(saver.list(where)), _delta.apply, itertools.count()
    assert sound == [saver.get_tuple(one.config) for one in sound]
    monkeypatch.setattr(
        _delta,
        "apply",
        lambda base, delta: apply(base, delta).replace(b"question", b"QUESTION", not next(applied)),
    )
    assert list(saver.list(where)) == sound
    assert next(applied) > 1


def test_a_listed_checkpoint_is_a_tuple_like_others() -> None:
    """Every tuple operation sees the checkpoint, which is decoded only once."""
    unpacked: list[Any] = []

    def unpack() -> Any:
        unpacked.append(1)
        return {"id": "1"}

    plain: Any = CheckpointTuple({}, {"id": "1"}, {"step": 1}, None, [])  # type: ignore[typeddict-item]
    listed: Any = Listed.of(
        unpack, config={}, metadata={"step": 1}, parent_config=None, pending_writes=[]
    )
    assert listed.metadata == {"step": 1}
    assert unpacked == []
    assert listed == plain
    assert plain == listed
    assert not listed != plain  # noqa: SIM202
    assert (*listed,) == (*plain,)
    assert listed[1:3] == plain[1:3]
    assert repr(listed) == repr(plain)
    for other in (
        copy.deepcopy(listed),
        pickle.loads(pickle.dumps(listed)),
        listed._replace(config={}),
    ):
        assert type(other) is CheckpointTuple
        assert other == plain
    assert unpacked == [1]


def test_continues_a_thread_of_typescript(hawser: testing.Server) -> None:
    """Continue a thread written by LangGraph.js 1.7, whose channel versions are numbers."""
    state = pathlib.Path(__file__).with_name("thread_of_typescript.state").read_bytes().rstrip()
    hawser.agent("list/rec").save(
        state, labels={"checkpoint": "1f1fc991-10e4-6620-8001-885d692919ba", "step": "1"}
    )
    saver, where = HawserSaver(hawser, prefix="list"), {"configurable": {"thread_id": "rec"}}
    graph = talk(saver)
    for turn in range(2):
        graph.invoke({"messages": [HumanMessage(f"turn {turn}", id=f"q{turn}")]}, where)  # type: ignore[arg-type]
    ids = [message.id for message in graph.get_state(where).values["messages"]]
    assert ids == ["hello", "a1", "q0", "a3", "q1", "a5"]
    assert [found.metadata["step"] for found in graph.get_state_history(where)] == [
        7,
        6,
        5,
        4,
        3,
        2,
        1,
    ]
