# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Compares Hawser's LangGraph server on one node with Aegra on PostgreSQL.

Both have their default settings.

``AEGRA_PYTHON`` is the interpreter of an environment with ``requirements-aegra.txt``. CPU time
counts the web server and the database, but not the client. The systems alternate after each turn.

``TURNS`` lists the lengths of the threads, whose earlier turns are passed as one input. ``PAUSES``
lists the model's milliseconds per token, and ``STEPS`` is the number of measured turns of each
thread. ``STORED`` is the number of turns whose stored size is compared, and ``IDLE`` the number of
idle threads. 0 skips ``TURNS``, ``STORED`` or ``IDLE``.
"""

from __future__ import annotations

import contextlib
import http.client
import json
import os
import statistics
import sys
import time
import uuid
from collections.abc import Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

import psycopg
from _streaming_agent import TOKENS
from common import Figures, System, free_port, measure_idle_rates, medians, print_table, setting
from langgraph_turns import WARM_UP, earlier_messages, text

from hawserdb import Hawser

PROJECT = {
    "graphs": {"agent": f"{Path(__file__).resolve().with_name('_streaming_agent.py')}:graph"}
}
SETTLE = 0.2  # seconds in which a server finishes a turn's work after the response
MAX_VERIFICATION = 7200  # seconds
BATCH = 32  # idle threads per transaction


class Server(System):
    """A web server with its database."""

    def listen(self, *command: object, ready: str) -> None:
        """Start the web server, and wait until the path ``ready`` responds."""
        self.port = free_port()
        (self.directory / "langgraph.json").write_text(json.dumps(PROJECT))
        self.start(*command, "--host=127.0.0.1", f"--port={self.port}", server=True)
        self.wait_for_url(f"http://127.0.0.1:{self.port}{ready}")

    @contextlib.contextmanager
    def post(self, path: str, body: object) -> Iterator[http.client.HTTPResponse]:
        """Send a request, and yield its successful response."""
        with contextlib.closing(
            http.client.HTTPConnection("127.0.0.1", self.port, timeout=120)
        ) as connection:
            connection.request("POST", path, json.dumps(body), {"Content-Type": "application/json"})
            if (response := connection.getresponse()).status != 200:
                raise RuntimeError(f"{self.name} has refused {path}: {response.read()!r}")
            yield response


@contextlib.contextmanager
def hawser(name: str = "Hawser") -> Iterator[Server]:
    """Run Hawser's server and a node during a block."""
    server = Server(name)
    with server:
        server.start_hawser()
        server.listen(sys.executable, "-m", "hawserdb.langgraph", "serve", ready="/ok")
        yield server


@contextlib.contextmanager
def aegra() -> Iterator[Server]:
    """Run Aegra and PostgreSQL during a block.

    Without Redis, Aegra keeps its queue and its events in memory.
    """
    server = Server("Aegra")
    with server:
        server.start_postgres()
        server.env.update(DATABASE_URL=server.env["POSTGRES_URL"], AEGRA_CONFIG="langgraph.json")
        server.listen(
            os.environ["AEGRA_PYTHON"], "-m", "uvicorn", "aegra_api.main:app", ready="/health"
        )
        yield server


class Thread:
    """A new thread, whose first input contains the messages of ``earlier`` turns."""

    def __init__(self, server: Server, earlier: int = 0) -> None:
        self.server, self._turns = server, earlier
        self._input = [message.model_dump() for message in earlier_messages(earlier)]
        with server.post("/threads", {}) as response:
            self.id: str = json.load(response)["thread_id"]

    def talk(self, pause: int = 0) -> Figures:
        """Stream a turn, check that it is complete, and return its times."""
        body: dict[str, Any] = {
            "assistant_id": "agent",
            "stream_mode": ["values", "messages-tuple"],
        }
        body["input"] = {"messages": [*self._input, {"type": "human", "content": text(20)}]}
        body["config"] = {"configurable": {"pause": pause / 1000}}
        self._input, self._turns = [], self._turns + 1
        started, tokens, event, values = time.monotonic(), [], b"", b'{"messages": []}'
        with self.server.post(f"/threads/{self.id}/runs/stream", body) as response:
            for line in response:
                name, _, value = line.rstrip().partition(b": ")
                if name == b"event":
                    event = value
                elif name == b"data" and event == b"values":
                    values = value
                elif name == b"data" and event == b"messages" and b'"AIMessageChunk"' in value:
                    tokens.append(time.monotonic())
        ended = time.monotonic()
        if len(tokens) <= TOKENS or len(json.loads(values)["messages"]) != 4 * self._turns:
            raise RuntimeError(
                "a turn is incomplete:\n"
                f"{(self.server.directory / 'log').read_text(errors='replace')[-4000:]}"
            )
        return {"first token": 1000 * (tokens[0] - started), "wall": 1000 * (ended - started)}

    def measure(self, pause: int) -> Figures:
        """Stream a turn, and also return its CPU time."""
        times: Figures = {}

        def work() -> None:
            times.update(self.talk(pause))
            time.sleep(SETTLE)

        return {"CPU": self.server.measure(1, work)["CPU"], **times}


