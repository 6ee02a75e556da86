# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

from __future__ import annotations

import asyncio
import concurrent.futures
import itertools
import json
import os
import pathlib
import subprocess
import sys
from collections.abc import AsyncIterator, Callable
from typing import Any, TypedDict

import pytest
from graphs import crew, story
from langchain_core.runnables import RunnableConfig
from langgraph.checkpoint.base import empty_checkpoint
from langgraph.checkpoint.conformance import checkpointer_test, validate
from langgraph.checkpoint.memory import InMemorySaver
from langgraph.checkpoint.serde.encrypted import EncryptedSerializer
from langgraph.graph import END, START, StateGraph
from langgraph.types import Command, interrupt
from outages import Outages

from hawserdb import Busy, Fenced, HawserError, testing
from hawserdb.langgraph import ConcurrentRun, HawserSaver
from hawserdb.langgraph._checkpoints.thread import CheckpointLog

EXAMPLE = pathlib.Path(__file__).parents[2] / "examples/langgraph_agent.py"

prefixes = (f"langgraph-{n}" for n in itertools.count())


@pytest.fixture
def saver(hawser: testing.Server) -> HawserSaver:
    """A saver that has no threads."""
    return HawserSaver(hawser, prefix=next(prefixes))


def check_official_suite(hawser: testing.Server) -> None:
    """Run LangGraph's conformance suite, which must detect every method and report no failure."""

    @checkpointer_test(name="HawserSaver")
    async def savers() -> AsyncIterator[HawserSaver]:
        yield HawserSaver(hawser, prefix=next(prefixes))

    report = asyncio.run(validate(savers))
    assert [failure for result in report.results.values() for failure in result.failures] == []
    assert report.passed_all()
    assert [
        name
        for name, result in report.results.items()
        if result.tests_skipped or not result.detected
    ] == []
    assert sum(result.tests_passed for result in report.results.values()) == 81


def test_passes_the_official_suite(hawser: testing.Server) -> None:
    check_official_suite(hawser)


def test_passes_the_official_suite_while_leaders_are_killed() -> None:
    with testing.server(nodes=3) as cluster, Outages(cluster) as outages:
        while outages.kills < 5:
            check_official_suite(cluster)
            assert story(HawserSaver(cluster, prefix=next(prefixes)), "async") == story(
                InMemorySaver(), "async"
            )


def config(thread: str = "thread", id: str | None = None) -> RunnableConfig:  # noqa: A002
    return {
        "configurable": {
            "thread_id": thread,
            "checkpoint_ns": "",
            **({"checkpoint_id": id} if id else {}),
        }
    }


def put(saver: HawserSaver, parent: RunnableConfig, number: int) -> RunnableConfig:
    """Save a checkpoint whose id and only value are a number."""
    checkpoint = {
        **empty_checkpoint(),
        "id": f"{number:03}",
        "channel_values": {"n": number},
        "channel_versions": {"n": number},
    }
    return saver.put(parent, checkpoint, {"source": "loop", "step": number}, {"n": number})


def written(saver: HawserSaver, config: RunnableConfig) -> list[Any]:
    found = saver.get_tuple(config)
    assert found is not None
    return [(channel, value) for _, channel, value in found.pending_writes or []]


def test_writes_may_come_after_the_next_checkpoint_or_before_their_own(
    saver: HawserSaver, hawser: testing.Server
) -> None:
    first = put(saver, config(), 1)
    second = put(saver, first, 2)
    saver.put_writes(first, [("n", "late")], "task")
    saver.put_writes(config(id="003"), [("n", "early")], "task")
    assert saver.get_tuple(config()).checkpoint["id"] == "002"
    put(saver, second, 3)
    for reader in (saver, HawserSaver(hawser, prefix=saver._prefix)):
        assert reader.get_tuple(config()).checkpoint["id"] == "003"
        assert written(reader, first) == [("n", "late")]
        assert written(reader, second) == []
        assert written(reader, config()) == [("n", "early")]
        assert [found.checkpoint["id"] for found in reader.list(config())] == ["003", "002", "001"]


