# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Compares the turns of a LangGraph agent with ``HawserSaver`` and with ``PostgresSaver``.

Each turn calls one tool. ``TURNS`` lists the lengths of the threads, whose earlier turns are passed
as one input. ``STEPS`` is the number of measured turns. ``WAYS`` lists ``sync`` and ``async``.
``SAVERS`` lists the checkpointers, and the last one is the baseline: ``hawser``, ``hawser3`` (three
nodes), ``sqlite``, ``postgres``, or ``none`` for LangGraph's own work. ``floor`` adds only the
requests to that work, and needs ``WAYS=sync STORED=0``. ``DURABILITY`` is passed to LangGraph, and
is ``sync`` by default. With ``async``, the scripted nodes outrun the saves, which the nodes of a
real agent do not.

The benchmark then runs every turn of a thread of ``STORED`` turns, and prints the stored size. 0
skips that part.
"""

from __future__ import annotations

import asyncio
import contextlib
import functools
import os
import random
import statistics
import sys
import time
import uuid
from pathlib import Path
from typing import Any

from common import Client, Figures, System, compare, serve, setting
from langchain_core.messages import AIMessage, HumanMessage, ToolMessage
from langgraph.graph import END, START, MessagesState, StateGraph

NAMES = {
    "hawser": "Hawser",
    "hawser3": "Hawser, 3 nodes",
    "none": "no checkpointer",
    "sqlite": "SQLite",
    "postgres": "PostgreSQL",
    "floor": "empty saves",
}
WORDS = (
    (Path(__file__).resolve().parents[3] / "docs/operations.md").read_text(encoding="utf-8").split()
)
DURABILITY = os.environ.get("DURABILITY") or "sync"
WARM_UP = 2  # turns before a measurement
_random = random.Random(1)


def text(words: int) -> str:
    """Return a random sentence."""
    return " ".join(_random.choices(WORDS, k=words))


def model(state: MessagesState) -> Any:
    """Call the tool after a question, and answer after the tool's result."""
    if isinstance(state["messages"][-1], HumanMessage):
        call = {"name": "search", "args": {"query": text(5)}, "id": uuid.uuid4().hex}
        return {"messages": [AIMessage("", tool_calls=[call])]}
    return {"messages": [AIMessage(text(80))]}


def tools(state: MessagesState) -> Any:
    """Return the result of the model's tool call."""
    request = state["messages"][-1]
    assert isinstance(request, AIMessage)
    return {"messages": [ToolMessage(text(100), tool_call_id=request.tool_calls[0]["id"])]}


def builder(call_model: Any = model) -> Any:
    """Return the agent's graph before compilation."""
    graph = StateGraph(MessagesState).add_node("model", call_model).add_node(tools)
    graph.add_edge(START, "model").add_edge("tools", "model")
    return graph.add_conditional_edges(
        "model", lambda state: "tools" if state["messages"][-1].tool_calls else END, ["tools", END]
    )


def earlier_messages(turns: int) -> list[Any]:
    """Return the messages of a conversation, without running the graph."""
    messages: list[Any] = []
    for _ in range(turns):
        messages.append(HumanMessage(text(20)))
        for node in (model, tools, model):
            messages += node({"messages": messages})["messages"]
    return messages


