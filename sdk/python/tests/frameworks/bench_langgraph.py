# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

# ruff: noqa: T201

"""Runs one graph turn by turn with the checkpointers for Hawser, PostgreSQL and SQLite, and compares time and space.
Then it copies the threads of the others.

The checkpointers alternate in each turn, so that other load on the machine affects all equally.

With "quick" after the number of turns it takes a minute, and measures only the median turn and the list.
"""

from __future__ import annotations

import contextlib
import hashlib
import pathlib
import random
import statistics
import sys
import tempfile
import time
from collections.abc import Callable
from typing import Any
from unittest import mock

from databases import postgres
from langchain_core.messages import AIMessage, HumanMessage, ToolMessage
from langgraph.checkpoint.base import BaseCheckpointSaver
from langgraph.checkpoint.memory import InMemorySaver
from langgraph.checkpoint.postgres import PostgresSaver
from langgraph.checkpoint.sqlite import SqliteSaver
from langgraph.graph import END, START, MessagesState, StateGraph

from hawserdb import testing
from hawserdb.langgraph import HawserSaver, copy_threads

CONFIG: Any = {"configurable": {"thread_id": "thread", "checkpoint_ns": ""}}
WORDS = (pathlib.Path(__file__).parents[4] / "docs/operations.md").read_text().split()


def text(rng: random.Random, words: int) -> str:
    """Return a random sentence."""
    return " ".join(rng.choices(WORDS, k=words))


def agent(saver: BaseCheckpointSaver[Any]) -> Any:
    """Return an agent that calls a tool in each turn and then answers, from a script."""
    rng = random.Random(1)

    def model(state: MessagesState) -> Any:
        if isinstance(state["messages"][-1], HumanMessage):
            call = {"name": "search", "args": {"query": text(rng, 5)}, "id": f"call-{len(state['messages'])}"}
            return {"messages": [AIMessage("", tool_calls=[call])]}
        return {"messages": [AIMessage(text(rng, 80))]}

    def tools(state: MessagesState) -> Any:
        call = state["messages"][-1].tool_calls[0]  # type: ignore[union-attr]
        return {"messages": [ToolMessage(text(rng, 100), tool_call_id=call["id"])]}

    builder = StateGraph(MessagesState)
    builder.add_node("model", model)
    builder.add_node("tools", tools)
    builder.add_edge(START, "model")
    builder.add_conditional_edges("model", lambda state: "tools" if state["messages"][-1].tool_calls else END, ["tools", END])
    builder.add_edge("tools", "model")
    return builder.compile(checkpointer=saver)


def count_sent(hawser: testing.Server) -> Callable[[], int]:
    """Count the bytes of the bodies that a client sends from now on."""
    call, sent = hawser._transport.call, []

    def counted(*args: Any, **more: Any) -> Any:
        sent.append(len(more.get("body") or b""))
        return call(*args, **more)

    hawser._transport.call = counted  # type: ignore[method-assign]
    return lambda: sum(sent)


def timed(work: Callable[[], list[Any]]) -> float:
    """Return the milliseconds that listing 10 items takes, as the best of three runs."""
    times = []
    for _ in range(3):
        began = time.perf_counter()
        assert len(work()) == 10
        times.append(time.perf_counter() - began)
    return 1e3 * min(times)


def list_conversations(hawser: testing.Server) -> None:
    """Print what it costs to list the 10 conversations of one user among 200."""
    saver, call, paths = HawserSaver(hawser, prefix="users"), hawser._transport.call, []
    graph = agent(saver)
    for number in range(200):
        config = {"configurable": {"thread_id": number, "user_id": f"user {number % 20}"}}
        graph.invoke({"messages": [HumanMessage("hello")]}, config, durability="exit")
    with mock.patch.object(hawser._transport, "call", lambda *args, **more: paths.append(args[1]) or call(*args, **more)):
        took = timed(lambda: list(saver.threads(filter={"user_id": "user 7"})))
    reads = sum(path.startswith("state") for path in paths)
    print(f"10 of 200 conversations were listed in {took:.1f} ms, with {reads} reads of checkpoints")


def earlier(rng: random.Random, turns: int) -> list[Any]:
    """Return the messages of ``turns`` turns."""
    messages: list[Any] = []
    for _ in range(turns):
        call = {"name": "search", "args": {"query": text(rng, 5)}, "id": f"call-{rng.randrange(2000)}"}
        messages += [HumanMessage(text(rng, 20)), AIMessage("", tool_calls=[call])]
        messages += [ToolMessage(text(rng, 100), tool_call_id=call["id"]), AIMessage(text(rng, 80))]
    return messages


def once(work: Callable[..., Any], *args: Any) -> float:
    """Return the milliseconds that a call takes."""
    began = time.perf_counter()
    work(*args)
    return 1e3 * (time.perf_counter() - began)


