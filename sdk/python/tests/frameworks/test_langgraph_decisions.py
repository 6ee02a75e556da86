# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""No checkpoint is saved before the answer that has led to it."""

import asyncio
import operator
import threading
import uuid
from typing import Annotated, TypedDict

import pytest
from langgraph.graph import StateGraph
from langgraph.types import Command, interrupt

from hawserdb.langgraph import HawserSaver
from hawserdb.langgraph import saver as saver_module
from hawserdb.langgraph.compat import NULL_TASK

THREAD = {"configurable": {"thread_id": "t"}}
DELAY = 0.3  # seconds; the test passes with any delay


class State(TypedDict):
    answers: Annotated[list, operator.add]


async def ask(_):
    return {"answers": [interrupt("sure?")]}


async def idle(_):
    return {}


@pytest.mark.parametrize("has_sibling", [False, True])
@pytest.mark.parametrize("is_edited", [False, True])
def test_slow_writes_of_an_answer_are_saved_before_the_next_checkpoint(
    hawser, monkeypatch, is_edited, has_sibling
):
    prefix, stored, is_checked = f"decisions-{uuid.uuid4()}", [], asyncio.Event()
    await_saved = saver_module._await_saved

    async def postpone_writes(log, change):
        if change.may_be_early:
            await is_checked.wait()
        await await_saved(log, change)

    async def check(_):
        """Read what another process would find if this one died now."""
        async for saved in HawserSaver(hawser, prefix=prefix).alist(THREAD):
            stored.extend(saved.pending_writes)
        is_checked.set()
        return {}

    inner = StateGraph(State).add_sequence([ask, check]).set_entry_point("ask")
    if has_sibling:
        inner.add_node(idle).set_entry_point("idle")
    outer = StateGraph(State).add_node("inner", inner.compile()).set_entry_point("inner")
    graph = outer.compile(HawserSaver(hawser, prefix=prefix))

    async def main():
        await graph.ainvoke({"answers": []}, THREAD)
        if is_edited:  # the subgraph then begins again
            await graph.aupdate_state(THREAD, {"answers": []})
        monkeypatch.setattr(saver_module, "_await_saved", postpone_writes)
        return await graph.ainvoke(Command(resume="yes"), THREAD, durability="sync")

    assert asyncio.run(main()) == {"answers": ["yes"]}
    assert (NULL_TASK, "__resume__", "yes") in stored
    assert ("__resume__", ["yes"]) in [write[1:] for write in stored]


@pytest.mark.parametrize("late", ["command", "use"])
@pytest.mark.parametrize("threads", [1, 8])
def test_a_sync_graph_waits_for_an_answer_whose_thread_is_late(hawser, late, threads):
    prefix, stored, is_checked = f"decisions-{uuid.uuid4()}", [], threading.Event()
    config = {**THREAD, "max_concurrency": threads}

    class LateSaver(HawserSaver):
        def put_writes(self, config, writes, task_id, task_path=""):
            kind = "command" if task_id == NULL_TASK else "use"
            if kind == late and "__resume__" in dict(writes):
                is_checked.wait(DELAY)
            super().put_writes(config, writes, task_id, task_path)

    def check(_):
        """Read what another process would find if this one died now."""
        for saved in HawserSaver(hawser, prefix=prefix).list(THREAD):
            stored.extend(saved.pending_writes)
        is_checked.set()

    inner = StateGraph(State).add_node("ask", lambda _: {"answers": [interrupt("sure?")]})
    inner.add_node(check).set_entry_point("ask").add_edge("ask", "check")
    outer = StateGraph(State).add_node("inner", inner.compile()).set_entry_point("inner")
    graph = outer.compile(LateSaver(hawser, prefix=prefix))

    graph.invoke({"answers": []}, config)
    assert graph.invoke(Command(resume="yes"), config, durability="sync") == {"answers": ["yes"]}
    assert (NULL_TASK, "__resume__", "yes") in stored
    assert ("__resume__", ["yes"]) in [write[1:] for write in stored]
