# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""A checkpoint and its writes share a save if they arrive at about the same time."""

import asyncio
import uuid
from unittest import mock

import pytest
from langchain_core.messages import AIMessage
from langgraph.checkpoint.base import empty_checkpoint
from langgraph.graph import START, MessagesState, StateGraph
from wait import until

from hawserdb import Fenced
from hawserdb._codec import delta as _delta
from hawserdb._tasks.scheduler import MAX_WORKERS
from hawserdb.langgraph import HawserSaver
from hawserdb.langgraph._checkpoints import thread as _thread

THREAD = {"configurable": {"thread_id": "t", "checkpoint_ns": ""}}
FIRST = {"configurable": {**THREAD["configurable"], "checkpoint_id": "1"}}


@pytest.fixture
def saver(hawser, monkeypatch):
    """A saver that knows its empty thread.

    A change waits for its counterpart for longer than a test takes.
    """
    monkeypatch.setattr(_thread, "BATCH_WAIT", 600)
    monkeypatch.setattr(_thread, "INPUT_WAIT", 600)
    saver = HawserSaver(hawser, prefix=uuid.uuid4().hex)
    assert saver.get_tuple(THREAD) is None
    return saver


def versions(saver, **label):
    return list(saver.hawser.agent(f"{saver._prefix}/t").versions(label=label))


def chat(saver, route=lambda _: "answer"):
    builder = StateGraph(MessagesState).add_node(
        "answer", lambda _: {"messages": [AIMessage("answer")]}
    )
    return builder.add_conditional_edges(START, route, ["answer"]).compile(checkpointer=saver)


async def put_first(saver):
    await saver.aput(THREAD, {**empty_checkpoint(), "id": "1"}, {"source": "input", "step": -1}, {})


async def start_early_writes(saver, count):
    tasks = [
        asyncio.create_task(saver.aput_writes(FIRST, [("n", n)], f"task {n:03}"))
        for n in range(count)
    ]
    await asyncio.sleep(0)
    return tasks


@pytest.mark.parametrize("way", ["sync", "async"])
def test_the_input_of_a_run_needs_one_save(saver, way):
    graph, given = chat(saver), {"messages": ["question"]}
    graph.invoke(given, THREAD) if way == "sync" else asyncio.run(graph.ainvoke(given, THREAD))
    assert len(versions(saver, source="input")) == 1
    assert [*saver.list(THREAD)][-1].pending_writes


def test_the_input_is_saved_while_a_slow_first_edge_runs(saver, monkeypatch):
    monkeypatch.setattr(_thread, "INPUT_WAIT", 0.01)
    other = HawserSaver(saver.hawser, prefix=saver._prefix)
    graph = chat(saver, lambda _: until(lambda: other.get_tuple(THREAD)) or "answer")
    assert len(graph.invoke({"messages": ["question"]}, THREAD)["messages"]) == 2


def test_a_run_with_one_thread_does_not_wait_for_itself(saver):
    state = chat(saver).invoke({"messages": ["question"]}, {**THREAD, "max_concurrency": 1})
    assert len(state["messages"]) == 2


def test_more_early_writes_than_threads_share_the_save_of_their_checkpoint(saver):
    async def main():
        await asyncio.gather(*await start_early_writes(saver, 2 * MAX_WORKERS), put_first(saver))

    asyncio.run(main())
    assert len(versions(saver)) == 1
    assert [value for _, _, value in saver.get_tuple(THREAD).pending_writes] == [
        *range(2 * MAX_WORKERS)
    ]


def test_an_early_write_gets_the_error_of_the_shared_save(saver):
    async def main():
        return await asyncio.gather(
            *await start_early_writes(saver, 1), put_first(saver), return_exceptions=True
        )

    with saver.hawser.agent(f"{saver._prefix}/t").claim():
        assert [type(result) for result in asyncio.run(main())] == [Fenced, Fenced]


@pytest.mark.parametrize("is_cancelled", [False, True])
def test_an_early_write_is_saved_without_its_checkpoint(saver, monkeypatch, is_cancelled):
    monkeypatch.setattr(_thread, "BATCH_WAIT", 0.05)

    async def main():
        (task,) = await start_early_writes(saver, 1)
        if is_cancelled:
            task.cancel()
        await asyncio.wait([task])

    asyncio.run(main())
    until(lambda: [agent for agent in saver.hawser.agents(saver._prefix) if agent.version])
    asyncio.run(put_first(saver))
    assert saver.get_tuple(THREAD).pending_writes == [("task 000", "n", 0)]


@pytest.mark.parametrize(
    ("is_local", "messages", "sends_deltas"),
    [(False, 50, True), (True, 50, False), (True, 100, True)],
)
def test_a_turn_does_not_search_the_earlier_messages_for_changes(
    saver, monkeypatch, is_local, messages, sends_deltas
):
    monkeypatch.setattr(saver.hawser._transport, "is_local", is_local)
    graph, searched, search = chat(saver), [], _delta._search
    graph.invoke({"messages": [f"rule {number} " * 100 for number in range(messages)]}, THREAD)
    monkeypatch.setattr(_delta, "encode", mock.Mock(wraps=_delta.encode))
    monkeypatch.setattr(
        _delta, "_search", lambda base, new: searched.append(len(new)) or search(base, new)
    )
    graph.invoke({"messages": ["question"]}, THREAD)
    newest = versions(saver)[0]
    assert max(newest.stored_size, *searched, 0) < newest.size / 5
    assert _delta.encode.called == sends_deltas