def quick(turns: int, measured: int = 30) -> None:
    """Print the median turn time and the list time of a thread with ``turns`` turns, and their bounds.

    It runs the turns around the middle, where the median is, and the last ones. The skipped turns are passed as input.
    """
    with (
        tempfile.TemporaryDirectory() as folder,
        SqliteSaver.from_conn_string(f"{folder}/lite.db") as lite,
        testing.server(nodes=3) as three,
    ):
        saver, thread, small, rng = HawserSaver(three), three.agent("langgraph/thread"), three.agent("small"), random.Random(2)
        graphs = [agent(saver), agent(lite), agent(InMemorySaver())]

        def turn(some: list[Any], skipped: int = 0) -> list[float]:
            messages = [*earlier(rng, skipped), HumanMessage(text(rng, 20))]
            return [once(graph.invoke, {"messages": messages}, CONFIG) for graph in some]

        def hashing() -> float:
            return min(once(hashlib.sha256, state) for state in [thread.load(as_=bytes)] * 5)

        turn(graphs, (turns - measured) // 2)
        first = thread.show().head
        ours, theirs, memory = map(statistics.median, zip(*(turn(graphs) for _ in range(measured)), strict=True))
        saves, save = (thread.show().head - first) / measured, statistics.median(once(small.save, n) for n in range(measured))
        print(f"median turn: {ours:.0f} ms with 3 nodes, {theirs:.0f} ms with SQLite: {ours / theirs:.2f} times as long")
        print(f"  in memory it takes {memory:.0f} ms. Hawser adds {saves:.1f} saves, one after the other. Each takes at least")
        print(f"  {save:.1f} ms for a majority, and twice {hashing():.1f} ms for the SHA-256 in the program and in the node")
        turn(graphs[:1], max(turns // 2 - measured, 0))
        lists = [turn(graphs[:1]) and timed(lambda: list(saver.list(CONFIG, limit=10))) for _ in range(measured // 2)]
        print(f"newest 10 checkpoints: {statistics.median(lists):.0f} ms, from {min(lists):.0f} to {max(lists):.0f} ms")
        print(f"  their SHA-256 takes {10 * hashing():.0f} ms of one core in the program")


def main(turns: int) -> None:
    """Print a table."""
    with contextlib.ExitStack() as stack:
        folder = stack.enter_context(tempfile.TemporaryDirectory(ignore_cleanup_errors=True))
        pg = stack.enter_context(PostgresSaver.from_conn_string(stack.enter_context(postgres(folder + "/"))))
        pg.setup()
        lite = stack.enter_context(SqliteSaver.from_conn_string(f"{folder}/lite.db"))
        one, three = (stack.enter_context(testing.server(nodes=nodes)) for nodes in (1, 3))
        sent = count_sent(one)
        savers = {"Hawser, 1 node": HawserSaver(one), "Hawser, 3 nodes": HawserSaver(three), "PostgreSQL": pg, "SQLite": lite}
        graphs = {name: agent(saver) for name, saver in savers.items()}
        times: dict[str, list[float]] = {name: [] for name in graphs}
        rng = random.Random(2)
        for turn in range(turns):
            message = {"messages": [HumanMessage(text(rng, 20))]}
            for name, graph in graphs.items():
                began = time.perf_counter()
                graph.invoke(message, CONFIG)
                times[name].append(time.perf_counter() - began)
            if turn % 50 == 49:
                print(f"{turn + 1} turns", file=sys.stderr, flush=True)
        sizes = {
            name: db.agent("langgraph/thread").show().stored_size for name, db in list(zip(graphs, (one, three), strict=False))
        }
        with pg._cursor() as cursor:
            tables = ("checkpoints", "checkpoint_blobs", "checkpoint_writes")
            cursor.execute("SELECT " + " + ".join(f"pg_total_relation_size('{table}')" for table in tables) + " AS size")
            sizes["PostgreSQL"] = cursor.fetchone()["size"]  # type: ignore[index]
        lite.conn.execute("PRAGMA wal_checkpoint(TRUNCATE)")
        sizes["SQLite"] = pathlib.Path(f"{folder}/lite.db").stat().st_size
        print(f"{'':16}  median turn   last 50 turns   stored MB   10 checkpoints   with messages")
        for name, graph in graphs.items():
            listed = timed(lambda saver=savers[name]: list(saver.list(CONFIG, limit=10)))  # type: ignore[misc]
            read = timed(lambda graph=graph: list(graph.get_state_history(CONFIG, limit=10)))  # type: ignore[misc]
            median, last = (1e3 * statistics.median(found) for found in (times[name], times[name][-50:]))
            print(f"{name:16}  {median:8.1f} ms  {last:10.1f} ms  {sizes[name] / 1e6:10.2f}  {listed:11.1f} ms  {read:10.1f} ms")
        ratio = statistics.median(times["Hawser, 3 nodes"]) / statistics.median(times["SQLite"])
        print(f"the median turn with 3 nodes takes {ratio:.2f} times as long as with SQLite")
        list_conversations(three)
        for name in ("PostgreSQL", "SQLite"):
            target, began = HawserSaver(one, prefix=f"from-{name}"), time.perf_counter()
            copied = copy_threads(savers[name], target).checkpoints
            rate, size = copied / (time.perf_counter() - began), one.agent(f"from-{name}/thread").show().stored_size
            print(f"{copied} checkpoints were copied from {name}, {rate:.0f} a second; they have {size / 1e6:.2f} MB")
        versions = one.agent("langgraph/thread").show()
        state = next(one.agent("langgraph/thread").versions(limit=1)).size
        print(f"{versions.head} versions, the last one has {state / 1e6:.2f} MB; {sent() / 1e6:.2f} MB were sent to the one node")


if __name__ == "__main__":
    (quick if sys.argv[2:] == ["quick"] else main)(int(sys.argv[1]) if len(sys.argv) > 1 else 500)
