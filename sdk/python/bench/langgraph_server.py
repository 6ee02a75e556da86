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
import json
import os
import statistics
import sys
import time
import uuid
from collections.abc import Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import psycopg
from _chat import Api, Thread
from common import (
    Figures,
    System,
    free_port,
    measure_idle_rates,
    medians,
    print_table,
    setting,
    settings,
)
from langgraph_turns import WARM_UP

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
        port = free_port()
        self.api = Api(port, log=self.directory / "log")
        self.health_url = f"http://127.0.0.1:{port}{ready}"
        (self.directory / "langgraph.json").write_text(json.dumps(PROJECT))
        self.web = self.start(*command, "--host=127.0.0.1", f"--port={port}", server=True)
        self._command, self._ready = command, ready
        self.wait_for_url(self.health_url)

    def restart(self) -> None:
        """Replace the web server by a new process."""
        self.kill(self.web)
        self.servers.remove(self.web)
        self.listen(*self._command, ready=self._ready)


@contextlib.contextmanager
def hawser(name: str = "Hawser", tree: str = "", binary: str = "") -> Iterator[Server]:
    """Run Hawser's server and a node during a block.

    ``tree`` and ``binary`` name the checkout and the program of another release.
    """
    server = Server(name)
    if tree:
        paths = str(Path(tree, "sdk/python/src").resolve(strict=True)), server.env["PYTHONPATH"]
        server.env["PYTHONPATH"] = os.pathsep.join(paths)
    with server:
        server.start_hawser(binary=binary)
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


def measure_turn(server: Server, thread: Thread, pause: int) -> Figures:
    """Stream a turn, and return its times with its CPU time."""
    times: Figures = {}

    def work() -> None:
        times.update(thread.talk(pause))
        time.sleep(SETTLE)

    return {"CPU": server.measure(1, work)["CPU"], **times}


def compare_turns(
    servers: Sequence[Server], length: int, pause: int, ratio_of: str = "CPU"
) -> None:
    """Print the mean CPU time and the median latencies of the turns around turn ``length``."""
    steps = setting("STEPS", 8)
    results: dict[str, list[Figures]] = {server.name: [] for server in servers}
    for _ in range(setting("ROUNDS", 3)):
        earlier = max(length - WARM_UP - steps // 2, 0)
        threads = [(server, Thread(server.api, earlier)) for server in servers]
        for _, thread in threads * WARM_UP:
            thread.talk()
        for server, thread in threads * steps:
            results[server.name].append(measure_turn(server, thread, pause))
    rows = {
        name: {**medians(turns), "CPU": statistics.mean(turn["CPU"] for turn in turns)}
        for name, turns in results.items()
    }
    print_table(f"Turn {length}, {pause} ms per token", rows, ratio_of)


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
        for thread in [Thread(ours.api), Thread(theirs.api)] * turns:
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
    thread = Thread(server.api)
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
    with server.api.post("/threads/search", {"status": "idle", "limit": 10}) as response:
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
    if any(lengths := [int(word) for word in settings("TURNS", "10,200")]):
        with hawser() as ours, aegra() as theirs:
            measure_idle_rates([ours, theirs], 6)
            for pause in map(int, settings("PAUSES", "0,10")):
                for length in lengths:
                    compare_turns([ours, theirs], length, pause)
    if turns := setting("STORED", 200):
        compare_sizes(turns)
    if count := setting("IDLE", 100_000):
        compare_idle(count)


if __name__ == "__main__":
    main()