def test_a_pruned_thread_goes_on(saver: HawserSaver, hawser: testing.Server) -> None:
    """Prune a thread whose newest version is an old checkpoint, with an old delta channel."""
    graph = crew(saver)
    for turn in range(3):
        graph.invoke({"messages": [f"turn {turn}"]}, config())
    before = graph.get_state(config()).values
    first = list(saver.list(config()))[-1]
    saver.put_writes(first.config, [("messages", ["late"])], "task")
    other = HawserSaver(hawser, prefix=saver._prefix)
    other.prune(["thread"])
    for reader in (saver, other):
        assert crew(reader).get_state(config()).values == before
        assert len(list(reader.list(config()))) == 1
        assert reader.get_tuple(first.config) is None
    resumed = graph.invoke(Command(resume="yes"), config())
    assert resumed["log"][: len(before["log"])] == before["log"]
    assert hawser.agent(f"{saver._prefix}/thread").show().versions < 12


def test_a_thread_goes_back_to_before_a_run(saver: HawserSaver) -> None:
    """Delete the newest run: the thread continues from the one before it."""
    graph = counting(saver, [])
    for run in ("first", "second"):
        graph.invoke({"n": 0 if run == "first" else 3}, {**config(), "metadata": {"run_id": run}})
    saver.delete_for_runs(["second", "missing"])
    assert graph.get_state(config()).values == {"n": 3}
    assert {found.metadata["run_id"] for found in saver.list(config())} == {"first"}
    assert graph.invoke({"n": 3}, config()) == {"n": 6}


def test_a_late_write_brings_no_deleted_thread_back(
    saver: HawserSaver, hawser: testing.Server
) -> None:
    first = put(saver, config(), 1)
    HawserSaver(hawser, prefix=saver._prefix).delete_thread("thread")
    saver.put_writes(first, [("n", "late")], "task")
    assert saver.get_tuple(config()) is None
    assert list(hawser.agents(saver._prefix)) == [] or all(
        agent.version is None for agent in hawser.agents(saver._prefix)
    )


def test_two_processes_write_to_one_thread(saver: HawserSaver, hawser: testing.Server) -> None:
    """The concurrent writes of two savers are all stored, in both branches."""
    other = HawserSaver(hawser, prefix=saver._prefix)
    first = put(saver, config(), 1)

    def write(saver: HawserSaver, begin: int) -> None:
        parent = first
        for number in range(begin, 60, 2):
            parent = put(saver, parent, number)
            saver.put_writes(parent, [("n", number)], "task")

    with concurrent.futures.ThreadPoolExecutor() as pool:
        for done in [pool.submit(write, saver, 2), pool.submit(write, other, 3)]:
            done.result()
    for number in range(2, 60):
        found = saver.get_tuple(config(id=f"{number:03}"))
        assert found is not None
        assert found.checkpoint["channel_values"] == {"n": number}
        assert found.parent_config == config(id=f"{max(number - 2, 1):03}")
        assert written(saver, found.config) == [("n", number)]


def counting(saver: HawserSaver, pauses: list[Callable[[], object]]) -> Any:
    """Return a graph that adds 1 three times, with a pause before each."""

    def count(state: dict[str, int]) -> dict[str, int]:
        if pauses:
            pauses.pop(0)()
        return {"n": state["n"] + 1}

    builder = StateGraph(TypedDict("Numbers", {"n": int}))  # type: ignore[operator]
    builder.add_node("count", count)
    builder.add_edge(START, "count")
    builder.add_conditional_edges("count", lambda state: END if state["n"] % 3 == 0 else "count")
    return builder.compile(checkpointer=saver)