def compare_turns(servers: Sequence[Server], length: int, pause: int) -> None:
    """Print the mean CPU time and the median latencies of the turns around turn ``length``."""
    steps = setting("STEPS", 8)
    results: dict[str, list[Figures]] = {server.name: [] for server in servers}
    for _ in range(setting("ROUNDS", 3)):
        threads = [Thread(server, max(length - WARM_UP - steps // 2, 0)) for server in servers]
        for thread in threads * WARM_UP:
            thread.talk()
        for thread in threads * steps:
            results[thread.server.name].append(thread.measure(pause))
    rows = {
        name: {**medians(turns), "CPU": statistics.mean(turn["CPU"] for turn in turns)}
        for name, turns in results.items()
    }
    print_table(f"Turn {length}, {pause} ms per token", rows)


def compare_sizes(turns: int) -> None:
    """Run every turn of a thread on new databases, and print the disk space.

    The figure excludes the write-ahead logs.
    """
    with (
        hawser() as ours,
        aegra() as theirs,
        psycopg.connect(theirs.env["POSTGRES_URL"], autocommit=True) as database,
    ):
        query = "SELECT pg_database_size(current_database())"
        empty = database.execute(query).fetchall()[0][0]
        for thread in [Thread(ours), Thread(theirs)] * turns:
            thread.talk()
        baseline = database.execute(query).fetchall()[0][0] - empty
        for process in reversed(ours.servers):  # At its shutdown, the node flushes its store.
            process.terminate()
            process.wait()
        size = sum(file.stat().st_size for file in (ours.directory / "n0/state").rglob("*"))
    print(f"\n## A thread of {turns} turns\n\n| | stored MB | ratio |\n|---|---|---|")
    for name, each in ((ours.name, size), (theirs.name, baseline)):
        print(f"| {name} | {each / 1e6:.2f} | {each / baseline:.3f} |", flush=True)


def add_idle_threads(server: Server, count: int) -> None:
    """Copy the record and the served agent of a thread that has had a turn.

    The copies have no checkpoints.
    """
    thread = Thread(server)
    thread.talk()
    with Hawser(server.env["HAWSER_URL"]) as db, ThreadPoolExecutor(4) as pool:
        source = db.agent(f"server/threads/{thread.id}")
        record, version, work = (
            source.load(),
            next(source.versions()),
            db.agent(f"server/work/{thread.id}").load(),
        )

        def add_batch(start: int) -> None:
            ids = [str(uuid.uuid4()) for _ in range(min(BATCH, count - start))]
            records = {
                db.agent(f"server/threads/{key}"): {**record, "thread_id": key} for key in ids
            }
            states = {**records, **{db.agent(f"server/work/{key}"): work for key in ids}}
            db.save_all(
                states,
                tags=dict.fromkeys(records, version.tags),
                order=dict.fromkeys(records, time.time_ns() // 1000),
            )

        list(pool.map(add_batch, range(0, count, BATCH)))
    with server.post("/threads/search", {"status": "idle", "limit": 10}) as response:
        if len(json.load(response)) != min(count + 1, 10):
            raise RuntimeError("the server does not list the copied threads")


def compare_rest(servers: Sequence[Server], when: str) -> None:
    """Print the CPU time of servers that get no requests."""
    measure_idle_rates(servers, setting("IDLE_SECONDS", 120))
    print_table(
        f"A second without requests, {when}",
        {each.name: {"CPU": 1000 * each.idle_rates["server"]} for each in servers},
    )


def await_verification(server: Server) -> None:
    """Wait for the end of the node's first pass over all versions.

    That pass begins ten minutes after the node's start.
    """
    deadline = time.monotonic() + MAX_VERIFICATION
    while b"all stored versions were verified" not in (server.directory / "log").read_bytes():
        if time.monotonic() > deadline:
            raise TimeoutError(
                f"the node has not verified its versions within {MAX_VERIFICATION} s; lower IDLE"
            )
        time.sleep(5)


def compare_idle(count: int) -> None:
    """Compare servers with and without idle threads: without requests, and during turns."""
    with hawser(f"{count} idle threads") as full, hawser("no idle threads") as empty:
        add_idle_threads(full, count)
        add_idle_threads(empty, 0)
        compare_rest([full, empty], "after the threads' creation")
        await_verification(full)
        compare_rest([full, empty], "after the node's daily verification")
        compare_turns([full, empty], 10, 0)


def main() -> None:
    """Run the three comparisons."""
    if any(lengths := [int(word) for word in (os.environ.get("TURNS") or "10,200").split(",")]):
        with hawser() as ours, aegra() as theirs:
            measure_idle_rates([ours, theirs], 6)
            for pause in map(int, (os.environ.get("PAUSES") or "0,10").split(",")):
                for length in lengths:
                    compare_turns([ours, theirs], length, pause)
    if turns := setting("STORED", 200):
        compare_sizes(turns)
    if count := setting("IDLE", 100_000):
        compare_idle(count)


if __name__ == "__main__":
    main()
