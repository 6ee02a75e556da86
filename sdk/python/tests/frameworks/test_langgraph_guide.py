# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

from __future__ import annotations

import contextlib
import functools
import itertools
import json
import operator
import pathlib
import types
import urllib.request
from typing import Annotated, Any, TypedDict

import pytest
from langgraph.graph import START, StateGraph
from langgraph.types import interrupt
from pages import blocks, check_transcript

from hawserdb import testing
from hawserdb.langgraph import HawserSaver


class State(TypedDict):
    messages: Annotated[list[str], operator.add]


def builder_of(node: Any) -> Any:
    return StateGraph(State).add_node("answer", node).add_edge(START, "answer")


def test_the_agent_survives_its_crash(
    hawser: testing.Server, monkeypatch: pytest.MonkeyPatch, tmp_path: pathlib.Path
) -> None:
    monkeypatch.setenv("HAWSER_URL", hawser.url)
    monkeypatch.setenv("HAWSER_NAMESPACE", "crash")
    (_, program, *_), [transcript] = (
        blocks("langgraph.md", "python"),
        blocks("langgraph.md", "console"),
    )
    (tmp_path / "agent.py").write_text(program)
    check_transcript(transcript, tmp_path, monkeypatch)


@pytest.mark.parametrize("is_owned", [False, True])
def test_a_thread_resumes_after_its_answer(hawser: testing.Server, is_owned: bool) -> None:
    prefix = f"asking-{is_owned}"
    saver, config = HawserSaver(hawser, prefix=prefix), {"configurable": {"thread_id": "a"}}
    graph = builder_of(lambda _: {"messages": [interrupt("Send it?")]}).compile(
        checkpointer=saver, name="asker"
    )
    block = functools.partial(saver.own, "a") if is_owned else contextlib.nullcontext
    with block():
        graph.invoke({"messages": []}, config)
    body = json.dumps(
        {"version": hawser.agent(f"{prefix}/a").show().head, "answer": "yes"}
    ).encode()
    request = urllib.request.Request(
        f"{hawser.url}/v1/answers/{prefix}/a", body, {"Content-Type": "application/json"}
    )
    urllib.request.urlopen(request, timeout=60).close()
    one_answer = types.SimpleNamespace(
        own=saver.own, answered=lambda graph: itertools.islice(saver.answered(graph), 1)
    )
    with block():
        exec(blocks("langgraph.md", "python")[-1], {"saver": one_answer, "graph": graph})
    with block():  # the sample must not prevent the thread's next turn
        assert graph.invoke({"messages": ["next"]}, config)["messages"] == ["yes", "next"]


def test_the_other_samples_run(hawser: testing.Server, monkeypatch: pytest.MonkeyPatch) -> None:
    """Run the samples with a graph that answers, one after the other."""
    monkeypatch.setenv("HAWSER_URL", hawser.url)
    monkeypatch.setenv("LANGGRAPH_AES_KEY", "0123456789abcdef")
    config = {"configurable": {"thread_id": "thread-1"}}
    names: dict[str, Any] = {
        "builder": builder_of(lambda state: {"messages": [f"answer {len(state['messages'])}"]}),
        "saver": HawserSaver(),
        "config": config,
        "charge": lambda order, idempotency_key: f"receipt of {order}",
    }
    exec(blocks("langgraph.md", "python")[0], names)
    names["graph"].invoke({"messages": ["hello"]}, config)
    names["saver"] = names["graph"].checkpointer
    names["graph"].name = "writer"  # as in the guide's program
    eval(blocks("langgraph.md", "python")[2].partition("#")[0], names).stop()

    def run_samples(page: str) -> None:
        for block in blocks(page, "python"):
            exec(compile(block, page, "exec"), names)

    # LangGraph inspects an embedding function with a deprecated call.
    with pytest.warns(DeprecationWarning, match="asyncio.iscoroutinefunction"):
        run_samples("frameworks/langgraph-memory.md")
    names["graph"].name = "writer"
    run_samples("reference/langgraph.md")
    assert names["store"].stop_ttl_sweeper()
    assert names["pay"]({}) == {"messages": ["receipt of order-1"]}
    assert names["graph"].get_state(config).values["messages"][:3] == ["hello", "answer 1", "hello"]