@pytest.mark.parametrize("begin", ["new", "old"])
def test_one_of_two_runs_at_once_goes_on(
    saver: HawserSaver, hawser: testing.Server, begin: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("hawserdb.langgraph.saver.WAIT", 0)
    monkeypatch.setattr("hawserdb.langgraph.saver.TTL", 600)
    mine, other = (HawserSaver(hawser, prefix=saver._prefix, writers="one") for _ in range(2))
    if begin == "old":
        counting(mine, []).invoke({"n": 0}, config())

    def overtake() -> None:
        with (
            concurrent.futures.ThreadPoolExecutor() as pool,
            pytest.raises(ConcurrentRun, match="Run the graph again"),
        ):
            pool.submit(
                counting(other, [lambda: pytest.fail("a node ran")]).invoke, {"n": 30}, config()
            ).result()

    assert counting(mine, [overtake, overtake]).invoke({"n": 0}, config(), durability="sync") == {
        "n": 3
    }
    graph = counting(mine, [])
    assert graph.get_state(config()).values == {"n": 3}
    assert graph.invoke({"n": 3}, config()) == {"n": 6}
    past = [state for state in graph.get_state_history(config()) if state.values == {"n": 4}]
    assert graph.invoke(None, past[0].config) == {"n": 6}  # a deliberate fork
    changed = graph.update_state(graph.get_state(config()).config, {"n": 7})
    assert graph.invoke(None, changed) == {"n": 9}


def test_the_next_worker_waits_for_the_owner(saver: HawserSaver, hawser: testing.Server) -> None:
    other = HawserSaver(hawser, prefix=saver._prefix)
    order = []

    def work() -> None:
        with other.own("thread"):
            order.append("second")
            counting(other, []).invoke({"n": 3}, config())

    with concurrent.futures.ThreadPoolExecutor() as pool:
        with saver.own("thread"):
            second = pool.submit(work)
            with (
                pytest.raises(Busy),
                HawserSaver(hawser, prefix=saver._prefix).own("thread", timeout=0.1),
            ):
                pass
            with pytest.raises(Fenced):
                counting(HawserSaver(hawser, prefix=saver._prefix), []).invoke({"n": 0}, config())
            counting(saver, []).invoke({"n": 0}, config())
            order.append("first")
        second.result(60)
    assert order == ["first", "second"]
    first = list(saver.list(config()))[-1].config
    with saver.own("thread"):
        saver.put_writes(first, [("n", "late")], "task")  # so pruning removes the newest version
    saver.prune(["thread"])  # the thread has no owner now
    assert len(list(saver.list(config()))) == 1
    saver.delete_thread("thread")
    assert saver.get_tuple(config()) is None


def test_a_lost_owner_writes_nothing(saver: HawserSaver, hawser: testing.Server) -> None:
    """An owner loses its claim in the middle of a run, which then fails.

    The next owner continues the thread.
    """

    def lose() -> None:
        hawser._transport.call("DELETE", f"leases/{own.hold.lease}")

    with pytest.raises(HawserError) as error, saver.own("thread") as own:
        counting(saver, [lambda: None, lose]).invoke({"n": 0}, config(), durability="sync")
    assert error.value.code in ("ownership_lost", "fenced")
    with saver.own("thread"):
        assert counting(saver, []).invoke(None, config()) == {"n": 3}


def test_an_owner_pays_once(saver: HawserSaver) -> None:
    """A node pays in a new thread.

    The run is repeated from its beginning, and nothing is paid again.
    """
    paid = []

    def pay() -> None:
        assert own.effect("pay", lambda: paid.append(1) or "receipt") == "receipt"  # type: ignore[func-returns-value]

    for _ in range(2):
        with saver.own("thread") as own:
            counting(saver, [pay]).invoke({"n": 0}, config())
    assert paid == [1]


def test_async_methods(saver: HawserSaver) -> None:
    async def run() -> None:
        graph = counting(saver, [])
        async with saver.own("thread") as own:
            assert await graph.ainvoke({"n": 0}, config()) == {"n": 3}
            assert await own.effect("pay", lambda: "receipt") == "receipt"
        states = [state.values async for state in graph.aget_state_history(config())]
        assert states == [{"n": 3}, {"n": 2}, {"n": 1}, {"n": 0}, {}]

    asyncio.run(run())


@pytest.mark.parametrize("durability", ["async", "sync", "exit"])
def test_tells_what_the_saver_in_memory_tells(saver: HawserSaver, durability: str) -> None:
    for mine, reference in zip(
        story(saver, durability), story(InMemorySaver(), durability), strict=True
    ):
        assert mine == reference


def test_the_example_survives_kill_9(hawser: testing.Server) -> None:
    """Kill the active process during the second question.

    The standby then answers the second and third questions.
    """
    command = [sys.executable, "-u", EXAMPLE, "0.5"]
    environment = {**os.environ, "HAWSER_URL": hawser.url}
    first = subprocess.Popen(command, env=environment, stdout=subprocess.PIPE, text=True)
    with first, first.stdout as output:
        assert next(output) == "answering What is a rope?\n"
        with subprocess.Popen(
            command, env=environment, stdout=subprocess.PIPE, text=True
        ) as second:
            assert next(output) == "answering What is a knot?\n"
            first.kill()
            rest, _ = second.communicate(timeout=120)
    assert rest.splitlines() == [
        "answering What is a knot?",
        "answering What is an anchor?",
        "6 messages, the last one: You asked: What is an anchor?",
    ]


def test_goes_on_when_retention_has_removed_the_newest_checkpoint(
    saver: HawserSaver, hawser: testing.Server, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Make a late write to the first of three checkpoints, crash, and remove the third.

    The second is then the newest.
    """
    first = put(saver, config(), 1)
    put(saver, put(saver, first, 2), 3)
    monkeypatch.setattr(CheckpointLog, "_resave_newest", lambda _: None)
    saver.put_writes(first, [("n", "late")], "task")
    agent = hawser.agent(f"{saver._prefix}/thread")
    agent.remove(*[version.number for version in agent.versions(label={"checkpoint": "003"})])
    other = HawserSaver(hawser, prefix=saver._prefix)
    assert other.get_tuple(config()).checkpoint["id"] == "002"


class Asked(TypedDict, total=False):
    log: list[Any]


def ask(_state: Asked) -> Asked:
    return {"log": [interrupt("Publish?\nSoon."), interrupt({"sure": True})]}


@pytest.mark.parametrize("is_inner", [False, True])
def test_people_answer_interrupts(
    saver: HawserSaver, hawser: testing.Server, is_inner: bool
) -> None:
    """The cluster lists an interrupted thread with its question.

    The graph resumes with the answer that is given there.
    """
    node = (
        StateGraph(Asked).add_node("ask", ask).add_edge(START, "ask").compile() if is_inner else ask
    )
    graph = (
        StateGraph(Asked)
        .add_node("node", node)
        .add_edge(START, "node")
        .compile(checkpointer=saver, name="asker")
    )
    config: RunnableConfig = {"configurable": {"thread_id": "1 ö"}}
    graph.invoke({"log": []}, config)
    answered = HawserSaver(hawser, prefix=saver._prefix).answered(graph)
    for question, answer in (("Publish?…", "yes"), ('{"sure": true}', {"sure": 1.5})):
        (found,) = waiting(saver)
        assert found["text"] == question
        reply(hawser, found, answer)
        assert waiting(saver) == []
        resumed = next(answered)
        assert resumed["configurable"]["thread_id"] == "1 ö"
        graph.invoke(None, resumed)
    answered.close()
    assert graph.get_state(config).values == {"log": ["yes", {"sure": 1.5}]}


def test_a_late_write_hides_no_question(saver: HawserSaver, hawser: testing.Server) -> None:
    """A write to an older checkpoint may arrive after the question.

    The thread keeps its question, and accepts the answer.
    """
    graph = (
        StateGraph(Asked).add_node("ask", ask).add_edge(START, "ask").compile(checkpointer=saver)
    )
    config: RunnableConfig = {"configurable": {"thread_id": "late"}}
    graph.invoke({"log": []}, config)
    before = list(saver.list(config))[-1]
    saver.put_writes(before.config, [("other", 1)], "a task")
    (found,) = waiting(saver)
    reply(hawser, found, "yes")
    assert graph.invoke(None, config)["__interrupt__"][0].value == {"sure": True}


def test_several_questions_and_encrypted_ones_are_for_the_program(
    saver: HawserSaver, hawser: testing.Server
) -> None:
    """The cluster rejects an answer that it cannot route to one task.

    It also writes no plaintext into an encrypted thread.
    """
    both = (
        StateGraph(Asked)
        .add_node("a", ask)
        .add_node("b", ask)
        .add_edge(START, "a")
        .add_edge(START, "b")
    )
    both.compile(checkpointer=saver).invoke({"log": []}, {"configurable": {"thread_id": "two"}})
    (found,) = waiting(saver)
    with pytest.raises(HawserError, match="2 open questions"):
        reply(hawser, found, "yes")
    serde = EncryptedSerializer.from_pycryptodome_aes(key=b"0123456789abcdef")
    secret = HawserSaver(hawser, prefix=next(prefixes), serde=serde)
    both.compile(checkpointer=secret).invoke({"log": []}, {"configurable": {"thread_id": "secret"}})
    (found,) = waiting(secret)
    assert "text" not in found
    with pytest.raises(HawserError, match="encrypted"):
        reply(hawser, found, "yes")


def waiting(saver: HawserSaver) -> list[dict[str, Any]]:
    found: list[dict[str, Any]] = saver.hawser.call(
        "GET", "waiting", query={"prefix": saver._prefix}
    ).json()["waiting"]
    return found


def reply(hawser: testing.Server, found: dict[str, Any], answer: Any) -> None:
    hawser.call(
        "POST",
        "answers/" + found["agent"],
        body=json.dumps({"version": found["number"], "answer": answer}).encode(),
    )