class Conversation:
    """Runs the agent in the client process, on one thread at a time."""

    def __init__(self, kind: str) -> None:
        self._kind = kind
        self._loop = asyncio.new_event_loop()
        self._connections = contextlib.AsyncExitStack()
        self._graphs: dict[str, Any] = {}
        self._way = self._thread = ""
        self._input: list[Any] = []  # the messages that precede the next question

    async def _open(self, way: str) -> Any:
        if self._kind == "none":
            return None
        if self._kind == "floor":
            from _floor import FloorSaver

            return FloorSaver()
        saver: Any
        if self._kind == "sqlite":
            from langgraph.checkpoint.sqlite import SqliteSaver
            from langgraph.checkpoint.sqlite.aio import AsyncSqliteSaver

            saver, address = SqliteSaver if way == "sync" else AsyncSqliteSaver, f"{way}.db"
        elif self._kind == "postgres":
            from langgraph.checkpoint.postgres import PostgresSaver
            from langgraph.checkpoint.postgres.aio import AsyncPostgresSaver

            saver, address = (
                PostgresSaver if way == "sync" else AsyncPostgresSaver,
                os.environ["POSTGRES_URL"],
            )
        else:
            from hawserdb.langgraph import HawserSaver

            saver, address = HawserSaver, os.environ["HAWSER_URL"]
        if way == "sync":
            saver = self._connections.enter_context(saver.from_conn_string(address))
            saver.setup()
        else:
            saver = await self._connections.enter_async_context(saver.from_conn_string(address))
            await saver.setup()
        return saver

    def start(self, way: str, earlier: int) -> None:
        """Start a new thread, whose first input contains the messages of ``earlier`` turns."""
        if way not in self._graphs:
            self._graphs[way] = builder().compile(
                checkpointer=self._loop.run_until_complete(self._open(way))
            )
        self._way, self._thread, self._input = way, uuid.uuid4().hex, earlier_messages(earlier)

    def talk(self, turns: int) -> None:
        """Run turns on the current thread."""
        graph, config = self._graphs[self._way], {"configurable": {"thread_id": self._thread}}
        options = {"durability": DURABILITY} if graph.checkpointer else {}
        for _ in range(turns):
            given = {"messages": [*self._input, HumanMessage(text(20))]}
            if self._way == "sync":
                state = graph.invoke(given, config, **options)
            else:
                state = self._loop.run_until_complete(graph.ainvoke(given, config, **options))
            self._input = [] if graph.checkpointer else state["messages"]

    def saves(self) -> int:
        """Return the number of saves of the current thread, or 0 for another checkpointer."""
        return (
            int(self._graphs[self._way].checkpointer.agent(self._thread).show().head)
            if self._kind.startswith("hawser")
            else 0
        )

    def stored(self) -> int:
        """Return the stored bytes: of the current thread for Hawser, of all for a database."""
        saver = self._graphs["sync"].checkpointer
        if self._kind == "postgres":
            sizes = (
                f"pg_total_relation_size('{table}')"
                for table in ("checkpoints", "checkpoint_blobs", "checkpoint_writes")
            )
            return int(saver.conn.execute(f"SELECT {' + '.join(sizes)} AS size").fetchone()["size"])
        if self._kind == "sqlite":
            saver.conn.execute("PRAGMA wal_checkpoint(TRUNCATE)")
            return Path("sync.db").stat().st_size
        return (
            int(saver.hawser.agent(f"langgraph/{self._thread}").show().stored_size) if saver else 0
        )


def measure_turns(
    clients: dict[System, Client],
    saves: dict[str, list[float]],
    way: str,
    length: int,
    system: System,
) -> Figures:
    """Measure consecutive turns of a new thread, and add their mean number of saves to ``saves``.

    The middle turn is ``length``.
    """
    client, steps = clients[system], setting("STEPS", 12)
    client.call("start", way, max(length - WARM_UP - steps // 2, 0))
    client.call("talk", WARM_UP)
    before = client.call("saves")
    figures = system.measure(steps, lambda: client.call("talk", steps))
    if before:
        saves.setdefault(system.name, []).append((client.call("saves") - before) / steps)
    return figures


def compare_sizes(clients: dict[System, Client], turns: int) -> None:
    """Run a whole thread with each checkpointer, and print the stored sizes."""
    print(
        f"\n## A thread of {turns} turns\n\n| | stored MB | ratio | wall ms per turn |\n"
        "|---|---|---|---|"
    )
    rows = []
    for system, client in clients.items():
        client.call("start", "sync", 0)
        before, started = (
            client.call("stored") if system.name in (NAMES["postgres"], NAMES["sqlite"]) else 0,
            time.monotonic(),
        )
        client.call("talk", turns)
        rows.append((system.name, time.monotonic() - started, client.call("stored") - before))
    for name, seconds, size in rows:
        print(
            f"| {name} | {size / 1e6:.2f} | {size / max(rows[-1][2], 1):.3f} | "
            f"{1000 * seconds / turns:.1f} |"
        )


def main() -> None:
    """Start all systems, and compare them for each way and length."""
    with contextlib.ExitStack() as stack:
        clients = {}
        for kind in (os.environ.get("SAVERS") or "hawser,none,postgres").split(","):
            system = stack.enter_context(System(NAMES[kind]))
            if kind == "postgres":
                system.start_postgres()
            elif kind in ("hawser", "hawser3", "floor"):
                system.start_hawser(3 if kind == "hawser3" else 1)
            clients[system] = system.start_client(sys.executable, Path(__file__).resolve(), kind)
        for client in clients.values():  # The first turns import modules and start processes.
            client.call("start", "sync", 0)
            client.call("talk", WARM_UP)
        for way in (os.environ.get("WAYS") or "sync,async").split(","):
            for length in map(int, (os.environ.get("TURNS") or "10,100,500").split(",")):
                saves: dict[str, list[float]] = {}
                title = f'Turn {length}, {way}, durability="{DURABILITY}"'
                compare(
                    title,
                    list(clients),
                    functools.partial(measure_turns, clients, saves, way, length),
                )
                for name, counts in saves.items():
                    print(f"\n{name}: {statistics.mean(counts):.1f} saves per turn")
        if turns := setting("STORED", 200):
            compare_sizes(clients, turns)


if __name__ == "__main__":
    if len(sys.argv) > 1:
        conversation = Conversation(sys.argv[1])
        serve(
            {
                "start": conversation.start,
                "talk": conversation.talk,
                "saves": conversation.saves,
                "stored": conversation.stored,
            }
        )
        os._exit(0)  # The threads of open connections would keep the process alive.
    main()
